"""No spelling of a name or a revision leads to other weights, or round a policy."""


from harness.checks import expect, same
from harness.commands import new_token
from harness.doors import Gateway, node_door
from harness.fake_hub import FakeHub
from harness.folders import files_in
from harness.hub_commits import commit, inline
from harness.sites import Local
from harness.waits import eventually

from .names import BOTH_ORDERS, NAME, gateway, imports, load, model, quoted, with_two_names


def test_a_revision_with_two_prefixes_is_none(world):
    """Each is `main` only at a second look. Neither is asked for, and nothing is published."""
    hub, store, files = FakeHub(world), Local(world), model("main")
    hub.commit(NAME, files)
    imports(store, hub, NAME)
    door = gateway(store, hub)
    hub.seen.clear()
    for revision in ("refs/heads/HEAD", "refs/heads/refs/tags/main"):
        door.get(f"/api/models/{NAME}/revision/{quoted(revision)}", status=404)
        imports(store, hub, f"{NAME}@{revision}", status="failure", says="names no model")
    same(hub.seen, [], "the upstream has seen")
    same(store.pull(NAME), files, "the latest version has")


def test_a_stranger_who_moves_to_an_old_name_stays_apart(world):
    """The stranger's own old name leads to the name under which our model is kept."""
    hub, door, files = with_two_names(world, "gpt2", "maker/gpt2")
    hub.commit("gpt2", theirs := model("stranger"))
    hub.renamed["other/x"] = "gpt2"
    same(load(door, "other/x"), theirs, "the stranger's name has")
    for name in ("gpt2", "maker/gpt2"):
        same(load(door, name), files, f"{name} has")


@BOTH_ORDERS
def test_an_eviction_does_not_hand_the_own_name_to_a_stranger(world, first, second):
    """One name still points to the other, which is empty."""
    hub, door, files = with_two_names(world, first, second)
    door.store("model", "evict", first)
    hub.commit("gpt2", model("stranger"))
    load(door, "gpt2")
    same(load(door, "maker/gpt2"), files, "the own name has")


def test_an_old_answer_does_not_bring_a_deleted_model_back(world):
    hub, site = FakeHub(world), world.site()
    hub.commit(NAME, model("first"))
    load(door := Gateway(site, "--upstream", hub.url), NAME)
    hub.commit(NAME, second := model("second"))
    imports(site, hub, NAME)
    site("model", "delete", NAME, "--all", "--now")
    same(load(door, NAME), second, "main has")


def test_another_letter_case_escapes_no_policy_and_replaces_no_deleted_model(world):
    """Nor can a tag be called HEAD, which is main."""
    site = world.site(members=1)
    site("model", "policy", "set", "safe/*", "--code", "refuse")
    site.publish("Safe/m@1", content={"run.py": b"import os\n"})
    door = Gateway(site).acting(site.token)
    for path in ("/api/models/safe/m", "/models/safe/m@1/run.py", "/v2/safe/m/manifests/1"):
        door.get(path, status=404)
    site("model", "pull", "safe/m", world.path("pulled"), status="failure", says="There is no model")
    commit(door, "safe/m", inline("a", b"1"), status=400)

    for name in ("a/t", "A/t"):
        site.publish(f"{name}@1", content={"name": name.encode()})
    site("status", says="A/t and a/t differ only in letter case")
    site("model", "delete", "a/t", "--all")
    site("model", "pull", "a/t", world.path("pulled"), status="failure", says="There is no model")
    door.request("POST", "/api/models/A/t/tag/main", {"tag": "HEAD"}, status=400)


def test_a_follower_leaves_another_spelling_when_its_own_is_pushed(world):
    site, directory = world.site(members=1), world.path("followed")
    first = site.publish("Org/F@1")
    follower = site.begin("model", "follow", "org/f@latest", directory)
    eventually("the follower had the other spelling", lambda: (directory / "current").exists())
    same(files_in(directory / "current"), first, "it serves")
    own = site.publish("org/f@2", content={"own": b"own"})
    eventually("the follower had its own model", lambda: (directory / "current/own").exists())
    same(files_in(directory / "current"), own, "it serves")
    follower.process.terminate()


def test_an_import_warns_that_its_upstream_may_be_the_clusters_own_gateway(world):
    hub, store = FakeHub(world), Local(world)
    hub.commit(NAME, model("old"))
    imports(store, hub, NAME)
    store("model", "import", f"hf://{NAME}", HF_ENDPOINT=Gateway(store).url, says="To ask the Hub, add: --upstream")


def test_a_listing_that_ends_early_is_not_kept(world):
    """The upstream sends an empty page, but its revision names more files."""
    hub, store = FakeHub(world), Local(world)
    files = {f"{number}.txt": b"%d" % number for number in range(5)}
    hub.commit(NAME, files)
    hub.faults["cursor="] = lambda request, _: request.reply(body=[])
    imports(store, hub, NAME, status="failure", says="lists only 2 of the 5 files")
    door = gateway(store, hub)
    expect(door.get(f"/api/models/{NAME}/revision/main", status=None).status >= 500, "the short listing was served")
    hub.faults.clear()
    same(load(door, NAME), files, "the model is")


def test_the_commit_of_a_pushed_twin_of_a_fetched_model_is_found(world):
    """Both have the same root. A gateway that has not served main knows the ID only from the versions."""
    hub, store, files = FakeHub(world), Local(world), model("main")
    hub.commit(NAME, files)
    imports(store, hub, NAME)
    imports(store, hub, NAME, "--as", f"{NAME}@1")
    pinned = Gateway(store).get(f"/api/models/{NAME}/revision/main").json["sha"]
    same(load(Gateway(store), NAME, pinned), files, "the commit has")


def test_a_tag_and_a_branch_of_one_name_stay_apart(world):
    """Also without the upstream, and for an import."""
    hub, store, tag, branch = FakeHub(world), Local(world), model("tag"), model("branch")
    hub.tags[NAME, "v1"] = hub.commit(NAME, tag)
    hub.commit(NAME, branch, branch="v1")
    door = gateway(store, hub)
    imports(store, hub, f"{NAME}@refs/tags/v1", "--as", "copy")
    same(store.pull("copy"), tag, "the import has")
    for hub.is_down in (False, True):
        for revision, files in (("v1", branch), ("refs/tags/v1", tag), ("refs/heads/v1", branch)):
            same(load(door, NAME, revision), files, f"{revision} is")


def test_a_write_never_asks_the_upstream(world):
    """A branch can begin at an imported version. Nothing else changes a model of the upstream."""
    hub, site = FakeHub(world), world.site()
    hub.commit(NAME, old := model("old"))
    imports(site, hub, NAME)
    hub.commit(NAME, model("new"))
    hub.commit("maker/mirrored", model("mirrored"))
    door = gateway(site, hub).acting(site.token)
    load(door, "maker/mirrored")
    hub.seen.clear()
    door.request("POST", f"/api/models/{NAME}/branch/prod", {})
    door.request("POST", "/api/models/maker/mirrored/branch/prod", {}, status=400)
    door.request("DELETE", "/api/repos/delete", {"name": "maker/mirrored"}, status=400)
    for name in (NAME, "maker/mirrored"):
        commit(door, name, inline("f", b"1"), status=400)
        for route in ("branch/dev", "tag/v1"):
            door.request("DELETE", f"/api/models/{name}/{route}", status=400)
    same(hub.seen, [], "the upstream has seen")
    same(site.pull(f"{NAME}@prod"), old, "the branch has")


def test_a_commit_with_damaged_tensors_loads_without_the_upstream_but_is_not_imported(world):
    """Names with control characters are no obstacle."""
    hub, site, sound = FakeHub(world), world.site(), model("new") | {"Icon\r": b"1", "a\tb": b"2"}
    hub.commit(NAME, files := sound | {"empty.safetensors": b"", "x.gguf": b"GGUF" + bytes(9)})
    same(load(gateway(site, hub), NAME), files, "main has")
    same(load(node_door(site), NAME), files, "at a node, main has")
    imports(site, hub, NAME, status="failure")
    imports(site, hub, NAME, "--exclude", "*.safetensors", "--exclude", "*.gguf", "--as", "team/m")
    same(site.pull("team/m"), sound, "the import has")


def test_a_name_that_only_hub_clients_know_is_no_empty_folder_for_s3(world):
    """A sync would empty its target."""
    hub, site = FakeHub(world), world.site()
    door = gateway(site, hub)
    own = commit(door.acting(site.token), "team/m", inline("f", b"1")).json["commitOid"]
    hub.commit(NAME, model("main"))
    load(door, NAME, paths=["config.json"])
    site.publish("short@1")
    for folder_name, advice in {"team/m@main": "team/m@1/", f"team/m@{own}": "team/m@1/", "_/short@1": " short@1/",
                                "team/m@refs/heads/main": "team/m@1/", f"{NAME}@main": "holdfast model import"}.items():
        answer = door.get(f"/models?list-type=2&prefix={folder_name}/", status=404).body.decode()
        expect(advice in answer, f"the answer for {folder_name} is {answer}")
    limited = Gateway(site, is_open=False).acting(new_token(site, "limited", "reader", "--models", "other/*"))
    for name in ("team/m", "team/missing"):
        limited.get(f"/models?list-type=2&prefix={name}@1/", status=403)
