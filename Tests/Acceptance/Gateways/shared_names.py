"""A name means one model, whoever reads it, and whichever write comes first."""

import concurrent.futures

import pytest

from harness.checks import same
from harness.commands import new_token
from harness.doors import Gateway, node_door
from harness.fake_hub import GO_ON, FakeHub
from harness.hub_commits import commit, inline, sha, slow_commit
from harness.pairs import await_standby, follow, pause_link
from harness.small_models import folder, gguf

from .names import NAME, gateway, imports, load, model


@pytest.mark.parametrize("home", ["maker/m", "Org/M"])
def test_a_reader_with_rights_on_one_name_changes_nothing_for_others(world, home):
    """The model is kept under a name that this token may not pull."""
    hub, site, files = FakeHub(world), world.site(), model("good")
    hub.commit(home, files)
    hub.renamed[NAME] = home
    door = Gateway(site, "--upstream", hub.url, "--upstream-refresh", 0, "--upstream-allow", "*,maker/*,org/*",
                   is_open=False).acting(site.token)
    token = new_token(site, "narrow", "publisher", "--models", "org/*")
    for name in (home, NAME):
        load(door, name)
    if home == "maker/m":
        hub.commit(NAME, model("stranger"))
    for name in (home, NAME):
        door.acting(token).get(f"/api/models/{name}", status=404)
    imports(site, hub, NAME, status="failure", says="is another name of", HOLDFAST_TOKEN=token)
    same(load(node_door(site), NAME), files, "the name has")


def test_first_reads_under_two_names_at_once_both_succeed(world):
    hub, site, files = FakeHub(world), world.site(), model("good")
    doors = [gateway(site, hub) for _ in range(2)]
    with concurrent.futures.ThreadPoolExecutor(2) as pool:
        for number in range(4):
            hub.commit(own := f"maker/m{number}", files)
            hub.renamed[old := f"m{number}"] = own
            same(list(pool.map(load, doors, (old, own))), [files] * 2, "the readers get")


@pytest.mark.parametrize("branch", ["main", "dev"])
def test_a_slow_first_commit_hides_no_model_that_came_meanwhile(world, branch):
    hub, site, files = FakeHub(world), world.site(), model("public")
    hub.commit("org/fetched", files)
    door = gateway(site, hub).acting(site.token)
    rivals = {"org/fetched": lambda: load(door, "org/fetched", paths=["config.json"]),
              NAME: lambda: site.publish("Org/M@1", content=files)}
    for name, rival in rivals.items():
        same(slow_commit(door, name, rival, inline("README.md", b"text"), branch=branch), 412, "the answer is")
        same(load(door, name), files, f"{name} has")


def test_a_commit_across_a_failover_takes_no_name_of_a_lost_version(world):
    """Nor does a new repository read as empty when its first version is lost."""
    old, new = world.site(), world.site()
    follow(new, old)
    new.token = old.token
    old.publish(f"{NAME}@v1", content={"f": b"base"})
    await_standby(old, new)
    pause_link(new)
    door = Gateway(new, HOLDFAST_ENDPOINT=f"{old.endpoints},{new.endpoints}").acting(old.token)
    commit(door, NAME, inline("f", b"lost"))
    door.request("POST", "/api/repos/create", {"name": "org/new"})
    old.publish("org/new@1")

    def fail_over():
        old.kill_all()
        new("site", "promote", "--force", "--accept-loss", "unknown")
    same(slow_commit(door, NAME, fail_over, inline("f", b"other")), 200, "the answer is")
    door.get(f"/{NAME}/resolve/1/f", status=404)
    door.get("/api/models/org/new", status=404)


def test_ollama_gets_no_other_file_for_a_deleted_version_and_the_projector_of_its_weights(world):
    site, ollama = world.site(), {"User-Agent": "ollama/0.9"}
    files = {"2b/m-v1.gguf": gguf(), "2b/mmproj.gguf": gguf(64), "7b/m_Q8_0.gguf": gguf(96),
             "7b/mmproj_f16.gguf": gguf(128)}
    for version in ("v1", "v2"):
        site.publish(f"{NAME}@{version}", content=files)
    site("model", "delete", f"{NAME}@v1")
    door = node_door(site)
    door.get(f"/v2/{NAME}/manifests/v1", ollama, status=404)
    same([layer["digest"] for layer in door.get(f"/v2/{NAME}/manifests/Q8_0", ollama).json["layers"]],
         [f"sha256:{sha(files[path])}" for path in ("7b/m_Q8_0.gguf", "7b/mmproj_f16.gguf")], "the layers are")
    site("model", "alias", "set", NAME, "Q8_0", "v2")
    door.get(f"/v2/{NAME}/manifests/q8_0", ollama, status=404)


def test_an_import_from_a_cache_replaces_a_fetched_model_only_on_purpose(world):
    """The cache has only the configuration."""
    hub, site, files = FakeHub(world), world.site(), model("whole")
    head = hub.commit(NAME, files)
    imports(site, hub, NAME)
    cache = folder(world, {f"models--org--m/snapshots/{head}/config.json": files["config.json"],
                           "models--org--m/refs/main": head.encode()})
    site("model", "import", "--all", "--cache", cache, status="failure", says=f"--as {NAME}")
    same(site.pull(NAME), files, "latest has")
    site("model", "import", NAME, "--cache", cache, "--as", NAME, "--allow-incomplete")
    same(list(site.pull(NAME)), ["config.json"], "after the advice, latest has")
    site.publish(NAME, content=files)
    site("model", "import", "--all", "--cache", cache, "--allow-incomplete", says="has fewer files than")


def test_a_running_fetch_does_not_hide_a_push_in_another_letter_case(world):
    hub, site, ours = FakeHub(world), world.site(), model("ours")
    hub.commit(NAME, model("stranger"))

    def push_first(request, content):
        site.publish("Org/M@1", content=ours)
        return GO_ON
    hub.faults["weights.bin"] = push_first
    imports(site, hub, NAME, status="failure", says="Somebody has pushed Org/M")
    same(site.pull(NAME), ours, "the name has")
