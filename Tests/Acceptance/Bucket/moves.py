"""No way to change the bucket's address hides the warnings of a move."""

import threading

from harness.homes import QUICK, status, stored
from harness.waits import eventually

from .doubles import attached, fresh, names_only, owner_of, restored, wake


def copy_of(home, without=()):
    home.liar.change({"new/" + name.removeprefix(home.prefix): data for name, data in dict(home.liar.objects).items()
                      if name.startswith(home.prefix) and "/holds/" not in name and name not in without})
    return home.liar.url("new")


def test_a_move_warns_if_the_leader_dies_after_the_commit(world):
    site, home, _ = owner_of(world, "m@1", settings=QUICK)
    url, is_examined, has_died = copy_of(home), threading.Event(), threading.Event()

    def hold_up(request):
        if request.method == "PUT" and request.name.startswith("new/probes/"):
            is_examined.set()
        if is_examined.is_set() and request.prefix.startswith("new/chunks/"):
            has_died.wait(60)
    home.liar.hook = hold_up
    move = site.begin("bucket", "set", url, "--timeout", 120)
    eventually("the move was committed", lambda: "/new" in status(site)["url"])
    site.kill_all()
    has_died.set()
    wake(site)
    assert "The leader changed during the move" in move.end().text


def test_an_import_says_that_it_changes_the_address(world):
    site, home, _ = owner_of(world, "m@1", settings=QUICK)
    site.kill_all()
    reader = fresh(world, QUICK)
    assert "now reads" not in reader("bucket", "import", home.url, "--key", home.key, says="check --all").text
    assert "now reads" in reader("bucket", "import", copy_of(home), says="The old place may have others").text


def test_a_forced_move_counts_what_it_leaves_behind(world):
    """The copy has no claims, and lacks a freed version, for which the cluster has no rows."""
    site, home, _, freed = owner_of(world, "m@1", "freed@1", settings=QUICK)
    site.delete("freed@1")
    eventually("the objects were marked", lambda: status(site)["markedObjects"] == len(freed))
    url = copy_of(home, without=freed | {name for name in list(home.liar.objects) if "/owners/" in name})
    site("bucket", "set", url, "--force", says=f"lacks {len(freed)} objects of the old place")


def test_a_move_refuses_an_outdated_record_of_a_former_owner(world):
    def deletions(): return {name: data for name, data in dict(home.liar.objects).items() if name.endswith(".deleted")}

    former, home = owner_of(world, settings=QUICK)
    heir = restored(world, names_only(former), former.state, settings=QUICK)
    home.store(former, "late@1")
    former("model", "delete", "late@1")
    outdated = eventually("the deletion was recorded", deletions)
    former("model", "undelete", "late@1")
    eventually("the undelete was recorded", lambda: not deletions())
    former.kill_all()
    attached(heir, home)("bucket", "take-over")
    stored(heir)
    home.liar.change(outdated)
    url = copy_of(home, without={name for name in list(home.liar.objects) if name.endswith(".listed")})
    heir("bucket", "set", url, status="failure", says="lacks 1 of")
    heir("bucket", "set", copy_of(home))


def test_a_move_warns_of_a_version_that_was_erased_after_the_first_copy(world):
    site, home, *_ = owner_of(world, "m@1", "erased@1", settings=QUICK)
    copy_of(home)
    site.delete("erased@1")
    site.erase(says="erased@1 is erased")
    site("bucket", "set", copy_of(home), says="versions that the old one lacks")
