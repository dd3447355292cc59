"""A version gets another name by a copy and a deletion. Its chunks stay where they are, and its record must follow."""

import threading

from harness.checks import expect, same
from harness.homes import EXTENSIBLE, QUICK, stored
from harness.waits import eventually, seldom, until

from .doubles import attached, fresh, new_repository, owner_of, restored


def rename(site, old, new, *options):
    site("model", "copy", old, new)
    site("model", "delete", old, *options)
    site.written.models[new] = site.written.models.pop(old)


def record_states(home): return sorted(name.split(".")[-1] for name in list(home.liar.objects) if "versions/" in name)


def test_a_new_name_gets_its_record_while_another_version_is_being_stored(world):
    site, home, _ = owner_of(world, "old@1", settings=QUICK)
    busy, ended = threading.Event(), threading.Event()
    world.closing.callback(ended.set)

    def stall(request):
        if request.method == "PUT" and "chunks/" in request.name:
            busy.set()
            ended.wait()
    home.liar.hook = stall
    site.publish("big@1")
    eventually("the leader was storing", busy.is_set)
    rename(site, "old@1", "new@1")
    eventually("the bucket had the deletion", lambda: "deleted" in record_states(home))
    site.kill_all()

    heir = fresh(world, QUICK)
    heir("bucket", "import", home.url, "--key", home.key)
    same(heir.pull("new@1"), site.state.models["new@1"], "the imported version has")


def test_a_backup_keeps_a_version_that_was_freed_before_it_got_a_record(world):
    """The bucket takes no record during its whole life. Its chunks go on under a third name, which is freed later."""
    site, home, names = owner_of(world, "a@1", settings=EXTENSIBLE)
    place = new_repository(site, "main")
    site("backup", "schedule", "set", "--keep-moments", 0)
    home.liar.hook = lambda request: "denied" if request.method == "PUT" and "versions/" in request.name else None
    rename(site, "a@1", "b@1", "--now")
    site.back_up("--exclude", "b")
    saved = site.state
    rename(site, "b@1", "c@1", "--now")
    home.liar.hook = None
    stored(site)
    site.delete("c@1")
    expect("in 'main'" in site("bucket", "purge", "--dry-run", "--timeout", 60).text, "a purge would name no backup")
    for _ in range(2):
        home.outlast_grace(site)
    home.has_not_deleted(names)
    site.kill_all()
    same(attached(restored(world, place, saved), home).pull("b@1"), saved.models["b@1"], "the restored version has")


def test_the_status_warns_while_many_slow_records_keep_a_deletion_waiting(world):
    """No request fails, and each takes only two seconds. An import would bring the version back meanwhile."""
    site, home, _ = owner_of(world, "m@1", settings=QUICK)
    copied, ended = threading.Event(), threading.Event()
    world.closing.callback(copied.set)

    def delay(request):
        if "versions/" in request.name:
            copied.wait(15)
            ended.wait(2)
    home.liar.hook = delay
    for number in range(2, 22):
        site("model", "copy", "m@1", f"m@{number}")
    site("model", "delete", "m@1")
    copied.set()
    until("the status warned", lambda: "over a minute" in site("status", status=None).text, 120, pause=1)
    ended.set()
    seldom("the warning had ended", lambda: "over a minute" not in site("status", status=None).text)
    same(record_states(home), ["deleted"] + ["listed"] * 20, "the records say")
