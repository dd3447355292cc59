"""A replay imports versions. It leaves refs and deletions to a person, and prints the commands for them."""

import shlex

from harness.checks import same
from harness.doors import node_door
from harness.folders import files_in
from harness.pairs import await_site, await_standby, follow

REPLAY = ("site", "orphans", "replay", "--if-unchanged")


def pair(world):
    old, new = world.site(), world.site()
    follow(new, old)
    new.token = old.token
    return old, new


def lose(old, new, lost, meanwhile):
    """Makes orphans of what `lost` does at the old primary, and calls `meanwhile` with the new one."""
    await_standby(old, new)
    new.kill_all()
    lost(old)
    old.kill_all()
    new.start_all()
    new("site", "promote", "--force", "--accept-loss", "unknown")
    meanwhile(new)
    old.start_all()
    await_site(old, "fenced", lambda status: status["role"] == "fenced")
    old("site", "rejoin")
    await_standby(new, old)


def refs(site):
    return {f"{row['name']}@{row['alias']}": row["version"] for row in site.json("model", "alias", "list")["aliases"]}


def type_in(site, commands):
    for command in commands:
        site(*shlex.split(command)[1:])


def test_a_replay_moves_no_ref_and_fails_until_somebody_has_decided(world):
    """The operator has moved only `prod` since the failover."""
    old, new = pair(world)
    for version in ("m@early", "m@1", "gone@1"):
        old.publish(version)
    old("model", "alias", "set", "m", "prod", "early")

    def lost(site):
        site.publish("t/fresh@1")
        site.publish("m@2", content={"w": b"orphan"})
        for alias in ("prod", "canary"):
            site("model", "alias", "set", "m", alias, "2")
        node_door(site).request("POST", "/api/models/t/fresh/tag/main", {"tag": "best"})
        site("model", "delete", "gone@1")

    lose(old, new, lost, lambda site: site("model", "alias", "set", "m", "prod", "1"))
    before = refs(new)
    first = old.json(*REPLAY, status=3)
    same(refs(new), before | {"t/fresh@latest": "1"}, "the refs are")
    same(new.pull("m@2"), {"w": b"orphan"}, "the imported version has")
    same(first["modelsUndecided"], ["gone@1", "m@canary", "m@latest", "t/fresh@best"], "a person must decide about")
    [overruling] = [each for each in first["commands"] if " m prod 2 --if 1" in each]
    type_in(old, [each for each in first["commands"] if each != overruling])
    second = old.json(*REPLAY)
    same([second["modelsPushed"], second["commands"]], [0, [overruling]], "the second replay gave")
    same(refs(new), {"m@prod": "1", "m@canary": "2", "m@latest": "2", "t/fresh@latest": "1", "t/fresh@best": "1"},
         "in the end, the refs are")
    new("model", "alias", "set", "m", "prod", "early")
    old(*shlex.split(overruling)[1:], status=2)


def test_a_replay_saves_a_version_whose_name_is_taken_and_leaves_a_deleted_one_deleted(world):
    old, new = pair(world)

    def lost(site):
        for version in ("bad@1", "m@1"):
            site.publish(version, content={"w": version.encode()})
        site("model", "alias", "set", "m", "prod", "1")

    lose(old, new, lost, lambda site: site.publish("m@1", content={"w": b"other"}))
    first = old.json(*REPLAY, status=3, says="--save-skipped")
    same([first["modelsLacking"], first["commands"]], [["m@1"], []], "the replay gave")
    new("model", "delete", "bad@1")
    rescued = old.path("rescued")
    old(*REPLAY, "--save-skipped", rescued, says="holdfast model undelete bad@1")
    same([files_in(each) for each in rescued.iterdir()], [{"w": b"m@1"}], "the saved files are")
    same(refs(new), {"m@latest": "1"}, "the refs are")
    same(new.pull("m"), {"w": b"other"}, "the primary's version has")
