"""Reading from the Hub with plain HTTP: names, revisions, ranges, rights and bad input."""

import base64
import hashlib
import os
from urllib.parse import quote

from harness.checks import expect, same
from harness.commands import new_token
from harness.doors import Gateway, node_door
from harness.hub_commits import commit as commit_to
from harness.hub_commits import inline
from harness.pairs import follow
from harness.sites import Local
from harness.waits import eventually

ODD_FILES = {"a b/50% #1?.txt": b"odd", "größe/模型+x.json": b"{}", "empty": b"", "a b/c/d/e": b"deep", "a b.x": b"x",
             "resolve/main/f": b"inner", "%2e%2e/x": b"dots", "line\nbreak": b"line"}


def code(door, path, method="GET"): return door.request(method, path, status=404).headers["X-Error-Code"]


def paths(entries): return [entry["path"] + "/" * (entry["type"] == "directory") for entry in entries]


def test_names_that_look_like_routes_and_odd_files_are_served(world):
    """A model may be called like a route, with an organisation or without. A file may have any name."""
    site = world.site()
    names = ["api", "v2", "models", "metrics", "resolve", "tree", "api/models", "v2/m", "models/m", "org/resolve",
             "org/tree", "org/refs", "resolve/resolve", "datasets/m"]
    site.publish("solo@1", content=ODD_FILES)
    for name in names:
        site("model", "copy", "solo@1", name)
    door = node_door(site)
    for name in [*names, "solo", "_/solo"]:
        same(door.get(f"/api/models/{name}").json["id"], name.removeprefix("_/"), "the ID is")
        commit = door.get(f"/api/models/{name}/refs").json["branches"][0]["targetCommit"]
        same(paths(door.get(f"/api/models/{name}/tree/main/resolve").json), ["resolve/main/"], f"{name} lists")
        same(door.get(f"/{name}/resolve/{commit}/resolve/main/f").body, b"inner", f"{name} gives")
    for path, content in ODD_FILES.items():
        answer = door.get(f"/solo/resolve/main/{quote(path)}")
        same((answer.body, answer.headers["ETag"]), (content, f'"{hashlib.sha256(content).hexdigest()}"'), path)
        same(door.request("HEAD", f"/solo/resolve/1/{quote(path)}").headers["Content-Length"], str(len(content)), path)
    same(door.get(f"{door.url}/solo/resolve/1/a%20b.x").body, b"x", "a whole URL gives")

    tree = "/api/models/solo/tree/main"
    same(paths(door.get(tree).json), ["%2e%2e/", "a b.x", "a b/", "empty", "größe/", "line\nbreak", "resolve/"], "top")
    same(paths(door.get(f"{tree}/a%20b?recursive=True").json),
         ["a b/50% #1?.txt", "a b/c/", "a b/c/d/", "a b/c/d/e"], "the folder has")
    same(paths(door.get(f"{tree}/a%20b%2Fc/").json), ["a b/c/d/"], "the inner folder has")
    for missing in (f"{tree}/a", f"{tree}/empty", "/solo/resolve/main/a%20b", "/solo/resolve/main/./empty"):
        same(code(door, missing), "EntryNotFound", missing)
    for body in (b"paths=a+b&paths=empty&paths=none&paths=empty", {"paths": ["a b", "empty", "none"]}):
        same(paths(door.request("POST", "/api/models/solo/paths-info/main", body).json), ["a b/", "empty"], "found")

    listed, link = [], "/api/models?limit=2&full=True&search=RESOLVE"
    while link:
        page = door.get(link)
        listed += [(model["id"], len(model["siblings"])) for model in page.json]
        link = page.headers.get("Link", "<>")[1:].split(">")[0]
    same(listed, [(name, len(ODD_FILES)) for name in ("org/resolve", "resolve", "resolve/resolve")], "the pages have")
    same([model["id"] for model in door.get("/api/models?author=org&sort=lastModified").json],
         ["org/refs", "org/tree", "org/resolve"], "the newest first are")


def test_revisions_follow_aliases_versions_and_deletions(world):
    """`main` is that alias or else the latest version. A commit lasts while any version has its content."""
    site = world.site()
    for version, content in (("1", b"one"), ("2", b"two"), ("3", b"one"), ("4", b"four")):
        site.publish(f"org/m@{version}", content={"f": content})
    commit = {name[-1]: row["root"][:40] for name, row in site.versions().items()}
    door = Gateway(site)

    def gives(revision, content):
        same(door.get(f"/org/m/resolve/{quote(revision, safe='')}/f").body, content, f"{revision} gives")

    gives(commit["2"], b"two")
    gives("main", b"four")
    site("model", "alias", "set", "org/m", "main", "2")
    for revision in ("main", "refs/heads/main", "refs/tags/2", commit["2"][:7]):
        gives(revision, b"two")
    gives("latest", b"four")
    refs = door.get("/api/models/org/m/refs").json
    same([(ref["name"], ref["targetCommit"]) for ref in refs["branches"]], [("main", commit["2"])], "the branches are")
    same({ref["name"]: ref["targetCommit"] for ref in refs["tags"]}, commit, "the tags are")
    same([each["id"] for each in door.get("/api/models/org/m/commits/3").json], [commit[v] for v in "321"], "log")
    same(door.get("/api/models").json[0]["sha"], commit["2"], "the list shows")

    gives(commit["1"], b"one")
    site("model", "delete", "org/m@3")
    gives(commit["1"], b"one")
    site("model", "delete", "org/m@1")
    for revision in (commit["1"], "1", "none", "refs%2Fpr%2F1", "0" * 40, "x" * 300):
        same(code(door, f"/org/m/resolve/{revision}/f", "HEAD"), "RevisionNotFound", revision)
    site("model", "undelete", "org/m@1")
    gives(commit["1"], b"one")
    missing = door.get("/org/m/resolve/main/g", status=404).headers
    same((missing["X-Error-Code"], missing["X-Repo-Commit"]), ("EntryNotFound", commit["2"]), "a missing file gets")
    for path in ("/org/n/resolve/1/f", "/api/models/org/n", "/api/models/org/a%20b", "/api/datasets/org/m"):
        same(code(door, path), "RepoNotFound", path)


def test_ranges_and_conditions_follow_the_standard(world):
    """Ranges cross chunks and may end behind the file. Long lists are whole."""
    store, content = Local(world), os.urandom((4 << 20) + 100)
    store.publish("m@1", content={"f": content, "empty": b""} | {f"many/{number:03}": b"" for number in range(600)})
    door, size, path = Gateway(store), len(content), "/m/resolve/main/f"
    for asked, first, last in (("0-0", 0, 0), (f"{size - 110}-{size - 90}", size - 110, size - 90),
                               ("-5", size - 5, size - 1), (f"{size - 1}-", size - 1, size - 1),
                               (f"{size - 2}-{'9' * 30}", size - 2, size - 1)):
        answer = door.get(path, {"Range": f"bytes={asked}"}, 206)
        same(answer.headers["Content-Range"], f"bytes {first}-{last}/{size}", asked)
        expect(answer.body == content[first:last + 1], f"{asked} gave other bytes")
    for asked in (f"{size}-", "-0", f"{'9' * 30}-"):
        same(door.get(path, {"Range": f"bytes={asked}"}, 416).headers["Content-Range"], f"bytes */{size}", asked)
    for ignored in ("bytes=5-1", "bytes=0-1,3-4", "bytes=-", "bytes=a-b", "lines=0-1"):
        door.request("HEAD", path, headers={"Range": ignored})
    same(door.get("/m/resolve/main/empty", {"Range": "bytes=0-0"}).body, b"", "an empty file gives")
    etag = door.request("HEAD", path).headers["ETag"]
    door.get(path, {"If-None-Match": f'"other", {etag}'}, 304)
    door.get(path, {"If-Match": '"other"'}, 412)
    door.get(path, {"If-Range": etag, "If-Match": etag, "Range": "bytes=0-0"}, 206)
    expect(door.get(path, {"If-Range": '"other"', "Range": "bytes=0-0"}).body == content, "a changed file came in part")
    same(len(door.get("/api/models/m/tree/main?recursive=true").json), 603, "the entries are")
    same(len(door.get("/api/models/m?blobs=true").json["siblings"]), 602, "the siblings are")


def test_a_caller_has_the_rights_of_its_own_token(world):
    """A hidden model looks like a missing one. A bad token is refused, and a foreign one is ignored."""
    site = world.site()
    site.publish("team/m@1", content={"f": b"ours"})
    token = new_token(site, "ci", "reader", "--models", "team/*")
    gateway, node = Gateway(site, "--anonymous", "team/*", is_open=False), node_door(site)
    doors = [gateway.acting(token), node.acting(token)]
    commit = gateway.get("/api/models/team/m").json["sha"]

    def secret_as_seen():
        routes = ["/api/models/secret/m" + rest for rest in ("", "/refs", "/tree/main", "/commits/1", "/revision/2")]
        routes += [f"/secret/m/resolve/{revision}/f" for revision in ("main", "1", commit)]
        answers = [door.get(route, status=404) for door in doors for route in routes]
        return [(each.body, [item for item in each.headers.items() if item[0].lower() != "date"]) for each in answers]

    missing = secret_as_seen()
    site("model", "copy", "team/m@1", "secret/m@1")
    same(gateway.acting(site.token).get(f"/secret/m/resolve/{commit}/f").body, b"ours", "the administrator reads")
    same(secret_as_seen(), missing, "a hidden model gets")
    basic = "Basic " + base64.b64encode(f"anyone:{token}".encode()).decode()
    for door in doors:
        same([model["id"] for model in door.get("/api/models").json], ["team/m"], "the list has")
        same(door.get("/api/whoami-v2", {"Authorization": basic}).json["name"], "ci", "the caller is")
        door.get("/api/models/team/m/auth-check")
        door.get("/api/models/team/m/auth-check/write", status=403)
    node.get("/api/models/team/m/auth-check/write")
    gateway.get("/api/models/team/m/auth-check/write", status=403)

    foreign = ["hf_" + "Foreign" * 4 + "secret", "hf_hold" + "Foreign" * 4 + "ab"]
    path = "/team/m/resolve/main/f"
    for text in (None, *foreign):
        gateway.acting(text).get(path)
        refused = node.acting(text).get(path, status=401)
        same(refused.headers["X-Error-Message"], "Invalid credentials in Authorization header", "a node says")
    for text in (token[:-1], token[:20] + token[20:].swapcase(), "hf_hold" + token[5:-1], "holdj_" + token[5:]):
        expect(text.encode() not in gateway.acting(text).get(path, status=401).body, "the answer repeats the token")
    site("access", "token", "revoke", "ci")
    for door in doors:
        eventually("the revoked token was refused", lambda door=door: door.get(path, status=None).status == 401)
    for log in (gateway.log, site.nodes[0].log):
        expect(not any(text in log.read_text() for text in (token[13:], "Foreign")), f"{log.name} has a credential")


def test_bad_requests_get_a_clear_refusal(world):
    """`..` in any spelling, a foreign Host, and JSON that is too deep or too large. Names stay text in headers."""
    store = Local(world)
    store.publish("org/m@1", content={"f": b"x"})
    door = Gateway(store)
    for dots in ("..", "%2e%2E", ".%2e", "a%2f..%2fb", "..%5cb", "%c0%ae%c0%ae", "%00", "%2", "%zz"):
        for start in ("/org/m/resolve/main", "/api/models/org/m/tree/main", "/models/org/m@1", "/v2"):
            door.get(f"{start}/{dots}/f", status=400)
    door.get("/org/m/resolve/main/%252e%252e/f", status=404)
    for host in ("example.org", "127.0.0.1.example.org", "localhost.example.org:80", "127.0.0.1@a.org", "10.0.0.1"):
        door.get("/api/models", {"Host": host}, 403)
    door.get("http://example.org/api/models", {"Host": door.host}, 403)
    for host in ("localhost", "LOCALHOST:1", "[::1]:7080", "[::1]", "127.1.2.3:80"):
        door.get("/api/models", {"Host": host})

    name = "a\r\nSet-Cookie: b=<é>"
    answer = door.get(f"/org/m/resolve/main/{quote(name)}", status=404)
    expect("Set-Cookie" not in answer.headers and answer.headers["X-Error-Message"].isascii(), answer.headers)
    expect(name in answer.json["error"], answer.body)

    info, kind = "/api/models/org/m/paths-info/main", {"Content-Type": "application/json"}
    for body, says in ((b"[" * 100_000, "nested"), (b"{", "not valid"), (b"{}", "'paths'"), (b'{"paths":1}', "'paths'"),
                       ("[[]]".encode("utf-16"), "UTF-8")):
        expect(says in (error := door.request("POST", info, body, kind, 400).json["error"]), error)
    same(paths(door.request("POST", info, {"paths": ['"' + "[" * 99, "f"]}).json), ["f"], "brackets in a text give")
    door.request("POST", info, None, kind | {"Content-Length": (4 << 20) + 1}, 413)
    door.get(info, status=405)
    door.request("PUT", "/org/m/resolve/main/f", b"y", status=405)
    for query in ("limit=0", "limit=x", "cursor=-1"):
        door.get(f"/api/models?{query}", status=400)
    same(door.get(f"/api/models?cursor={2**63 - 1}").json, [], "behind the last page is")


def test_a_gateway_reads_from_a_standby_whose_primary_is_gone(world):
    """With its own token or the caller's. A model that the standby lacks is missing."""
    primary, standby = world.site(), world.site()
    follow(standby, primary)
    token = new_token(primary, "server")
    primary.publish("m@1", content={"f": b"kept"})
    eventually("the standby had the model", lambda: standby.versions("--stale"))
    gateway = Gateway(standby, HOLDFAST_TOKEN=token)
    gateway.get("/api/models/m")
    standby("model", "pull", "m", world.path("pulled"), "--stale")
    primary.nodes[0].kill()
    for door in (gateway, gateway.acting(token)):
        same(door.get("/m/resolve/main/f").body, b"kept", "the standby gives")
        same(code(door, "/api/models/n"), "RepoNotFound", "a missing model gets")


def test_a_pushed_model_says_what_it_is_for(world):
    """The front matter of README.md counts, in any usual spelling, and else config.json. Unknown facts stay out."""
    causal = b'{"model_type": "gpt2", "architectures": ["GPT2LMHeadModel"]}'
    plain = b"---\npipeline_tag: fill-mask\nlibrary_name: timm\ntags:\n- a\n- b\n---\n# Title\n"
    quoted = b"---\n'pipeline_tag': \"fill-mask\" # why\nlibrary_name: 'timm'\ntags: [a, \"b\"]\n---\n"
    nested = b"---\nmodel-index:\n  pipeline_tag: fill-mask\n---\npipeline_tag: fill-mask\n"
    written, guessed = ("fill-mask", "timm", ["a", "b"]), ("text-generation", "transformers", [])
    cases = {"plain": (plain, causal, written), "quoted": (quoted, causal, written),
             "windows": (b"\xef\xbb\xbf" + plain.replace(b"\n", b"\r\n"), causal, written),
             "half": (b"---\npipeline_tag: fill-mask\n---", causal, ("fill-mask", "transformers", [])),
             "nested": (nested, causal, guessed), "open": (b"---\npipeline_tag: fill-mask\n", causal, guessed),
             "empty": (b"", causal, guessed), "noise": (b"\xff\0---", b"[", (None, None, []))}
    door = node_door(world.site())
    for name, (card, configuration, (task, library, tags)) in cases.items():
        commit_to(door, f"org/{name}", inline("README.md", card), inline("config.json", configuration))
        info = door.get(f"/api/models/org/{name}").json
        same((info.get("pipeline_tag"), info.get("library_name"), set(info["tags"])),
             (task, library, {task, library, *tags} - {None}), f"the card '{name}'")
    same([model["id"] for model in door.get("/api/models?pipeline_tag=fill-mask").json],
         ["org/half", "org/plain", "org/quoted", "org/windows"], "the models for a task")


def test_a_class_for_sound_or_images_is_not_taken_for_one_for_text(world):
    door, card = node_door(world.site()), inline("README.md", b"---\ntags: [zero-shot-classification]\n---\n")
    tasks = {"HubertForSequenceClassification": "audio-classification", "VitsModel": "text-to-speech",
             "ViltForQuestionAnswering": "visual-question-answering", "ViTModel": "image-feature-extraction",
             "BartForSequenceClassification": "zero-shot-classification", "BertModel": "feature-extraction",
             "WhisperForConditionalGeneration": "automatic-speech-recognition", "BertForMultipleChoice": None}
    for name, task in tasks.items():
        more = ', "num_channels": [3]' if name == "ViTModel" else ', "limits": [NaN, -Infinity]'
        commit_to(door, f"org/{name}", card, inline("config.json", f'{{"architectures": ["{name}"]{more}}}'.encode()))
        same(door.get(f"/api/models/org/{name}").json.get("pipeline_tag"), task, f"the task of {name} is")


def test_no_guess_replaces_the_task_of_a_long_or_unusual_card(world):
    door, stated, result = node_door(world.site()), "pipeline_tag: fill-mask\n", f"- name: {'x' * 1000}\n"
    config = inline("config.json", b'{"architectures": ["Qwen2ForCausalLM"], "labels": "%s"}' % (b"x" * 300_000))
    for number, (matter, encoding, task) in enumerate([
            (f"model-index:\n{result * 1100}{stated}", "utf-8", "fill-mask"), (stated, "utf-16", "fill-mask"),
            (f"model-index:\n{result * 4200}{stated}", "utf-8", None), ("pipeline_tag: *lost\n", "utf-8", None),
            (f"x: &x\n  {stated}<<: *x\n", "utf-8", "fill-mask"),
            ("language: de\ndatasets: [x]\n", "utf-8", "text-generation")]):
        commit_to(door, f"org/m{number}", config, inline("README.md", f"---\n{matter}---\n".encode(encoding)))
        same(door.get(f"/api/models/org/m{number}").json.get("pipeline_tag"), task, f"the task of card {number} is")
    same([each["id"] for each in door.get("/api/models?filter=de&filter=dataset:x").json], ["org/m5"], "the tags find")


def test_a_card_is_read_and_checked_as_yaml(world):
    door = node_door(world.site())
    card = f"""---\nx: &x {'x' * 300_000}\ndatasets: [{'*x, ' * 999}]\ntags: ["fran\\xE7ais", 'it''s']\n---\n"""
    commit_to(door, "org/m", inline("README.md", card.encode()))
    same(door.get("/api/models/org/m").json["tags"], ["français", "it's"], "the tags are")
    door.request("POST", "/api/validate-yaml", {"content": card})
    for matter, reason in [("a: b\ntags: [a, b", "not valid YAML"), ("model-index: [a]", "model-index")]:
        answer = door.request("POST", "/api/validate-yaml", {"content": f"---\n{matter}\n---\n"}, status=400)
        expect(reason in answer.json["errors"][0]["message"], f"the answer is {answer.body}")


def test_a_filter_fails_if_it_cannot_read_a_card(world):
    site, card = world.site(), b"---\npipeline_tag: fill-mask\n---\n"
    site.publish("m@1", content={"README.md": card})
    next(path for path in site.nodes[0].directory.glob("chunks/??/*") if path.read_bytes() == card).unlink()
    answer = node_door(site).get("/api/models?pipeline_tag=fill-mask", status=None)
    expect(answer.status >= 400, f"the list is {answer.body}")
