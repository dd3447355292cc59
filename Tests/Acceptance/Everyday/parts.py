"""Several writers push the parts of one version, and a commit publishes it whole or not at all."""

import concurrent.futures
import json
import os
import pickle
import struct
import subprocess
from pathlib import Path

import pytest
from harness.checks import expect, same
from harness.commands import Command, new_token
from harness.fake_hub import FakeHub
from harness.folders import write_files
from harness.links import Link
from harness.pairs import await_standby, follow, switch_over
from harness.sites import Site
from harness.waits import eventually

from .pushes import POINTER

MIB = 1 << 20
FOLDER = ("--folder", "step-1")


def push(store, part, *options, files=None, **more):
    """Returns the files of the part. It belongs to the attempt 'job', unless the options name another."""
    options += () if "--attempt" in options else ("--attempt", "job")
    files = files or {f"rank-{part}.bin": os.urandom(20_000)}
    shard = write_files(store.path("part"), files)
    store("model", "push", "team/run", shard, *FOLDER, "--part", part, *options, **more)
    return files


def commit(store, parts, *options, **more):
    return store("model", "commit", "team/run", *FOLDER, "--parts", parts, *options, **more)


def waiting(store): return store.json("model", "uploads", "list")["parts"]


def chunks_of(node): return list((node.directory / "chunks").glob("??/*"))


def frames(data):
    pieces = (data[at:at + MIB] for at in range(0, len(data), MIB))
    return b"".join(struct.pack("<I", len(piece)) + piece for piece in pieces)


def listing(*files): return json.dumps({"files": files}).encode() + b"\n"


END = bytes(4)


def stream(site, *options, endpoint=None):
    """A push that reads its files from standard input."""
    words = [site.program, "model", "push", "team/run", "-", "--stream", *options]
    return site.world.spawn([*words, "--endpoint", endpoint or site.endpoints], stdin=subprocess.PIPE,
                            stdout=subprocess.PIPE, stderr=subprocess.STDOUT, env=site.environment)


def test_a_version_is_whole_or_absent(world):
    site = world.site()
    earlier = site.publish("team/run@1")
    files = push(site, 0) | push(site, 2)
    commit(site, 4, status=3, says="lacks parts 1, 3")
    same(list(site.versions()), ["team/run@1"], "before the commit, the versions are")
    same(site.pull("team/run"), earlier, "the latest version has")
    files |= push(site, 1) | push(site, 3, files={"empty": b"", "deep/large.bin": os.urandom(5 * MIB)})
    site.kill_all()
    site.start_all()
    commit(site, 4, "--label", "loss=0.1", says="published team/run@2")
    same(site.pull("team/run"), files, "the version has")
    same(site.versions()["team/run@2"]["labels"], {"folder": "step-1", "loss": "0.1"}, "the labels are")
    same(waiting(site), [], "the parts that are left are")
    commit(site, 4, status=3, says="lacks parts 0, 1, 2, 3")
    site("model", "verify", "team/run@2")


def test_a_commit_of_unchanged_files_makes_a_version_for_its_folder(world):
    site = world.site()
    files = site.publish("team/run@1")
    push(site, 0, files=files)
    commit(site, 1, "--keep", 1, says="published team/run@2")
    same(list(site.versions()), ["team/run@2"], "the versions are")
    for folder, says in (("step-1", "nothing changed"), ("step-2", "published team/run@3")):
        site("model", "push", "team/run", write_files(site.path("m"), files), "--label", f"folder={folder}", says=says)
    # The folder moves on to a version that does not become the latest one.
    site("model", "push", "team/run@0", write_files(site.path("m"), {"w": b"other"}), "--label", "folder=step-2",
         "--no-latest")
    site("model", "push", "team/run", write_files(site.path("m"), files), "--label", "folder=step-2",
         says="published team/run@4")


def test_a_push_of_an_existing_version_warns_if_its_folder_means_another(world):
    site = world.site()

    def warnings(version, folder):
        files = write_files(site.path("m"), {"w": version.encode()})
        pushed = site("model", "push", f"run@{version}", files, "--label", f"folder={folder}", "--json")
        return [each["kind"] for each in json.loads(pushed.output.splitlines()[-1])["warnings"]]
    same([warnings(*each) for each in ("1a", "1a", "1b", "2a", "1a")],
         [[], [], ["not-in-folder"], [], ["not-latest", "not-in-folder"]], "the warnings are")
    site("model", "copy", "run@1", "run@1", "--label", "folder=a", says="not the newest version of the folder 'a'")


def test_two_unicode_forms_are_two_folders(world):
    site, folders = world.site(), ["caf\u00e9", "cafe\u0301"]
    for folder in folders:
        site("model", "push", "run", write_files(site.path("m"), {"w": b"same"}), "--label", f"folder={folder}")
        site("model", "push", "run", write_files(site.path("m"), {"w": b"part"}), "--folder", folder, "--part", 0,
             "--attempt", "a")
    same(sorted(each["labels"]["folder"] for each in site.versions().values()), sorted(folders), "the folders are")
    site("model", "uploads", "abort", "run", "--folder", folders[0])
    site("model", "commit", "run", "--folder", folders[1], "--parts", 1)


def test_equal_files_in_another_folder_do_not_stand_in_for_an_extract(world):
    site, place = world.site(), world.folder()
    site.adopt(place)
    for folder in ("a", "b"):
        site("model", "push", "run", write_files(site.path("m"), {"w": b"same"}), "--label", f"folder={folder}")
    site.back_up()
    for version in (1, 2, 2):
        site("backup", "extract", "--model", f"run@{version}", "--as", "other")
    folders = [each["labels"]["folder"] for name, each in site.versions().items() if name.startswith("other@")]
    same(sorted(folders), ["a", "b"], "the folders are")
    site("backup", "extract", "--model", "run@2", "--as", "other@1", says="other@1 is not in the folder 'b'")
    site("model", "copy", "run@2", "other@1", says="other@1 is not in the folder 'b'")


def test_a_commit_never_mixes_two_attempts(world):
    site = world.site()
    site("model", "push", "team/run", write_files(site.path("part"), {"a": b"a"}), *FOLDER, "--part", 0, status=64,
         says="A part needs --attempt")
    for part in (0, 1):
        push(site, part)
    push(site, 0, "--attempt", "a")
    commit(site, 2, status="failure", says="do not belong to the newest attempt 'a': 1.")
    push(site, 1, "--attempt", "a")
    files = push(site, 0, "--attempt", "b")
    commit(site, 2, status="failure", says="do not belong to the newest attempt 'b': 1.")
    files |= push(site, 1, "--attempt", "b")
    commit(site, 2, "--attempt", "c", status="failure", says="the attempt 'c': 0, 1.")
    commit(site, 1, status="failure", says="also has these: 1.")
    push(site, 2, "--attempt", "c")
    commit(site, 2, "--attempt", "b", status="failure", says="also has these: 2.")
    same(site.versions(), {}, "the versions are")
    commit(site, 2, "--attempt", "b", "--allow-incomplete")
    same(site.pull("team/run"), files, "the version has")


def test_a_restart_with_fewer_ranks_leaves_the_other_parts_out(world):
    site = world.site()
    for part in range(3):
        push(site, part, "--attempt", "crashed")
    files = push(site, 0) | push(site, 1)
    commit(site, 2, says="not in the version: 2.")
    same(site.pull("team/run"), files, "the version has")
    same(waiting(site), [], "the parts that could fill a later gap are")


def test_two_parts_may_have_one_path_only_if_the_files_are_equal(world):
    site = world.site()
    push(site, 0, "--attempt", "a", files={"config.json": b"{}", "a": b"a"})
    for files, says in (({"config.json": b"[]"}, "differs between part 0 and part 1"), ({"a/b": b"b"}, "a directory")):
        push(site, 1, "--attempt", "a", files=files)
        commit(site, 2, status=64, says=says)
    push(site, 1, "--attempt", "a", files={"config.json": b"{}", "b": b"b"})
    commit(site, 2)
    same(site.pull("team/run"), {"config.json": b"{}", "a": b"a", "b": b"b"}, "the version has")


def test_a_part_refuses_what_belongs_to_the_commit(world):
    site = world.site()
    for options in (("--message", "m"), ("--label", "a=b"), ("--keep", 1)):
        push(site, 0, *options, status=64, says="to the commit")
    shard = write_files(site.path("part"), {"a": b"a"})
    for options in (FOLDER, ("--part", 0), ("--attempt", "a"), (*FOLDER, "--part=-1"),
                    ("--folder", "a//b", "--part", 0, "--attempt", "a")):
        site("model", "push", "team/run", shard, *options, status=64)
    same(site.json("model", "uploads", "list"), {"uploads": [], "parts": []}, "what is left is")


def test_a_part_keeps_the_chunks_of_a_version_that_is_deleted(world):
    site = world.site(settings={"sweepMilliseconds": 100})
    writer = {"HOLDFAST_TOKEN": new_token(site, "writer", "publisher", "--models", "team/*")}
    files = site.publish("team/base@1")
    site.publish("team/base@2", files=1)
    push(site, 0, files=files, says="0 B new", **writer)
    before = len(chunks_of(site.nodes[0]))
    site("model", "delete", "team/base", "--all", "--now")
    eventually("garbage collection had run", lambda: len(chunks_of(site.nodes[0])) < before)
    commit(site, 1, HOLDFAST_TOKEN=new_token(site, "stranger", "publisher", "--models", "other/*"),
           status="failure", says="lacks the permission")
    commit(site, 1, HOLDFAST_TOKEN=new_token(site, "coordinator", "publisher", "--models", "team/*"))
    same(site.pull("team/run"), files, "the version has")


def test_a_token_that_cannot_pull_commits_only_its_own_parts(world):
    site = world.site()
    site("access", "role", "set", "blind", "push=team/*")
    blind = {"HOLDFAST_TOKEN": new_token(site, "blind", "blind")}
    push(site, 0)
    commit(site, 1, status=77, says="has parts of other tokens", **blind)
    files = push(site, 0, **blind)
    commit(site, 1, **blind)
    same(site.pull("team/run"), files, "the version has")


def test_a_quota_counts_each_part_once(world):
    site = world.site()
    site("access", "quota", "set", "team/*", "2500KB")
    for part in range(2):
        push(site, part, files={f"{part}.bin": os.urandom(1_000_000)})
    push(site, 2, files={"2.bin": os.urandom(1_000_000)}, status="failure", says="has no room")
    commit(site, 2)
    [quota] = site.json("access", "quota", "list")["quotas"]
    same((quota["usedBytes"], quota["reservedBytes"]), (2_000_000, 0), "the quota counts")


def test_a_policy_judges_the_whole_version(world):
    site = world.site()
    site("model", "policy", "set", "team/*", "--code", "refuse")
    push(site, 0)
    push(site, 1, files={".metadata": pickle.dumps(os.getcwd)})
    commit(site, 2, status="failure", says="may run code")
    same(site.versions(), {}, "the versions are")


def test_of_several_commits_at_once_only_one_makes_a_version(world):
    site = world.site(3)
    with concurrent.futures.ThreadPoolExecutor(4) as pool:
        parts = pool.map(lambda part: push(site, part), range(4))
        files = {path: data for part in parts for path, data in part.items()}
        leader = site.nodes[site.status()["leader"] - 1]
        leader.kill()
        ends = list(pool.map(lambda _: commit(site, 4, status=None).status, range(4)))
    same(ends.count(0), 1, "the number of commits that succeeded is")
    same(list(site.versions()), ["team/run@1"], "the versions are")
    same(site.pull("team/run"), files, "the version has")


class LosingLink(Link):
    """Drops the first answer that comes after the site has published a version."""

    def __init__(self, site):
        super().__init__()
        self.site, self.has_dropped = site, False

    def carry(self, count, is_answer):
        if is_answer and not self.has_dropped and self.site.versions():
            self.has_dropped = True
            raise OSError


def test_a_commit_whose_answer_is_lost_makes_one_version(world):
    site = world.site()
    link = LosingLink(site)
    world.closing.callback(link.close)
    files = push(site, 0) | push(site, 1)
    commit(site, 2, "--timeout", 80, HOLDFAST_ENDPOINT=link.to(site.nodes[0].endpoint), says="published team/run@1")
    expect(link.has_dropped, "no answer was lost")
    same(list(site.versions()), ["team/run@1"], "the versions are")
    same(site.pull("team/run"), files, "the version has")


def test_the_parts_of_a_folder_can_be_dropped(world):
    site = world.site()
    for part in (0, 1, 0):
        push(site, part)
    site("model", "uploads", "abort", "team/run", "--folder", "step-2", status=3)
    site("model", "uploads", "abort", "team/run", *FOLDER, says="aborted 2 parts")
    files = push(site, 0) | push(site, 1)
    commit(site, 2)
    same(site.pull("team/run"), files, "the version has")


def test_an_old_checkpoint_does_not_become_the_newest_of_its_folder(world):
    site, place = world.site(), world.folder()
    site.adopt(place)
    for _ in range(2):
        push(site, 0)
        commit(site, 1)
    site.back_up()
    site("model", "copy", "team/run@2", "team/archive")
    site("model", "copy", "team/run@1", "team/archive", says="now get team/archive@2 instead of team/archive@1")
    site("model", "copy", "team/run@1", "team/run@best")
    same(site.versions()["team/run@best"]["labels"], {}, "the labels of the copy are")
    site("model", "delete", "team/run@1")
    site("backup", "extract", "--model", "team/run@1")
    pipe = Command(world, [site.program, "pipe", "--endpoint", site.endpoints], site.environment,
                   stdin=b'{"op": "versions", "name": "team/run"}\n').end()
    listed = json.loads(pipe.output.splitlines()[-1])["models"]
    same([each["version"] for each in listed], ["1", "2", "best"], "a reader of the folder takes the last of")


def test_parts_outlast_the_member_that_has_stored_them(world):
    site = world.site()
    files = push(site, 0) | push(site, 1)
    site.join(site.path("second"))
    site("cluster", "promote", 2)
    site("cluster", "transfer-leader", 2)
    site("cluster", "remove", 1)
    site.nodes[0].kill()
    commit(site, 2)
    same(site.pull("team/run"), files, "the version has")


def test_a_recovery_ends_the_parts(world):
    site = world.site()
    push(site, 0)
    site.kill_all()
    world("cluster", "recover", "--from-survivors", "--data", site.nodes[0].directory, "--yes")
    site.start_all()
    commit(site, 1, status=3, says="lacks part 0")


def test_learnt_addresses_do_not_lead_a_client_away_from_a_recovered_node(world):
    site = world.site(3)
    node = site.nodes[2]
    site("key", "get", "key", "--min-revision", site.write("key"), "--stale", HOLDFAST_ENDPOINT=node.endpoint)
    node.kill()
    places = {"HOLDFAST_ENDPOINT": node.endpoint, "HOLDFAST_LEARNT_ENDPOINTS": site.endpoints}
    site("key", "get", "key", **places)
    world("cluster", "recover", "--from-survivors", "--data", node.directory, "--yes")
    site.start(node)
    site("cluster", "status", "--wait", "ready", HOLDFAST_ENDPOINT=node.endpoint)
    for number in range(8):
        site("model", "push", f"m{number}", write_files(site.path("m"), {"w": b"w"}), **places)
    same(len(site.json("model", "list", HOLDFAST_ENDPOINT=node.endpoint)["models"]), 8, "the recovered cluster has")


def test_a_commit_names_a_part_that_has_lost_its_bytes(world):
    site = world.site()
    push(site, 0)
    push(site, 1, files={"large": os.urandom(MIB)})
    max(chunks_of(site.nodes[0]), key=lambda file: file.stat().st_size).unlink()
    commit(site, 2, status=3, says="Part 1 has ended, or has lost some bytes")
    same(site.versions(), {}, "the versions are")


def test_parts_expire(world):
    site = world.site(settings={"sweepMilliseconds": 100})
    push(site, 0)
    site.kill_all()
    site.options["environment"] = site.options["environment"] | {"HOLDFAST_UPLOAD_IDLE_MILLISECONDS": "200"}
    site.start_all()
    eventually("the part had expired", lambda: not waiting(site))
    commit(site, 1, status=3, says="lacks part 0")


def test_a_restore_ends_the_parts_and_keeps_what_was_committed(world):
    site, place = world.site(), world.folder()
    site.adopt(place)
    files = push(site, 0) | push(site, 1)
    commit(site, 2)
    push(site, 0)
    site.back_up()
    restored = Site.restore(world, place)
    commit(restored, 1, status=3, says="lacks part 0")
    same(restored.pull("team/run"), files, "the restored version has")


def test_a_switchover_ends_the_parts_and_keeps_what_was_committed(world):
    primary, standby = world.site(), world.site()
    follow(standby, primary)
    standby.token = primary.token
    files = push(primary, 0) | push(primary, 1)
    commit(primary, 2)
    push(primary, 0)
    await_standby(primary, standby)
    switch_over(primary, standby)
    commit(standby, 1, status=3, says="lacks part 0")
    same(standby.pull("team/run"), files, "the version at the second site has")


def test_a_stream_that_ends_early_publishes_nothing(world):
    site = world.site()
    whole = listing({"path": "a", "bytes": 1}, {"path": "b"}) + frames(b"a") + END + frames(b"bb") + END + END
    for length in (5, len(whole) - 9, len(whole) - 8, len(whole) - 4):
        process = stream(site)
        output, _ = process.communicate(whole[:length])
        same(process.returncode, 64, f"after {output}, the status is")
    output, _ = stream(site).communicate(listing({"path": "a", "bytes": len(POINTER)}) + frames(POINTER) + END + END)
    expect(b"Git LFS" in output, output)
    same(site.versions(), {}, "the versions are")
    stream(site).communicate(whole)
    same(site.pull("team/run"), {"a": b"a", "b": b"bb"}, "the version has")


@pytest.mark.parametrize("victim", ["leader", "follower"])
def test_a_stream_survives_the_node_that_takes_its_bytes(world, victim):
    site, data = world.site(3), os.urandom(40 * MIB + 1)
    leader = site.status()["leader"]
    nodes = sorted(site.nodes, key=lambda node: (node.number == leader) != (victim == "leader"))
    process = stream(site, *FOLDER, endpoint=",".join(node.endpoint for node in nodes))
    process.stdin.write(listing({"path": "shard"}) + frames(data[:30 * MIB]))
    process.stdin.flush()
    eventually("a chunk had arrived", lambda: chunks_of(nodes[0]))
    nodes[0].kill()
    output, _ = process.communicate(frames(data[30 * MIB:]) + END + END)
    expect(process.returncode == 0, output)

    def commit_file(length, **expected):
        words = [site.program, "model", "commit", "team/run", *FOLDER, "--files", "--endpoint", site.endpoints]
        Command(world, words, site.environment, json.dumps({"files": {"shard": length}}).encode()).end(**expected)
    commit_file(len(data) - 1, status="failure", says="do not have the length")
    commit_file(len(data))
    expect(site.pull("team/run") == {"shard": data}, "the version has other bytes")


def test_members_do_not_read_the_chunks_of_a_stream_again(world):
    site, data = world.site(3), os.urandom(96 * MIB)
    leader = site.status()["leader"]
    taker, *others = sorted(site.nodes, key=lambda node: node.number != leader)

    def read_bytes():
        """From files and sockets."""
        return sum(int(Path(f"/proc/{node.process.pid}/io").read_text().split()[1]) for node in others)
    before, process = read_bytes(), stream(site, endpoint=taker.endpoint)
    output, _ = process.communicate(listing({"path": "shard"}) + frames(data) + END + END)
    expect(process.returncode == 0, output)
    times = (read_bytes() - before) / len(others) / len(data)
    expect(times < 1.25, f"each member has read the bytes {times:.2f} times")


def suspects(site, condition):
    """The tokens that an alarm names, once it names the token `thief`."""
    ids = {token["name"]: token["id"] for token in site.json("access", "token", "list")["tokens"]}
    text = eventually("the alarm came", lambda: ids["thief"] in (found := site.condition(condition) or "") and found)
    return [name for name in ids if ids[name] in text]


def test_keeping_few_versions_is_no_mass_deletion_and_spares_the_target_of_a_rollback(world):
    site = world.site()
    trainer = {"HOLDFAST_TOKEN": new_token(site, "trainer", "publisher")}
    for version in (1, 2):
        site.publish(f"m@{version}")
        site("model", "alias", "set", "m", "prod", version)
    for step in range(23):
        site("model", "push", "m", write_files(site.path("m"), {"w": b"%d" % step}), "--keep", 1, **trainer)
    same(sorted(site.versions()), ["m@1", "m@2", "m@25"], "the versions are")
    site("model", "rollback", "m", "prod")
    # A second token gives the alarm that shows that the node has looked.
    for version in range(20):
        site("model", "copy", "m", f"other@{version}")
    thief = {"HOLDFAST_TOKEN": new_token(site, "thief", "publisher")}
    site("model", "delete", "other", "--all", **thief)
    same(suspects(site, "mass-deletion"), ["thief"], "the alarm names")


def test_a_server_that_follows_every_model_is_no_mass_download(world):
    """Public models neither raise the alarm nor keep it from a thief."""
    site = world.site()
    names = [f"m{number}" for number in range(10)]
    for name in names:
        site.publish(f"{name}@1", files=1)
    tokens = {name: new_token(site, name) for name in ("server", "team", "thief")}
    hub, public = FakeHub(world), [f"pub/{name}" for name in names]
    for name in public:
        hub.commit(name, {"config.json": b"{}"})
    site("model", "import", *(f"hf://{name}" for name in public), "--upstream", hub.url, "--upstream-public")
    for name in public:
        site("model", "pull", name, site.path("pulled"), HOLDFAST_TOKEN=tokens["team"])
    for name in names:
        site.begin("model", "follow", name, site.path("followed"), HOLDFAST_TOKEN=tokens["server"])
    eventually("all followers served their models", lambda: len(names) == sum(
        bool(follower.get("version")) for follower in site.json("model", "serving")["followers"]))
    for name in names:
        site("model", "pull", name, site.path("pulled"), HOLDFAST_TOKEN=tokens["thief"])
    same(suspects(site, "mass-download"), ["thief"], "the alarm names")
