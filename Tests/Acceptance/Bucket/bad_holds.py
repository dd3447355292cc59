"""The server damages or loses the hold of a cluster that runs."""

import pytest

from harness.checks import same
from harness.homes import status
from harness.waits import seldom

from .doubles import holding, owner_of, source
from .forks import importer


def test_an_unreadable_hold_ends_only_when_somebody_deletes_it(world):
    """A readable hold that falls silent later shows that a grace period has passed."""
    site, home, names = owner_of(world, "m@1")
    damaged = home.prefix + "holds/" + "1" * 16
    home.liar.change({damaged: b"damaged"})
    seldom("the status named it", lambda: "cannot read holds/1111" in (site.condition("bucket-shared") or ""))
    reader = holding(importer(world, home), home)
    site.delete("m@1")
    seldom("the owner knew both holds", lambda: len(status(site)["holds"]) > 1)
    reader.kill_all()
    seldom("a hold had expired", lambda: len(status(site)["holds"]) < 2)
    same(status(site)["holds"], [{"id": "1" * 16, "isSilent": False}], "the holds are")
    site("bucket", "purge", "--yes", "--hold", "1" * 16, status="failure", says="delete that object")
    site.erase(status=1, says="m@1 is NOT erased")
    home.has_not_deleted(names)
    home.liar.change({damaged: None})
    home.loses(names)


@pytest.mark.parametrize("fault", ["lose", "flip"])
def test_a_cluster_warns_while_its_hold_does_not_arrive(world, fault):
    _, home, _ = owner_of(world, "m@1")
    reader = holding(importer(world, home), home)
    home.liar.hook = lambda each: fault if (each.source, each.method) == (source(reader), "PUT") else None
    seldom("the status warned", lambda: reader.condition("bucket-not-held"))
    home.liar.hook = None
    seldom("the warning had ended", lambda: not reader.condition("bucket-not-held"))
