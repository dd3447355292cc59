"""Scripts that use nearly every verb, and note what it prints.

The records of the releases know a step by its command. So add steps, but change none.
"""

import json

from harness.folders import write_files
from harness.waits import eventually

from . import facts, routes
from .buckets import Bucket, await_stored, evict
from .samples import SIGNER, Writer, model

TRANSACTION = {"compare": [{"key": "a", "revision": 0, "is": "notEqual"}], "else": [], "then": [
    {"op": "put", "key": "c", "value": "AA==", "encoding": "base64"}, {"op": "delete", "prefix": "b"},
    {"op": "get", "from": "a", "below": "z", "limit": 1}]}

PIPE = [{"op": "put", "key": "YQ==", "value": "MQ=="}, {"op": "put", "key": "YQ==", "value": "", "ifRevision": 0},
        {"op": "get", "key": "YQ==", "consistency": "stale"}, {"op": "list", "prefix": "YQ==", "limit": 1},
        {"op": "delete", "key": "YQ=="}, {"op": "tensor", "reference": "m@1", "name": "weight"}]

# Just after a change of roles, a site may not know these yet.
LEARNED_LATER = [".missingBytes", ".missingEntries", ".peerRevision", ".recoveryPointSeconds",
                 ".retentionHeadroomBytes", ".chunkBytes", ".wireBytes"]


def steps(notes, caller, *commands):
    for command in commands:
        notes.note(caller, command)


def store(world, notes):
    """The verbs for keys, models and access print the fields that they printed, and end with the same status."""
    node = world.node("node", "127.94.5.1")
    client = world.found(node)
    keys(notes, client)
    models(world, notes, client)
    access(world, notes, client, node)
    for command in ("audit", "model list", "model show m"):
        notes.watch_command(client, command)
    steps(notes, client, "audit --verify", "snapshot save file.hfs", "plan --formulas --backup-every 1d")
    steps(notes, world.run, "snapshot inspect file.hfs", "snapshot restore file.hfs --data restored", "version")
    notes.note(world.run, "key get a --local nowhere", status=1)
    notes.note(world.run, "key get", status=64)


def keys(notes, client):
    steps(notes, client, "key put a 1", "key put b 2 --if-revision 0", "key get a", "key list --limit 1 --descending",
          "key delete b", "key history b", "key watch b --from 1 --count 2")
    notes.note(client, "key transaction -", stdin=json.dumps(TRANSACTION).encode())
    notes.note(client, "key put a 2 --if-revision 0", status=2)
    notes.note(client, "key get b", status=3)
    notes.note(client, "key compact 2")
    notes.note(client, "key get a --revision 1", status=None)


def models(world, notes, client):
    for number in (1, 2):
        write_files(world.work / f"files-{number}", model(number))
    write_files(world.work, {"signer.pub": SIGNER.encode(), "cache/models--org--hub/refs/main": b"0" * 40,
                             f"cache/models--org--hub/snapshots/{'0' * 40}/config.json": b"{}"})
    steps(
        notes, client, "model push m files-1 --message first --label a=b", "model push m files-1",
        "model push m files-2", "model alias set m prod 1", "model alias set m prod 2 --if 1", "model alias list",
        "model pull m@1 pulled", "model pull m@2 pulled", "model verify m",
        "model diff m@1 m@2", "tensor list m", "tensor read m weight --summary", "model rollback m prod",
        "model alias delete m prod", "model copy m@1 copy", "model push copy files-2 --keep 1", "model delete m@2",
        "model list --deleted", "model undelete m@2", "model delete m@2 --now", "model log m",
        "model watch m --from 2 --count 3", "model import --cache cache", "model import --all --cache cache",
        "model uploads list", "model policy set signed/* --signer signer.pub --signed-alias prod --protected",
        "model policy list", "model policy delete signed/*", "model alias set m best 1")
    notes.note(client, "model push m files-2 --version 1", status=2)
    notes.note(client, "model show absent", status=3)


def access(world, notes, client, node):
    notes.note(client, "access role set settings get=config/* pull=m")
    token = notes.note(client, "access token create app --role settings --models m --keys config/* --expires 1d")
    app = client.changed(HOLDFAST_TOKEN=token["token"])
    notes.note(app, "key put a 3", status=77)
    notes.note(client, "access check app push m", status=2)
    steps(
        notes, client, "access token create --join", "access token list", "access whoami", "access certificate",
        "access check app pull m", "access role list", "access token suspend app", "access token resume app",
        "access token revoke app", "access role set spare status", "access role delete spare",
        "access quota set m 1GB", "access quota list", "access quota delete m")
    notes.note(app, "key get config/a", status=77)
    notes.note(client, "access token convert node/ca.pem")
    notes.note(world.run, "login add work --token-file node/admin.token --endpoint", node.endpoint)
    steps(notes, world.run, "login list", "login use work", "key get a --login work", "login remove work")
    with_file = world.run.changed(HOLDFAST_ENDPOINT=node.endpoint, HOLDFAST_TOKEN_FILE="node/admin.token")
    world.run("login", "remove", "local")
    notes.note(with_file, "key get a --stale")


def page(node, path, token=None):
    answer = routes.Door.of(node, token).request("GET", path)
    shown = [answer.headers.get_content_type(), *facts.of_metrics(answer.body.decode())]
    return [f"status {answer.status}", *(shown if answer.status == 200 else [])]


def cluster(world, notes):
    """The verbs for a cluster print the fields that they printed, and a node serves the metrics that it served."""
    first, second, third = (world.node(f"node-{number}", f"127.94.6.{number}") for number in (1, 2, 3))
    notes.note(world.run, "node secret secret")
    notes.note(world.run, "node format --data node-1 --id 1 --cluster demo --secret-file secret --members",
               f"1={first.endpoint}")
    (world.work / "node.yaml").write_text("data: node-1\n")
    world.launch(first, HOLDFAST_CONFIG="node.yaml")
    world.await_ready(first)
    client = world.client(first)
    notes.note(client, "node format --data node-2 --id 2 --join", first.endpoint, "--listen", second.endpoint)
    world.start(second)
    notes.note(client, "cluster add-learner", f"2={second.endpoint}")
    notes.note(client, "cluster promote 2")
    world.launch(third, HOLDFAST_DATA="node-3", HOLDFAST_LISTEN=third.endpoint, HOLDFAST_JOIN=first.endpoint,
                 HOLDFAST_JOIN_TOKEN=client.json("access", "token", "create", "--join")["token"])
    world.await_ready(third)
    Writer(client).push("m", model(1))
    steps(notes, client, "cluster status --wait complete", "cluster members", "cluster scrub",
          "cluster transfer-leader 2", "cluster transfer-leader 1", "node metrics")
    notes.note(client, "cluster rebuild 3", status=2)
    token = client.environment["HOLDFAST_TOKEN"]
    notes.add("GET /metrics without a token", page(first, "/metrics"))
    other = client.json("access", "token", "create", "other", "--role", "reader")["token"]
    notes.add("GET /metrics without the permission", page(first, "/metrics", other))
    world.stop(third)
    eventually("node 3 was missed", lambda: 'id="node-silent"' in client("node", "metrics").output.decode())
    notes.watch_command(client, "cluster status", "with a silent node")
    notes.watch("GET /metrics", lambda: page(first, "/metrics", token))
    notes.note(client, "cluster remove 3")
    world.stop(second, first)
    notes.note(client.changed(HOLDFAST_TIMEOUT=""), "key get a", status=69)
    notes.note(world.run, "cluster recover --from-survivors --data node-1 --yes")


def sites(world, notes):
    """The verbs for two sites print the fields that they printed, and the sites have the metrics that they had."""
    old, new = world.node("old", "127.94.7.1"), world.node("new", "127.94.7.2")
    at_old, at_new = world.found(old), world.found(new)
    token = notes.note(at_old, "site enroll")["token"]
    notes.note(at_new, "site follow --primary", old.endpoint, "--token", token, at_times_null=LEARNED_LATER)
    writer = Writer(at_old)
    writer.push("m", model(1))
    at_new("key", "list", "--min-revision", writer.put("a", b"1"))
    eventually("the recovery point was known",
               lambda: at_new.json("site", "status")["recoveryPointSeconds"] is not None)
    steps(notes, at_new, "site verify --all", "site drill")
    notes.watch_command(at_new, "site status --why-not-promote")
    for command in ("site limit --rate 25000000 --at 22:00-06:00=1000", "site pause", "site resume"):
        notes.watch_command(at_new, command)
    notes.watch_command(at_old, "site limit --keep-bytes 1000000000 --keep-hours 24")
    notes.watch_command(at_new, "site status")
    notes.watch("metrics", lambda: [fact for each in (at_old, at_new) for fact in facts.of_metrics(
        each("node", "metrics").output.decode()) if "_site_" in fact])
    world.stop(new)
    writer.put("orphan", b"1")
    writer.push("orphan", model(2))
    world.stop(old)
    world.start(new)
    notes.note(at_new, "site promote --force --accept-loss unknown", at_times_null=LEARNED_LATER)
    world.start(old)
    eventually("the old primary knew of the new one", lambda: at_old.json("site", "status")["role"] != "primary")
    notes.note(at_old, "site rejoin", at_times_null=LEARNED_LATER)
    rewind = notes.note(at_old, "site orphans list")["rewind"]
    at_old("site", "orphans", "export", "orphans.jsonl")
    exported = (world.work / "orphans.jsonl").read_text().splitlines()
    notes.add("orphans.jsonl", [fact for line in exported for fact in facts.of_json(json.loads(line))])
    notes.note(at_old, "site orphans replay --if-unchanged")
    at_old("site", "orphans", "drop", "--through", rewind)
    at_old("key", "list", "--min-revision", Writer(at_new).put("b", b"2"))
    notes.note(at_new, "site switchover", at_times_null=LEARNED_LATER)


def backups(world, notes):
    """The verbs for backups print the fields that they printed, and a node has the metrics that it had."""
    client = world.found(world.node("node", "127.94.8.1"))
    writer = Writer(client)
    writer.push("m", model(1))
    writer.put("a", b"1")
    notes.note(client, "backup init --name main --paused", f"file://{world.work}/repository")
    first = notes.note(client, "backup run")["id"]
    second = notes.note(client, "backup run --kind full")["id"]
    notes.note(client, "backup show", second)
    steps(notes, client, "backup verify --level drill", "backup extract --model m --as back",
          "backup extract --keys a --as b", "backup restore --data restored")
    notes.note(client, "backup forget", first)
    client("backup", "run", "--exclude", "hub/*")
    notes.watch_command(client, "backup schedule set --every 6h --archive-every 1s --exclude hub/* --limit-rate 50MB")
    notes.note(client, "backup schedule resume")
    revision = writer.put("c", b"3")
    eventually("the archive had the last write", lambda: any(
        each["throughRevision"] >= revision for each in client.json("backup", "list")["ranges"]))
    notes.watch_command(client, "backup list")
    notes.watch_command(client, "backup schedule show")
    notes.watch("metrics", lambda: [
        fact for fact in facts.of_metrics(client("node", "metrics").output.decode()) if "_backup_" in fact])
    steps(notes, client, "backup schedule pause", "backup schedule remove --repository main")


def bucket(world, notes):
    """The verbs for a bucket print the fields that they printed and ask no question. A deletion and a check erase."""
    home = Bucket(world, "127.94.13.9")
    node, restored = world.node("node", "127.94.13.1"), world.node("restored", "127.94.13.2")
    client = world.found_with_features(node)
    notes.watch_command(client, "bucket status", "without a bucket")
    notes.watch_command(client, "bucket check", "without a bucket")
    Writer(client).push("m", model(1))
    (world.work / "bucket.key").write_text(notes.note(client, "bucket set", home.url)["key"])
    await_stored(client)
    kept = home.chunks()
    Writer(client).push("secret", {"secret.txt": b"This must go."})
    evict(world, node)
    client("model", "pull", "m", "pulled")
    client("model", "delete", "secret@1", "--now")
    eventually("the version was erased", lambda: notes.note(client, "bucket check") and home.chunks() == kept)
    steps(notes, client, "bucket check --all", "plan")
    notes.watch_command(client, "bucket status")
    notes.watch("metrics", lambda: [fact for fact in facts.of_metrics(client("node", "metrics").output.decode())
                                    if fact.startswith(("holdfast_bucket_", "holdfast_cache_"))])
    client("snapshot", "save", "file.hfs")
    world.stop(node)
    world.run("snapshot", "restore", "file.hfs", "--data", "restored", "--listen", restored.endpoint)
    world.start(restored)
    steps(notes, world.client(restored), "bucket take-over --key bucket.key", "bucket leave")


def serving(world, notes):
    """Followers, the pipe, the status, events, automation and imports print the fields that they printed."""
    client = world.found_with_features(world.node("node", "127.94.14.1"))
    writer = Writer(client)
    for number in (1, 2):
        writer.push("m", model(number))
    client("model", "alias", "set", "m", "prod", 1)
    with client.running("model", "follow", "m@prod", "followed", "--json") as output:
        notes.note(client, "model alias set m prod 2 --together --expect 1")
        eventually("the follower had switched", lambda: '"switched"' in output.read_text())
        notes.watch_command(client, "model serving")
        # On a busy machine, the status may warn.
        notes.watch("status", lambda: [
            fact for fact in facts.of_json(client.json("status", status=None)) if "conditions[]" not in fact])
    for event in map(json.loads, output.read_text().splitlines()):
        if event["event"] in ("ready", "prepared", "switched"):
            notes.add(f"model follow: {event['event']}", facts.of_json(event))
    steps(notes, client, "automation pause --reason test", "automation status", "automation resume")
    notes.watch("events", lambda: [fact for event in client.lines("events") if "condition" not in event
                                   for fact in facts.of_json(event)])
    steps(notes, client, "env", "env hub", "env s3")
    hub = routes.upstream(world)
    notes.note(client, "model import hf://org/whole --upstream", hub.url)
    notes.note(client, "model import hf://org/part --include *.txt --upstream", hub.url)
    notes.watch_command(client, "model list --partial")
    requests = [json.dumps(each) for each in PIPE]
    *lines, tensor = client("pipe", stdin="\n".join([*requests, ""]).encode()).output.split(b"\n", len(PIPE) + 1)
    for request, line in zip(["start", *requests], lines, strict=True):
        notes.add(f"pipe: {request}", facts.of_json(json.loads(line)))
    notes.add("pipe: the bytes of a tensor", [tensor.hex()])
