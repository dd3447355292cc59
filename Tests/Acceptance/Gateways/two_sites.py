"""A standby that is behind, and a history that has changed sites, give no client other files than it means."""

import os

import pytest

from harness.checks import expect, same
from harness.commands import new_token
from harness.doors import Door, Gateway, node_door
from harness.folders import files_in, write_files
from harness.hub_commits import body_of, commit, inline
from harness.links import Link
from harness.node import Node
from harness.pairs import await_standby, follow, pause_link
from harness.ports import free_ports
from harness.sites import Site
from harness.small_models import gguf
from harness.waits import eventually, until

from .names import load


def pair(world):
    primary, standby = world.site(), world.site()
    follow(standby, primary)
    standby.token = primary.token
    return primary, standby


def lagging(world, old, new):
    """A gateway that knows both sites. The standby has `team/m@1` with the old files, if any, and lacks version 2."""
    primary, standby = pair(world)
    token = new_token(primary, "trainer", "publisher")
    if old:
        primary.publish("team/m@1", content=old)
    await_standby(primary, standby)
    pause_link(standby)
    primary.publish("team/m@2", content=new)
    door = Gateway(primary, HOLDFAST_ENDPOINT=f"{primary.endpoints},{standby.endpoints}").acting(token)
    return primary, standby, door


def test_an_upload_that_has_left_out_lost_files_is_refused(world):
    """The client leaves out the weights, because the primary has them. It repeats a refused commit in parts."""
    files = {"weights.bin": b"NEW weights", "extra.bin": os.urandom(1_000_000)} | {f"{n}": b"%d" % n for n in range(30)}
    primary, standby, door = lagging(world, {"weights.bin": b"old weights"}, {"weights.bin": files["weights.bin"]})
    link = Link(rate=400_000)
    world.closing.callback(link.close)
    upload = "hub2/hf", "upload", "team/m", write_files(world.path("folder"), files), "."
    running = Door(primary, link.to(door.host), door.token).begin(*upload)
    until("the upload ran", lambda: link.crossed > 200_000, 90)
    with link.lock:
        primary.kill_all()
        standby("site", "promote", "--force", "--accept-loss", "unknown")
        link.rate = 0
    running.end("failure")
    same(list(standby.versions()), ["team/m@1"], "the versions are")
    door.run(*upload)
    same(standby.pull("team/m"), files, "latest has")


@pytest.mark.parametrize("lost", ["model", "move", "own commit", "first part", "tagged"])
def test_no_part_of_an_upload_passes_after_its_base_is_lost(world, lost):
    """The failover loses the whole model, only a move of the branch, or a commit of the same token.

    Another upload of that token works meanwhile, and the first one works if it begins again.
    """
    primary, standby, door = lagging(world, None if lost == "model" else {"w": b"old"}, {"w": b"new"})
    branch = "prod" if lost == "move" else "main"

    def announce(paths):
        asked = {"files": [{"path": path, "size": 3} for path in paths]}
        return door.request("POST", f"/api/models/team/m/preupload/{branch}", asked).json["files"]

    def sends(path): return commit(door, "team/m", inline(path, b"new"), branch=branch, status=None).status

    if lost == "move":
        primary("model", "alias", "set", "team/m", "prod", 1)
        standby("site", "resume")
        await_standby(primary, standby)
        pause_link(standby)
        primary("model", "alias", "set", "team/m", "prod", 2)
    same(bool(announce("fab" if lost == "first part" else "wab")[0].get("oid")), lost != "first part", "it may skip:")
    if lost in ("own commit", "first part"):
        same(sends("f"), 200, "the first answer is")
    primary.kill_all()
    standby("site", "promote", "--force", "--accept-loss", "unknown")
    eventually("the gateway reached the new primary", lambda: door.get("/api/whoami-v2", status=None).status == 200)
    if lost == "model":
        door.request("POST", "/api/repos/create", {"name": "team/m"})
    elif lost == "tagged":
        door.request("POST", "/api/models/team/m/tag/main", {"tag": "v2"}, status=412)
    else:
        same(sends("a"), 412, "the answer is")
    announce(["log"])
    same([sends(path) for path in ("log", "a", "b")], [200, 412, 412], "the answers are")
    announce("wab")
    same([sends(path) for path in "wab"], [200] * 3, "the answers to the new upload are")


@pytest.mark.parametrize("step", ["preupload", "commit"])
def test_an_upload_is_refused_after_a_standby_has_shown_an_old_branch(world, step):
    """It may be a copy from that branch, or may find nothing to commit."""
    primary, standby, door = lagging(world, {"w": b"old"}, {"w": b"new"})
    primary("model", "alias", "set", "team/m", "dev", 1)
    standby("site", "resume")
    await_standby(primary, standby)
    pause_link(standby)
    primary("model", "alias", "set", "team/m", "dev", 2)
    primary.kill_all()
    same(load(door, "team/m", "dev"), {"w": b"old"}, "in the outage, dev has")
    primary.start_all()
    same(primary.pull("team/m@dev"), {"w": b"new"}, "the primary has")
    body = body_of(inline("w", b"old")) if step == "commit" else {"files": [{"path": "w", "size": 3}]}
    door.request("POST", f"/api/models/team/m/{step}/main", body, status=412)


def test_a_commit_that_a_standby_has_prepared_is_refused(world):
    """The client would copy the old bytes. A client of the same gateway that has read nothing goes on."""
    primary, _, door = lagging(world, {"last.bin": b"old"}, {"last.bin": b"new"})
    primary.kill_all()
    same(load(door, "team/m"), {"last.bin": b"old"}, "in the outage, main has")
    primary.start_all()
    same(primary.pull("team/m"), {"last.bin": b"new"}, "the primary has")
    copy = """
        from huggingface_hub import CommitOperationCopy, HfApi
        HfApi().create_commit("team/m", [CommitOperationCopy("last.bin", "best.bin")], commit_message="copy")
    """
    door.python("hub1", copy, status="failure", says="upload again")
    commit(door.acting(primary.token), "team/m", inline("other", b"1"))
    eventually("the copy worked", lambda: door.python("hub1", copy, status=None).status == 0)
    same(primary.pull("team/m")["best.bin"], b"new", "the copy has")


@pytest.mark.parametrize("how", ["outage", "failover"])
def test_ranges_mix_no_files_when_the_primary_fails(world, how):
    """The standby lacks the newest version, and the rollback of an alias to a version that it has."""
    primary, standby, door = lagging(world, {"w": b"old"}, {"w": b"new"})
    for version in (2, 1):
        primary("model", "alias", "set", "team/m", "prod", version)
    standby("site", "resume")
    await_standby(primary, standby)
    pause_link(standby)
    primary("model", "alias", "set", "team/m", "prod", 2)
    primary.publish("team/m@3", content={"w": b"top"})
    paths = ["/team/m/resolve/main/w", "/team/m/resolve/prod/w"]
    same([door.get(path, {"Range": "bytes=0-0"}, 206).body for path in paths], [b"t", b"n"], "the files begin with")
    primary.kill_all()
    if how == "failover":
        standby("site", "promote", "--force", "--accept-loss", "unknown")
        eventually("the gateway reached the new primary", lambda: door.get("/api/whoami-v2", status=None).status == 200)
    for path, content in zip(paths, [b"new", b"old"], strict=True):
        for span in ("1-1", "0-1", "-1"):
            door.get(path, {"Range": f"bytes={span}"}, 412)
        same((whole := door.get(path)).body, content, "a new download has")
        door.get(path, {"Range": "bytes=1-1", "If-Match": whole.headers["ETag"]}, 206)


def test_ranges_mix_no_files_when_the_primary_comes_back(world):
    """For some seconds, the gateway still asks as it would ask a standby."""
    primary, _, door = lagging(world, {"w": b"old"}, {"w": b"new"})
    paths = "/team/m/resolve/main/w", "/team/m/resolve/latest/w"
    primary.kill_all()
    same([door.get(path, {"Range": "bytes=0-0"}, 206).body for path in paths], [b"o"] * 2, "the files begin with")
    primary.start_all()

    def are_refused():
        answers = [door.get(path, {"Range": "bytes=1-1"}, None) for path in paths]
        expect(all(each.status != 206 or each.body == b"l" for each in answers), "a range is of the other file")
        return all(each.status == 412 for each in answers)
    until("the ranges were refused", are_refused, 60)


def test_ranges_mix_no_files_of_a_version_that_is_pushed_again_after_a_failover(world):
    primary, standby, door = lagging(world, {"w": b"old"}, {"w": bytes(20_000)})
    path = "/models/team/m@2/w"
    # The client may have lost the end of this answer.
    door.get(path)
    primary.kill_all()
    standby("site", "promote", "--force", "--accept-loss", "unknown")
    eventually("the gateway reached the new primary", lambda: door.get("/api/whoami-v2", status=None).status == 200)
    eventually("the next page of a listing failed",
               lambda: door.get("/models?prefix=team/m@2/&marker=team/m@2/a", status=None).status == 404)
    standby.publish("team/m@2", content={"w": b"own"})
    for condition in ({}, {"If-Unmodified-Since": door.get(path).headers["Last-Modified"]}, {"If-Match": "*"}):
        door.get(path, {"Range": "bytes=1-1"} | condition, 412)


def test_a_standby_goes_on_giving_ranges_after_ordinary_changes(world):
    """So does the primary. A rollback must not keep servers from starting."""
    sites = primary, standby = pair(world)
    doors = [node_door(site) for site in sites]
    for version in (1, 2):
        primary.publish(f"team/m@{version}", content={"w": b"%d" % version * 3})
    for version in (1, 2, 1):
        primary("model", "alias", "set", "team/m", "prod", version)
        await_standby(primary, standby)
        for door in doors:
            same(door.get("/team/m/resolve/prod/w", {"Range": "bytes=1-1"}, 206).body, b"%d" % version, "the range has")


def test_a_sync_in_an_outage_deletes_no_files(world):
    """They may be the last copy outside the dead site."""
    primary, _, door = lagging(world, {"f": b"1"}, {"f": b"2"})
    target = write_files(world.path("synced"), {"f": b"2"})
    primary.kill_all()
    door.run("conda/rclone", "sync", "--s3-provider", "Other", "--s3-env-auth", "--retries", 1,
             "--low-level-retries", 1, ":s3:models/team/m@2", target, status="failure", says="standby")
    same(files_in(target), {"f": b"2"}, "the folder has")
    expect(b"team/m@1/f" in door.get("/models?list-type=2&prefix=team/m@1/").body, "the standby lists nothing")


def test_a_restored_snapshot_of_a_standby_gives_no_number_of_an_upload_twice(world):
    """The standby has applied the writes with fewer commands than the primary. A backup finds versions by number."""
    (primary, standby), place = pair(world), world.folder()
    pause_link(standby)
    door = node_door(primary)
    for number in range(20):
        commit(door, f"old/m{number}", inline("f", b"%d" % number))
    standby("site", "resume")
    await_standby(primary, standby)
    primary.kill_all()
    file, node = world.path("snapshot"), Node(1, *free_ports(), world.path("copy"))
    standby("snapshot", "save", file, "--stale")
    world("snapshot", "restore", file, "--data", node.directory, "--listen", node.endpoint)
    restored = Site.of_restored(world, node)
    door = node_door(restored)
    for number in range(20):
        commit(door, "new/m", inline("f", b"new %d" % number))
    restored.adopt(place)
    restored.back_up()
    same(Site.restore(world, place).versions(), restored.versions(), "the versions of the backup are")


def test_a_standby_gives_ollama_no_file_for_the_name_of_a_version_that_it_lacks(world):
    primary, standby = pair(world)
    primary.publish("team/m@v1", content={"m-v2.gguf": gguf(), "m-v2-Q4_K_M.gguf": gguf()})
    await_standby(primary, standby)
    pause_link(standby)
    primary.publish("team/m@v2", content={"m-v2.gguf": gguf(64)})
    primary.kill_all()
    for tag, status in (("v2", 503), ("Q4_K_M", 200), ("v1", 200)):
        node_door(standby).get(f"/v2/team/m/manifests/{tag}", {"User-Agent": "ollama/0.12"}, status)
