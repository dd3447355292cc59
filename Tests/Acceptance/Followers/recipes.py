"""The documented recipes for servers: gunicorn with --preload, and the check of the Kubernetes manifest."""

import functools
import http.server
import pathlib
import re
import subprocess
import threading
import urllib.request

import pytest

from harness.checks import expect, same
from harness.clients import find
from harness.ports import free_ports
from harness.waits import eventually, until

from .follower_life import MODEL, PROD, release
from .following import PATIENCE, Follower, environment_of

REPOSITORY = pathlib.Path(__file__).resolve().parents[3]
APP = """
import os, flask, holdfast
app, store = flask.Flask(__name__), holdfast.connect()
def load(model): return model.version
{recipe}
@app.get("/")
def answer(): return f"{{os.getpid()}} {{engine}}"
"""


@pytest.mark.long
def test_gunicorn_workers_follow_after_a_preload(world):
    site, port = world.site(), free_ports()[0]
    release(site, "1")
    page = (REPOSITORY / "Docs/Operations/Python.md").read_text()
    recipe = re.search(r"--preload`.*?```py\n(.*?)```", page, re.DOTALL)[1]
    (world.work / "app.py").write_text(APP.format(recipe=recipe.replace("team/llama@prod", PROD)))
    server = world.spawn([find("gunicorn/gunicorn"), "--preload", "--workers", 2, "--bind", f"127.0.0.1:{port}",
                          "app:app"], cwd=world.work, env=environment_of(site))
    served = {}

    def both_serve(version):
        expect(server.poll() is None, "gunicorn has ended")
        try:
            with urllib.request.urlopen(f"http://127.0.0.1:{port}/", timeout=PATIENCE) as answer:
                served.update([answer.read().decode().split()])
        except urllib.error.URLError as error:
            if not isinstance(error.reason, ConnectionRefusedError):
                raise
        return list(served.values()) == [version, version]

    try:
        until("both workers served version 1", lambda: both_serve("1"), PATIENCE)
        release(site, "2")
        until("both workers served version 2", lambda: both_serve("2"), PATIENCE)
        site("model", "rollback", MODEL, "prod")
        until("both workers served version 1 again", lambda: both_serve("1"), PATIENCE)
    finally:
        server.terminate()
    same(server.wait(PATIENCE), 0, "gunicorn ended with")


def test_the_manifests_check_needs_the_active_version_and_an_answer(world):
    site, loaded, health = world.site(), world.work / "loaded", world.work / "health"
    release(site, "1")
    script = "import sys, yaml; print(next(yaml.safe_load_all(sys.stdin))['spec']['template']['spec']['containers']" \
             "[1]['command'][-1].removeprefix('--check='))"
    check = subprocess.check_output([find("kubernetes/python"), "-c", script], text=True,
                                    input=(REPOSITORY / "Cluster/kubernetes/serving/llama.yaml").read_text())
    handler = functools.partial(http.server.SimpleHTTPRequestHandler, directory=world.work)
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        check = check.replace("/server/loaded", str(loaded)).replace("/8000", f"/{server.server_port}")
        follower = Follower(site, PROD, None, "--check", check, "--check-every", 0.1, "--check-grace", 0)
        loaded.write_text(follower.serves("1")["path"])
        follower.wait("notice", says="Version 1 stays in force")
        health.touch()
        follower.wait("notice", says="Version 1 passes")
        release(site, "2")
        path = follower.serves("2")["path"]
        follower.wait("notice", says="Version 2 stays in force")
        loaded.write_text(path)
        follower.wait("notice", says="Version 2 passes")
        # A version that the server never loads does not get the alias.
        eventually("the cluster knew the follower as healthy", lambda: [
            each for each in site.json("model", "serving")["followers"]
            if each.get("version") == "2" and not each["isBehind"] and "error" not in each])
        site.publish(f"{MODEL}@3")
        site("model", "rollout", "start", MODEL, "prod", "3", "--at-once", 1, status=1)
        follower.serves("3")
        follower.serves("2")
        server.shutdown()
