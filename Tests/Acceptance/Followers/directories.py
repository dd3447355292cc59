"""The directory of a follower, and what a pull reuses.

HOLDFAST_SWITCHES is the number of switches under kills: 1,000, or 20 in the short form.
"""

import contextlib
import fcntl
import json
import os
import pathlib
import re
import shutil
import signal
import subprocess
import threading

import pytest

from harness.checks import expect, in_full, same
from harness.clients import find
from harness.commands import Client
from harness.doors import QUIET
from harness.folders import files_in
from harness.sites import Local
from harness.small_models import gpt2, safetensors
from harness.waits import until

from .following import PATIENCE, Follower, environment_of, python

CHUNK = 4 << 20
HOMES = {"plain": ".", "hf": "models--a--b", "triton": "b"}


def in_force(directory, layout="plain"):
    """The folder that an engine would load, found as that engine finds it."""
    home = directory / HOMES[layout]
    if layout == "hf":
        return home / "snapshots" / (home / "refs/main").read_text()
    if layout == "triton":
        return (home / str(max(int(name) for name in os.listdir(home) if name.isdigit()))).resolve()
    return (home / "current").resolve()


def once(store, reference, directory, *options, **expected):
    """Follows until the version is in force, and returns the last event."""
    done = store("model", "follow", reference, directory, "--once", "--json", *options, **expected)
    return None if expected else json.loads(done.output.splitlines()[-1])


def move(site, version): site("model", "alias", "set", "a/b", "prod", version)


def traced(store, options, *arguments, status=0):
    """Runs the program under strace, and returns the process and the calls."""
    if not shutil.which("strace"):
        pytest.skip("strace is not installed")
    log = store.path("calls")
    place = ["--local", store.directory] if isinstance(store, Local) else []
    words = ["strace", "-f", "-qq", "-y", "-o", log, *options, store.world.program, *arguments, *place]
    return Client(store.world, words, environment_of(store)).end(status), log.read_text().splitlines()


def expect_order(calls, *patterns):
    rest = iter(calls)
    for pattern in patterns:
        expect(any(re.search(pattern, call) for call in rest), f"no '{pattern}' in its place among {calls[-14:]}")


def overwrite(path, data):
    """Changes a read-only file in place, and so every other name of it."""
    path.chmod(0o644)
    with open(path, "r+b") as file:
        file.write(data)


@contextlib.contextmanager
def small_disk(world, size):
    disk = world.path("disk")
    disk.mkdir()
    if subprocess.run(["mount", "-t", "tmpfs", "-o", f"size={size}", "tmpfs", disk], capture_output=True).returncode:
        pytest.skip("this user may not mount a tmpfs")
    try:
        yield disk
    finally:
        subprocess.run(["umount", "--lazy", disk], check=True)


def fill(path):
    """Takes all the room that is left."""
    with open(path, "ab", buffering=0) as file, contextlib.suppress(OSError):
        while True:
            file.write(bytes(1 << 16))


def test_a_pull_moves_only_new_chunks_and_fsyncs(world):
    """A pull finds chunks in the old files, also if tensors have shifted or the file has another name. It fsyncs a file
    before it renames it, and then the folders."""
    store, directory, count = Local(world), world.path("pulled"), CHUNK // 4 + 1
    data = os.urandom(8 * count)
    store.publish("a/b@1", content={"w.safetensors": safetensors({"x": (count,), "y": (count,)}, lambda _: data)})
    shifted = safetensors({"first": (25,), "x": (count,), "y": (count,)}, lambda _: bytes(100) + data[:-4] + b"last")
    second = store.publish("a/b@2", content={"w.safetensors": shifted})
    third = store.publish("a/b@3", content={"sub/v.safetensors": shifted})
    expect(store.json("model", "pull", "a/b@1", directory)["fetchedBytes"] > len(data), "the first pull fetches all")
    fetched = store.json("model", "pull", "a/b@2", directory)["fetchedBytes"]
    expect(100 < fetched < 1000 and files_in(directory) == second, f"the pull fetched {fetched} bytes")
    pull, calls = traced(store, ["--seccomp-bpf", "-e", "trace=fsync,linkat,renameat,renameat2"],
                         "model", "pull", "a/b@3", directory)
    expect("0 B fetched" in pull.text and files_in(directory) == third, pull.text)
    expect_order(calls, r"fsync\(.*partial/\w{64}-", r'"v.safetensors"', r"fsync\(.*/sub>",
                 rf"fsync\(.*/{directory.name}>")
    overwrite(directory / "sub/v.safetensors", shifted[:2000] + b"edited")
    fetched = store.json("model", "pull", "a/b@2", directory, "--force")["fetchedBytes"]
    expect(fetched == CHUNK and files_in(directory) == second, f"over an edited file, the pull fetched {fetched} bytes")


def test_a_follower_fetches_only_what_it_lacks_and_mends_damage(world):
    """Equal files are linked and equal chunks copied. A rollback, or another name for the same files, fetches nothing.
    Changed files are never put in force or passed on. A held version stays until its reader lets go."""
    site, large = world.site(), os.urandom(CHUNK)
    shared = {"same": b"s" * 500, "current/.holdfast/lock": b"", "versions/é": b"e"}
    first = site.publish("a/b@1", content=shared | {"large": large + b"1"})
    second = site.publish("a/b@2", content=shared | {"large": large + b"22"})
    site.publish("a/b@3", content=first)
    site.publish("a/b@4", content=shared | {"other": b"4444"})
    site.publish("a/b@5", content=shared | {"other": b"55555"})
    move(site, 1)
    follower = Follower(site, "a/b@prod")
    directory = follower.directory

    def switch(version, fetched):
        move(site, version)
        event = follower.serves(str(version))
        same((event["fetchedBytes"], event["path"]), (fetched, str(in_force(directory))), f"version {version} has")
        expect(files_in(in_force(directory)) == site.written.models[f"a/b@{version}"], f"{version} has wrong files")
        return in_force(directory)

    follower.serves("1")
    one = in_force(directory)
    two = switch(2, 2)
    expect((one / "same").samefile(two / "same"), "an equal file is not linked")
    same({path.stat().st_mode & 0o222 for path in two.rglob("*") if path.is_file()}, {0}, "the rights to write are")
    expect(switch(1, 0) == one and switch(3, 0) == one, "equal roots have two folders")
    state = json.loads((directory / ".holdfast/state.json").read_text())["current"]
    same((state["version"], directory / state["path"]), ("3", one), "the state names")

    overwrite(two / "large", b"damage")
    (two / "versions/é").unlink()
    (two / "versions/é").mkdir()
    switch(2, 0)
    held = os.open(two, os.O_RDONLY)
    fcntl.flock(held, fcntl.LOCK_SH)
    overwrite(two / "same", b"damage")
    switch(4, 504)
    five = switch(5, 5)
    until("the unheld version was gone", lambda: not one.exists(), 120)
    expect((two / "large").read_bytes() == second["large"], "a held version has lost its files")
    os.close(held)

    follower.kill()
    overwrite(five / "other", b"x")
    follower = Follower(site, "a/b@prod", directory)
    same(follower.serves("5")["fetchedBytes"], 5, "the mending fetched")
    same((five / "other").read_bytes(), b"55555", "the mended file has")
    until("the version was gone that nobody holds any more", lambda: not two.exists(), 120)


def test_transformers_loads_from_the_layout_hf(world):
    """With HF_HUB_OFFLINE=1, transformers loads the version in force from a cache that holds other models too."""
    store, cache = Local(world), world.path("cache")
    for reference, words in (("a/b@1", 32), ("a/b@2", 40), ("c@1", 48)):
        store.publish(reference, content=gpt2(words=words))
        once(store, reference.split("@")[0], cache, "--layout", "hf")
    script = """if True:
        import huggingface_hub
        print(huggingface_hub.snapshot_download("a/b"), huggingface_hub.scan_cache_dir().warnings)"""
    variables = QUIET | {"HOME": str(world.work), "HF_HUB_CACHE": str(cache), "HF_HUB_OFFLINE": "1",
                         "HF_ENDPOINT": "http://127.0.0.1:1"}
    Client(world, [find("hub2/python"), "-c", script], variables).end(says=f"{in_force(cache, 'hf')} []")
    if in_full("transformers with a follower"):
        script = """if True:
            import transformers
            print([len(transformers.AutoModel.from_pretrained(name).wte.weight) for name in ("a/b", "c")])"""
        Client(world, [find("torch/python"), "-c", script], variables).end(says="[40, 48]")


def test_the_layout_triton_is_a_model_repository(world):
    """The repository holds only models. The number rises with each switch, and never names nothing. The version's
    configuration and labels lie beside the numbers, unless the user has written others."""
    store, repository = Local(world), world.path("repository")
    store.publish("a/b@1", content={"model.onnx": b"1", "config.pbtxt": b"one"})
    store.publish("a/b@2", content={"7/model.onnx": b"2", "config.pbtxt": b"two", "labels.txt": b"cat"})
    store.publish("a/b@3", content={"model.onnx": b"3"})
    store.publish("c@1", content={"model.onnx": b"c", "config.pbtxt": b"theirs"})
    (repository / "c").mkdir(parents=True)
    (repository / "c/config.pbtxt").write_text("mine")
    once(store, "c", repository, "--layout", "triton")
    same([(repository / "c" / name).read_text() for name in ("config.pbtxt", "1/model.onnx")], ["mine", "c"], "c has")
    beside = {"1": {"config.pbtxt": "one", "model.onnx": "1"}, "2": {"config.pbtxt": "two", "labels.txt": "cat"},
              "3": {}}
    for number, version in enumerate("1213", 1):
        once(store, f"a/b@{version}", repository, "--layout", "triton")
        paths = sorted((repository / "b").iterdir())
        same(max(int(path.name) for path in paths if path.name.isdigit()), number, "the highest number is")
        same((repository / f"b/{number}/model.onnx").read_text(), version, "Triton would load")
        same({path.name: path.read_text() for path in paths if path.is_file()}, beside[version], "beside it lie")
        expect(paths[0].name.isdigit() and all(path.exists() for path in paths), paths)
    same(sorted(os.listdir(repository)), ["b", "c"], "the repository holds")
    same(sorted(os.listdir(repository / "b")), ["3", "4", "_holdfast"], "the model holds")


def test_a_follower_takes_only_its_own_directory(world):
    """It refuses other people's files, another model or layout, and a second follower, and changes nothing. It accepts
    a link, the clutter of an empty volume, and a corrected name."""
    site = world.site()
    content = site.publish("a/b@1")
    site.publish("c@1")
    for layout, name in (("plain", "current"), ("hf", "notes"), ("triton", "notes"), ("triton", "b/1/model.onnx"),
                         ("hf", "models--a--b/refs/main")):
        foreign = world.path("foreign")
        (foreign / name).parent.mkdir(parents=True)
        (foreign / name).write_text("mine")
        before = sorted(foreign.rglob("*"))
        once(site, "a/b", foreign, "--layout", layout, status="failure", says="is not this follower's own directory")
        same((sorted(foreign.rglob("*")), (foreign / name).read_text()), (before, "mine"), "the directory holds")
    once(site, "a/b", foreign / name, status="failure", says="Not a directory")

    volume, link = world.path("volume"), world.path("link")
    for name in ("lost+found", "..data", ".DS_Store"):
        (volume / name).mkdir(parents=True)
    link.symlink_to(volume)
    once(site, "a/typo", link, "--layout", "triton", status="failure")
    same(len(os.listdir(volume)), 3, "after a mistyped name, the number of names is")
    follower = Follower(site, "a/b", f"{link}/")
    same(follower.serves("1")["path"], str(in_force(volume)), "the path is")
    once(site, "a/b", volume, status="failure", says=f"Another follower (process {follower.process.pid} on")
    follower.stop()
    once(site, "c", volume, status="failure", says="it follows a/b")
    once(site, "a/b", volume, "--layout", "hf", status="failure", says="it has the layout plain")
    (volume / ".holdfast/state.json").write_text("{")
    same(once(site, "a/b", volume)["fetchedBytes"], 0, "after the loss of its state, the follower fetched")
    expect(files_in(in_force(volume)) == content, "the files have changed")


def test_a_full_disk_loses_nothing(world):
    """A version that does not fit is refused. If the disk fills up in the middle, the old version stays in force, and
    the follower goes on when there is room. A rollback needs no room."""
    site = world.site()
    first, second = site.publish("a/b@1"), site.publish("a/b@2")
    third = site.publish("a/b@3", files=3, size=400_000)
    with small_disk(world, 2 << 20) as disk:
        directory = disk / "followed"
        once(site, "a/b@1", directory)
        move(site, 2)
        follower = Follower(site, "a/b@prod", directory)
        follower.serves("2")
        fill(disk / "filler")
        move(site, 1)
        follower.serves("1")
        expect(files_in(in_force(directory)) == first, "the rollback has wrong files")
        move(site, 2)
        follower.serves("2")
        follower.stop()
        os.truncate(disk / "filler", 1 << 20)
        once(site, "a/b@3", directory, status="failure", says="is too full: the version needs 1.20 MB more")
        # A disk that tells no size gets past that check, like one that somebody else fills during the fetch.
        failed, _ = traced(site, ["-e", "trace=fstatfs", "-e", "inject=fstatfs:error=ENOSYS"], "model", "follow",
                           "a/b@3", directory, "--once", status="failure")
        expect("No space left on device" in failed.text, failed.text)
        move(site, 3)
        follower = Follower(site, "a/b@prod", directory)
        follower.wait("failed", says="Make room")
        expect(files_in(in_force(directory)) == second, "the version in force has changed")
        (disk / "filler").unlink()
        expect(follower.serves("3")["fetchedBytes"] < 1_200_000, "what had arrived was fetched again")
        expect(files_in(in_force(directory)) == third, "the new version has wrong files")
        follower.stop()


def test_a_crash_at_any_step_leaves_a_whole_version(world):
    """Files and folders are fsynced before the switch, and the switch after it. Wherever the follower is killed, a
    whole version is in force, and the next start goes on."""
    site = world.site()
    versions = [site.publish(f"a/b@{n}", content={"same": b"s", "sub/own": b"%d" % n}) for n in range(1, 4)]
    calls = "fsync,renameat,renameat2,symlinkat,linkat,unlinkat,mkdirat"
    for layout in HOMES:
        start = world.path("start")
        for version in (1, 2):
            once(site, f"a/b@{version}", start, "--layout", layout)

        def attempt(*options, status, start=start, layout=layout):
            directory = shutil.copytree(start, world.path("copy"), symlinks=True)
            return directory, traced(site, ["-e", f"trace={calls}", *options], "model", "follow", "a/b@3", directory,
                                     "--once", "--layout", layout, status=status)[1]

        lines = attempt(status=0)[1]
        expect_order(lines, r"fsync\(.*partial/", r"fsync\(.*/files/sub>", r"fsync\(.*/files>", r'rename.*"files"',
                     r"fsync\(.*/(versions|snapshots)>", r'rename.*"(current|main|3)"', r"fsync\(.*state.new>",
                     r'rename.*"state.json"', r"fsync\(.*holdfast>")
        # strace counts the calls of each thread apart.
        made = [found.groups() for line in lines if (found := re.match(r"(\d+) +(\w+)\(", line))]
        steps = sorted({(call[1], made[:place + 1].count(call)) for place, call in enumerate(made)})
        for call, count in steps:
            directory = attempt("-e", f"inject={call}:signal=KILL:when={count}", status=None)[0]
            expect(files_in(in_force(directory, layout)) in versions[1:], f"{layout} is mixed after {call} {count}")
            once(site, "a/b@3", directory, "--layout", layout)
            expect(files_in(in_force(directory, layout)) == versions[2], f"{layout} is wrong after {call} {count}")


@pytest.mark.parametrize("layout", HOMES)
def test_a_follower_fsyncs_what_it_finds_in_a_copied_directory(world, layout):
    """This holds for the version in force, and for a file that the next version shares with it."""
    store, start = Local(world), world.path("start")
    for number in (1, 2):
        store.publish(f"a/b@{number}", content={"same": b"s", "sub/own": b"%d" % number})
    once(store, "a/b@1", start, "--layout", layout)

    def fsynced(version, directory):
        calls = traced(store, ["-e", "trace=fsync"], "model", "follow", f"a/b@{version}", directory, "--once",
                       "--layout", layout)[1]
        return set(re.findall(r"fsync\(\d+<(.*?)>", "\n".join(calls)))

    copy = shutil.copytree(start, world.path("copy"), symlinks=True).resolve()
    needed = {str(path) for path in [copy, *copy.rglob("*")]
              if not path.is_symlink() and path.name not in ("lock", "reserve", "trash", "work")}
    same(needed - fsynced(1, copy), set(), "not fsynced")
    once(store, "a/b@2", start, "--layout", layout)
    copy = shutil.copytree(start, world.path("copy"), symlinks=True).resolve()
    expect({str(path) for path in copy.glob("**/same") if not path.parent.is_symlink()} <= fsynced(1, copy),
           "a rollback has put a file in force without an fsync")


@pytest.mark.parametrize("layout", HOMES)
def test_a_follower_points_at_an_unfinished_copy_only_when_it_is_whole(world, layout):
    """Triton's link must then lead to the highest number of the whole version."""
    site, directory = world.site(), world.path("copy")
    files = site.publish("a/b@1", content={"config.pbtxt": b"c", "1/model.onnx": b"old", "2/model.onnx": b"new"})
    once(site, "a/b@1", directory, "--layout", layout)
    home, version = directory / HOMES[layout], next(directory.rglob("[0-9a-f]" * 40 + "/2")).parent

    def pointers(): return [*filter(os.path.islink, home.iterdir()), *home.glob("refs/main")]

    def lose(paths):
        for path in paths:
            path.unlink()

    count = len(pointers())
    lose(pointers())
    shutil.rmtree(version / "2")
    endpoint = site.nodes[0].endpoint
    site.nodes[0].kill()
    once(site, "a/b@1", directory, "--layout", layout, "--endpoint", endpoint, "--timeout", 0.2, status=69)
    same(pointers(), [], "the pointers to a damaged version")
    site.nodes[0].start(world.program)
    for kept in (0, 0, count - 1):
        lose(sorted(pointers())[kept:])
        once(site, "a/b@1", directory, "--layout", layout)
        same(files_in(in_force(directory, layout)), {"model.onnx": b"new"} if layout == "triton" else files, "in force")
        same(len(pointers()), count, "the number of pointers")


@pytest.mark.parametrize("layout", HOMES)
def test_a_running_follower_repairs_its_pointer_and_its_folder(world, layout):
    """A new pointer never leads to an incomplete version. The lock ends up ready, also in a replaced directory."""
    site, directory = world.site(), world.path("followed")
    files = site.publish("a/b@1", content={"config.pbtxt": b"c", "1/model.onnx": b"old", "2/model.onnx": b"new"})
    move(site, 1)
    follower, home = Follower(site, "a/b@prod", directory, "--layout", layout), directory / HOMES[layout]
    version = pathlib.Path(follower.serves("1")["path"])

    def pointers(): return [*filter(os.path.islink, home.iterdir()), *home.glob("refs/main")]

    def lose(folder):
        shutil.rmtree(folder)
        for path in pointers():
            path.unlink()

    def replace():
        shutil.copytree(directory, copy := world.path("copy"), symlinks=True)
        directory.rename(world.path("old"))
        copy.rename(directory)

    def is_ready():
        text = next(home.glob("?holdfast/lock")).read_text()
        is_new = f"process {follower.process.pid} " in text and not text.endswith("starting\n")
        return is_new and len(pointers()) == (2 if layout == "triton" else 1)

    for number, harm in enumerate([lambda: lose(version / "2"), lambda: lose(version.parent), replace], 2):
        site.publish(f"a/b@{number}", content=files)
        follower.process.send_signal(signal.SIGSTOP)
        harm()
        next(home.glob("?holdfast/lock")).write_text("")
        follower.process.send_signal(signal.SIGCONT)
        site("model", "alias", "set", "a/b", "other", number)  # This wakes the follower before its next tick.
        until("the follower was ready again", is_ready, PATIENCE)
        same(files_in(in_force(directory, layout)), {"model.onnx": b"new"} if layout == "triton" else files, "in force")
    follower.stop()


@pytest.mark.parametrize("lost", ["config.pbtxt", "target", "1", "2"])
def test_a_running_follower_leaves_triton_no_broken_link(world, lost):
    """Somebody removes or changes a link beside the numbers, or removes the folder of a number."""
    site, home = world.site(), world.path("followed") / "b"
    for number in (1, 2, 3):
        site.publish(f"a/b@{number}", content={"config.pbtxt": b"c", "7/model.onnx": b"%d" % min(number, 2)})
    once(site, "a/b@1", home.parent, "--layout", "triton")
    move(site, 2)
    follower = Follower(site, "a/b@prod", home.parent, "--layout", "triton")
    follower.serves("2")
    config, target = home / "config.pbtxt", os.readlink(home / "config.pbtxt")
    if lost == "target":
        (wrong := world.path("link")).symlink_to(pathlib.Path(os.readlink(home / "1")).with_name("config.pbtxt"))
        wrong.rename(config)
    elif lost == "config.pbtxt":
        config.unlink()
    else:
        shutil.rmtree((home / lost).resolve())
    site("model", "alias", "set", "a/b", "other", 3)  # This wakes the follower before its next tick.
    until("all links were whole", lambda: all(map(os.path.exists, [config, home / "2/model.onnx", *home.iterdir()]))
          and os.readlink(config) == target, PATIENCE)
    same(files_in(in_force(home.parent, "triton")), {"model.onnx": b"2"}, "in force")
    follower.stop()


def test_a_starting_follower_on_a_full_disk_does_not_look_ready(world):
    """Python's workers read the lock. They must not take the damaged version of a follower that has no room."""
    site = world.site()
    site.publish("a/b@1", content={"w": bytes(100_000)})
    with small_disk(world, 1 << 20) as disk:
        once(site, "a/b@1", disk / "m")
        (disk / "m/.holdfast/lock").unlink()
        overwrite(disk / "m/current/w", b"damage")
        fill(disk / "filler")
        follower = Follower(site, "a/b@1", disk / "m")
        follower.wait("failed")
        program = f"import holdfast; print(holdfast.connect().follow('a/b@1', '{disk}/m').poll(1))"
        same(python(site, program).end().text, "None", "what a worker gets")
        (disk / "filler").unlink()
        follower.serves("1")
        expect("a/b@1" in python(site, program.replace("poll(1)", f"poll({PATIENCE})")).end().text, "it got nothing")
        follower.stop()


def test_a_follower_repeats_an_fsync_that_has_failed(world):
    """A version does not come into force while its folder's name may be lost. A file that fails is replaced."""
    store, directory = Local(world), world.path("followed")
    first, second = (store.publish(f"a/b@{number}", content={"w": b"%d" % number}) for number in (1, 2))
    once(store, "a/b@1", directory)

    def follow_with_failing(path, status):
        traced(store, ["-P", path, "-e", "trace=fsync", "-e", "inject=fsync:error=EIO"], "model", "follow", "a/b@2",
               directory, "--once", status=status)

    for _attempt in range(2):
        follow_with_failing(directory / "versions", 1)
        same(files_in(in_force(directory)), first, "the version in force")
    once(store, "a/b@2", directory)
    with open(file := in_force(directory) / "w", "rb") as doubtful:
        follow_with_failing(file, 0)
        expect(not os.path.samestat(os.fstat(doubtful.fileno()), file.stat()), "the file has stayed")
    same(files_in(in_force(directory)), second, "the version in force")


def test_no_reader_sees_a_mixture(world):
    """In 1,000 switches with kills, a reader that holds a version finds all its files, and none of another."""
    site, directory, is_over, seen, faults = world.site(), world.path("followed"), threading.Event(), set(), []
    versions = [site.publish(f"a/b@{n}", content={name: f"{n} {name}".encode() * 999 for name in ("a", "b/c", f"d{n}")}
                             | {"same": b"s"}) for n in range(1, 6)]

    def read():
        while not is_over.wait(0.004):
            folder = in_force(directory)
            with contextlib.ExitStack() as stack:
                try:
                    held = os.open(folder, os.O_RDONLY)
                    stack.callback(os.close, held)
                    fcntl.flock(held, fcntl.LOCK_SH)
                    if not os.path.samestat(os.fstat(held), folder.stat()):
                        continue
                except FileNotFoundError:
                    expect(folder.name != "current", "no version is in force")
                    continue
                files = files_in(folder)
                expect(files in versions, f"a reader saw {[(name, data[:9]) for name, data in files.items()]}")
                seen.add(versions.index(files))

    def reader():
        try:
            read()
        except Exception as error:
            faults.append(repr(error))

    version = 1
    move(site, version)
    follower = Follower(site, "a/b@prod", directory)
    follower.serves("1")
    thread = threading.Thread(target=reader)
    thread.start()
    switches = int(os.environ.get("HOLDFAST_SWITCHES") or (1000 if in_full("980 of 1,000 switches") else 20))
    try:
        for number in range(switches):
            version = world.random.choice([other for other in range(1, 6) if other != version])
            move(site, version)
            if number % 5 == 0:
                # The kill comes at some moment of the build or the switch.
                is_over.wait(world.random.uniform(0, 0.02))
                follower.kill()
                follower = Follower(site, "a/b@prod", directory)
            follower.serves(str(version))
            expect(not faults and files_in(in_force(directory)) == versions[version - 1], f"switch {number}: {faults}")
    finally:
        is_over.set()
        thread.join()
    expect(not faults and len(seen) > 1, f"the reader saw the versions {seen}, and {faults}")
