"""No spelling of a name or a revision leads to other weights, or round a policy. Old stores are told about theirs."""

import concurrent.futures
import threading

from harness.checks import expect, same
from harness.commands import new_token
from harness.doors import Gateway, node_door
from harness.fake_hub import GO_ON, FakeHub
from harness.folders import files_in
from harness.hub_commits import commit, inline
from harness.sites import Local
from harness.small_models import folder
from harness.waits import eventually, until

from .names import BOTH_ORDERS, NAME, gateway, imports, load, means, model, quoted, with_two_names
from .s3_door import latest_folder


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
        means(door, name, files)


@BOTH_ORDERS
def test_a_deletion_does_not_hand_the_own_name_to_a_stranger(world, first, second):
    """One name still points to the other, which is empty."""
    hub, door, files = with_two_names(world, first, second)
    door.store("model", "delete", first, "--all")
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


def test_a_pull_request_that_was_latest_is_named(world):
    """The versions have the labels that release 0.2.0 gives them."""
    store, commits = Local(world), {"main": "1" * 40, "refs/pr/7": "7" * 40}
    for revision, sha in commits.items():
        labels = [f"--label=holdfast.fetched={NAME}", f"--label=hf-commit={sha}", f"--label=hf-date=200{sha[0]}"]
        source = folder(world, {"revision": revision.encode()})
        store("model", "push", f"{NAME}@partial-list-{sha}", source, *labels, f"--label=hf-revision={revision}")
        store("model", "push", f"{NAME}@{sha}", source, *labels)
    same(store.pull(NAME), {"revision": b"main"}, "the latest version has")
    same(store.pull(f"{NAME}@{commits['refs/pr/7']}"), {"revision": b"refs/pr/7"}, "the pull request has")
    store("model", "list", says="was fetched as 'refs/pr/7'")

    def conditions(): return [each["id"] for each in store.json("status", status=None)["conditions"]]
    expect("latest-corrected" in conditions(), "the operator is not told")
    store("model", "delete", f"{NAME}@{commits['refs/pr/7']}")
    expect("latest-corrected" not in conditions(), "the warning stays")


def test_an_import_says_what_it_has_not_got(world):
    """A pattern without a file, a model that is not whole, and a tag that only Hub clients know."""
    hub, store = FakeHub(world), Local(world)
    sha = hub.commit(NAME, model("v1"), branch="v1")
    imports(store, hub, f"{NAME}/@v1", "--include", "*.json", "--include", "*.bni", says="matches --include '*.bni'")
    imports(store, hub, f"{NAME}@v1", "--as", "own", "--include", "*.json", "--include", "*.bni", status=64,
            says="matches --include '*.bni'")
    store("model", "pull", f"{NAME}@v1", world.path("pulled"), status="failure", says=f"import hf://{NAME}@v1")
    imports(store, hub, f"{NAME}@v1")
    store("model", "pull", f"{NAME}@v1", world.path("pulled"), status="failure", says=f"{NAME}@{sha}")
    store("model", "pull", NAME, world.path("pulled"), status="failure", says="has no latest version")


def test_an_import_warns_that_its_upstream_may_be_the_clusters_own_gateway(world):
    hub, store = FakeHub(world), Local(world)
    hub.commit(NAME, model("old"))
    imports(store, hub, NAME)
    store("model", "import", f"hf://{NAME}", HF_ENDPOINT=Gateway(store).url, says="To ask the Hub, add: --upstream")


def test_a_branch_called_latest_is_not_hidden(world):
    """Without such a branch, the word means the model's own latest. Only Hub clients know the branch."""
    hub, store = FakeHub(world), Local(world)
    main, branch = model("main"), model("branch")
    hub.commit(NAME, main)
    imports(store, hub, NAME)
    door = gateway(store, hub)
    same(load(door, NAME, "latest"), main, "without the branch, latest is")
    door.get(f"/{NAME}/resolve/{quoted('refs/heads/latest')}/config.json", status=404)
    hub.commit(NAME, branch, branch="latest")
    for hub.is_down in (False, True):
        for revision in ("latest", "refs/heads/latest"):
            same(load(door, NAME, revision), branch, f"{revision} is")
        same(load(door, NAME), main, "main is")
        same(door.get(f"/models/{latest_folder(door, NAME)}config.json").body, main["config.json"], "S3's latest has")


def test_an_import_does_not_end_on_an_older_answer_that_is_kept_meanwhile(world):
    """The first import has asked before the commit, and keeps its listing after the second one has asked."""
    hub, site = FakeHub(world), world.site()
    running, models = [], [model("old"), model("new")]
    for files in models:
        has_asked, may_list = threading.Event(), threading.Event()

        def held(request, _, has_asked=has_asked, may_list=may_list):
            has_asked.set()
            may_list.wait(50)
            return GO_ON
        hub.faults[f"tree/{hub.commit(NAME, files)}"] = held
        running.append((site.begin("model", "import", f"hf://{NAME}", "--upstream", hub.url), may_list))
        until("the import had asked for the listing", has_asked.is_set)
    for command, may_list in running:
        may_list.set()
        command.end()
    same(site.pull(NAME), models[1], "latest is")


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


def test_a_read_of_a_deleted_commit_does_not_make_it_latest(world):
    """The upstream has withdrawn that commit, and nobody has asked for main since."""
    hub, site, good = FakeHub(world), world.site(), model("good")
    commits = []
    for files in (good, model("bad")):
        commits.append(hub.commit(NAME, files))
        imports(site, hub, NAME)
    hub.branches[NAME, "main"] = commits[0]
    site("model", "delete", f"{NAME}@{commits[1]}")
    load(gateway(site, hub), NAME, commits[1])
    eventually("the commit was whole again", lambda: f"{NAME}@{commits[1]}.2" in site.versions())
    for options in ([], ["--now"]):
        site("model", "delete", f"{NAME}@{commits[1]}", *options, status="failure", says="was fetched again")
    same(site.pull(NAME), good, "latest is")
    site("model", "undelete", f"{NAME}@{commits[1]}")
    for verb in ("retire", "delete"):
        site("model", verb, f"{NAME}@{commits[1]}")
        same(site.pull(NAME), good, f"after '{verb}' of one of two copies, latest is")
    site("model", "undelete", f"{NAME}@{commits[1]}.2")
    site.adopt(world.folder())
    site.back_up()
    same(site.json("backup", "extract", "--model", NAME)["source"], f"{NAME}@{commits[0]}", "an extract takes")
    for options in ([], ["--now"]):
        site("model", "delete", f"{NAME}@{commits[1]}", *options)
    site("model", "undelete", f"{NAME}@{commits[1]}.2", status="failure")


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


def test_a_new_branch_waits_for_an_upstream_that_is_slow_or_busy(world):
    """Its `main` has moved. Only an upstream that is down leaves the choice to what was fetched."""
    hub, site, has_served = FakeHub(world), world.site(), threading.Event()
    world.closing.callback(has_served.set)
    hub.commit(NAME, old := model("old"))
    imports(site, hub, NAME)
    hub.commit(NAME, model("new"))
    door, route = gateway(site, hub).acting(site.token), f"/api/models/{NAME}/branch/prod"
    hub.faults["/revision/"] = lambda *_: has_served.wait() and GO_ON
    with concurrent.futures.ThreadPoolExecutor() as pool:
        making = pool.submit(door.request, "POST", route, {}, status=None)
        same(load(door, NAME), old, "a reader gets")
        has_served.set()
        expect(making.result().status != 200, "the branch was made at the old commit")
    hub.faults = {"/tree/": lambda request, _: request.reply(500)}
    hub.commit(NAME, model("not listed"))
    expect(door.request("POST", route, {}, status=None).status >= 500, "the branch was made without the listing")
    for busy, headers, status in ((400, {}, 503), (403, {}, 403), (408, {}, 503), (429, {}, 503),
                                  (503, {}, 503), (429, {"Retry-After": 60}, 429)):
        hub.faults["/revision/"] = lambda request, _, busy=busy, headers=headers: request.reply(busy, headers=headers)
        door.request("POST", route, {"startingPoint": next(iter(hub.commits))[1]}, status=status)
    hub.faults.clear()
    hub.is_down = True
    gateway(site, hub).acting(site.token).request("POST", route, {"startingPoint": next(iter(hub.commits))[1]})


def test_deleting_a_fetched_branch_or_tag_does_not_say_that_it_is_gone(world):
    hub, site = FakeHub(world), world.site()
    hub.tags[NAME, "v1"] = hub.commit(NAME, model("dev"), branch="dev")
    for revision in ("dev", "v1"):
        imports(site, hub, f"{NAME}@{revision}")
    for route, status in (("branch/dev", 400), ("tag/v1", 400), ("branch/other", 404), ("tag/other", 404)):
        node_door(site).request("DELETE", f"/api/models/{NAME}/{route}", status=status)


def test_an_import_that_moves_main_to_a_kept_commit_reports_a_change(world):
    hub, store = FakeHub(world), Local(world)
    first = hub.commit(NAME, model("first"))
    imports(store, hub, NAME)
    hub.commit(NAME, model("second"))
    imports(store, hub, NAME)
    hub.branches[NAME, "main"] = first
    answers = [store.json("model", "import", f"hf://{NAME}", "--upstream", hub.url) for _ in range(2)]
    same([each["unchanged"] for each in answers], [False, True], "the rollback and its repetition are unchanged:")


def test_an_import_sees_a_rollback_that_another_spelling_has_missed(world):
    hub, site, good = FakeHub(world), world.site(), model("good")
    first = hub.commit(NAME, good, branch="dev")
    imports(site, hub, f"{NAME}@dev")
    hub.commit(NAME, model("main"))
    imports(site, hub, NAME)
    hub.commit(NAME, model("bad"), branch="dev")
    imports(site, hub, f"{NAME}@refs/heads/dev", says="Hub clients also by its name at the upstream")
    hub.branches[NAME, "dev"] = first
    imports(site, hub, f"{NAME}@dev")
    for revision in ("dev", "refs/heads/dev"):
        same(load(node_door(site), NAME, revision), good, f"{revision} has")


def test_a_late_listing_in_another_spelling_does_not_take_a_branch_back(world):
    """The first import has asked before the commit, and keeps its listing after the second one has ended."""
    hub, site, new = FakeHub(world), world.site(), model("new")
    has_asked, may_list = threading.Event(), threading.Event()

    def held(request, _):
        has_asked.set()
        may_list.wait(50)
        return GO_ON
    hub.faults[f"tree/{hub.commit(NAME, model('old'), branch='dev')}"] = held
    late = site.begin("model", "import", f"hf://{NAME}@dev", "--upstream", hub.url)
    until("the import had asked for the listing", has_asked.is_set)
    hub.commit(NAME, new, branch="dev")
    imports(site, hub, f"{NAME}@refs/heads/dev")
    may_list.set()
    late.end()
    for revision in ("dev", "refs/heads/dev"):
        same(load(node_door(site), NAME, revision), new, f"{revision} has")


def test_a_fetched_commit_is_deleted_and_undeleted_with_its_branches(world):
    """Another commit is partial, so the single files stay until that goes too."""
    hub, site, models = FakeHub(world), world.site(), [model("old"), model("new")]
    for files in models:
        sha = hub.commit(NAME, files, branch="dev")
        imports(site, hub, f"{NAME}@dev")
    partial, node = hub.commit(NAME, model("partial")), node_door(site)
    gateway(site, hub).get(f"/api/models/{NAME}")
    site("model", "delete", f"{NAME}@{sha}", says=f"model undelete {NAME}@{sha}")
    node.get(f"/{NAME}/resolve/{sha}/weights.bin", status=404)
    same(load(node, NAME, "dev"), models[0], "after the deletion, the branch has")
    site("model", "undelete", f"{NAME}@{sha}")
    same(load(node, NAME, "dev"), models[1], "after the undelete, the branch has")
    for each in (sha, partial):
        site("model", "delete", f"{NAME}@{each}")
    expect(sha not in site("model", "list", "--partial", "--json").text, "files of the deleted commit stay")


def test_erasing_a_commit_spares_the_files_of_a_partial_one_that_can_be_undeleted(world):
    hub, site, files = FakeHub(world), world.site(), model("shared")
    whole, partial = hub.commit(NAME, files), hub.commit(NAME, files | {"more": b"more"}, branch="dev")
    imports(site, hub, NAME)
    load(gateway(site, hub), NAME, "dev", files)
    site("model", "delete", f"{NAME}@{partial}")
    site("model", "delete", f"{NAME}@{whole}", "--now")
    site("model", "undelete", NAME)
    same(load(node_door(site), NAME, "dev", files), files, "the branch has")


def test_an_undelete_brings_no_listing_of_an_earlier_deletion(world):
    """That one would make the rejected commit latest."""
    hub, site, good = FakeHub(world), world.site(), model("good")
    hub.commit(NAME, good)
    imports(site, hub, NAME)
    bad = f"{NAME}@{hub.commit(NAME, model('bad'))}"
    imports(site, hub, NAME, "--include", "config.json")
    site("model", "delete", bad)
    imports(site, hub, bad)
    for verb in ("delete", "undelete"):
        site("model", verb, bad)
    same(site.pull(NAME), good, "latest is")


def test_a_commit_with_damaged_tensors_loads_without_the_upstream_but_is_not_latest(world):
    """Names with control characters are no obstacle."""
    hub, site = FakeHub(world), world.site()
    hub.commit(NAME, old := model("old") | {"Icon\r": b"1", "a\tb": b"2"})
    imports(site, hub, NAME)
    hub.commit(NAME, files := model("new") | {"empty.safetensors": b"", "x.gguf": b"GGUF" + bytes(9)})
    same(load(gateway(site, hub), NAME), files, "main has")
    same(load(node_door(site), NAME), files, "at a node, main has")
    imports(site, hub, NAME, status="failure", says="import it with --exclude and --as")
    sound = "--exclude", "*.safetensors", "--exclude", "*.gguf"
    imports(site, hub, NAME, *sound)
    imports(site, hub, NAME, *sound, "--as", "team/m")
    same((site.pull(NAME), sorted(site.pull("team/m"))), (old, ["config.json", "weights.bin"]), "the models have")


def test_a_name_that_only_hub_clients_know_is_no_empty_folder_for_s3(world):
    """A sync would empty its target."""
    hub, site = FakeHub(world), world.site()
    door = gateway(site, hub)
    own = commit(door.acting(site.token), "team/m", inline("f", b"1")).json["commitOid"]
    tagged = hub.commit(NAME, model("v1"), branch="v1")
    imports(site, hub, f"{NAME}@v1")
    hub.commit(NAME, model("main"))
    load(door, NAME, paths=["config.json"])
    proposed = hub.commit(NAME, model("stranger"), branch="refs/pr/7")
    imports(site, hub, f"{NAME}@refs/pr/7")
    site.publish("short@1")
    for folder_name, advice in {"team/m@main": "team/m@1/", f"team/m@{own}": "team/m@1/", "_/short@1": " short@1/",
                                "team/m@refs/heads/main": "team/m@1/", f"{NAME}@refs/pr/7": f"{NAME}@{proposed}/",
                                f"{NAME}@v1": f"{NAME}@{tagged}/", f"{NAME}@main": "holdfast model import"}.items():
        answer = door.get(f"/models?list-type=2&prefix={folder_name}/", status=404).body.decode()
        expect(advice in answer, f"the answer for {folder_name} is {answer}")
    limited = Gateway(site, is_open=False).acting(new_token(site, "limited", "reader", "--models", "other/*"))
    for name in ("team/m", "team/missing"):
        limited.get(f"/models?list-type=2&prefix={name}@1/", status=403)
