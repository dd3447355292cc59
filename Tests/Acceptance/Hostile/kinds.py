"""Every message that a stranger can send, field by field, from the tables in WireProtocol.md and DataFormat.md.

A new kind is one line here: the boundary attacks are made from these tables. The honest values harm no cluster of the
nodes 1 to 3.
"""

import hashlib
from dataclasses import dataclass

from harness.wire import BULK, CALL, CONSENSUS, REQUEST, envelope, u8, u32, u64

from .fields import (Field, byte, document, fixed, long, many, optional, record, string, string16, tag, varint, whole,
                     word)

# An upload that the attacks have begun, and a chunk that no node has.
UPLOAD = b"hostile's upload"
CHUNK = bytes(range(32))
MEMBERS = (1, 2, 3)
# Nobody listens at this address.
NOWHERE = "127.0.0.1:9"


@dataclass
class Message:
    kind: int
    purpose: int
    field: Field

    @property
    def name(self): return self.field.name


def message(kind, name, purpose, *fields):
    return Message(kind, purpose, whole(name, record(name, *fields)))


# --- what messages are made of ---------------------------------------------------------------------------------------

timeout = word("timeout", 2000)
consistency = byte("consistency", 1, 0, 3, 255)
upload, chunk, root = fixed("upload", UPLOAD), fixed("chunk", CHUNK), fixed("root", CHUNK)
name, version = string("name", "hostile"), optional(string("version", "1"))
endpoint = string("endpoint", NOWHERE)
incarnation = fixed("incarnation", UPLOAD)


def node(name="node", honest=99):
    """A node that is no member. A request may harm this one, because that is what the request is for."""
    return varint(name, honest, without=MEMBERS)


def start(name, honest):
    """The beginning of a range to delete. It is not empty, because an empty one rightly deletes everything."""
    field = string(name, honest)
    return Field(name, field.honest, [odd for odd in field.odd if odd[1] != b"\0"])


position = record("position", varint("revision", 1), fixed("hash after it", CHUNK))
site = fixed("site", b"another site 16!")
peer = record("peer", site, many(endpoint), many(fixed("key", CHUNK)), optional(fixed("authority", CHUNK)))
caps = record("caps", varint("bytes", 1 << 30), varint("milliseconds", 60_000))
window = record("window", varint("first minute", 60), varint("minute below", 120), varint("bytes a second", 1 << 20))
pace = record("pace", byte("paused"), varint("bytes a second"), many(window))
grant = record("grant", fixed("switchover", UPLOAD), site, varint("epoch", 1), position)
epochs = many(record("begun epoch", varint("epoch", 1), position))
receipts = many(record("receipt", varint("node", 1), incarnation))
report = record("report", site, byte("role", 2), varint("epoch", 1), varint("highest epoch"),
                fixed("lineage", UPLOAD), position)
leaf = record("leaf", string("bound", b"\x6c"), fixed("hash", CHUNK))

selectors = [
    record("one key", tag(0), string("key", "h/x")),
    record("prefix", tag(1), start("prefix", "h/")),
    record("range", tag(2), start("from", "h/"), string("below", "h0")),
    record("from a key", tag(3), start("from", "h/")),
]


def query(selector):
    return record("query", byte("flags", 0, 1, 2, 4, 8, 16, 255), selector, varint("revision"), varint("limit"))


def compare(name, operand, field):
    return record(f"compare {name}", string("key", "h/x"), byte("relation"), tag(operand), field)


compares = [compare("value", 0, string("value"))] + [
    compare(name, operand, varint(name))
    for operand, name in enumerate(("version", "create revision", "revision", "lease", "last change", "unknown"), 1)]
operations = (
    [record("put", tag(1), string("key", "h/x"), string("value"), varint("lease"))]
    + [record(f"delete {each.name}", tag(2), each) for each in selectors]
    + [record(f"get {each.name}", tag(3), query(each)) for each in selectors])


# --- commands --------------------------------------------------------------------------------------------------------

def command(kind, name, *fields): return record(name, tag(kind), *fields)


def site_command(kind, name, *fields): return record(f"site, {name}", tag(40), tag(kind), *fields)


def bucket_command(kind, name, *fields): return record(f"bucket, {name}", tag(80), varint("bucket", 7), tag(kind), *fields)


bucket_object = record("object", chunk, varint("generation", 1), long("random"))
bucket_rows = many(record("row", bucket_object, varint("raw bytes", 1), varint("stored bytes", 1), byte("doubted")))
drill = record("drill", varint("begun"), varint("milliseconds"), varint("node"), varint("revision"), string("failure"),
               varint("chunks"))
token, pattern = fixed("token", b"Hostile1"), string("pattern", "unused/*")
policy = record("policy", pattern, varint("signers"), many(fixed("withdrawn", CHUNK), 0), byte("signed"),
                many(string("alias"), 0), byte("code"), byte("protected"))
none = many(operations[0], honest=0)
publication = (upload, name, version, root, varint("bytes", 1), varint("chunks", 1), varint("files", 1),
               receipts, string("message", "m"), varint("labels", 0), varint("new bytes", 1),
               many(record("marks", byte("mark"), varint("files", 1))), many(fixed("signer", CHUNK)),
               many(fixed("key", CHUNK)), varint("reuses", 0), optional(varint("upload")), varint("stored"))

COMMANDS = [
    command(1, "put", string("key", "h/x"), string("value"), varint("lease")),
    *(command(2, f"delete, {each.name}", each) for each in selectors),
    *(command(3, f"transaction, {each.name}", many(each), none, none) for each in compares),
    *(command(3, f"transaction, {each.name}", many(compares[0], 0), many(each), none) for each in operations),
    command(4, "compact", varint("revision", 1)),
    command(5, "session, open"),
    command(6, "session, close"),
    command(7, "lineage", fixed("lineage", UPLOAD)),
    command(8, "upload, begin", fixed("upload", b"another upload 1"), name, version),
    command(9, "upload, add", upload, varint("first ordinal"), many(chunk)),
    command(73, "upload, add with bases", upload, varint("first ordinal"), many(chunk), name, string("version", "1"),
            many(fixed("base", CHUNK))),
    command(10, "upload, abort", fixed("upload", b"another upload 2")),
    command(11, "upload, expire", varint("before")),
    command(12, "publish", *publication),
    command(97, "upload, seal", *publication, string("folder", "f"), string("part", "0"), optional(string("attempt"))),
    command(98, "parts, expire", varint("before")),
    *(command(13, f"deletion, state {state}", name, many(string("version", "1")), tag(state), tag(1))
      for state in range(5)),
    command(21, "free", name, string("version", "1"), varint("revision", 1)),
    command(14, "complete", node(), incarnation, varint("revision", 1), varint("rewind", 1)),
    command(20, "alias", name, string("alias", "prod"), varint("step", 1), string("version", "1"),
            varint("condition", 2), string("expected", "1")),
    command(20, "alias, tag", name, string("alias", "v1"), varint("step", 6), string("version", "1"),
            varint("condition", 0)),
    command(100, "refs, begin"),
    command(104, "mirror, point", tag(1), name, varint("changes", 1), tag(1), string("revision", "main"),
            string("commit", "a" * 40), varint("revision", 1)),
    command(104, "mirror, outage", tag(2), string("upstream", "hub"), optional(string("reason", "down"))),
    command(22, "upload, reserve", upload, varint("bytes", 1)),
    command(23, "upload, received", upload, chunk, varint("ordinal", 0), varint("bytes", 1), token),
    command(24, "quota", pattern, optional(varint("bytes", 1))),
    command(33, "access, create", tag(1), token, byte("kind"), name, fixed("secret", CHUNK), string("role", "reader"),
            many(pattern), many(pattern), optional(varint("expires", 2**42)), byte("local"), byte("state"),
            varint("created"), tag(3), optional(fixed("user", CHUNK))),
    command(33, "access, state", tag(2), token, byte("state", 1), byte("local")),
    command(33, "access, role", tag(3), name, many(record("grant", many(byte("verb")), many(pattern), many(pattern)))),
    command(33, "access, delete", tag(4), name),
    command(33, "access, found", tag(5), token, fixed("secret", CHUNK)),
    command(33, "access, share", tag(6)),
    command(33, "access, use", tag(7), token, byte("kind", 1), fixed("user", CHUNK)),
    command(48, "audit, expire", tag(1), varint("revision", 1)),
    command(48, "audit, retain", tag(4), *(varint(name, 10**11) for name in ("history", "audit", "grace", "most")), tag(0)),
    command(48, "audit, page", tag(3), position, many(record("row", varint("revision", 2), string("row")))),
    command(56, "policy, change", tag(1), policy, policy),
    command(56, "policy, endorse", tag(2), name, string("version", "1"), root, many(chunk), many(chunk)),
    command(64, "backup, settings", tag(1), name, string("document", "{}"), string("action", "backup.init"),
            string("detail", "d")),
    command(64, "backup, note", tag(2), name, string("document", "{}")),
    command(64, "backup, unknown", tag(255)),
    command(72, "automation", tag(1), string("reason", "hostile")),
    bucket_command(1, "set", varint("era", 1), varint("claim", 1), string("url", "nowhere"), fixed("secrets", UPLOAD)),
    bucket_command(2, "disown", varint("claim", 1)),
    bucket_command(3, "raise"),
    bucket_command(4, "stored", varint("batch"), bucket_rows),
    bucket_command(5, "whole", varint("number"), varint("losses"), upload),
    bucket_command(6, "forget", many(chunk)),
    bucket_command(7, "doubt", many(bucket_object)),
    bucket_command(8, "hurry", many(chunk)),
    bucket_command(9, "trouble", string("text", "t")),
    bucket_command(10, "listed"),
    bucket_command(11, "read", chunk),
    bucket_command(12, "leave"),
    bucket_command(13, "close", varint("generation", 1), many(node())),
    bucket_command(14, "adopt", varint("losses"), bucket_rows),
    bucket_command(15, "settle", varint("era", 1), varint("losses")),
    bucket_command(16, "attach", string("url", "nowhere"), fixed("secrets", UPLOAD), varint("era", 1)),
    bucket_command(17, "intend", many(bucket_object)),
    bucket_command(18, "keep", bucket_rows),
    bucket_command(19, "abandon", many(bucket_object)),
    bucket_command(20, "unmark", many(bucket_object)),
    bucket_command(21, "found", bucket_rows),
    bucket_command(22, "hold", varint("clock"), varint("term"), varint("id"), many(varint("token")),
                   many(record("other", varint("id"), varint("token"), varint("since"), varint("silent at")))),
    bucket_command(23, "revive", varint("time"), upload, name, version, root, varint("bytes", 1), varint("chunks", 1),
                   varint("files", 1), receipts, string("message", "m"), varint("labels", 0), varint("new bytes", 1),
                   varint("marks", 0), varint("signers", 0), varint("keys", 0), varint("reuses", 0),
                   optional(varint("upload")), varint("stored")),
    bucket_command(24, "purge", string("names", "m")),
    bucket_command(255, "unknown"),
    command(38, "raise", word("feature version", 1)),
    *(command(kind, f"unknown, {kind}", varint("value")) for kind in (0, 15, 16, 39, 42, 127, 255)),
    site_command(1, "enroll", fixed("token", CHUNK), varint("expires")),
    site_command(2, "admit", fixed("token", CHUNK), peer),
    site_command(3, "follow", peer, fixed("lineage", UPLOAD), varint("epoch", 1), position, epochs),
    site_command(4, "stage", upload, varint("number"), name, string("version", "1"), varint("first ordinal"),
                 many(chunk)),
    site_command(5, "apply", varint("epoch", 1), position, many(string("entry", bytes(9))), fixed("hash", CHUNK),
                 receipts, varint("compacted"), varint("feed floor")),
    site_command(6, "acknowledge", site, varint("epoch", 1), position),
    site_command(7, "freeze", fixed("switchover", UPLOAD)),
    site_command(8, "unfreeze", fixed("switchover", UPLOAD)),
    site_command(9, "grant", fixed("switchover", UPLOAD), position),
    site_command(10, "promote", grant),
    site_command(11, "force", varint("highest epoch")),
    site_command(12, "fence", varint("epoch", 1), site),
    site_command(13, "rewind", position, varint("revision", 1)),
    site_command(14, "meet", peer),
    site_command(15, "limit", caps),
    site_command(16, "tick"),
    site_command(17, "drop orphans", varint("rewind", 1)),
    site_command(32, "pace", pace),
    site_command(33, "drilled", drill),
    site_command(48, "hold", site, varint("epoch", 1)),
    site_command(49, "seed", varint("epoch", 1), position, position, string("row", bytes(33))),
    site_command(50, "seed step", varint("revision", 1), string("bound", b"\x6c"),
                 many(record("span", leaf, varint("rows"), varint("removed"))), receipts),
    site_command(51, "seed end", varint("revision", 1)),
    site_command(52, "seed clear", string("from", b"\x6b"), string("below", b"\x6c")),
    site_command(255, "unknown"),
]


def entry(command):
    """The data of a normal entry with this one command."""
    data = envelope(command)
    return u32(len(data)) + data


# --- requests --------------------------------------------------------------------------------------------------------

def request(kind, name, *fields): return message(kind, name, REQUEST, timeout, *fields)


def named(name, without=(), /, **honest):
    """A request that its payload names. All requests about one noun are attacked together."""
    noun, verb = name.split(".")
    label = u8(len(name)) + name.encode()
    odd = [("no name", u8(0)), ("a name that nobody knows", u8(3) + b"x\x1bx"), ("a name cut short", u8(255) + b"x")]
    return request(CALL, f"{noun}, {verb}", Field("name", label, odd), byte("freshness", 1, 0, 2, 3, 255),
                   document(honest, without))


def job(name, **honest):
    """A request about backups that starts a job. Each form has its own ID, or it would get the answer of the first."""
    each = named(name, id=UPLOAD.hex(), repository="hostile", input=honest)

    def with_own_id(data): return data.replace(UPLOAD.hex().encode(), hashlib.sha256(data).hexdigest()[:32].encode())
    odd = [(what, with_own_id(data)) for what, data in each.field.odd]
    return Message(each.kind, each.purpose, Field(each.name, each.field.honest, odd))


def chunk_request(form, name, *fields): return request(56, f"chunkMessage, {name}", tag(1), tag(form), *fields)


applied = varint("applied index")
schedule = dict(everySeconds=0, fullEverySeconds=0, archiveSeconds=10, keepMomentsSeconds=60, keepDaily=1, keepWeekly=1,
                keepMonthly=1, verifySeconds=0, sampleBytes=1, drillSeconds=0, exclude=["unused/*"], bytesPerSecond=0,
                isPaused=False)
MESSAGES = [
    request(32, "command", byte("format", 1, 0, 2, 255), long("session"), long("sequence"), long("lowest unanswered"),
            long("time"), Field("put", COMMANDS[0].honest, [])),
    named("audit.deferred", filter={}, below=9),
    named("audit.changes", filter={}, below=9),
    named("audit.log", filter={}, node=1, part="refusals", below=9),
    named("audit.head"),
    named("audit.sign", revision=1),
    named("audit.values", first=1, through=9),
    named("audit.records", after=1, through=9, fromEnd=False),
    named("audit.signatures", revision=1),
    named("key.history", key="aC94", revision=1, limit=9),
    named("model.list", name="hostile"),
    named("model.find", name="hostile", version="1"),
    named("model.home", name="Hostile"),
    named("mirror.state", name="hostile"),
    named("mirror.entries", name="hostile", entries=["partial-file-0"]),
    named("mirror.list", after=""),
    named("model.named", prefix="host", limit=9, ending="/", delimiter="@", onlyMain=False, ignoresCase=False,
          **{"from": "hostile@1"}),
    named("model.layers", name="hostile", version="1", root=CHUNK.hex(), computes=True),
    named("model.layersHere", name="hostile", version="1", root=CHUNK.hex(), computes=True),
    named("model.log", name="hostile", after={"revision": 1, "subject": "1"}, isNewestFirst=False, resolving="prod"),
    named("model.report", id="1", name="h", directory="/d", model="hostile", alias="prod", servedVersion="1",
          sinceMilliseconds=1, error="e", isLeaving=False, sentMilliseconds=1),
    named("model.followers", model="hostile", node=99),
    named("model.rollouts", name="hostile", before=1),
    named("audit.authors", revisions=[0, 1, 2**64 - 1]),
    named("access.quotas"),
    named("model.newChunks", upload=UPLOAD.hex(), first=0),
    named("model.uploads"),
    named("access.whoami"),
    named("access.ping"),
    named("access.doors", wantsKeys=True),
    named("access.s3Secrets", secrets=[CHUNK.hex()]),
    named("model.permit", chunk=CHUNK.hex(), model="hostile@1", bytes=1),
    request(48, "acting, token", byte("form", 1, 0, 3), string16("address"), string16("token"),
            byte("kind", 32, 0, 44, 47, 48, 58, 255), Field("put", envelope(COMMANDS[0].honest), [])),
    message(49, "actingBulk", BULK, timeout, tag(2), string16("address"), string16("access key"),
            string16("scope"), string16("string to sign"), string16("signature"), byte("kind", 58, 0, 32, 49), chunk),
    named("access.tokens", after="a"),
    named("access.roles", after="a"),
    named("access.check", token="admin", verb="push", name="m"),
    named("model.room"),
    named("model.parts", name="hostile", folder="f", after=0),
    named("model.seal", upload=UPLOAD.hex(), name="hostile", root=CHUNK.hex(), bytes=1, files=1, chunks=1,
          part={"folder": "f", "part": "0", "attempt": "a"}),
    named("model.partManifest", upload=UPLOAD.hex(), chunk=CHUNK.hex()),
    named("model.held", upload=UPLOAD.hex(), ordinals=[0]),
    named("model.base", name="hostile", version="1"),
    named("model.publish", upload=UPLOAD.hex(), name="hostile", version="1", root=CHUNK.hex(), bytes=1, files=1,
          chunks=1),
    named("model.publishIf", upload=UPLOAD.hex(), name="hostile", ifLatest="1", root=CHUNK.hex(), bytes=1, files=1,
          chunks=1),
    named("model.publishTo", upload=UPLOAD.hex(), name="hostile", root=CHUNK.hex(), bytes=1, files=1, chunks=1,
          placement={"ref": "dev", "origin": {"kind": 2, "author": "", "parent": "1", "movedLatest": False,
                                              "isBroughtIn": False}}),
    # Nobody can make this directory.
    job("backup.add", isKeyNew=False, isPaused=True, location={
        "url": "file:///proc/hostile", "key": "AGE-SECRET-KEY-19ZQFA7UDXG2HSHJK45CZ8UVKXQER8WNTH005QKM6N65SMR0LN2VQLRL4H3", "credentials": {"accessKey": "a", "secretKey": "s", "sessionToken": "t"}}),
    job("backup.run", kind="incremental", exclude=["unused/*"], bytesPerSecond=0, program="/dev/zero"),
    job("backup.list"),
    job("backup.verify", level="metadata", id="0123456789abcdef"),
    job("backup.plan", backup=None, milliseconds=None, revision=None, isLatest=False, isBackupAlone=False, model="hostile"),
    job("backup.release", id="restore-0123456789abcdef"),
    job("backup.unarchived", revision=1),
    job("backup.forget", id="0123456789abcdef"),
    job("backup.schedule", schedule=schedule, resumes=False, removes=True, isDryRun=False),
    job("backup.remove"),
    named("backup.repositories"),
    named("backup.nodes"),
    named("backup.node"),
    named("backup.secrets", id=UPLOAD.hex()),
    named("backup.look", path="/proc/hostile", object="repository", content="YQ=="),
    named("backup.visit", repository="hostile", index=1),
    named("bucket.status"),
    # A folder is no bucket.
    job("bucket.set", isKeyNew=False, takesOver=False, location={
        "url": "file:///proc/hostile", "key": "k", "credentials": {"accessKey": "a", "secretKey": "s"}}),
    job("bucket.leave"),
    job("bucket.check", readsAll=False),
    job("bucket.erase", names=["m"], holds=["0"], isDryRun=True),
    job("bucket.purge", names=["m"], holds=["0"], isDryRun=True),
    job("bucket.import", names=["m"], history="0"),
    named("bucket.node"),
    named("bucket.visit", id=UPLOAD.hex()),
    named("cluster.status"),
    named("cluster.holdings"),
    named("cluster.members"),
    named("cluster.join", MEMBERS, endpoint=NOWHERE, incarnation="01" * 16, key="AAAA", replaces=97),
    named("cluster.certify", MEMBERS, node=96, key="AAAA"),
    named("cluster.authority"),
    named("model.policies", model="hostile", after=""),
    named("model.checkSignature", name="hostile", version="1"),
    request(47, "relay", byte("kind", 32, 0, 44, 46, 47, 56, 255), Field("put", envelope(COMMANDS[0].honest), [])),
    named("cluster.addLearner", MEMBERS, node=99, endpoint=NOWHERE),
    named("cluster.promote", MEMBERS, node=99),
    named("cluster.remove", MEMBERS, node=99),
    named("cluster.replace", MEMBERS, old=99, new={"node": 98, "endpoint": NOWHERE}),
    named("cluster.transferLeadership", node=99),
    named("cluster.forgetProgress", MEMBERS, node=99),
    named("cluster.move", MEMBERS, node=99, endpoint=NOWHERE),
    named("node.address", MEMBERS, place={"node": 99, "endpoint": NOWHERE}, mark="00" * 32, loggedAt=1),
    named("automation.status"),
    named("automation.pause", reason="hostile"),
    named("automation.resume"),
    named("node.reaches", node=99),
    named("node.status"),
    named("node.metrics"),
    named("node.seal", featureVersion=1),
    named("node.needs"),
    named("node.copies"),
    named("node.leaving", node=1, members=[1, 2, 3], index=1),
    named("site.copies"),
    named("site.fetchChunk", id=CHUNK.hex()),
    named("model.copies", name="hostile", version="1", revision=1),
    named("node.events", marks=[1, 1]),
    named("cluster.events", sinceMilliseconds=1, limit=1),
    named("model.cost", groups=[{"name": "hostile", "versions": ["1"]}], isNow=False),
    named("node.look", ageMilliseconds=1000),
    named("node.snapshot", index=0),
    named("node.feedHash", revision=1, index=1),
    named("node.differs", revision=1, index=1),
    named("node.position", revision=1, index=1),
    named("node.compare"),
    named("node.probe"),
    named("node.vitals", isOfLastHour=True),
    named("cluster.vitals"),
    named("cluster.vitalsOfLastHour"),
    named("node.rebuild", MEMBERS, node=99),
    named("node.scrub", MEMBERS, node=99),
    named("node.scrubReport", node=99),
    named("node.orphans", node=99, after=0),
    named("node.settleOrphans", MEMBERS, node=99),
    named("node.forgetOrphans", MEMBERS, node=99),
    named("node.unknown", node=99),
    *(request(40, f"range, {each.name}", consistency, query(each)) for each in selectors),
    request(40, "range, at a revision", tag(2), query(selectors[0]), varint("least revision", 1)),
    *(request(44, f"watch, {each.name}", query(each), varint("first revision", 1)) for each in selectors),
    request(45, "stopWatch", long("watch", 99)),
    chunk_request(1, "have", upload, varint("first"), varint("count", 1), applied),
    chunk_request(2, "receipt", upload, applied),
    chunk_request(3, "announce", upload, node("holder"), many(record("range", varint("first"), varint("count", 1)))),
    chunk_request(4, "ensure", upload, varint("wait", 100), applied, many(varint("holder", 1))),
    chunk_request(5, "locate", many(chunk)),
    chunk_request(6, "suspect", chunk),
    chunk_request(255, "unknown"),
    named("site.status"),
    named("site.enroll", milliseconds=1000),
    named("site.follow", endpoints=[NOWHERE], token="none"),
    named("site.switchover"),
    named("site.promote", milliseconds=0, acceptsUnknownLoss=False),
    named("site.rejoin"),
    named("site.orphans", rewind=0, revision=0),
    named("site.dropOrphans", rewind=1),
    named("site.limit", bytes=1 << 30, milliseconds=60_000),
    named("site.pause"),
    named("site.resume"),
    named("site.pace", isPaused=False, bytesPerSecond=1 << 20,
          windows=[{"fromMinute": 60, "belowMinute": 120, "bytesPerSecond": 1 << 20}]),
    named("site.drill", chunks=1),
    named("site.compare"),
    named("site.verifyRows", first=1, through=1),
    named("site.verifyChunks", stride=1, **{"from": {"name": "", "version": "", "ordinal": 0}}),
    named("site.admit", site=site.honest.hex(), endpoints=[NOWHERE], keys={"members": [CHUNK.hex()]}),
    named("site.vouch", key="AAAA"),
    named("site.comeback"),
    named("site.missingVersions"),
    named("site.trouble"),
    named("site.epoch", epoch=0, lineage=UPLOAD.hex(), site=site.honest.hex()),
    named("site.hashes", revisions=[1]),
    named("site.uploads"),
    named("site.pairs", chunks=[CHUNK.hex()]),
    request(72, "sitePoll", report, varint("wanted", 1024), many(endpoint), varint("news")),
    request(73, "siteChunks", upload, varint("number"), varint("first ordinal")),
    request(88, "siteSeed", report),
    request(89, "siteRows", varint("epoch", 1), position, string("bound", b"\x6b"), many(leaf)),
    request(63, "unknown kind 63"),
    request(255, "unknown kind 255"),
    message(17, "success that nobody asked for", REQUEST, varint("value")),
    message(18, "failure that nobody asked for", REQUEST, byte("code"), string16("why")),
    message(19, "event that nobody asked for", REQUEST, varint("revision"), many(varint("event"))),
    message(57, "putChunk", BULK, timeout, upload, long("ordinal"), chunk,
            Field("bytes", b"x" * 100, [("4 MiB and a byte", bytes((4 << 20) + 1))])),
    message(58, "getChunk", BULK, timeout, chunk),
    message(61, "putPacked", BULK, timeout, upload, long("ordinal"), chunk, byte("form", 0, 1, 2, 255),
            Field("bytes", b"x" * 100, [("4 MiB and a byte", bytes((4 << 20) + 1))])),
    message(62, "getPacked", BULK, timeout, byte("effort", 2, 0, 1, 3), fixed("base", CHUNK), chunk),
    message(59, "snapshotPart", BULK, timeout, chunk, word("file"), long("offset"), word("bytes", 1)),
    message(80, "siteChunk", BULK, timeout, chunk),
    message(60, "backupObject", BULK, timeout, document({"repository": "hostile", "object": "objects/0-0", "offset": 0})),
    message(63, "unknown bulk kind", BULK, timeout),
    message(20, "logFloor", CONSENSUS, long("index")),
    message(21, "snapshotRefused", CONSENSUS, long("index"), byte("wrong")),
    message(22, "memory, remembered", CONSENSUS, tag(1), long("term", 1), long("heard term", 1),
            long("acknowledged term", 1), long("acknowledged index", 1), byte("flags")),
    message(22, "memory, acknowledged", CONSENSUS, tag(2), long("term", 1),
            many(record("member", long("node", 1), long("index", 1)))),
    message(99, "unknown consensus kind", CONSENSUS, long("index")),
]


# --- Raft ------------------------------------------------------------------------------------------------------------

RAFT_MESSAGE = 16
RAFT = ("unknown 0", "propose", "append", "appended", "vote", "voted", "pre-vote", "pre-voted", "heartbeat", "heard",
        "snapshot", "transfer", "time out now", "read index", "read answer", "unknown 15")
(_, PROPOSE, APPEND, APPENDED, VOTE, _, _, _, HEARTBEAT, HEARD, SNAPSHOT, _, TIMEOUT_NOW, _, READ_ANSWER, _) = range(16)
RAFT_NUMBERS = ("to", "from", "term", "logTerm", "index", "commit", "rejectHint", "context", "session")


def raft(kind, reject=0, entries=(), first=None, snapshot=b"", **numbers):
    """One Raft message. `entries` are (kind, term, data); `snapshot` is its encoded form."""
    if first is None:
        first = (numbers.get("index", 0) + 1) % 2**64 if entries else 0
    return (u8(kind) + u8(reject) + (b"\1\0" if snapshot else b"\0\0")
            + b"".join(u64(numbers.get(each, 0)) for each in RAFT_NUMBERS) + u64(first) + u32(len(entries))
            + b"".join(u8(form) + u64(term) + u32(len(data)) + data for form, term, data in entries) + snapshot)


def raft_snapshot(index, term, voters=MEMBERS, data=b""):
    nodes = b"".join(u32(len(each)) + b"".join(map(u64, each)) for each in (voters, (), (), ()))
    return u64(index) + u64(term) + nodes + u8(0) + u32(len(data)) + data
