"""The console, over plain HTTP and in a browser. HOLDFAST_SCREENSHOTS names a directory for pictures of it."""

import os
import pathlib

from harness.checks import expect, same
from harness.commands import new_token
from harness.doors import Gateway, node_door
from harness.pairs import follow
from harness.sites import Local

from .browser import Browser

DATA = "/-/console/"
MARKUP = '<img src=x onerror="document.title=1">'
ROUTES = ["token", "overview", "hour", "events", "repositories", "backups?name=main", "models",
          *(f"{part}?model=secret" for part in ("versions", "aliases", "followers", "files", "copies", "rollouts",
                                                "history", "moves", "version", "card", "tensors", "comparison"))]


def sign_in(tab, token):
    tab.shows("Sign in")
    tab.wait("the field had the focus", lambda: tab.value("document.activeElement.id") == "token")
    tab.type(token)
    tab.press("Enter")


def look(tab, name):
    """The view has no markup of a user, and fits a desktop and a phone."""
    same(tab.value("document.querySelectorAll('body img').length"), 0, f"images in the view {name}")
    for label, width, scheme in (("phone", 340, "light"), ("dark", 800, "dark"), ("desktop", 1200, "light")):
        tab.screen(width, 700, scheme)
        same(tab.value("document.documentElement.scrollWidth"), width, f"the width of the view {name}")
        if directory := os.environ.get("HOLDFAST_SCREENSHOTS"):
            tab.screenshot(pathlib.Path(directory, f"{name}-{label}.png"))


def check_routes(site, limited):
    for door in (node_door(site), Gateway(site)):
        stranger, team = door.acting(None), door.acting(limited)
        policy = stranger.get("/console").headers["Content-Security-Policy"]
        expect("default-src 'none'" in policy and "unsafe" not in policy, policy)
        same(stranger.get("/", {"Accept": "text/html,*/*"}, 302).headers["Location"], "console", "a browser goes to")
        for route in ROUTES:
            stranger.get(DATA + route, status=401)
        same([row["name"] for row in team.get(DATA + "models").json["items"]], ["team/llm"], "a limited token sees")
        for route in ROUTES[4:6] + ROUTES[7:]:
            team.get(DATA + route, status=403)
        for route in ROUTES[:4]:
            expect(b"secret" not in team.get(DATA + route).body, f"{route} names a model that the token may not see")
        owner = door.acting(site.token)
        owner.request("POST", DATA + "overview", status=405)
        for route, status in (("nothing", 404), ("files?model=none", 404), ("files", 400), ("versions?model=%20", 400)):
            expect(owner.get(DATA + route, status=status).json["error"], f"{route} gives no reason")
        same(owner.get("/console/resolve/main/a").body, b"a", "the file of the model called console")


def check_views(tab, site):
    tab.shows("3 of 3", "This site: primary", "Other site: standby", "leader", "Memory", "Node 3:")
    look(tab, "status")
    tab.choose("Models")
    tab.shows("team/llm", "secret", "prod → 1")
    look(tab, "models")
    tab.press("Tab")
    tab.type("LLM")
    tab.wait("the search left one model", lambda: "secret" not in tab.text)
    tab.choose("team/llm")
    tab.shows("message " + MARKUP, "has no README.md")
    look(tab, "model")
    tab.choose("Followers")
    tab.shows("follower " + MARKUP, "current")
    look(tab, "followers")
    tab.choose("Versions")
    tab.shows("note=" + MARKUP, "label\\u{202e}")
    tab.choose("Files")
    tab.shows("Show more (100 of 120)")
    tab.choose("Show more")
    tab.shows("part-119")
    tab.open(tab.value("location.href").replace("?", "@1?"))
    tab.shows("Files of 1", MARKUP + ".txt")
    look(tab, "files")
    tab.choose("Copies")
    tab.shows("Copies of 1")
    backup = site.back_up()["id"]
    site.back_up("--exclude", "team/*")
    tab.choose("Backups")
    tab.shows("file://", backup, "without the models team/*")
    look(tab, "backups")
    site("automation", "pause", "--reason", MARKUP)
    tab.choose("Events")
    tab.shows("leader", MARKUP)
    look(tab, "events")


def test_the_console_shows_a_keyboard_user_what_the_token_may_see(world):
    """Every view works without a mouse and on a phone, keeps text as text, and follows a cluster that falls apart."""
    site, standby = world.site(3), world.site()
    follow(standby, site)
    for name in ("secret", "console"):
        site.publish(name + "@1", content={"a": b"a"})
    site.publish("team/llm@1", content={MARKUP + ".txt": b"x"})
    many = world.path("many")
    many.mkdir()
    for number in range(120):
        (many / f"part-{number:03}").touch()
    site("model", "push", "team/llm@2", many, "--message", "message " + MARKUP, "--label", "note=" + MARKUP,
         "--label", "turned=label\u202e")
    site("model", "alias", "set", "team/llm@prod", "1")
    site.begin("model", "follow", "team/llm@prod", world.path("served"), "--name", "follower " + MARKUP)
    site.adopt(world.folder())
    limited = new_token(site, "team", "reader", "--models", "team/*")
    check_routes(site, limited)

    door = node_door(site)
    with Browser(world) as tab:
        tab.open(door.url)
        sign_in(tab, site.token[:-1])
        tab.shows("typing error")
        look(tab, "sign-in")
        sign_in(tab, site.token)
        check_views(tab, site)
        tab.choose("Sign out")
        tab.shows("Sign in")
        same(tab.value("[sessionStorage.length, localStorage.length, document.cookie]"), [0, 0, ""], "the tab keeps")

        sign_in(tab, limited)
        tab.shows("team (reader)")
        tab.choose("Backups")
        tab.shows("snapshot")
        tab.choose("Status")
        tab.shows("3 of 3")
        site("access", "token", "revoke", "team")
        tab.shows("Sign in", "revoked")

        sign_in(tab, site.token)
        tab.shows("3 of 3")
        site.nodes[2].kill()
        tab.shows("2 of 3", "no answer", "Type: holdfast")
        look(tab, "warning")
        site.nodes[1].kill()
        tab.shows("1 of 3", "CRITICAL")
        expect(door.get(DATA + "models").json["isStale"], "a list without a quorum does not say that it may be old")
        site.nodes[0].kill()
        tab.shows("Open the console of another node")
        tab.wait("the old status had gone", lambda: "1 of 3" not in tab.text)

        other = node_door(standby).acting(site.token)
        tab.open(other.url + "/console")
        sign_in(tab, site.token)
        tab.shows("This site: standby", "unreachable")
        look(tab, "standby")
        tab.choose("Models")
        tab.shows("team/llm", "may be old")

        same(tab.faults, [], "faults in the browser")
        for url in tab.requests:
            expect(url.startswith((door.url, other.url)) and site.token not in url, f"the browser asked for {url}")


def test_the_console_works_for_a_local_store(world):
    """A gateway with --local has no node, and every route still answers."""
    store = Local(world)
    store.publish("secret@1")
    token = new_token(store, "owner", "administrator")
    door = Gateway(store).acting(token)
    for route in set(ROUTES) - {"backups?name=main"}:
        door.get(DATA + route)
    same([row["path"] for row in door.get(DATA + "files?model=secret").json["items"]], ["0.bin", "1.bin"], "the files")
