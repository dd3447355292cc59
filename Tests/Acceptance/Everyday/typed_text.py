"""Paths, times, sizes, JSON and secrets as people type and save them; output paths; a store that two users touch."""

import json
import os
import pathlib
import select
import stat
import struct
import subprocess
import tempfile
import time

import pytest

from harness.checks import expect, same
from harness.ports import free_ports

WEIGHTS = bytes(range(16))
NOBODY = 65534


def model(directory):
    header = json.dumps({"w": {"dtype": "F32", "shape": [4], "data_offsets": [0, 16]}}).encode()
    directory.mkdir()
    (directory / "model.safetensors").write_bytes(struct.pack("<Q", len(header)) + header + WEIGHTS)
    return directory


def run(world, *words, status=0, says="", variables=None, **options):
    """Runs the program with options of `subprocess.run`, and with arguments that may be bytes."""
    options = (
        {"cwd": world.work, "stdout": subprocess.PIPE}
        | ({} if "input" in options else {"stdin": subprocess.DEVNULL})
        | options
    )
    done = subprocess.run(
        [world.program, *words],
        env=world.environment | (variables or {}),
        stderr=subprocess.PIPE,
        timeout=90,
        check=False,
        **options,
    )
    text = " ".join(((done.stdout or b"") + done.stderr).decode(errors="replace").split())
    expect(
        done.returncode == status and says in text,
        f"{words} ended with {done.returncode}, not {status} with '{says}': {text}",
    )
    return done.stdout


def saved(text):
    """The bytes that Notepad, PowerShell and a copy from a terminal make of a text."""
    windows = "\ufeff" + text.replace("\n", "\r\n")
    return [
        windows.encode(),
        windows.encode("utf-16-le"),
        windows.encode("utf-16-be"),
        text.replace("\n", " \n").encode(),
    ]


def test_an_output_path_is_written_to_or_refused_and_never_replaced(world):
    """A pipe, a link and standard output get the bytes of a tensor. A file that must be new refuses them."""
    world.environment["HOLDFAST_LOCAL"] = "store"
    world("model", "push", "m", model(world.path("model")))
    pipe, link, target = world.work / "p", world.work / "l", world.work / "t"
    os.mkfifo(pipe)
    link.symlink_to(target)
    target.write_bytes(b"old" * 99)
    target.chmod(0o600)
    reader = os.open(pipe, os.O_RDONLY | os.O_NONBLOCK)
    for name in "plt":
        world("tensor", "read", "m", "w", "--out", name)
        same(os.read(reader, 99) if name == "p" else target.read_bytes(), WEIGHTS, f"{name} got")
    os.close(reader)
    for name in ("-", "/dev/stdout"):
        same(world("tensor", "read", "m", "w", "--out", name).output, WEIGHTS, f"{name} got")
    for words in (["snapshot", "save"], ["node", "secret"], ["site", "orphans", "export"], ["model", "pull", "m"]):
        world(*words, "-", status=64, says="standard input or output")
        world(*words, "p", status="failure")
    expect(pipe.is_fifo() and link.is_symlink() and not (world.work / "-").exists(), "a path was replaced")
    same(stat.S_IMODE(target.stat().st_mode), 0o600, "the mode of the replaced file is")
    world("node", "secret", "s")
    same(len((world.work / "s").read_text().strip()), 64, "the length of the secret is")


def test_no_store_is_made_at_a_path_that_nobody_meant(world):
    """A tilde and a line end are dealt with. URLs, quotes and variables are refused, unless the store exists."""
    home = world.path("home")
    home.mkdir()
    world.environment["HOME"] = str(home)
    world("key", "put", "a", "1", HOLDFAST_LOCAL="~/store\r")
    same(world("key", "get", "a", "--local", home / "store").output, b"1", "the value is")
    world("snapshot", "save", "~/saved", "--local=~/store")
    world("snapshot", "restore", "~/saved", "--data=~/restored")
    world("model", "push", "m", "~/" + model(home / "model").name, "--local=~/store")
    world("model", "pull", "m", "~/pulled", "--local=~/store")
    same(sorted(os.listdir(home)), ["model", "pulled", "restored", "saved", "store"], "the home has")
    for path, cause in [
        ("s3://bucket/models", "URL"),
        ("store\r", "invisible"),
        ('"store"', "quotes"),
        ("$HOME/store", "variable"),
        ("C:\\store", "Windows"),
        ("store ", "space"),
        ("~no-such-user/store", "home directory"),
    ]:
        world("key", "put", "a", "1", "--local", path, status=64, says=cause)
    for words in (["serve"], ["node", "format"], ["node", "upgrade"], ["cluster", "recover"], ["backup", "restore"]):
        world(*words, "--data", "s3://bucket/models", status=64, says="URL")
    same(os.listdir(world.work), [home.name], "the working directory has")
    (world.work / "~").mkdir()
    (home / "restored").rename(world.work / "~/restored")
    same(world("key", "get", "a", "--local=~/restored").output, b"1", "the store under the name with the tilde has")
    (home / "restored").mkdir()
    world("key", "get", "a", "--local=~/restored", status=64, says="Both")


def test_text_that_could_mean_two_things_writes_nothing(world):
    """Bytes that are not UTF-8, a missing value, and a name that is twice in a transaction."""
    world.environment["HOLDFAST_LOCAL"] = "store"
    run(world, "key", "put", "mode", input=b"fast")
    run(world, "key", "put", b"caf\xe9", "one", status=64, says="'caf\\xe9' is not UTF-8")
    run(world, "key", "put", "mode", status=64, says="value is missing")
    put = '"then":[{"op":"put","key":"c","value":"é"}]'
    for text, says in [
        (
            '{"compare":[],\n "compare":[{"key":"b","revision":7}],' + put + "}",
            "line 2, column 2: 'compare' is there twice",
        ),
        ('{"then":[{"op":"put","key":"c","k\\u0065y":"d","value":"1"}]}', "'key' is there twice"),
        ('{\r\n"compare":[]\r\n' + put + "}", "line 3, column 1: a comma"),
        ("[" * 99_999, "nested"),
    ]:
        run(world, "key", "transaction", "-", input=text.encode(), status=64, says=says)
    same(world.keys(), {"mode": "fast"}, "the keys are")
    run(world, "key", "transaction", "-", input=("{" + put + ",}").encode("utf-16"))
    run(world, "key", "put", "mode", input=b"", says="the value is empty")
    same(world.keys(), {"mode": "", "c": "é"}, "the keys are")


def test_times_and_sizes_are_read_alike_by_every_option(world):
    """An offset counts, a time that does not exist is refused, and sizes take units."""
    world.environment["HOLDFAST_LOCAL"] = "store"
    world("model", "push", "m", model(world.path("model")), "--rate-limit", "50MB", "--timeout", "1m")
    soon = time.strftime("%F %T", time.gmtime(time.time() + 1800))
    expect(world("audit", "--json", "--since", soon + " +0100").output, "the push is not within the last half hour")
    same(world("audit", "--json", "--since", soon + " UTC").output, b"", "the future has")
    for text in ("27-12-26", "2026-12-25T31:00:00Z", "2026-01-31 09:41:30Z+01:00"):
        world("audit", "--since", text, status=64, says="is not a time")
    world("site", "limit", "--rate", "50Mb/s", status=64)


def test_secrets_work_as_editors_save_them(world):
    """A founding secret, a token and a certificate mean the same in each encoding, and a token may come from a pipe."""
    file, found = world.path("file"), set()
    for content in [b"s" * 40, *saved("s" * 40 + "\n")]:
        file.write_bytes(content)
        data = world.path("node")
        found.add(
            world.json(
                "node",
                "format",
                "--data",
                data,
                "--id",
                1,
                "--cluster",
                "c",
                "--members",
                "1=127.0.0.1:1,2=127.0.0.1:2",
                "--secret-file",
                file,
            )["bootstrapID"]
        )
    same(len(found), 1, "the number of bootstrap IDs is")
    token, certificate = (data / "admin.token").read_text(), world.path("certificate")
    for one, other in zip(saved(token), saved((data / "ca.pem").read_text()), strict=True):
        file.write_bytes(one)
        certificate.write_bytes(other)
        same(
            world.json("access", "token", "convert", certificate, "--token-file", file)["token"],
            token.strip(),
            "the token is",
        )
        world("access", "token", "convert", certificate, says="hold_", HOLDFAST_TOKEN_FILE=f"{file}\r")
    site = world.site()
    run(
        world,
        "access",
        "whoami",
        "--endpoint",
        site.nodes[0].endpoint,
        input=site.token.encode(),
        says="administrator",
        variables={"HOLDFAST_TOKEN_FILE": "/dev/stdin"},
    )


def test_a_watch_ends_when_its_reader_has_gone(world):
    """As in `watch | head -1`, with no further event."""
    world.environment["HOLDFAST_LOCAL"] = "store"
    world("model", "push", "m", model(world.path("model")))
    world("key", "put", "k", "1")
    for words in (["model", "watch", "m"], ["key", "watch", "k"]):
        process = world.begin(*words, "--from", 1).process
        expect(select.select([process.stdout], [], [], 60)[0] and process.stdout.readline(), f"{words} printed nothing")
        process.stdout.close()
        same(process.wait(60), 0, f"the status of {words} is")


def test_root_leaves_no_files_that_the_owner_of_a_store_cannot_read(world):
    """Root is refused, and files that root has left are named at once, with the chown that mends them."""
    if os.geteuid() != 0:
        pytest.skip("only root can act as another user")
    # The other user may be unable to reach the program and the directory of the test by their paths.
    world.environment.pop("LD_PRELOAD", None)
    with tempfile.TemporaryDirectory(dir="/tmp") as name, open(world.program, "rb") as program:
        home = pathlib.Path(name)
        os.chown(home, NOBODY, NOBODY)
        store = home / "store"
        world.environment |= {"HOLDFAST_LOCAL": str(store), "XDG_CONFIG_HOME": str(home / "config"), "TMPDIR": name}

        def owner(*words, **options):
            return run(
                world,
                *words,
                cwd=home,
                user=NOBODY,
                group=NOBODY,
                umask=0o22,
                pass_fds=[program.fileno()],
                executable=f"/proc/self/fd/{program.fileno()}",
                **options,
            )

        os.chown(model(home / "model") / "model.safetensors", NOBODY, NOBODY)
        os.chown(home / "model", NOBODY, NOBODY)
        owner("model", "push", "m", "model")
        for words in (["model", "list"], ["serve", "--data", store, "--listen", "127.0.0.1:0"]):
            world(*words, status=1, says="sudo -u nobody")
        same([path for path in home.rglob("*") if path.lstat().st_uid != NOBODY], [], "root has left")
        for paths in (
            [path for path in (store / "chunks").rglob("*") if path.is_file()],
            list(store.glob("rows*/CURRENT")),
        ):
            for path in paths:
                os.chown(path, 0, 0)
                path.chmod(0o400)
            # The command would outlast the test if it waited for its timeout.
            owner("model", "pull", "m", "pulled", "--timeout", "1h", status=1, says=f"chown -R nobody {store}/")
            subprocess.run(["chown", "-R", "nobody", f"{store}/"], check=True)
        owner("model", "pull", "m", "pulled")
        (home / "empty").mkdir()
        os.chown(home / "empty", NOBODY, NOBODY)
        world("key", "put", "a", "1", "--local", home / "empty", says="chown -R nobody")


def test_what_root_adds_to_a_repository_or_to_the_logins_belongs_to_their_owner(world):
    """As with sudo. The link to a file of logins stays a link."""
    if os.geteuid() != 0:
        pytest.skip("only root can give files to another user")
    site, place, config = world.site(), world.folder(), world.work / "config"
    site.adopt(place)
    site.back_up()
    world("login", "first", "--endpoint", site.nodes[0].endpoint, HOLDFAST_TOKEN=site.token)
    logins = config / "holdfast/logins.json"
    logins.symlink_to(logins.rename(config / "real.json"))
    # Other repositories share the files of this one, so only its head changes hands.
    place.write("repository", place.read("repository"))
    subprocess.run(["chown", "-R", "nobody", place.directory / "repository", config], check=True)
    before = set(place.directory.rglob("*"))
    world("backup", "verify", *place.options)
    world("login", "second", "--endpoint", site.nodes[0].endpoint, HOLDFAST_TOKEN=site.token)
    expect(logins.is_symlink() and "second" in logins.read_text(), "the link was replaced")
    added = set(place.directory.rglob("*")) - before
    expect(added, "the check has left no proof")
    paths = [*added, *config.rglob("*")]
    return same([path for path in paths if path.lstat().st_uid != NOBODY], [], "root has left")


def test_settings_and_answers_of_the_first_release_stay(world):
    """A file in braces, --version after a verb, and the endpoint in an error."""
    home, file = world.path("home"), world.work / "node.yaml"
    home.mkdir()
    document = {"data": "~/né", "listen": "127.0.0.1:0", "rowCacheBytes": "32MiB"}
    for content in [json.dumps(document, indent=1).encode("utf-16"),
                    "{data: ~/né, listen: '127.0.0.1:0'}  # one line".encode()]:
        file.write_bytes(content)
        command = world.begin("serve", "--config", file, "--json", HOME=str(home))
        expect(select.select([command.process.stdout], [], [], 60)[0], "the node did not start")
        command.process.terminate()
        command.end(says="ready node=1")
    expect((home / "né/identity").exists() and not (world.work / "~").exists(), "the node is not in the home directory")
    for text, says in [
        ('{"data": "a",\n"data": "b"}', ":2: 'data' is set twice"),
        ('{"data": "a"\n"join": "b"}', ":2: A comma"),
        ('{"data": ["a"]}', ":1: This is not"),
        ("{data: a", "closing brace"),
        ("data: ~", ":1: 'data' has no value"),
    ]:
        file.write_text(text)
        world("serve", "--config", file, status=64, says=says)
    version = world("--version").output
    for words in (["key", "get"], ["cluster"], ["serve", "--spare"]):
        same(world(*words, "--version").output, version, f"{words} prints")
    world("key", "get", "k", "--version", "3", status=64)
    world("model", "pull", "m", "--version", status=64)
    endpoint = f"127.0.0.1:{free_ports()[0]}"
    token = (home / "né/admin.token").read_text()
    world(
        "key",
        "get",
        "k",
        "--json",
        "--endpoint",
        endpoint,
        status=69,
        says=f'"endpoint":"{endpoint}"',
        HOLDFAST_TOKEN=token,
    )
