"""Models that nobody pushed are fetched from an upstream, and kept."""

import concurrent.futures
import http.client
import os
import threading

from harness.checks import expect, same
from harness.commands import new_token
from harness.doors import Gateway, node_door
from harness.fake_hub import FakeHub, Proxy, entry
from harness.folders import files_in
from harness.pairs import follow
from harness.sites import Local, Site
from harness.small_models import safetensors
from harness.waits import eventually

from .names import load

NAME = "org/model"
OUTAGE = (502, 503, 504)


def model():
    return {"config.json": b'{"layers": 2}', "model.safetensors": safetensors({"w": (200, 300)}), "empty.txt": b"",
            "folder/a b#ü.txt": b"text", "other.bin": os.urandom(30_000)}


def address(path, revision="main", name=NAME): return f"/{name}/resolve/{revision}/{path}"


def fails(door, path, statuses=OUTAGE):
    """The download ends with one of these statuses, or it is cut before its last byte."""
    with door.open("GET", path) as response:
        try:
            body = response.read()
        except (http.client.IncompleteRead, ConnectionError):
            return
    expect(response.status in statuses, f"{path} got {response.status}: {body[:300]}")


def code_of(door, path, status=404): return door.get(path, status=status).headers["X-Error-Code"]


def cached(store, *options):
    """The number of files that the cache has of each model."""
    return {each["name"]: each["files"] for each in store.json("model", "list", "--partial", *options)["models"]}


def test_a_model_is_fetched_once_under_its_commit(world):
    """hf gets it through the gateway. Later commits fetch only what is new."""
    hub, store, files = FakeHub(world), Local(world), model()
    first = hub.commit(NAME, files, first_digit="f")
    door = Gateway(store, "--upstream", hub.url, "--upstream-refresh", 0, HOLDFAST_UPSTREAM_TOKEN="hf_ours")
    door.run("hub2/hf", "download", NAME, HF_TOKEN="hf_" + "Foreign" * 5)
    snapshot = door.home / ".cache/huggingface/hub/models--org--model/snapshots" / first
    same(files_in(snapshot), files, "hf has downloaded")
    same(dict(hub.downloads()), {path: 1 for path, content in files.items() if content}, "the upstream has sent")
    for seen in hub.seen:
        token = "Bearer hf_ours" if seen.server is hub.api else None
        same(seen.headers["Authorization"], token, f"{seen.path} came with")
        expect(seen.server is hub.api or "/resolve/" in seen.path, "a link to another origin was followed")
    shown = door.get(f"/api/models/{NAME}/tree/main?recursive=true").body
    shown += bytes(door.get(address("other.bin")).headers)
    expect(b"xet" not in shown.lower() and b"secret" not in shown, f"the client sees the upstream's links: {shown}")
    same(door.get(f"/api/models/{NAME}/refs").json["branches"][0]["targetCommit"], first, "main is")
    same(code_of(door, address("absent.json")), "EntryNotFound", "a missing file is")
    same(code_of(door, address("config.json", "absent")), "RevisionNotFound", "a missing branch is")
    same(code_of(door, "/api/models/org/absent"), "RepoNotFound", "a missing model is")

    newer = files | {"config.json": b'{"layers": 3}', "moved/other.bin": files["other.bin"]}
    second = hub.commit(NAME, newer, first_digit="0")
    hub.seen.clear()
    for path in ("model.safetensors", "moved/other.bin", "config.json"):
        answer = door.get(address(path))
        expect((answer.body, answer.headers["X-Repo-Commit"]) == (newer[path], second), f"{path} is not the new one")
    same(dict(hub.downloads()), {"config.json": 1}, "for the new commit, the upstream has sent")
    same(door.get(address("config.json", first)).body, files["config.json"], "a pin gets")
    hub.branches[NAME, "main"] = first
    same(door.get(address("config.json")).body, files["config.json"], "after the branch went back, it has")
    hub.commits.clear()
    same(door.get(address("config.json")).body, files["config.json"], "after the upstream has removed it, main has")

    store("model", "evict", NAME)
    same(sum(cached(store).values()), 0, "after the eviction, the number of files is")
    hub.commits[NAME, first] = {"config.json": files["config.json"]}, "2020-01-01T00:00:00.000Z"
    same(load(door, NAME), {"config.json": files["config.json"]}, "when it is fetched again, the model has")
    expect("hf_ours" not in (log := door.log.read_text()) and "Foreign" not in log, "the log has a token")


def test_a_part_of_a_model_outlives_its_upstream(world):
    """With the upstream hanging or gone: at any gateway, at a node, at a standby, and after a restore."""
    hub, primary, standby, place, files = FakeHub(world), world.site(), world.site(), world.folder(), model()
    follow(standby, primary)
    commit = hub.commit(NAME, files)
    door = Gateway(primary, "--upstream", hub.url, "--upstream-refresh", 0,
                   HOLDFAST_TOKEN=new_token(primary, "gateway", "publisher"))
    fetched = ("config.json", "model.safetensors")
    for path in fetched:
        door.get(address(path))
    same(primary.versions(), {}, "the versions are")
    primary("model", "list", says=f"cache has files of {NAME}")
    primary("model", "pull", NAME, world.path("pulled"), status="failure", says="There is no")
    same(door.get("/api/models").json, [], "the Hub lists")
    expect(NAME.encode() not in door.get("/models?list-type=2").body, "S3 lists the cache")
    door.get(f"/v2/{NAME}/manifests/partial-list-{commit}", status=404)

    def check(door):
        for revision in ("main", commit):
            same(door.get(f"/api/models/{NAME}/revision/{revision}").json["sha"], commit, "the commit is")
            for path in fetched:
                expect(door.get(address(path, revision)).body == files[path], f"{path} is wrong at {door.url}")
            same(code_of(door, address("absent.json", revision)), "EntryNotFound", "a missing file is")
        fails(door, address("other.bin", commit))

    hub.faults[""] = lambda request, content: request.hang()
    with concurrent.futures.ThreadPoolExecutor() as pool:
        for asked in [pool.submit(check, door), pool.submit(fails, door, "/api/models/org/absent")]:
            asked.result()
    hub.stop()
    primary.adopt(place)
    primary.back_up()
    eventually("the standby had the files", lambda: cached(standby, "--stale") == {NAME: 2})
    for each in (door, Gateway(primary), node_door(primary), node_door(standby).acting(primary.token),
                 node_door(Site.restore(world, place))):
        check(each)


def test_one_fetch_serves_all_clients_while_it_runs(world):
    """Bytes arrive before the upstream has sent all. The fetch outlives its first client, and a broken connection."""
    hub, store, content = FakeHub(world), Local(world), os.urandom(6 << 20)
    commit = hub.commit(NAME, {"large.bin": content, "other.bin": content[1:]})
    half, goes_on = 3 << 20, threading.Event()

    def breaks_off(request, content):
        hub.faults.clear()
        request.send_file(content, until=half)
        goes_on.wait()

    hub.faults["large.bin"] = breaks_off
    door, path = Gateway(store, "--upstream", hub.url), address("large.bin", commit)
    same(door.request("HEAD", path).headers["Content-Length"], str(len(content)), "the length is")
    same(dict(hub.downloads()), {}, "for a HEAD, the upstream has sent")
    with door.open("GET", path) as first:
        expect(first.read(1 << 20) == content[:1 << 20], "the first bytes are wrong")
    spans = [(0, len(content) - 1), (0, len(content) - 1), (100, 99_999), (1 << 20, 5 << 20)]
    readers = [door.open("GET", path, headers={"Range": f"bytes={low}-{high}"}) for low, high in spans]
    with concurrent.futures.ThreadPoolExecutor() as pool:
        tail = pool.submit(door.get, path, {"Range": "bytes=-10"}, 206)
        same(cached(store), {NAME: 0}, "before the file is whole, the cache has")
        goes_on.set()
        same(tail.result().body, content[-10:], "the end is")
    same(cached(store), {NAME: 1}, "when a client has its last byte, the cache has")
    for (low, high), reader in zip(spans, readers, strict=True):
        with reader:
            expect(reader.read() == content[low:high + 1], f"the bytes from {low} to {high} are wrong")
    ranges = [seen.headers["Range"] for seen in hub.seen if seen.server is hub.files]
    same(ranges, [f"bytes={start}-{len(content) - 1}" for start in (0, half)], "the upstream was asked for")

    def ignores_ranges(request, content):
        request.begin(200, {"Content-Length": len(content)})
        request.wfile.write(content if request.span(content).start else content[:half])

    hub.faults["other.bin"] = ignores_ranges
    expect(door.get(address("other.bin")).body == content[1:], "the file is wrong after the upstream began it again")
    same([path for path in door.directory.rglob("fetch-*")], [], "the spools that are left are")


def test_nothing_wrong_from_an_upstream_is_kept(world):
    """Wrong bytes, sizes, paths, pages and redirects are an outage. The next request starts afresh."""
    hub, store, files = FakeHub(world), Local(world), model() | {"damaged.safetensors": b"no header"}
    commit = hub.commit(NAME, files)
    door = Gateway(store, "--upstream", hub.url, "--upstream-refresh", 0)
    good = entry("a.txt", b"a")

    def reply(*answer): return lambda request, content: request.reply(*answer)

    trees = [[good | {"path": path}] for path in ("../x", "/x", "a//b", "a/./b", "..\\x", "", "a\nb", "x" * 256)]
    trees += [[good | change] for change in ({"size": -1}, {"size": 1 << 63}, {"size": None}, {"oid": "x"},
                                             {"lfs": {"oid": "../" * 21 + "x", "size": 1}})]
    trees += [[good, good], [good, good | {"path": "a.txt/b"}], {"error": "none"}, b"[" * 100_000, b"<html>"]
    listings = [("/tree/", reply(200, tree)) for tree in trees] + [
        ("/tree/", reply(200, [], {"Link": '<?cursor=1>; rel="next"'})), ("/tree/", reply(404)),
        ("/revision/", reply(200, {"sha": "../" + commit[3:]})), ("/revision/", reply(500)),
        ("/revision/", reply(302, b"", {"Location": "main"})), ("/revision/", reply(302)),
        ("/revision/", reply(302, b"", {"Location": "file:///x"}))]
    for part, fault in listings:
        hub.faults = {part: fault}
        fails(door, f"/api/models/{NAME}")
    hub.faults = {"/revision/": reply(200, {"sha": commit})}
    fails(door, f"/api/models/{NAME}/revision/{'a' * 40}")
    hub.faults = {"/revision/": reply(403, b"", {"X-Error-Code": "GatedRepo"})}
    same(code_of(door, f"/api/models/{NAME}", 403), "GatedRepo", "a gated model is")
    same(cached(store), {}, "the cache has")

    def without_length(change):
        def answer(request, content):
            request.begin(200, {})
            request.wfile.write(change(content))
        return answer

    for path in ("config.json", "other.bin"):
        for fault in (lambda request, content: request.reply(200, content[:-1] + bytes([content[-1] ^ 1])),
                      lambda request, content: request.reply(200, content + b"x"), reply(404), reply(500),
                      without_length(lambda content: content[:-1]), without_length(lambda content: b"x" + content)):
            hub.faults = {path: fault}
            fails(door, address(path, commit))
    same(cached(store), {NAME: 0}, "the cache has")
    same(store.json("model", "uploads", "list")["uploads"], [], "the open uploads are")
    hub.faults = {}
    for path, content in files.items():
        same(door.get(address(path.replace(" b#ü", "%20b%23%C3%BC"))).body, content, f"{path} is")


def test_only_names_that_nobody_pushed_go_upstream(world):
    """Also deleted and hidden names stay at home. Rights, quotas and policies hold for what is fetched."""
    hub, site, files = FakeHub(world), world.site(), model() | {"run.py": b"import os\n"}
    for name in ("org/pushed", "org/deleted", "org/freed", "org/later", "small/model", "safe/model", NAME):
        commit = hub.commit(name, files)
    for name in ("org/pushed", "org/deleted", "org/freed"):
        site.publish(f"{name}@1", content={"own.txt": b"own"})
    site("model", "delete", "org/deleted", "--all")
    site("model", "delete", "org/freed", "--all", "--now")
    door = Gateway(site, "--upstream", hub.url, "--upstream-allow", "*,org/*", is_open=False).acting(site.token)
    limited = door.acting(new_token(site, "limited", "reader", "--models", "team/*"))
    for name in ("org/pushed", "org/deleted", "org/freed"):
        for revision in ("main", "branch", commit):
            door.get(address("config.json", revision, name), status=404)
    for name in ("org/pushed", NAME):
        same(code_of(limited, address("config.json", name=name)), "RepoNotFound", "a hidden model is")
    same(hub.seen, [], "the upstream has seen")
    door.get(address("config.json"))
    hub.seen.clear()
    for revision in ("main", commit):
        same(code_of(limited, address("other.bin", revision)), "RepoNotFound", "a hidden model that was fetched is")
    same(hub.seen, [], "the upstream has seen")

    pin = door.get(address("config.json", name="org/later")).headers["X-Repo-Commit"]
    site.publish("org/later@a", content={"config.json": b"{}"})
    hub.seen.clear()
    same(door.get(address("config.json", name="org/later")).body, b"{}", "after a push, main has")
    same(door.get(address("config.json", pin, "org/later")).body, files["config.json"], "after a push, the pin has")
    fails(door, address("other.bin", pin, "org/later"))
    site("model", "import", "hf://org/later", "--upstream", hub.url, status="failure", says="--as org/later")
    same(hub.seen, [], "after a push, the upstream has seen")

    site("access", "quota", "set", "small/*", "20kB")
    site("model", "policy", "set", "safe/*", "--code", "refuse")
    door.get(address("other.bin", name="small/model"), status=507)
    same(dict(hub.downloads()), {}, "beyond the quota, the upstream has sent")
    door.get(address("run.py", name="safe/model"), status=403)
    for name in ("small/model", "safe/model"):
        door.get(address("config.json", name=name))
    reading = Gateway(site, "--upstream", hub.url, HOLDFAST_TOKEN=new_token(site, "reading"))
    reading.get(address("config.json"))
    reading.get(address("other.bin"), status=403)


def test_a_push_is_seen_behind_many_fetched_files(world):
    """The gateway does not read past the first page of fetched files. It still finds the listing, and a later push."""
    hub, store = FakeHub(world), Local(world)
    hub.page_entries = 1000
    commit = hub.commit(NAME, {f"{number}.txt": b"%d" % number for number in range(260)} | {"left.bin": b"left"})
    store("model", "import", f"hf://{NAME}", "--upstream", hub.url, "--include", "*.txt", "--allow-incomplete")
    door = Gateway(store, "--upstream", hub.url)
    hub.stop()
    same(door.get(address("259.txt")).body, b"259", "the last file is")
    store.publish(f"{NAME}@v1")
    expect(b"somebody has pushed" in door.get(address("left.bin", commit), status=503).body, "the push was not seen")


def test_an_import_fetches_ahead_of_time_through_a_proxy(world):
    """`model import hf://` makes a version of a selection, or of all files. With --as it is a push."""
    hub, proxy, store, files = FakeHub(world, tls=True), Proxy(), Local(world), model()
    commit, tagged = hub.commit(NAME, files), hub.commit(NAME, {"config.json": b"{}"}, branch="feat/x")
    network = {"HTTPS_PROXY": proxy.url.replace("//", "//user:p%40ss@"), "https_proxy": "", "no_proxy": "",
               "NO_PROXY": "", "SSL_CERT_FILE": str(hub.authority), "HF_ENDPOINT": hub.url, "HF_TOKEN": "hf_theirs"}

    def imports(*words, **options): return store("model", "import", *words, **(network | options))

    imports(f"hf://{NAME}", status="failure", says="no certificate", SSL_CERT_FILE="", REQUESTS_CA_BUNDLE="")
    imports(f"hf://{NAME}", status="failure", says="the proxy answers 407", HTTPS_PROXY=proxy.url)
    imports("hf://org/absent", status="failure", says="There is no model org/absent")
    imports("hf://org/../x", status="failure", says="names no model")
    imports(f"hf://{NAME}", "--include", "*.json", status="failure", says="none of the weights")
    imports(f"hf://{NAME}", "--include", "*.json", "--allow-incomplete", says=": 13 B in 1 file")
    imports(f"hf://{NAME}", says=f"imported {NAME}@{commit}: ")
    imports(f"hf://{NAME}", says=f"nothing changed since {NAME}@{commit}")
    same(set(hub.downloads().values()), {1}, "each file was sent so often")
    same(store.pull(f"{NAME}@{commit}"), files, "the version has")
    imports(f"hf://{NAME}@feat/x", "--as", "mine", says="imported mine@1")
    same(store.versions()["mine@1"]["labels"], {"hf-commit": tagged}, "the labels are")
    hub.commit("org/frozen", {"config.json": b"{}"})
    imports("hf://org/frozen")
    imports("hf://org/frozen", "--as", "org/frozen", says="imported org/frozen@1")
    imports("hf://org/frozen", status="failure", says="Somebody has pushed org/frozen")
    same(set(proxy.ports), {hub.api.server_port, hub.files.server_port}, "the proxy has opened tunnels to")
    same({seen.headers["Authorization"] for seen in hub.seen}, {None}, "the upstream got the tokens")

    proxy.ports.clear()
    door = Gateway(store, "--upstream", hub.url, **network)
    same(door.get(address("config.json", "feat%2Fx")).body, b"{}", "the branch has")
    expect(proxy.ports, "the gateway has gone round the proxy")
    hub.stop()
    same(door.get(address("other.bin")).body, files["other.bin"], "without the upstream, the file is")
