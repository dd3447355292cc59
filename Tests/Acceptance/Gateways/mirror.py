"""The mirror is a cache that the operator governs, and that several teams share."""

import concurrent.futures
import os

from harness.checks import expect, same
from harness.commands import new_token
from harness.doors import Door, Gateway, node_door
from harness.fake_hub import GO_ON, FakeHub, Handler
from harness.sites import Local
from harness.waits import eventually
from harness.world import World

from .failures import serves
from .names import NAME, followed, gateway, image, imports, load, means, model
from .pull_through import cached
from .s3_door import latest_folder, listing


def test_no_read_makes_a_version_and_an_import_pins_main(world: World) -> None:
    """The import uses the cache. Another branch gets a ref, and leaves `latest` alone."""
    hub, site, files = FakeHub(world), world.site(), model("first")
    first, door = hub.commit(NAME, files), gateway(site, hub)
    same(load(door, NAME), files, "main has")
    same((site.versions(), latest_folder(door, NAME), cached(site)), ({}, None, {NAME: 2}), "after a read, there are")
    door.get(f"/v2/{NAME}/manifests/latest", status=404)
    imports(site, hub, NAME, says=f"{NAME}@latest names this version now")
    expect("An earlier release" not in site("status", "--wide", status=None).text, "the status doubts the import")
    same(dict(hub.downloads()), dict.fromkeys(files, 1), "the upstream has sent")

    second, dev = hub.commit(NAME, newer := model("second")), hub.commit(NAME, other := model("dev"), branch="dev")
    same(load(door, NAME, second), newer, "the new commit has")
    imports(site, hub, f"{NAME}@dev")
    hub.commit(NAME, model("later"), branch="dev")
    imports(site, hub, f"{NAME}@dev", says=f"model alias set {NAME} dev")
    means(door, NAME, files)
    same((load(door, NAME, "dev"), site.pull(f"{NAME}@{dev}")), (other, other), "the branch has")

    site("model", "delete", f"{NAME}@{first}", "--now", "--force")
    same(load(door, NAME), newer, "without its import, main has")
    hub.branches[NAME, "main"] = first
    imports(site, hub, NAME, says=f"imported {NAME}@{first}")
    same(site.pull(NAME), files, "after a second import, latest has")


def test_a_selection_is_a_version_with_a_name_and_an_id_of_its_own(world: World) -> None:
    hub, site, wanted = FakeHub(world), world.site(), model("main")
    sha = hub.commit(NAME, files := wanted | {"onnx/m.bin": os.urandom(20_000)})
    imports(site, hub, NAME, "--exclude", "onnx/", says=f"imported {NAME}@{sha[:12]}-part-")
    door = gateway(site, hub)
    means(door, NAME, wanted)
    site("model", "alias", "set", NAME, "prod", "latest")
    expect(door.get(f"/api/models/{NAME}/revision/prod").json["sha"] != sha, "the selection has the commit's ID")
    same(load(door, NAME, sha), files, "the commit has")
    imports(site, hub, NAME, says=f"imported {NAME}@{sha}: ")
    same((followed(site, NAME), site.pull(f"{NAME}@prod")), (files, wanted), "the two versions have")
    same(dict(hub.downloads()), dict.fromkeys(files, 1), "the upstream has sent")


def test_what_is_blocked_stays_out_and_its_branch_serves_the_commit_before(world: World) -> None:
    hub, site = FakeHub(world), world.site()
    door = gateway(site, hub)
    first = hub.commit(NAME, good := model("good"))
    load(door, NAME)
    bad = hub.commit(NAME, files := model("bad"))
    load(door, NAME)
    site("model", "block", f"{NAME}@{bad}", says=f"model import hf://{NAME}@GOOD")
    hub.seen.clear()
    for each in (door, node_door(site)):
        same(load(each, NAME), good, f"at {each.url}, main has")
        expect(b"blocked" in each.get(f"/{NAME}/resolve/{bad}/weights.bin", status=403).body, "no cause is named")
    for more in ([], ["--as", "ours"]):
        imports(site, hub, NAME, *more, status="failure", says="blocked")
    same(dict(hub.downloads()), {}, "the upstream has sent")
    site("model", "unblock", f"{NAME}@{bad}")
    same(load(door, NAME), files, "after the block, main has")
    imports(site, hub, f"{NAME}@{first}")
    site("model", "alias", "set", NAME, "latest", first)
    same(load(door, NAME), good, "after the advice of the block, main has")

    imports(site, hub, NAME, "--as", "ours")
    site("model", "block", f"{NAME}@{bad}", says="model delete ours@1")
    site("model", "block", "ours", says="Pushed versions stay")

    hub.commit("org/unwanted", files)
    site("model", "block", "org/unwanted")
    hub.seen.clear()
    door.get("/api/models/ORG/Unwanted", status=403)
    same(hub.seen, [], "the upstream has seen")


def test_two_teams_read_the_public_models_and_nothing_of_each_other(world: World) -> None:
    """One gated model says that it is gated, and the other only refuses its files."""
    hub, site, files = FakeHub(world), world.site(), model("public")
    small, closed = {"config.json": b"{}"}, ("llama/stated", "llama/silent")
    for name in ("pub/read", "pub/imported", "pub/unmarked", "team-b/m"):
        hub.commit(name, files)
    for name in closed:
        hub.commit(name, small)
    hub.cards["llama/stated"] = {"gated": "manual"}

    def needs_token(request: Handler, content: bytes) -> object:
        return GO_ON if request.headers["Authorization"] else request.reply(401, b"", {"X-Error-Code": "GatedRepo"})

    hub.faults["/llama/silent/resolve/"] = needs_token
    own = {team: site.publish(f"{team}/m@1") for team in ("team-a", "team-b")}
    tokens = {team: new_token(site, team, "reader", "--models", f"{team}/*") for team in own}
    door = Gateway(site, "--upstream", hub.url, "--upstream-public", is_open=False, HOLDFAST_UPSTREAM_TOKEN="hf_ours",
                   HOLDFAST_TOKEN=new_token(site, "gateway", "publisher"))
    a, b = (door.acting(token) for token in tokens.values())
    for name in closed:
        a.get(f"/{name}/resolve/main/config.json", status=404)
    same(({seen.headers["Authorization"] for seen in hub.seen}, cached(site)), ({None}, {}), "the refusals have used")
    for name in closed:
        same(load(door.acting(site.token), name), small, f"for the administrator, {name} has")
    imports(site, hub, "pub/imported", "--upstream-public")
    imports(site, hub, "pub/imported", status="failure", says="--no-upstream-public")
    imports(site, hub, "pub/unmarked")
    node_door(site).acting(a.token).get("/api/models/pub/unmarked", status=404)

    for reader, team, other in ((a, "team-a", "team-b"), (b, "team-b", "team-a")):
        same(load(reader, "pub/read"), files, "the public model has")
        serves(reader, f"{team}/m", "1", own[team])
        serves(reader, "pub/imported", latest_folder(reader, "pub/imported").strip("/").split("@")[1], files)
        same([each["id"] for each in reader.get("/api/models").json], ["pub/imported", f"{team}/m"], "the Hub lists")
        same(listing(reader, delimiter="@"), ["pub/imported@", f"{team}/m@"], "S3 lists")
        for path in ("/api/models/{}", "/{}/resolve/1/0.bin", "/models/{}@1/0.bin", "/v2/{}/manifests/1"):
            answers = {reader.get(path.format(name), status=404).body.replace(name.encode(), b"")
                       for name in (f"{other}/m", f"{other}/absent", "pub/absent", *closed)}
            same(len(answers), 1, f"for {path}, the number of answers in {answers} is")
    same([seen.path for seen in hub.seen if seen.name.startswith("team-")], [], "the upstream has seen")
    hub.is_down = True
    answers = {a.get(f"/api/models/{name}", status=503).body.replace(name.encode(), b"")
               for name in ("pub/new", "team-b/m", "team-b/absent", *closed)}
    same(len(answers), 1, f"in an outage, the number of answers in {answers} is")
    hub.stop()
    same(load(node_door(site).acting(b.token), "pub/read"), files, "at a node, the public model has")


def test_a_quota_evicts_the_files_that_were_read_least_recently(world: World) -> None:
    hub, site = FakeHub(world), world.site()
    models = {f"pub/{letter}": {"weights.bin": os.urandom(1_800_000)} for letter in "abc"}
    site("access", "quota", "set", "pub/*", "5MB")
    door = gateway(site, hub)

    def reads(name: str) -> None:
        expect(load(door, name) == models[name], f"{name} has other files")

    def last_use() -> int:
        return site.json("model", "list", "--partial", "pub/a")["models"][0]["lastUsedMilliseconds"]

    for name, files in models.items():
        hub.commit(name, files)
    reads("pub/a")
    reads("pub/b")
    before = max(each["lastUsedMilliseconds"] for each in site.json("model", "list", "--partial")["models"])
    reads("pub/a")
    eventually("the cluster had heard of the read", lambda: last_use() > before)
    reads("pub/c")
    same(cached(site), {"pub/a": 1, "pub/b": 0, "pub/c": 1}, "the cache has")
    node_door(site).get("/pub/b/resolve/main/weights.bin", status=503)
    reads("pub/b")
    same(hub.downloads()["weights.bin"], 4, "the number of fetches is")

    def pinned() -> list[str]:
        return [each["name"] for each in site.json("model", "list", "--partial")["models"] if each["isPinned"]]

    site("model", "pin", "pub/b")
    site("model", "evict", "pub/b")
    same((cached(site)["pub/b"], pinned()), (0, ["pub/b"]), "after an eviction, the files and the pins are")
    for name in ("pub/b", "pub/a", "pub/c"):
        reads(name)
    same(cached(site), {"pub/a": 0, "pub/b": 1, "pub/c": 1}, "with a pin, the cache has")
    site("model", "unpin", "pub/b")
    site("model", "pin", "pub/c")
    same(pinned(), ["pub/c"], "the pins are")
    site("model", "delete", "pub/c", "--all", says="Freed the cached files of pub/c")
    same(cached(site), {"pub/a": 0, "pub/b": 1}, "after a deletion, the cache has")


def test_what_cannot_change_loads_from_the_last_node(world: World) -> None:
    """A version at all three doors, and the commit of a mirrored model. Nobody has pulled the image before."""
    hub, site, files = FakeHub(world), world.site(3), {"config.json": b"{}"}
    sha, door, survivor = hub.commit("pub/m", files), gateway(site, hub), node_door(site)
    load(door, "pub/m")
    site.publish("team/m@1", content=files)
    site("model", "alias", "set", "team/m", "prod", "1")
    site("cluster", "status", "--wait", "complete")
    for node in site.nodes[1:]:
        node.kill()

    def loads(each: Door) -> None:
        serves(each, "team/m", "1", files)
        same(listing(each, prefix="team/m@1/"), ["team/m@1/config.json"], "S3 lists")

    def mirrors(each: Door) -> None:
        same(load(each, "pub/m", sha), files, "the commit has")
        each.get(f"/pub/m/resolve/{sha}/absent.json", status=404)

    def is_an_outage(each: Door, path: str) -> None:
        expect(each.get(path, status=None).status in (503, 504), f"{each.url}{path} is no outage")

    doors, moving = (door, survivor), ("/api/models/pub/m", "/team/m/resolve/prod/config.json",
                                       "/v2/team/m/manifests/prod", "/models/team/m@prod/config.json")
    with concurrent.futures.ThreadPoolExecutor(12) as pool:
        asked = [pool.submit(check, each) for each in doors for check in (loads, mirrors)]
        for answer in asked + [pool.submit(is_an_outage, each, path) for each in doors for path in moving]:
            answer.result()


def test_the_metrics_and_the_status_tell_of_the_cache_and_of_an_outage(world: World) -> None:
    hub, site, files = FakeHub(world), world.site(), {"weights.bin": os.urandom(20_000)}
    hub.commit(NAME, files)
    door = gateway(site, hub)
    watcher = door.acting(new_token(site, "prometheus", "operator"))

    def shows(*lines: str) -> None:
        page = watcher.get("/metrics").body.decode()
        expect(all(f"\nholdfast_gateway_{line}\n" in page for line in lines), f"the page lacks one of {lines}: {page}")

    door.get("/metrics", status=401)
    door.acting(new_token(site, "reader")).get("/metrics", status=403)
    for _ in range(3):
        load(door, NAME)
    shows('requests_total{door="hub",status="200"} 6', "cache_hits_total 2", "cache_misses_total 1",
          "fetched_bytes_total 20000", "upstream_up 1")
    for hub.is_down in (True, False):
        same(load(door, NAME), files, "main has")
        shows(f"upstream_up {int(not hub.is_down)}")
        eventually("the status knew",
                   lambda: ("cannot reach the upstream" in site("status", status=None).text) == hub.is_down)


def test_the_metrics_hide_no_model(world: World) -> None:
    store = Local(world)
    files, door = store.publish("metrics@1"), Gateway(store)
    same((load(door, "metrics"), image(door, "metrics")), (files, files), "the model has")
