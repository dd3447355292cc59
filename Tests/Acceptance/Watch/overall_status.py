"""`holdfast status`, and the page of conditions."""

import json
import re
import signal

from harness.checks import expect, same
from harness.commands import new_token
from harness.pairs import follow
from harness.paths import DOCS
from harness.waits import eventually

LEVELS = ["ok", "warning", "critical"]


def look(caller, *options, **environment):
    """The document, with its lines and conditions by ID. The exit status must fit its level."""
    command = caller("status", "--json", *options, status=None, **environment)
    found = command.json
    same(command.status, LEVELS.index(found["level"]), "the exit status is")
    return found | {"line": {line["id"]: f"{line['value']} | {line['detail']}" for line in found["lines"]},
                    "condition": {each["id"]: each for each in found["conditions"]}}


def verdict(found): return found["level"], found["summary"], found["failuresTolerated"], found["takesWrites"]


def wait(caller, what, holds, **environment):
    return eventually(what, lambda: holds(found := look(caller, **environment)) and found)


def screen(caller, *options, status, **environment):
    """The text, which must fit one screen together with the next prompt."""
    lines = caller("status", *options, status=status, **environment).output.decode().splitlines()
    expect(len(lines) < 24 and all(len(line) <= 80 or line.startswith("  holdfast ") for line in lines), lines)
    expect(lines[0].startswith(LEVELS[status].upper()), lines[0])
    return "\n".join(lines)


def test_the_page_has_every_condition_with_its_severity(world):
    """Docs/Operations/Conditions.md has one section for each condition that a node's metrics list."""
    metrics = world.site()("node", "metrics").output.decode()
    kinds = set(re.findall(r'^holdfast_condition\{id="([^"]+)",severity="(\w+)"', metrics, re.MULTILINE))
    page = (DOCS / "Operations/Conditions.md").read_text()
    sections = [(name, word.lower()) for name, word in re.findall(r"^### (\S+)\n\n(\w+)\.", page, re.MULTILINE)]
    expect(len(kinds) > 40, kinds)
    same(sorted(kinds ^ {*sections, ("site-silent", "critical")}), [], "only the page or only the program has")


def test_the_status_follows_a_cluster_from_well_to_dead(world):
    """The level, the exit status and the number of nodes that may fail follow the nodes, also in a watch."""
    site = world.site(3)
    for version in ("team/a@1", "team/a@2", "secret/b@1"):
        site.publish(version, files=1)
    well = wait(site, "all was well", lambda found: not found["condition"] and len(found["vitals"]) == 3)
    same(verdict(well), ("ok", "Everything works. One node may fail.", 1, True), "it says")
    same(list(well["line"]), ["nodes", "models", "followers", "site", "backups", "disks"], "the lines are")
    same(well["line"]["models"], "2 models | whole on 3 of 3 nodes; 3 versions", "the models are")
    expect("% used" in screen(site, status=0), "the size of the disks is missing")
    site("status", "--wide", says="OPEN FILES")

    limited = new_token(site, "team", "reader", "--models", "team/*")
    operator = new_token(site, "on-call", "operator")
    same(look(site, HOLDFAST_TOKEN=limited)["holdings"]["models"], {"names": 1, "versions": 2}, "a limited token sees")
    plain = look(site, HOLDFAST_TOKEN=operator)["line"]
    expect(plain["models"].startswith("hidden | whole on 3") and plain["followers"].startswith("hidden"), plain)
    trail = [json.loads(line) for line in site("audit", "--json").output.splitlines()]
    same({each["kind"] for each in trail}, {"change"}, "the status must not be refused, and the audit trail has")
    site("access", "token", "revoke", "team")
    expect("revoked" in screen(site, status=2, HOLDFAST_TOKEN=limited), "the reason is missing")

    watch = site.begin("status", "--watch", "--json").process

    def watched(what, holds): return eventually(what, lambda: holds(json.loads(watch.stdout.readline())))

    watched("the watch began", lambda found: found["level"] == "ok")
    leader = site.leader()
    first, second = (node for node in site.nodes if node is not leader)
    first.process.send_signal(signal.SIGSTOP)
    hurt = wait(site, "the node was missed", lambda found: list(found["condition"]) == ["node-silent"],
                HOLDFAST_ENDPOINT=leader.endpoint)
    same(verdict(hurt), ("warning", "It works. One more failure would stop writes.", 0, True), "it says")
    expect(f"missing: node {first.number}" in hurt["line"]["nodes"], hurt)
    expect(hurt["condition"]["node-silent"]["command"], hurt)
    first.kill()
    second.kill()
    dead = wait(site, "the quorum was missed", lambda found: "no-quorum" in found["condition"])
    same((dead["level"], dead["takesWrites"], list(dead["condition"])), ("critical", False, ["no-quorum"]), "it says")
    same(dead["holdings"]["models"]["names"], 2, "without a quorum, the models are")
    same(dead["holdings"]["auditMilliseconds"], 366 * 86_400_000, "the audit trail is kept for")
    expect("Conditions.md#no-quorum" in screen(site, status=2), "the page is missing")
    leader.kill()
    same(look(site, HOLDFAST_ENDPOINT=leader.endpoint)["lines"], [], "without an answer, the lines are")
    screen(site, status=2, HOLDFAST_ENDPOINT=leader.endpoint)
    watched("the watch showed the outage", lambda found: found["level"] == "critical" and not found["lines"])
    for node in site.nodes:
        site.start(node)
    watched("the watch showed the return", lambda found: found["level"] == "ok")


def test_the_status_tells_of_tokens_followers_backups_and_both_sites(world):
    """Tokens that end soon are conditions. Each site tells of the other. A standby without a primary is critical."""
    primary, standby = world.site(), world.site()
    follow(standby, primary)
    new_token(primary, "long", "reader", "--expires", "8d")
    primary("access", "token", "create", "--join")
    wait(primary, "nothing was wrong", lambda found: not found["condition"])
    new_token(primary, "job", "reader", "--expires", "1h")
    short = wait(primary, "a short token was named", lambda found: list(found["condition"]) == ["short-token-ending"])
    same(short["level"], "ok", "with a token for one job, the level is")
    made = primary.json("access", "token", "create", "hidden-name", "--role", "reader", "--expires", "3d")
    text = screen(primary, status=1)
    expect(f"{made['id']} ends in 3 days" in text and "hidden-name" not in text, text)
    primary("access", "token", "revoke", "hidden-name")

    primary.publish("m@1", files=1)
    primary("model", "alias", "set", "m", "prod", "1")
    primary.begin("model", "follow", "m@prod", world.path("served"))
    primary.adopt(world.folder())
    primary.back_up()
    primary("backup", "verify")
    for site, role, backups in ((primary, "primary", "same disk; in 'main'; proven"),
                                (standby, "standby", "ask the primary")):
        wanted = {"followers": "1 of 1 current", "backups": backups, "site": f"in step | this is the {role}"}
        wait(site, f"the {role} told of all",
             lambda found, wanted=wanted: all(words in found["line"][name] for name, words in wanted.items()))
    wait(standby, "the standby was well", lambda found: (found["level"], found["takesWrites"]) == ("ok", False))
    primary.nodes[0].kill()
    alone = wait(standby, "the standby missed its primary", lambda found: found["level"] == "critical")
    expect(alone["summary"].startswith("The primary does not answer") and "at risk" in alone["line"]["site"], alone)
    same(alone["condition"]["site-silent"]["severity"], "critical", "a silent primary is")

    local = look(world, "--local", primary.nodes[0].directory)
    expect(local["line"]["models"].startswith("1 model") and "'main'" in local["line"]["backups"], local["line"])
    screen(world, "--local", "absent", status=2)
    world("status", "--timeout", "0", "--local", "absent", status=64)
