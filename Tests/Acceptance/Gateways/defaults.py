"""What a gateway refuses with its default settings, and what --anonymous and --upstream-allow open."""

import base64
import re

from harness.checks import expect, same
from harness.commands import new_token
from harness.doors import Gateway, node_door
from harness.fake_hub import FakeHub
from harness.folders import files_in, write_files
from harness.hub_commits import commit, inline
from harness.sites import Local
from harness.small_models import gguf

from .callers import evaluated, signed_get
from .names import load
from .oci_door import OLLAMA
from .s3_door import listing

FILES = {"config.json": b"{}"}


def reads(name):
    """Reads of a model at each door."""
    return [f"/{name}/resolve/main/config.json", f"/api/models/{name}", f"/api/models/{name}/refs",
            f"/api/models/{name}/tree/1", f"/api/models/{name}/commits/main", f"/v2/{name}/manifests/1",
            f"/v2/{name}/tags/list", f"/models/{name}@1/config.json", f"/models?prefix={name}@1/",
            f"/models?prefix={name}@"]


def is_refused(door, path):
    """S3 has no 401."""
    door.get(path, status=403 if re.match("/models[/?]", path) else 401)


def test_no_door_serves_a_caller_without_a_token(world):
    """At a gateway and at a node. OCI clients are asked for their token, so one team gets nothing of the other."""
    site = world.site()
    for name in ("team-a/m", "team-b/m"):
        site.publish(f"{name}@1", content=FILES)
    team, gateway = new_token(site, "a", "reader", "--models", "team-a/*"), Gateway(site, is_open=False)
    for door in (gateway, gateway.acting("hf_" + "Foreign" * 4 + "secret"), node_door(site).acting(None)):
        for path in [*reads("team-a/m"), *reads("no/such"), "/api/models", "/api/whoami-v2", "/v2/", "/v2/_catalog",
                     "/models?list-type=2", "/-/console/models"]:
            is_refused(door, path)
    signed_get(gateway, ("AKIAFOREIGN", "secret"), "team-a/m", 403)
    expect(b"holdfast env" in gateway.get("/api/models", status=401).body, "the refusal names no way")
    for path in reads("team-a/m"):
        gateway.acting(team).get(path)

    for door in (gateway, Gateway(site, "--anonymous", "public/*", is_open=False)):
        for name, status in (("team-a/m", 0), ("team-b/m", "failure")):
            door.run("conda/skopeo", "--insecure-policy", "copy", "--src-tls-verify=false", "--src-creds",
                     f"any:{team}", f"docker://{door.host}/{name}:1", f"dir:{world.path('copy')}", status=status)
    variables = evaluated(site, "--gateway", gateway.host, HOLDFAST_TOKEN=team)
    same({variables["HF_ENDPOINT"], variables["AWS_ENDPOINT_URL"]}, {gateway.url}, "the address is")
    keys = variables["AWS_ACCESS_KEY_ID"], variables["AWS_SECRET_ACCESS_KEY"]
    signed_get(gateway, keys, "team-a/m")
    signed_get(gateway, keys, "team-b/m", 404)
    site("env", "--gateway", "models.example:7080", status=64, says="only on loopback")


def test_the_owner_of_a_local_store_gets_a_token_and_nobody_else_reads(world):
    """The token stays the same until it is revoked."""
    store = Local(world)
    store.publish("org/m@1", content=FILES)
    gateway = Gateway(store, is_open=False)
    for path in reads("org/m"):
        is_refused(gateway, path)
    variables = evaluated(store, "--gateway", gateway.host)
    owner = gateway.acting(variables["HF_TOKEN"])
    same(load(owner, "org/m"), FILES, "the owner gets")
    commit(owner, "org/m", inline("f", b"1"))
    signed_get(gateway, (variables["AWS_ACCESS_KEY_ID"], variables["AWS_SECRET_ACCESS_KEY"]), "org/m")
    same(evaluated(store, "hub"), {"HF_ENDPOINT": "http://127.0.0.1:7080", "HF_TOKEN": owner.token}, "again, it has")
    same((store.directory / "gateway.token").stat().st_mode & 0o077, 0, "the rights of others to the token are")
    store("access", "token", "revoke", owner.get("/api/whoami-v2").json["name"])
    owner.get("/api/models/org/m", status=401)
    gateway.acting(evaluated(store, "hub")["HF_TOKEN"]).get("/api/models/org/m")


def test_anonymous_opens_only_the_models_that_match(world):
    """Not under another spelling either, and in no list. A token adds its own rights."""
    store = Local(world)
    store.publish("public/m@1", content=FILES | {"m.gguf": gguf()})
    for name in ("public/a-closed", "Public/twin", "secret/m", "closed", "Tiny", "public/z"):
        store("model", "copy", "public/m@1", f"{name}@1")
    door = Gateway(store, "--anonymous", "public/m,public/z", "--anonymous", "public/tw*,Tiny,library/*", is_open=False)
    for path in reads("public/m"):
        door.get(path)
    door.get("/v2/library/tiny/manifests/1", OLLAMA)
    door.get("/v2/library/closed/manifests/1", status=404)
    door.get("/api/models/public/twice", status=404)
    for name in ("public/a-closed", "public/twin", "Public/twin", "secret/m", "no/such", "closed"):
        for path in reads(name):
            is_refused(door, path)
    for path in ("/v2/", "/api/whoami-v2", "/-/console/models", "/models?prefix=secret/"):
        is_refused(door, path)
    commit(door, "public/m", inline("f", b"1"), status=401)

    opened = ["Tiny", "public/m", "public/z"]
    same([each["id"] for each in door.get("/api/models").json], opened, "the Hub lists")
    same(door.get("/v2/_catalog").json["repositories"], ["public/m", "public/z", "tiny"], "the registry lists")
    same(door.get("/v2/_catalog?n=1").json["repositories"], ["public/m"], "its first page has")
    same(listing(door, delimiter="@"), [f"{name}@" for name in opened], "S3 lists")
    same(listing(door, delimiter="/", **{"max-keys": 1}), ["Tiny@1/", "public/"], "its top has")

    door.run("conda/skopeo", "--insecure-policy", "copy", "--src-tls-verify=false",
             f"docker://{door.host}/public/m:1", f"dir:{world.path('copy')}")
    token = new_token(store, "other", "reader", "--models", "secret/*")
    basic = {"Authorization": "Basic " + base64.b64encode(f"any:{token}".encode()).decode()}
    door.get("/v2/secret/m/manifests/1", basic)
    door.get("/v2/public/a-closed/manifests/1", basic, 404)
    team, both = door.acting(token), [*opened, "secret/m"]
    for path in reads("public/m"):
        team.get(path)
    team.get("/v2/library/tiny/manifests/1", OLLAMA)
    team.get("/api/models/public/twin", status=404)
    same([each["id"] for each in team.get("/api/models?full=true").json], both, "with a token, the Hub lists")
    same(team.get("/v2/_catalog").json["repositories"], sorted(map(str.lower, both)), "and the registry")
    same(listing(team, delimiter="@", **{"max-keys": 1}), [f"{name}@" for name in both], "and S3")
    store("gateway", "--listen", "127.0.0.1:0", "--anonymous", "", status=64, says="takes a name or a pattern")


def test_an_organisation_with_a_pushed_model_stays_at_home(world):
    """In any spelling, behind a redirect, and after a deletion. Only a pattern that spells it out lets it go."""
    hub, store = FakeHub(world), Local(world)
    for name in ("acme/v2", "acme/moved", "acme-fans/m", "acm/m"):
        hub.commit(name, FILES)
    hub.renamed["old/m"] = "acme/moved"
    store.publish("Acme/v1@1")
    token = new_token(store, "ci", "publisher")
    door = Gateway(store, "--upstream", hub.url, "--upstream-allow", "*,a*,*/v2", is_open=False).acting(token)
    store("model", "delete", "Acme/v1@1", "--force")
    store.publish("plain@1")
    door.get("/api/models/plain/folder", status=404)
    for path in ("/api/models/acme/v2", "/ACME/V2/resolve/main/config.json", "/api/datasets/acme/rows"):
        expect(b"--upstream-allow 'acme/*'" in door.get(path, status=404).body.lower(), f"{path} names no way")
    same(hub.seen, [], "the upstream has seen")
    door.get("/api/models/old/m", status=404)
    for name in ("acme/v2", "acme/moved"):
        commit(door, name, inline("f", b"ours"))
    for name in ("acme-fans/m", "acm/m"):
        same(load(door, name), FILES, f"{name} has")

    for name in ("acme/named", "acme/imported"):
        hub.commit(name, FILES)
    allowed = Gateway(store, "--upstream", hub.url, "--upstream-allow", "*,acme/n*", is_open=False).acting(token)
    same(load(allowed, "acme/named"), FILES, "the allowed name has")
    allowed.get("/api/models/acme/imported", status=404)
    store("model", "import", "hf://acme/imported", "--upstream", hub.url)


def test_a_new_model_needs_an_organisation_and_only_tags_are_deleted_as_tags(world):
    """A name without an organisation takes uploads if it exists."""
    site = world.site()
    door = node_door(site)
    for refusal in (door.request("POST", "/api/repos/create", {"name": "results"}, status=400),
                    door.request("POST", "/api/models/_/results/preupload/main", {"files": []}, status=400),
                    commit(door, "results", inline("f", b"1"), branch="dev", status=400)):
        expect(b"ORG/results" in refusal.body, f"{refusal.body} names no way")
    site.publish("results@1")
    door.request("POST", "/api/repos/create", {"name": "results"}, status=409)
    commit(door, "results", inline("f", b"1"))
    site("model", "copy", "results@1", "results@v1.0")

    door.request("POST", "/api/models/results/tag/1", {"tag": "70"})
    for word in ("1", "v1.0"):
        refusal = door.request("DELETE", f"/api/models/results/tag/{word}", status=409)
        expect(f"model delete results@{word}" in refusal.json["error"], f"{refusal.body} names no way")
    door.request("DELETE", "/api/models/results/tag/70")
    same(sorted(site.versions()), ["results@1", "results@2", "results@v1.0"], "the versions are")


def test_a_sync_of_what_is_no_version_fails_and_keeps_its_target(world):
    store = Local(world)
    store.publish("org/m@10", content=FILES)
    store("model", "alias", "set", "org/m", "prod", "10")
    door, target = Gateway(store), write_files(world.path("synced"), {"old": b"old"})
    sync = "conda/rclone", "sync", "--s3-provider", "Other", "--s3-env-auth", "--retries", 1
    for source in ("org/m@prod", "org/m@prdo", "org/m@1", "org/n@10", "org/m"):
        door.run(*sync, f":s3:models/{source}", target, status="failure")
        same(files_in(target), {"old": b"old"}, f"after {source}, the folder has")
    door.run(*sync, ":s3:models/org/m@10", target)
    same(files_in(target), FILES, "after the version, the folder has")
