"""A name at a gateway means the same weights tomorrow: after any read, in any spelling, and without the upstream."""

import os
import urllib.parse

import pytest

from harness.checks import expect, same
from harness.commands import new_token
from harness.doors import Gateway, node_door
from harness.fake_hub import FakeHub
from harness.folders import files_in
from harness.hub_commits import commit, inline
from harness.pairs import await_standby, follow, pause_link
from harness.sites import Local

from .oci_door import unpacked
from .s3_door import latest_folder

NAME = "org/m"
BOTH_ORDERS = pytest.mark.parametrize("first, second", [("gpt2", "maker/gpt2"), ("maker/gpt2", "gpt2")],
                                      ids=["old", "own"])


def model(mark): return {"config.json": b'{"mark": "%s"}' % mark.encode(), "weights.bin": os.urandom(20_000)}


def quoted(revision): return urllib.parse.quote(revision, safe="")


def gateway(store, hub, *options):
    """It asks the upstream at each request."""
    return Gateway(store, "--upstream", hub.url, "--upstream-refresh", 0, *options)


def imports(store, hub, name, *options, **expected):
    store("model", "import", f"hf://{name}", "--upstream", hub.url, *options, **expected)


def load(door, name, revision="main", paths=None):
    """The files that a Hub client gets. It asks for the commit, and then for the files of that."""
    info = door.get(f"/api/models/{name}/revision/{quoted(revision)}").json
    return {path: door.get(f"/{name}/resolve/{info['sha']}/{urllib.parse.quote(path)}").body
            for path in paths or [each["rfilename"] for each in info["siblings"]]}


def image(door, name, tag="latest"):
    layers = door.get(f"/v2/{name}/manifests/{tag}").json["layers"]
    return unpacked(*(door.get(f"/v2/{name}/blobs/{layer['digest']}").body for layer in layers))


def followed(store, name):
    directory = store.path("followed")
    store("model", "follow", f"{name}@latest", directory, "--once")
    return files_in(directory / "current")


def means(door, name, files):
    """The name has these files at all doors, for the command line, and for a follower."""
    objects = {path: door.get(f"/models/{latest_folder(door, name)}{path}").body for path in files}
    for reader, found in {"the Hub": load(door, name), "S3": objects, "OCI": image(door, name.lower()),
                          "a pull": door.store.pull(name), "a follower": followed(door.store, name)}.items():
        same(found, files, f"for {reader}, {name} is")


def test_a_pushed_name_is_at_home_in_any_letter_case(world):
    """The upstream has a stranger's model of that name, and never hears of it."""
    hub, store, files = FakeHub(world), Local(world), model("ours")
    theirs = hub.commit("acme/tiny", model("theirs"))
    store.publish("Acme/Tiny@1", content=files)
    door = gateway(store, hub)
    for name in ("acme/tiny", "ACME/TINY", "Acme/Tiny"):
        same(load(door, name), files, f"{name} has")
        for revision in ("refs/pr/1", "dev", theirs):
            door.get(f"/{name}/resolve/{quoted(revision)}/config.json", status=404)
        door.get(f"/api/models/{name}/refs")
    imports(store, hub, "acme/tiny", status="failure", says="Somebody has pushed Acme/Tiny")
    means(door, "acme/tiny", files)
    store("model", "delete", "Acme/Tiny", "--all", "--now")
    door.get("/acme/tiny/resolve/main/config.json", status=404)
    same(hub.seen, [], "the upstream has seen")


def test_a_pin_outlives_a_push_in_another_letter_case(world):
    """A commit ID names the same files after the name has become a pushed one."""
    hub, store, files = FakeHub(world), Local(world), model("public")
    sha, door = hub.commit(NAME, files, first_digit="a"), gateway(store, hub)
    load(door, NAME)
    store.publish("Org/M@1")
    for revision in (sha, sha.upper()):
        same(load(door, NAME, revision), files, f"{revision} has")


def test_an_upload_never_replaces_a_fetched_model(world):
    """Whole or partial, under any of its names. The refusal names a way, and changes nothing."""
    hub, site, files = FakeHub(world), world.site(), model("public")
    for name in ("maker/gpt2", "bert"):
        hub.commit(name, files)
    hub.renamed["gpt2"] = "maker/gpt2"
    door = gateway(site, hub)
    load(door, "gpt2")
    load(door, "bert", paths=["config.json"])
    author, before = door.acting(site.token), site.versions()
    for name in ("gpt2", "GPT2", "maker/gpt2", "bert"):
        for refusal in (author.request("POST", "/api/repos/create", {"name": name}, status=400),
                        commit(author, name, inline("config.json", b"{}"), status=400)):
            expect(f"/{name.split('/')[-1].lower()}." in refusal.json["error"].lower(), f"{refusal.body} names no way")
    same(site.versions(), before, "after the refusals, the versions are")
    for name in ("gpt2", "maker/gpt2", "bert"):
        same(load(door, name), files, f"{name} has")


@pytest.mark.parametrize("paths", [None, ["config.json", "weights.bin"]], ids=["whole", "partial"])
def test_a_look_at_a_moved_branch_breaks_nothing(world, paths):
    """Whoever cannot fetch answers with the last commit that it can serve: a node, and a gateway in an outage."""
    hub, site = FakeHub(world), world.site()
    old, new = model("old") | {"other.bin": b"old"}, model("new") | {"other.bin": b"new"}
    first = hub.commit(NAME, old)
    kept, node = load(gateway(site, hub), NAME, paths=paths), node_door(site)
    second = hub.commit(NAME, new)

    def check(door, sha, files):
        for path, content in files.items():
            answer = door.get(f"/{NAME}/resolve/main/{path}")
            same((answer.headers["X-Repo-Commit"], answer.body), (sha, content), f"at {door.url}, {path} is")
        same(load(door, NAME, paths=paths), files, f"at {door.url}, main has")

    # One of them remembers what it has seen, and the other asks again.
    doors = [Gateway(site, "--upstream", hub.url), gateway(site, hub)]
    for door in doors:
        same(door.request("HEAD", f"/{NAME}/resolve/main/config.json").headers["X-Repo-Commit"], second, "main is")
    check(node, first, kept)
    load(doors[1], NAME, paths=["config.json"])
    hub.is_down = True
    check(node, first, kept)
    check(doors[1], first, kept)
    hub.stop()
    for door in doors:
        check(door, first, kept)


@BOTH_ORDERS
def test_an_old_name_and_the_own_name_are_one_model(world, first, second):
    """Nothing is fetched twice. A stranger who takes the old name changes nothing."""
    hub, store, files = FakeHub(world), Local(world), model("maker")
    hub.commit("maker/gpt2", files)
    hub.renamed["gpt2"] = "maker/gpt2"
    imports(store, hub, first)
    door = gateway(store, hub)
    # Only the upstream can tell which old names a model has. The import holds under those too.
    hub.commit("maker/gpt2", model("not imported"))
    hub.is_down = first == "gpt2"
    same(load(door, second), files, f"{second} has")
    same(dict(hub.downloads()), dict.fromkeys(files, 1), "the upstream has sent")
    hub.is_down = True
    means(door, second, files)
    same(load(door, second.upper()), files, f"{second.upper()} has")

    hub.is_down, newer = False, model("newer")
    hub.commit("maker/gpt2", newer)
    hub.commit("gpt2", model("stranger"))
    imports(store, hub, "gpt2")
    same(load(door, "gpt2"), newer, "after a stranger has taken it, the old name has")
    same(store.pull("maker/gpt2"), newer, "the own name has")


def with_two_names(world, first, second):
    """A gateway that has loaded one model under both names."""
    hub, store, files = FakeHub(world), Local(world), model("maker")
    hub.commit("maker/gpt2", files)
    hub.renamed["gpt2"] = "maker/gpt2"
    door = gateway(store, hub)
    for name in (first, second):
        load(door, name)
    return hub, door, files


@BOTH_ORDERS
@pytest.mark.parametrize("pushes_first", [True, False], ids=["first", "second"])
def test_a_push_under_one_name_leaves_the_other_alone(world, first, second, pushes_first):
    """The other name stays the fetched model."""
    hub, door, files = with_two_names(world, first, second)
    pushed, other = (first, second) if pushes_first else (second, first)
    ours = door.store.publish(f"{pushed}@1", content=model("ours"))
    hub.stop()
    means(door, pushed, ours)
    same(load(door, other), files, "the other name has")


@BOTH_ORDERS
def test_a_push_under_the_own_name_does_not_hand_the_old_one_to_a_stranger(world, first, second):
    """The own name may no longer go upstream, and the old one means somebody else's model there."""
    hub, door, files = with_two_names(world, first, second)
    door.store.publish("maker/gpt2@1")
    hub.commit("gpt2", model("stranger"))
    hub.seen.clear()
    same(load(door, "gpt2"), files, "the old name has")
    expect("maker/gpt2" not in {seen.name.lower() for seen in hub.seen}, "the pushed name has gone upstream")


def test_the_refs_and_the_task_are_those_of_the_upstream(world):
    """Without the upstream, the branches are those that were fetched, and the task is still known."""
    hub, store = FakeHub(world), Local(world)
    commits = {word: hub.commit(NAME, model(word), branch=word) for word in ("main", "step1000", "refs/pr/7")}
    hub.tags[NAME, "v1"] = commits["main"]
    hub.cards[NAME] = card = {"pipeline_tag": "fill-mask", "library_name": "transformers", "tags": ["bert", "en"]}
    door = gateway(store, hub)

    def refs(kind, query=""):
        return {each["ref"]: each["targetCommit"] for each in door.get(f"/api/models/{NAME}/refs{query}").json[kind]}

    same(refs("branches"), {f"refs/heads/{word}": commits[word] for word in ("main", "step1000")}, "the branches are")
    same(refs("tags"), {"refs/tags/v1": commits["main"]}, "the tags are")
    same(refs("pullRequests", "?include_prs=1"), {"refs/pr/7": commits["refs/pr/7"]}, "the pull requests are")
    load(door, NAME)
    load(door, NAME, "refs/pr/7")
    hub.commit(NAME, model("later"), branch="refs/pr/7")
    load(gateway(store, hub), NAME, "refs/pr/7", ["config.json"])
    store("model", "import", f"hf://{NAME}", "--as", "imported", "--upstream", hub.url)
    imports(store, hub, NAME)
    store("model", "copy", NAME, "copied")
    for name in ("imported", "copied"):
        same(door.get(f"/api/models/{name}").json.get("pipeline_tag"), "fill-mask", f"the task of {name} is")
    hub.commit("org/unread", {"README.md": b"---", "config.json": b'{"architectures": ["BertModel"]}'})
    door.get("/org/unread/resolve/main/config.json")
    same(door.get("/api/models/org/unread").json.get("pipeline_tag"), None, "without its card, the task is")
    hub.stop()
    same(refs("pullRequests", "?include_prs=1"), {"refs/pr/7": commits["refs/pr/7"]}, "the kept pull requests are")
    same(refs("branches"), {"refs/heads/main": commits["main"]}, "without the upstream, the branches are")
    info = door.get(f"/api/models/{NAME}").json
    same({key: info.get(key) for key in card}, card, "the card is")


def test_each_ref_that_a_node_lists_serves_the_listed_commit(world):
    hub, site = FakeHub(world), world.site()
    first, second = (hub.commit(NAME, model(word), branch=word) for word in ("main", "v1"))
    hub.tags[NAME, "v1"] = hub.tags[NAME, "v2"] = first
    door, node = gateway(site, hub), node_door(site)
    wanted = {"refs/heads/v1": second, "refs/tags/v1": first, "refs/tags/v2": first}
    for revision in [*wanted, "v2"]:
        load(door, NAME, revision)
    refs = node.get(f"/api/models/{NAME}/refs").json
    listed = {each["ref"]: each["targetCommit"] for each in refs["branches"] + refs["tags"]}
    same({ref: listed.get(ref) for ref in wanted}, wanted, "the refs are")
    same({ref: node.get(f"/api/models/{NAME}/revision/{quoted(ref)}").json["sha"] for ref in listed}, listed,
         "they serve")


def test_every_spelling_of_a_revision_loads_without_the_upstream(world):
    """At a gateway and at a node. A proxy may have decoded the slashes of a pull request."""
    hub, site, files, proposed = FakeHub(world), world.site(), model("main"), model("proposed")
    sha, other = hub.commit(NAME, files, first_digit="a"), hub.commit(NAME, proposed, branch="refs/pr/7")
    hub.tags[NAME, "v1"] = sha
    door = gateway(site, hub)
    for revision in ("main", "v1", sha[:7]):
        load(door, NAME, revision)
    same(door.get(f"/{NAME}/resolve/refs/pr/7/config.json").body, proposed["config.json"], "the pull request has")
    hub.stop()
    for each in (door, node_door(site)):
        for revision in ("refs/heads/main", "HEAD", "refs/tags/v1", sha[:7], sha.upper()):
            same(load(each, NAME.upper(), revision), files, f"at {each.url}, {revision} has")
        for revision in ("refs/pr/7", "refs%2Fpr%2F7"):
            same(each.get(f"/api/models/{NAME}/revision/{revision}").json["sha"], other, f"{revision} is")
            same(each.get(f"/{NAME}/resolve/{revision}/config.json").body, proposed["config.json"], f"{revision} has")
            each.get(f"/api/models/{NAME}/tree/{revision}")


def test_only_allowed_names_go_upstream(world):
    """Patterns ignore letter case. A redirect does not lead out of them, and what is kept stays readable."""
    hub, store, files = FakeHub(world), Local(world), model("public")
    for name in ("meta-llama/a", "meta-llama-fans/a", "org/exact", "org/exact2", "org/kept", "other/moved"):
        hub.commit(name, files)
    hub.renamed["meta-llama/moved"] = "other/moved"
    imports(store, hub, "org/kept")
    hub.seen.clear()
    door = gateway(store, hub, "--upstream-allow", "meta-llama/*", "--upstream-allow", "Org/Exact")
    for name in ("meta-llama-fans/a", "org/exact2"):
        expect(b"--upstream-allow" in door.get(f"/api/models/{name}", status=404).body, "the refusal names no cause")
        door.get(f"/api/models/{name}/refs", status=404)
    same(load(door, "org/kept"), files, "what was kept has")
    same(hub.seen, [], "the upstream has seen")
    door.get("/meta-llama/moved/resolve/main/config.json", status=404)
    same(dict(hub.downloads()), {}, "the upstream has sent")
    for name in ("Meta-Llama/A", "org/exact"):
        same(load(door, name), files, f"{name} has")
    store("gateway", "--listen", "127.0.0.1:0", "--upstream", hub.url, "--upstream-allow", "", status="failure",
          says="takes a name or a pattern")
    store("gateway", "--listen", "127.0.0.1:0", "--upstream-allow", "org/*", status="failure", says="need --upstream")


def test_another_route_of_a_short_name_does_not_go_upstream(world):
    """It looks like a model of an organisation, and may be one."""
    hub, store = FakeHub(world), world.site()
    for name in ("secret@1", "secret/like@1"):
        store.publish(name)
    hub.commit("org/likers", model("theirs"))
    door = gateway(store, hub)
    for route in ("discussions", "lfs-files", "likers", "revision/", "tree/"):
        door.get(f"/api/models/secret/{route}", status=404)
    door.get("/api/models/secret/like")
    same([each.path for each in hub.seen], [], "the upstream has seen")
    door.get("/api/models/org/likers")


def test_a_standby_without_its_primary_sends_no_name_upstream(world):
    """It has not heard of the push."""
    hub, primary, standby = FakeHub(world), world.site(), world.site()
    follow(standby, primary)
    token = new_token(primary, "gateway", "publisher")
    standby.token = primary.token
    await_standby(primary, standby)
    door = Gateway(standby, "--upstream", hub.url, HOLDFAST_TOKEN=token)
    pause_link(standby)
    primary.publish(f"{NAME}@1")
    hub.commit(NAME, model("a stranger's"))
    primary.nodes[0].kill()
    for kind in ("models", "models", "datasets"):
        expect(door.get(f"/api/{kind}/{NAME}", status=None).status in (503, 504), "the answer is no outage")
    same([each.path for each in hub.seen], [], "the upstream has seen")


def test_no_fetch_changes_what_the_library_means_for_a_pushed_model(world):
    """ollama asks for `library/NAME`."""
    hub, store, files = FakeHub(world), world.site(), model("ours")
    store.publish("tiny@1", content=files)
    hub.commit("library/tiny", model("a stranger's"))
    imports(store, hub, "library/tiny")
    door = node_door(store)
    same(image(door, "library/tiny"), files, "the image has")
    store("model", "delete", "tiny@1")
    door.get("/v2/library/tiny/manifests/latest", status=404)


def test_an_empty_repository_does_not_hide_a_model_of_the_upstream(world):
    """`hf upload` makes the repository first, also if it is then refused. Or somebody fetches the name meanwhile."""
    site, hub, files = world.site(), FakeHub(world), model("upstream")
    author = gateway(site, hub).acting(site.token)
    for name in ("org/fetched", "org/refused"):
        hub.commit(name, files)
        author.request("POST", "/api/repos/create", {"name": name})
        same(load(author, name), {}, "the new repository has")
    imports(site, hub, "org/fetched")
    author.request("POST", "/api/models/org/refused/preupload/main?create_pr=1", {"files": []}, status=400)
    for name in ("org/fetched", "org/refused"):
        expect(load(author, name) == files, f"{name} lacks the upstream's files")


def test_a_branch_keeps_the_files_that_a_tag_has_brought(world):
    """No file was fetched for the commit that loaded, and the later ones lack their weights."""
    hub, site, files = FakeHub(world), world.site(), model("old")
    door = gateway(site, hub)
    for revision in ("v1", "main"):
        hub.commit(NAME, files | {"README.md": revision.encode()}, branch=revision)
        load(door, NAME, revision, paths=files)
    for number in range(2):
        hub.commit(NAME, (newest := model(str(number))) | {"README.md": b"new"})
        load(door, NAME, paths=["config.json"])
    hub.is_down, node = True, node_door(site)
    for each in (door, node):
        same(load(each, NAME, paths=files), files, f"at {each.url}, main has")
    hub.is_down = False
    load(door, NAME, paths=newest)
    same(load(node, NAME, paths=newest), newest, "after the fetch, main has")


def test_a_branch_goes_on_only_to_a_commit_that_loads_as_well(world):
    """Neither a read of another format nor a look at renamed weights takes the model from the nodes."""
    hub, site, old, new = FakeHub(world), world.site(), model("old"), model("new")
    door, node = gateway(site, hub), node_door(site)
    hub.commit(NAME, old | {"README.md": b"card"})
    load(door, NAME, paths=old)
    renamed = {"config.json": new["config.json"], "renamed.bin": new["weights.bin"]}
    for files, path in ((old | new | {"m.onnx": os.urandom(90_000)}, "m.onnx"), (renamed, "config.json")):
        hub.commit(NAME, files)
        load(door, NAME, paths=[path])
        same(load(node, NAME, paths=old), old, f"after a read of {path}, main has")
    node.get(f"/{NAME}/resolve/main/README.md", status=503)
    load(door, NAME)
    same(load(node, NAME), renamed, "once the new commit is whole, main has")
