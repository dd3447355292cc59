"""Which version is `latest`, and who has moved it."""

from harness.checks import same
from harness.commands import new_token
from harness.folders import write_files
from harness.sites import Local


def latest(store): return store.json("model", "show", "m")["version"]


def test_latest_is_the_last_push_whatever_it_is_called(world):
    """Also in the first moment of a new store, and for an alias, which a command resolves."""
    store = Local(world)
    store.publish("m@f3a9c1e")
    files = store.publish("m@a7b20d4")
    store("model", "push", "m@fix", write_files(store.path("model"), {"w": b"fix"}), "--no-latest")
    store("model", "alias", "set", "m", "prod", "latest")
    for name in ("m", "m@main", "m@prod"):
        same(store.pull(name), files, f"{name} has")
    same(store.pull("m@fix"), {"w": b"fix"}, "the fix has")
    same("cluster.upgrade" in store("audit").text, False, "a new store reports an upgrade")


def test_latest_goes_back_along_its_log_which_names_the_authors(world):
    site = world.site()
    admin = site.json("access", "whoami")["token"]["name"]
    ci = {"HOLDFAST_TOKEN": new_token(site, "ci", "publisher")}
    for version, options in (("9", []), ("1", []), ("8", ["--no-latest"]), ("5", [])):
        site("model", "push", f"m@{version}", write_files(site.path("model"), {"w": version.encode()}), *options, **ci)
    site("model", "alias", "set", "m", "prod", "5")
    site("model", "delete", "m@5", "--force")
    same(latest(site), "1", "after the deletion, latest is")
    site("model", "undelete", "m@5")
    shown = site.json("model", "show", "m")
    same((shown["version"], shown["aliases"], shown["author"]), ("5", ["prod"], "ci"), "after the undelete, latest has")
    site("model", "rollback", "m", "latest")
    same(latest(site), "1", "after the rollback, latest is")
    site("model", "alias", "set", "m", "latest", "8")
    same(latest(site), "8", "after the move, latest is")
    moves = reversed(site.json("model", "log", "m@latest")["events"])
    same([(move["version"], move["author"], move["cause"]) for move in moves],
         [("9", "ci", "push"), ("1", "ci", "push"), ("5", "ci", "push"), ("1", admin, "deletion"),
          ("5", admin, "undelete"), ("1", admin, "command"), ("8", admin, "command")], "the moves are")
