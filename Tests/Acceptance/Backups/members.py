"""Several nodes and two sites: whoever leads the primary makes the backups, and nobody else."""

import signal
import stat
import threading
import time

from harness.checks import expect, same
from harness.pairs import follow
from harness.sites import Site
from harness.waits import eventually


def has_secrets(node, place):
    path = node.directory / "backup-secrets"
    return path.exists() and place.key.read_text().strip() in path.read_text()


def hold_uploads(place, after):
    """Lets so many objects pass. Returns a function that waits for them, and an event that ends the silence."""
    passing, holds, over = iter(range(after)), threading.Event(), threading.Event()

    def hook(request):
        if place.asks(request, "PUT", "objects/") and not over.is_set() and next(passing, None) is None:
            holds.set()
            over.wait(90)
            return "hang-up"
    had, place.liar.hook = len(place.contents()), hook

    def wait():
        eventually("the backup was halfway", lambda: holds.is_set() and len(place.contents()) >= had + after)
    return wait, over


def test_every_member_gets_the_secrets_and_nothing_else_does(world):
    """Also a later member has the key and the credentials, with mode 0600. No object, log or other file has them."""
    site, place = world.site(3), world.bucket()
    site.adopt(place, "--archive-every", "1s")
    site.publish("model@1")
    later = site.join(site.work / "n4")
    eventually("all members had the secrets", lambda: all(has_secrets(node, place) for node in site.nodes))
    site("backup", "init", place.url)
    site.archived(place)
    site.back_up()
    said = [site("backup", *verb, "--json", "--wide").output
            for verb in (["list"], ["schedule", "show"], ["show", world.listed(place)[-1]])]
    site.close(keeps_data=True)
    secrets = [each.encode() for each in (place.key.read_text().strip(), place.liar.secret_key)]
    for node in site.nodes:
        same(oct(stat.S_IMODE((node.directory / "backup-secrets").stat().st_mode)), "0o600", f"the mode at {node} is")
    expect(secrets[1] in (later.directory / "backup-secrets").read_bytes(), "the later member lacks the credentials")
    for path in site.work.rglob("*"):
        if path.is_file() and path.name != "backup-secrets":
            expect(not any(secret in path.read_bytes() for secret in secrets), f"{path} has a secret")
    expect(not any(secret in text for secret in secrets for text in said), "a verb has printed a secret")
    for name in set(place.names()) - {"repository"}:
        data = place.plain(name) if place.read(name).startswith(b"age-") else place.read(name)
        expect(not any(secret in data for secret in [*secrets, site.token.encode()]), f"{name} has a secret")


def test_a_backup_goes_on_at_the_next_leader(world):
    """The leader is killed halfway. The same command ends well, and nothing is sent twice."""
    site, place = world.site(3), world.bucket()
    site.publish("model@1", files=20)
    site("cluster", "status", "--wait", "complete")
    site.adopt(place)
    wait, over = hold_uploads(place, after=12)
    command = site.begin("backup", "run", "--json")
    wait()

    def go_on():
        site.leader().kill()
        over.set()
        return command.end().json
    same(world.listed(place), [], "halfway, the backups are")
    backup = place.sends_only_what_is_missing(go_on)
    same(world.listed(place), [backup["id"]], "the backups are")
    world.restores(place, site.state)


def test_ctrl_c_ends_a_backup_and_the_next_one_goes_on(world):
    """No half backup is listed, whether the leader does the work or the command. The leader gives the work up."""
    site, place = world.site(), world.bucket()
    site.adopt(place)
    for number, options in enumerate((place.options, []), 1):
        site.publish(f"model@{number}", files=40, size=100_000)
        listed, had = world.listed(place), len(place.contents())
        # At this speed it would take 40 seconds.
        command = site.begin("backup", "run", "--limit-rate", "100kB", *options)
        eventually("the backup was under way", lambda: len(place.contents()) > had + 8)
        command.process.send_signal(signal.SIGINT)
        expect(command.end(None).status in (130, -signal.SIGINT), f"Ctrl-C gave status {command.status}: {command.text}")
        backup = place.sends_only_what_is_missing(lambda: site.back_up(*options))
        same(world.listed(place), listed + [backup["id"]], "the backups are")
    world.restores(place, site.state)
    same(list(world.work.glob("holdfast-*")), [], "the temporary files are")


def test_a_schedule_survives_its_leader_and_does_not_run_twice(world):
    """The next leader goes on with the schedule. No two backups are closer than the interval."""
    site, place = world.site(3), world.folder()
    site.write("key", "before")
    site.adopt(place, "--every", "4s", "--archive-every", "1s")

    def one_more():
        count = len(place.names("backups/"))
        eventually("the schedule made a backup", lambda: len(place.names("backups/")) > count)
    one_more()
    site("cluster", "transfer-leader", site.leader().number % 3 + 1)
    one_more()
    site.leader().kill()
    site.write("key", "after")
    one_more()
    site.archived(place)
    catalog = world.catalog(place)
    times = [backup["timeMilliseconds"] for backup in catalog["backups"]]
    pauses = [later - earlier for earlier, later in zip(times, times[1:])]
    expect(min(pauses) >= 4000, f"the milliseconds between the backups are {pauses}")
    same(len(catalog["ranges"]), 1, "the number of ranges is")
    world.restores(place, site.state)


def test_a_limited_rate_is_never_exceeded(world):
    """--limit-rate slows a backup, a scheduled backup and a restore. The first second may be free."""
    site, place, scheduled = world.site(), world.folder(), world.folder()
    site.publish("model@1", files=40, size=100_000)
    site.adopt(scheduled, "--limit-rate", "1MB")
    expect((took := site.back_up(*place.options, "--limit-rate", "1MB")["milliseconds"]) > 2500, f"4 MB took {took} ms")
    begun = time.monotonic()
    world("backup", "restore", "--data", world.path("restored"), "--limit-rate", "1MB", *place.options)
    expect((took := time.monotonic() - begun) > 2.5, f"the restore of 4 MB took {took} s")
    took = eventually("the schedule made a backup", lambda: world.catalog(scheduled)["backups"])[0]["milliseconds"]
    expect(took > 2500, f"the scheduled backup of 4 MB took {took} ms")


def test_only_the_primary_backs_up_also_after_a_failover(world):
    """The standby has the secrets and sends nothing. Once it is promoted, it goes on with the schedule."""
    primary, standby, place = world.site(), world.site(), world.folder()
    follow(standby, primary)
    primary.publish("model@1")
    primary.adopt(place, "--every", "2s", "--archive-every", "1s")
    revision = primary.write("key", "first site")
    eventually("the standby had everything", lambda: has_secrets(standby.nodes[0], place)
               and standby.json("site", "status")["revision"] >= revision)
    count = len(place.names("backups/"))
    eventually("the primary made two more backups", lambda: len(place.names("backups/")) >= count + 2)
    same(standby.metric(standby.nodes[0], "backup_sent_bytes"), 0, "the bytes that the standby has sent are")
    before, old = primary.state, world.listed(place)[-1]
    primary.nodes[0].kill()
    standby("site", "promote", "--force", "--accept-loss", "unknown")
    standby.written, standby.token = primary.written, primary.token
    standby.write("key", "second site")
    standby.archived(place)
    world.restores(place, standby.state)
    world.restores(place, before, old)
    primary.start(primary.nodes[0])
    eventually("the old primary heard of the new one", lambda: primary.json("site", "status")["role"] != "primary")
    eventually("the old primary had its settings", lambda: b"holdfast_backup_sent_bytes" in primary("node", "metrics").output)
    sent, count = primary.metric(primary.nodes[0], "backup_sent_bytes"), len(place.names("backups/"))
    eventually("the new primary made two more backups", lambda: len(place.names("backups/")) >= count + 2)
    same(primary.metric(primary.nodes[0], "backup_sent_bytes"), sent, "the bytes that the old primary has sent are")
    world.restores(place, standby.state)


def test_a_node_that_restored_for_joining_fetches_no_chunks(world):
    """It has the models from the repository. A node with an empty directory fetches them from its peers."""
    site, place, directory = world.site(), world.folder(), world.path("joining")
    site.publish("model@1", files=5)
    site.back_up(*place.options)
    site.close()
    world("backup", "restore", "--for-joining", "--data", directory, *place.options)
    copy = Site.restore(world, place)
    same(copy.metric(copy.join(directory), "chunks_fetched"), 0, "the chunks from peers are")
    same(copy.metric(copy.nodes[0], "chunks_served"), 0, "the chunks that the restored node has served are")
    empty = copy.join(world.path("empty"))
    eventually("the metric counted the chunks of an empty node", lambda: copy.metric(empty, "chunks_fetched") >= 5)
    copy.close(keeps_data=True)
    expect(len(list(directory.glob("chunks/*/*"))) == len(list(empty.directory.glob("chunks/*/*"))), "the node lacks chunks")
