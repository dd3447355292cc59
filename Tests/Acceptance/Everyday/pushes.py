"""What a push or an import takes from a directory, and what it says about it."""

import base64
import concurrent.futures
import hashlib
import json
import os
import shutil
import signal
import struct
import subprocess
import threading

from harness.checks import expect, same
from harness.folders import write_files
from harness.links import Link
from harness.waits import eventually
from harness.wire import CALL, call

POINTER = b"version https://git-lfs.github.com/spec/v1\noid sha256:" + b"a" * 64 + b"\nsize 440473133\n"
APPLE_DOUBLE = b"\x00\x05\x16\x07\x00\x02\x00\x00".ljust(4096, b"\0")
TOKEN = b'[remote "origin"]\nurl = https://me:TOKEN@example.com/m\n'


def weights(dtype="F32"):
    header = json.dumps({"w": {"dtype": dtype, "shape": [4], "data_offsets": [0, 16]}}).encode()
    return struct.pack("<Q", len(header)) + header + bytes(16)


MODEL = {"config.json": b"{}", "model.safetensors": weights()}


def folder(path, files):
    """A name that ends with a slash is an empty directory."""
    for name, data in files.items():
        (path / name if name.endswith("/") else (path / name).parent).mkdir(parents=True, exist_ok=True)
        if not name.endswith("/"):
            (path / name).write_bytes(data)
    return path


def local(world):
    world.environment["HOLDFAST_LOCAL"] = str(world.work / "store")


def result(command): return json.loads(command.output.splitlines()[-1])


def push(world, name, directory, *options): return result(world("model", "push", name, directory, "--json", *options))


def paths(world, name): return sorted(file["path"] for file in world.json("model", "show", name)["files"])


def warned(published):
    """The paths of all warnings, by their kind."""
    kinds = {}
    for warning in published["warnings"]:
        kinds[warning["kind"]] = sorted(kinds.get(warning["kind"], []) + warning["paths"])
    return kinds


def test_a_push_takes_the_model_and_nothing_else(world):
    """What other programs and Holdfast keep in the directory is left out at any depth, and the push says so."""
    kept = MODEL | {".gitattributes": b"", ".cache/own": b"1", "sub/identity": b"me", "sub/repository": b"{}"}
    clutter = {".git/config": TOKEN, "sub/.git": b"gitdir: ..", "sub/.cache/huggingface/download/a.metadata": b"1",
               "._model.safetensors": APPLE_DOUBLE, "sub/.DS_Store": b"1", "lost+found/": b"", "Thumbs.db": b"1",
               "a.json:Zone.Identifier": b"1"}
    directory = folder(world.path("model"), kept | clutter | {"ensemble/1/": b"", "ensemble/2/.DS_Store": b"1"})
    (directory / "lost+found").chmod(0)
    shutil.copytree(world.seed.directory, directory / "backups", ignore=shutil.ignore_patterns("[!r]*"))
    world.environment["HOLDFAST_LOCAL"] = str(directory / "sub" / "store")
    published = push(world, "m", directory)
    same(paths(world, "m"), sorted(kept), "the version has")
    same(warned(published), {
        "left-out": sorted([".git", "sub/.git", "sub/.cache/huggingface", "._model.safetensors", "sub/.DS_Store",
                            "lost+found", "Thumbs.db", "a.json:Zone.Identifier", "ensemble/2/.DS_Store", "backups",
                            "sub/store"]),
        "empty-directory": ["ensemble/1", "ensemble/2"]}, "the warnings are")
    folder(directory, {".git/index": b"2", "sub/.cache/huggingface/download/a.metadata": b"2"})
    again = world("model", "push", "m", directory, says="nothing changed since m@1")
    expect("'.git'" in again.text and "'ensemble/1'" in again.text, again.text)
    world("model", "push", "m", directory / "sub" / "store", status=64, says="holds a store")
    (directory / "lost+found").chmod(0o700)


def test_a_push_of_a_home_directory_publishes_no_login(world):
    """In a container, the home directory is often the one with the model."""
    local(world)
    secrets = [".config/holdfast/logins.json", "keys/holdfast/disk.key", ".git-credentials", ".cache/huggingface/token",
               "restored/restoring/chunks/00/0"]
    kept = MODEL | {"holdfast/notes": b"1", "restoring/a": b"1", ".cache/huggingface/a": b"1"}
    directory = folder(world.path("model"), kept | dict.fromkeys(secrets, b"secret"))
    published = push(world, "m", directory, "--include", "*", "--include", ".cache/huggingface")
    same(paths(world, "m"), sorted(kept), "the version has")
    named = [".cache/huggingface/token", ".config/holdfast", ".git-credentials", "keys/holdfast", "restored"]
    same(warned(published)["left-out"], named, "left out are")


def test_patterns_choose_the_files_of_a_push(world):
    """Only a pattern that spells its name out brings back what a push leaves out."""
    local(world)
    files = ["a.bin", "a.json", "onnx/a.bin", "onnx/b.json", "x/onnx"]
    directory = folder(world.path("model"), dict.fromkeys([*files, ".git/HEAD", ".git/config"], b"1"))
    for options, wanted in [
        ("--exclude *.bin", "a.json onnx/b.json x/onnx"),
        ("--exclude onnx/", "a.bin a.json x/onnx"),
        ("--exclude onnx --exclude ./a.bin", "a.json"),
        ("--include **/*.json --include .* --allow-incomplete", "a.json onnx/b.json"),
        ("--include onnx/* --exclude a.bin", "onnx/b.json"),
        ("--include * --include .git/HEAD", " ".join([".git/HEAD", *files])),
    ]:
        push(world, "m", directory, *options.split())
        same(paths(world, "m"), wanted.split(), f"with {options} the version has")
    same(warned(push(world, "m", directory, "--exclude", "secert"))["unused-pattern"], ["secert"], "unused are")
    world("model", "push", "m", directory, "--include", "*.json", "--include", "*.bni", status=64,
          says="No file matches --include '*.bni'")
    world("model", "push", "m", directory, "--include", "*.gguf", status=64, says="nothing to push")
    world("model", "push", "m", directory, "--exclude", "", status=64, says="not a pattern")
    os.mkfifo(directory / "pipe")
    world("model", "push", "m", directory, status=64, says="--exclude")
    push(world, "m", directory, "--exclude", "pipe")
    (directory / os.fsdecode(b"caf\xe9")).touch()
    world("model", "push", "m", directory, status=64, says="caf\\xe9")


def test_a_push_notices_what_the_files_say_is_missing(world):
    """Pointers, missing shards and unfinished downloads are refused. With the flag, each gives a warning."""
    local(world)
    for name in ("pytorch_model.bin", "model.safetensors", "sub/m.gguf"):
        directory = folder(world.path("model"), MODEL | {name: POINTER})
        refusal = world("model", "push", "m", directory, status=64, says=f"'{name}' is a Git LFS pointer")
        expect("git lfs pull" in refusal.text, refusal.text)
    index = json.dumps({"weight_map": {"a": "one.safetensors", "b": "two.safetensors"}}).encode()
    tree = json.dumps({"files": {"config.json": {"size": 7}, "vocab.txt": {"size": 1},
                                 "cut.bin": {"size": 9, "lfs_sha256": "a" * 64}}}).encode()
    directory = folder(world.path("model"), MODEL | {
        "te/model.safetensors.index.json": index, "te/one.safetensors": weights(), "pytorch_model.bin.index.json": b"{",
        "q-00001-of-00003.bin": b"1", "q-00002-of-00003.bin": b"2", "v.data-00000-of-00001": b"1",
        "big.bin.crdownload": b"1", "data.dvc": b"outs:", "new.safetensors": weights("F8_E9M9"), "cut.bin": b"1",
        ".cache/huggingface/trees/c.json": tree, ".cache/huggingface/download/te/x.incomplete": b""})
    world("model", "push", "m", directory, status=64, says="--allow-incomplete")
    published = push(world, "m", directory, "--allow-incomplete")
    same(warned(published), {
        "left-out": [".cache/huggingface"], "missing-files": ["vocab.txt"], "unfinished-download": [],
        "incomplete": ["big.bin.crdownload", "cut.bin", "data.dvc", "pytorch_model.bin.index.json",
                       "q-00003-of-00003.bin", "te/two.safetensors"],
        "no-tensor-table": ["new.safetensors"]}, "the warnings are")
    expect(any("x.incomplete" in warning["message"] for warning in published["warnings"]), published)
    world("model", "push", "m", directory, "--allow-incomplete", says="'te/two.safetensors'")


def test_a_push_fails_if_its_directory_changes(world):
    """It does not matter whether the push has already read the file."""
    def rewrite_keeping_the_time(path):
        before = path.stat()
        path.write_bytes(b"2")
        os.utime(path, ns=(before.st_atime_ns, before.st_mtime_ns))

    site = world.site()
    changes = [(lambda path: path.write_bytes(b"22"), 2, "'0-state' changed"),
               (rewrite_keeping_the_time, 2, "'0-state' changed"),
               (lambda path: path.unlink(), 3, "'0-state' vanished"),
               (lambda path: path.with_name("more").touch(), 2, "'more' was added"),
               (lambda path: (path.chmod(0o600), path.with_name(".DS_Store").touch()), 0, "published")]
    for change, status, says in changes:
        directory = folder(world.path("model"), {"0-state": b"1", "weights": os.urandom(1000)})
        # The limit keeps the push from ending until it is stopped.
        command = site.begin("model", "push", "m", directory, "--json", "--rate-limit", 300)
        while json.loads(read_line(command))["sentBytes"] == 0:
            pass
        command.process.send_signal(signal.SIGSTOP)
        change(directory / "0-state")
        command.process.send_signal(signal.SIGCONT)
        command.end(status, says)
    same(list(site.versions()), ["m@1"], "the versions are")


def read_line(command):
    """Reads without a buffer, so that the rest is left for `end`."""
    line = b""
    while not line.endswith(b"\n"):
        byte = os.read(command.process.stdout.fileno(), 1)
        expect(byte, f"the output ended after {line}")
        line += byte
    return line


def test_a_push_says_what_it_has_done(world):
    """It names the version that stays the latest, the version that it has mended, and how far it is."""
    local(world)
    one, two = (folder(world.path("model"), {"a": os.urandom(3000)}) for _ in range(2))
    same(push(world, "m@1", one)["warnings"], [], "the warnings are")
    same(push(world, "m@1.1", two)["warnings"], [], "the warnings are")
    world("model", "push", "m@1", one, says="m@1.1 stays the latest")
    same(warned(world.json("model", "copy", "m@1.1", "m@0.9")), {"not-latest": []}, "the warnings of a copy are")
    same(push(world, "m@1", one)["mendedBytes"], 0, "the mended bytes are")
    digest = hashlib.sha256((one / "a").read_bytes()).hexdigest()
    next((world.work / "store" / "chunks").rglob(f"*{digest[4:]}*")).unlink()
    world("model", "push", "m@1", one, says="mended m@1: sent 3.00 kB")
    # Once the node has the chunk, the progress does not depend on how fast the node writes.
    (one / "zeros").write_bytes(bytes(4 << 20))
    push(world, "z", one / "zeros")
    os.truncate(one / "zeros", 64 << 20)
    lines = world("model", "push", "z", one / "zeros", "--json").output.splitlines()
    expect(len(lines) > 3, f"the progress jumps: {lines}")


def test_a_signed_model_keeps_what_its_signature_covers(world):
    """But no signature makes a push publish the settings of git."""
    local(world)
    key, public = world.path("key"), world.path("public")
    subprocess.run(["openssl", "ecparam", "-name", "prime256v1", "-genkey", "-out", key], check=True)
    subprocess.run(["openssl", "pkey", "-in", key, "-pubout", "-out", public], check=True)

    def signed(files):
        digests = {name: hashlib.sha256(data) for name, data in files.items()}
        whole = hashlib.sha256(b"".join(d.digest() for d in digests.values()))
        payload = json.dumps({
            "subject": [{"digest": {"sha256": whole.hexdigest()}}],
            "predicateType": "https://model_signing/signature/v1.0",
            "predicate": {"serialization": {"method": "files"}, "resources": [
                {"name": name, "algorithm": "sha256", "digest": d.hexdigest()}
                for name, d in digests.items()]}}).encode()
        message = b"DSSEv1 28 application/vnd.in-toto+json %d %s" % (len(payload), payload)
        signature = subprocess.run(["openssl", "dgst", "-sha256", "-sign", key], check=True, capture_output=True,
                                   input=message).stdout
        return files | {"model.sig": json.dumps({"dsseEnvelope": {
            "payload": base64.b64encode(payload).decode(), "payloadType": "application/vnd.in-toto+json",
            "signatures": [{"sig": base64.b64encode(signature).decode()}]}}).encode()}

    push(world, "other", folder(world.path("model"), MODEL))
    world("model", "policy", "set", "m", "--signer", public, "--require-signature")
    files = signed(MODEL | {".DS_Store": b"1", ".cache/huggingface/a": b"1"})
    files |= {".cache/huggingface/b": b"1", ".git/config": TOKEN}
    published = push(world, "m", folder(world.path("model"), files))
    same(warned(published), {"signed-files": [".DS_Store", ".cache/huggingface/a"],
                             "left-out": [".cache/huggingface/b", ".git"]}, "the warnings are")
    directory = folder(world.path("model"), signed(MODEL | {".git/config": TOKEN}))
    world("model", "push", "m", directory, status=2, says="covers what was left out: '.git'")
    push(world, "m", directory, "--include", "*", "--include", ".git")
    world("model", "verify", "m", "--signer", public, says="signed by")
    world("model", "policy", "set", "*", "--withdraw", public)
    world("model", "verify", "m", "--signer", public, status=2, says="was withdrawn")


def cache(world, name, commit, files, listed=None):
    """Adds a snapshot as the Hub's client does, and moves `main` to it. `listed` are all files of the commit."""
    model = world.work / "hf" / "hub" / ("models--" + name.replace("/", "--"))
    folder(model, {"refs/main": commit.encode(), f"snapshots/{commit}/": b""})
    for path, data in files.items():
        blob = (hashlib.sha1(b"blob %d\0%b" % (len(data), data)) if path.endswith(".json")
                else hashlib.sha256(data)).hexdigest()
        folder(model, {f"blobs/{blob}": data})
        (model / "snapshots" / commit / path).symlink_to(f"../../blobs/{blob}")
    if listed:
        tree = {"format_version": 1, "files": {path: {"size": len(data)} for path, data in listed.items()}}
        folder(model, {f"trees/{commit}.json": json.dumps(tree).encode()})
    return model


def test_an_import_believes_what_the_cache_knows(world):
    """It names the files that are missing or damaged, also in JSON, and can take another commit or name."""
    local(world)
    world.environment = {name: value for name, value in world.environment.items() if not name.endswith("HUB_CACHE")}
    world.environment |= {"WORK": str(world.work), "HF_HOME": "${WORK}/hf"}
    config = {"config.json": b"{}"}
    model = cache(world, "org/m", "aaaa", MODEL, listed=MODEL)
    same(world.json("model", "import", "org/m")["warnings"], [], "the warnings are")
    cache(world, "org/m", "bbbb", config)
    world("model", "import", "org/m", status=64, says="The commit aaaa has 'model.safetensors'")
    world("model", "import", "org/m", "--allow-incomplete", says="'model.safetensors', which another commit")
    world("model", "import", "org/m", "--revision", "aa", "--as", "old@v1", says="imported old@v1: 88 B in 2 files")
    world("model", "import", "org/m", "--revision", "cc", status=3, says="aaaa, bbbb")
    cache(world, "org/m", "cccc", config, listed=config)
    (model / "blobs" / "1.incomplete").touch()
    same(warned(world.json("model", "import", "org/m", "--as", "new")), {"unfinished-download": []}, "the warnings are")
    cache(world, "org/part", "aaaa", config, listed=MODEL)
    world("model", "import", "org/part", status=64, says="'model.safetensors' is missing")
    cache(world, "org/part", "bbbb", MODEL, listed=MODEL | {"pytorch_model.bin": b"another format"})
    same(warned(world.json("model", "import", "org/part")), {"missing-files": ["pytorch_model.bin"]}, "it warns of")
    refs = cache(world, "org/pr", "aaaa", config) / "refs"
    (refs / "main").rename(folder(refs, {"refs/pr/": b""}) / "refs/pr/7")
    world("model", "import", "org/pr", status=64, says="--revision aaaa")
    world("model", "import", "org/pr", "--revision", "refs/pr/7", says="imported org/pr@1")
    model = cache(world, "org/cut", "aaaa", {"pytorch_model.bin": b"whole"})
    (model / "snapshots" / "aaaa" / "pytorch_model.bin").write_bytes(b"who")
    world("model", "import", "org/cut", status=64, says="'pytorch_model.bin' is damaged")
    (cache(world, "org/edited", "aaaa", MODEL) / "snapshots" / "aaaa" / "config.json").write_bytes(b"[]")
    same(warned(world.json("model", "import", "org/edited")), {"unfinished-download": ["config.json"]}, "it warns of")
    cache(world, "org/_m", "aaaa", MODEL)
    world("model", "import", "org/_m", status=64, says="--as")
    world("model", "import", "org/_m", "--as", "m", "--exclude", "*.json", says="86 B in 1 file")
    expect(not any(name.startswith("org/cut") for name in world.versions()), "a damaged model was published")


def pair(world):
    first = world.site()
    second = world.site()
    token = first("site", "enroll").output.decode().strip()
    second.run("site", "follow", "--primary", first.nodes[0].endpoint, "--token", token)
    eventually("the link was connected", lambda: first.json("site", "status")["link"] == "connected")
    return first, second


def test_pushes_and_copies_survive_changes_of_the_primary(world):
    """Each one publishes exactly one version, whichever step a switchover meets, also after a forced promotion."""
    site, other = pair(world)
    addresses = [site.nodes[0].endpoint, other.nodes[0].endpoint]
    rounds = int(os.environ.get("HOLDFAST_SWITCHOVERS", "3"))
    site.publish("source")

    def at(number, *words, **options):
        return site(*words, HOLDFAST_ENDPOINT=addresses[number], **options)

    def begin_push(name, *options):
        directory = folder(world.path("model"), {f"{number}.bin": os.urandom(50_000) for number in range(4)})
        return site.begin("model", "push", name, directory, *options, HOLDFAST_ENDPOINT=",".join(addresses))

    def switch(primary):
        eventually("the sites had changed roles", lambda: at(primary, "site", "switchover", status=None).status == 0)
        return 1 - primary

    def stopped_push(name):
        command = begin_push(name, "--json", "--rate-limit", 100_000)
        while json.loads(read_line(command))["sentBytes"] == 0:
            pass
        command.process.send_signal(signal.SIGSTOP)
        return command

    names, is_over = ["source"], False

    def client(number):
        while not is_over:
            name = world.path("m").name
            copy = ("model", "copy", "source", name)
            (begin_push(name) if number else site.begin(*copy, HOLDFAST_ENDPOINT=",".join(addresses))).end()
            names.append(name)

    primary = 0
    with concurrent.futures.ThreadPoolExecutor(3) as pool:
        clients = [pool.submit(client, number) for number in range(3)]
        try:
            for _ in range(rounds):
                primary = switch(primary)
        finally:
            is_over = True
        for each in clients:
            each.result()
    # After a switchover without writes, the standby lacks nothing.
    primary = switch(primary)
    command = stopped_push("forced")
    at(1 - primary, "site", "promote", "--force", "--accept-loss", "unknown")
    eventually("the old primary had rejoined", lambda: at(primary, "site", "rejoin", status=None).status == 0)
    command.process.send_signal(signal.SIGCONT)
    command.end()
    command = stopped_push("back")
    primary = switch(switch(1 - primary))
    command.process.send_signal(signal.SIGCONT)
    command.end()
    published = [row["name"] for row in at(primary, "model", "list", "--json").json["models"]]
    same(sorted(published), sorted([*names, "forced", "back"]), "the versions are")


class HeldLink(Link):
    """Holds back the first answer that comes once `is_due` holds, until `goes_on` is set."""

    def __init__(self, is_due):
        super().__init__()
        self.is_due, self.holds, self.goes_on = is_due, threading.Event(), threading.Event()

    def carry(self, count, is_answer):
        if is_answer and not self.goes_on.is_set() and self.is_due():
            self.holds.set()
            self.goes_on.wait()


def test_an_abort_ends_a_push_that_has_just_begun(world):
    """The abort comes before the push has heard that its upload is open."""
    site = world.site()

    def uploads(): return json.loads(site.ask(CALL, call("model.uploads")))["uploads"]
    link = HeldLink(uploads)
    world.closing.callback(link.close)
    world.closing.callback(link.goes_on.set)
    folder = write_files(world.path("model"), {"w": b"weights"})
    push = site.begin("model", "push", "m@1", folder, HOLDFAST_ENDPOINT=link.to(site.nodes[0].endpoint))
    eventually("the upload was open", link.holds.is_set)
    site("model", "uploads", "abort", uploads()[0]["upload"])
    link.goes_on.set()
    push.end(status="failure", says="Somebody aborted")
    same((site.versions(), uploads()), ({}, []), "the versions and the uploads are")
