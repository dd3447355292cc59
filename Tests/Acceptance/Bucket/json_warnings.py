"""With --json, a warning that has no field goes to standard error."""

from harness.homes import QUICK

from .doubles import fresh, names_only, recovered, wake


def test_the_list_of_backups_warns_that_a_recovered_cluster_makes_none(world):
    site = fresh(world, QUICK)
    names_only(site)
    site.kill_all()
    assert wake(recovered(site)).json("backup", "list", says="writes nothing here")["backups"]


def test_an_unchanged_push_warns_of_its_labels(world):
    site, folder = world.site(), world.path("model")
    folder.mkdir()
    (folder / "config.json").write_text("{}")
    site("model", "push", "m", folder)
    site("model", "push", "m", folder, "--label", "approved=yes", "--json", says="labels were not saved")
