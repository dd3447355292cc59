"""What a killed command leaves, and what its repeat makes of that."""

import json
import os
import subprocess
import uuid

from harness.checks import expect, same
from harness.folders import files_in, write_files
from harness.waits import eventually


def uploads(site):
    return [each["upload"] for each in site.json("model", "uploads", "list")["uploads"] if each["chunks"]]


def push(site, model):
    """Returns the ID of the upload."""
    return json.loads(site("model", "push", "m", model, "--json").output.splitlines()[-1])["upload"]


def test_a_repeated_push_takes_the_upload_of_a_killed_one_over(world):
    """With other files it ends that upload. It leaves a push alone that still runs."""
    site, model = world.site(), world.path("model")
    for is_changed in (False, True):
        write_files(model, {"a": os.urandom(100_000)})
        slow = site.begin("model", "push", "m", model, "--rate-limit", 100)
        eventually("the push had named a chunk", lambda: uploads(site))
        (upload,) = uploads(site)
        expect(push(site, model) != upload, "it took a running push over")
        slow.process.kill()
        slow.end(None)
        if is_changed:
            write_files(model, {"a": os.urandom(100_000)})
        same(push(site, model) == upload, not is_changed, "it has resumed:")
        same((uploads(site), site.pull("m")), ([], files_in(model)), "the uploads and the files are")


def test_a_push_from_streams_ends_the_upload_of_a_killed_one(world):
    site, name = world.site(), uuid.uuid4().hex
    head = b'{"files":[{"path":"a","bytes":1}]}\n'
    variables = world.environment | {"HOLDFAST_TOKEN": site.token, "HOLDFAST_ENDPOINT": site.endpoints}
    words = [world.program, "model", "push", "--stream", name, "-"]
    killed = world.spawn(words, stdin=subprocess.PIPE, env=variables)
    killed.stdin.write(head)
    killed.stdin.flush()
    eventually("the upload had begun", lambda: site.json("model", "uploads", "list")["uploads"])
    killed.kill()
    killed.communicate()
    subprocess.run(words, input=head + b"\1\0\0\0x" + bytes(8), env=variables, check=True)
    same(site.json("model", "uploads", "list")["uploads"], [], "the uploads are")


def test_a_store_is_made_again_after_its_first_command_was_killed(world):
    """The command that makes a store says where, and no other command does."""
    store = world.work / "store"
    killer = ["strace", "-f", "-o", "/dev/null", "-P", store / "identity.new", "-e", "inject=all:signal=KILL"]
    subprocess.run([*killer, world.program, "key", "put", "k", "lost", "--local", store],
                   env=world.environment, check=False)
    expect((store / "formatting").exists() and not (store / "identity").exists(), os.listdir(store))
    world("key", "put", "k", "v", "--local", "store", says=f"Made a new store in {store}")
    expect("new store" not in world("key", "put", "k", "w", "--local", "store").text, "it has made a second store")
