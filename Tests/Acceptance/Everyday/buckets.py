"""Buckets and backup directories differ: variables, proxies, credentials, versions, locks, archives and file systems.

Needs openssl and strace. Every server is one of our own, on loopback.
"""

import base64
import contextlib
import itertools
import json
import os
import re
import select
import socket
import socketserver
import subprocess
import threading

from harness.checks import expect, same
from harness.liar import Liar
from harness.manual import fenced
from harness.paths import DOCS
from harness.places import Bucket, Place
from harness.times import moment, now
from harness.waits import eventually

FILE, COMMAND = "HOLDFAST_S3_CREDENTIALS_FILE", "HOLDFAST_S3_CREDENTIALS_COMMAND"
NO_KEYS = {"AWS_ACCESS_KEY_ID": "", "AWS_SECRET_ACCESS_KEY": ""}
LOCAL = ("--local", "store")


def clean(world):
    """Takes the machine's own settings away."""
    world.environment = {name: value for name, value in world.environment.items()
                         if not re.match("AWS_|SSL_CERT|HOLDFAST_S3|(HTTPS|NO)_PROXY", name.upper())}


def bucket(world):
    clean(world)
    return world.bucket()


def stamp(milliseconds): return moment(milliseconds).replace(" ", "T") + "Z"


def push(world, version, size=300_000):
    directory, content = world.path("model"), os.urandom(size)
    directory.mkdir()
    (directory / "weights.bin").write_bytes(content)
    world("model", "push", version, directory, *LOCAL)
    return {"weights.bin": content}


def restored(world, place, version, *options):
    directory = world.path("restored")
    world("backup", "restore", *options, "--data", directory, *place.options)
    return world.pull(version, "--local", directory)


class Tunnel(socketserver.StreamRequestHandler):
    def handle(self):
        lines = [line.decode().strip() for line in itertools.takewhile(bytes.strip, self.rfile)]
        self.server.asked.append(lines[0].split()[1])
        login = self.server.login
        if login and f"Proxy-Authorization: Basic {base64.b64encode(login).decode()}" not in lines:
            return self.wfile.write(b"HTTP/1.1 407 Who\r\nContent-Length: 0\r\n\r\n")
        with socket.create_connection(("127.0.0.1", self.server.target)) as other, contextlib.suppress(OSError):
            self.wfile.write(b"HTTP/1.0 200 Connection established\r\n\r\n")
            while data := (ready := select.select([self.connection, other], [], [])[0][0]).recv(65536):
                (self.connection if ready is other else other).sendall(data)


@contextlib.contextmanager
def proxy_to(liar):
    """A proxy that leads every tunnel to the liar, whatever host is asked for."""
    with socketserver.ThreadingTCPServer(("127.0.0.1", 0), Tunnel) as server:
        server.daemon_threads, server.asked, server.login, server.target = True, [], None, liar.port
        server.address = f"127.0.0.1:{server.server_address[1]}"
        threading.Thread(target=server.serve_forever, args=(0.05,), daemon=True).start()
        try:
            yield server
        finally:
            server.shutdown()


def test_variables_proxies_and_styles_lead_to_the_bucket(world):
    """HTTPS_PROXY, NO_PROXY, both styles and the AWS variables work. What the URL says comes first."""
    clean(world)
    ca = world.work / "ca.pem"
    subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes",
                    "-keyout", world.work / "tls.key", "-out", ca, "-subj", "/CN=liar", "-addext",
                    "subjectAltName=IP:127.0.0.1,DNS:localhost,DNS:bucket.localhost"], check=True, capture_output=True)
    liar = Liar(ca, world.work / "tls.key")
    world.liars.append(liar)
    world.environment |= liar.environment
    place = Bucket(liar, world.seed.key, world.seed.objects)
    bare, endpoint = f"s3://bucket/{place.prefix}", f"https://127.0.0.1:{liar.port}"

    def lists(url, **options):
        proxy.asked.clear()
        return world("backup", "list", "--repository", url, "--key", place.key, **options)

    with proxy_to(liar) as proxy:
        for name in ("HTTPS_PROXY", "https_proxy"):
            lists(place.url, **{name: proxy.address})
            same(set(proxy.asked), {f"127.0.0.1:{liar.port}"}, "the tunnels are")
        world.environment["HTTPS_PROXY"] = f"http://{proxy.address}/"
        for exempt in ("*", "other, 127.0.0.1", "127.0.0.0/8", f"127.0.0.1:{liar.port}"):
            lists(place.url, NO_PROXY=exempt)
            same(proxy.asked, [], f"with NO_PROXY={exempt} the tunnels are")
        proxy.login = b"me:p@ss"
        lists(place.url, HTTPS_PROXY=f"http://me:p%40ss@{proxy.address}")
        for value, says in ((f"http://me:hidden@{proxy.address}", "wants a password"),
                            (f"socks5://me:hidden@{proxy.address}", "HTTPS_PROXY")):
            expect("hidden" not in lists(place.url, HTTPS_PROXY=value, status="failure", says=says).text,
                   "the password was shown")
        proxy.login = None

        liar.hook = lambda request: None if request.host.startswith("bucket.") else (403, "SecondLevelDomainForbidden")
        named = f"{bare}?endpoint=https://localhost:{liar.port}&ca={ca}"
        lists(named, status="failure", says="style=virtual")
        lists(named + "&style=virtual")
        same(set(proxy.asked), {f"bucket.localhost:{liar.port}"}, "the tunnels are")
        liar.hook = None

        for name in ("AWS_ENDPOINT_URL", "AWS_ENDPOINT_URL_S3"):
            # Without keys nothing is sent, so this shows safely where the next command goes.
            lists(bare, status=64, says=f"endpoint={endpoint} needs credentials", **NO_KEYS, **{name: endpoint})
            lists(bare, AWS_CA_BUNDLE="ca.pem", AWS_REGION="north", AWS_DEFAULT_REGION="south", **{name: endpoint})
            same(liar.requests[-1].region, "north", "the region is")
        lists(place.url + "&region=us-east-1", AWS_REGION="north", AWS_ENDPOINT_URL="nonsense",
              AWS_CA_BUNDLE="/missing")
        same(liar.requests[-1].region, "us-east-1", "the region is")
        lists(bare, AWS_ENDPOINT_URL="nonsense", status=64, says="AWS_ENDPOINT_URL", **NO_KEYS)
        lists(f"{bare}?endpoint={endpoint}", status="failure", says="certificate")
        lists(f"{bare}?endpoint={endpoint}", SSL_CERT_FILE=str(ca))

        # The cluster keeps the whole address, so its nodes need none of the variables.
        liar.hook = lambda request: "denied" if request.method == "DELETE" else None
        world("key", "put", "a", "b", *LOCAL)
        added = world.json("backup", "init", f"{bare}?endpoint={endpoint}", "--key", place.key, *LOCAL,
                           AWS_DEFAULT_REGION="south", AWS_CA_BUNDLE=str(ca))
        same(added["url"], f"{bare[:-1]}?endpoint={endpoint}&region=south&ca={ca}", "the URL is")


def test_a_node_renews_its_credentials(world):
    """From a file or a command of its own environment: before they expire, and when they are refused."""
    place, path = bucket(world), world.work / "credentials.json"
    liar = place.liar

    def issue(token, end="2999-01-01T00:00:00+00:00"):
        draft = path.with_suffix(".new")
        draft.write_text(json.dumps({"Version": 1, "AccessKeyId": liar.access_key, "SecretAccessKey": liar.secret_key,
                                     "SessionToken": token, "Expiration": end}))
        draft.rename(path)

    liar.hook = lambda request: "denied" if request.method == "DELETE" else None
    world("key", "put", "a", "b", *LOCAL)
    world("backup", "init", place.url, "--key", place.key, *LOCAL, AWS_SESSION_TOKEN="short", says="cannot renew")
    world.environment |= NO_KEYS

    def lists(**options): return world("backup", "list", *place.options, **options)
    issue("first")
    lists(**{FILE: str(path)})
    same(liar.requests[-1].token, "first", "the token is")
    for command, says in (("exit 3", "status 3"), ("echo hidden", "credential_process"), ("yes", "more than"),
                          ("""echo '{"Version": 1, "AccessKeyId": "hidden"}'""", "SecretAccessKey"),
                          (f"sed 's/n\": 1/n\": 2/' '{path}'", "must be 1"),
                          (f"sed 's/n\": \"2.../n\": \"2001/' '{path}'", "expired at 2001")):
        expect("hidden" not in lists(status=77, says=says, **{COMMAND: command}).text, "the output was shown")
    lists(status=77, says="No such file", **{FILE: "missing"})
    lists(status=64, says="Remove one", **{FILE: str(path), COMMAND: "true"})

    # A caller's variable never reaches a node.
    site = world.site()
    site("backup", "init", place.url, "--key", place.key, status=64, says="its own environment",
         **{COMMAND: "touch ran"})
    expect(not list(world.work.rglob("ran")), "somebody has run the caller's command")
    [node] = site.nodes
    node.kill()
    wrapper = world.work / "with-credentials"
    command = f"sed s/SOON/$(date -u -d +10seconds +%FT%TZ)/ {path}"
    wrapper.write_text(f"#!/bin/sh\n{COMMAND}='{command}' exec '{world.program}' \"$@\"\n")
    wrapper.chmod(0o700)
    node.start(wrapper)
    site.status()
    site.write("key")
    expect("renew" not in site("backup", "init", place.url, "--key", place.key, "--paused").text, "init has warned")
    site("backup", "list")
    same(liar.requests[-1].token, "first", "the token is")
    liar.hook = lambda request: "expired" if request.token == "first" else None
    issue("second", "SOON")
    site.back_up()
    issue("third")
    eventually("the node took newer credentials unasked",
               lambda: site("backup", "list") and liar.requests[-1].token == "third")


def test_the_guide_leads_back_after_everything_was_destroyed(world):
    """With versions, init and forget promise no free space. As-of shows the bucket as it was, and writes nothing."""
    clean(world)
    liar = world.liar()
    liar.keeps_versions = True
    place = Bucket(liar, world.seed.key, {})
    liar.change({place.prefix + name: data for name, data in world.seed.objects.items()})
    push(world, "gone@1")
    world("backup", "init", place.url, "--key", place.key, *LOCAL, says="It keeps versions")
    old = world.json("backup", "run", *LOCAL)["id"]
    world("model", "delete", "gone@1", "--now", "--force", *LOCAL)
    files = push(world, "model@1")
    new = world.json("backup", "run", *LOCAL)["id"]
    same(world.json("backup", "forget", old, *place.options)["freedBytes"], 0, "the freed bytes are")
    before = now() + 1
    eventually("the clock went on", lambda: now() > before)

    liar.change({place.prefix + name: b"ransom" for name in place.names()})
    world("backup", "list", *place.options, status="failure", says="as-of=")
    place.drop()
    world("backup", "list", *place.options, status=3, says="as-of=")
    liar.page_size, changes = 5, len(liar.versions)
    past = Place(f"{place.url}&as-of={stamp(before)}", place.key)
    same(world.listed(past), [new], "the backups are")
    liar.page_size = 1000
    [commands] = fenced((DOCS / "Operations/BackupSetup.md").read_text().split("### The way back")[1])
    commands, count = re.subn(r"s3://[^']+", past.url, commands)
    same(count, 1, "the number of URLs in the guide is")
    (world.work / "backup.key").write_bytes(place.key.read_bytes())
    done = subprocess.run(["sh", "-ec", commands], cwd=world.work, capture_output=True, timeout=90,
                          env=world.environment | {"PATH": f"{world.program.parent}:{os.defpath}"})
    expect(done.returncode == 0, done.stderr)
    expect(world.pull("model@1", "--local", "restored") == files, "the model has other bytes")
    world("backup", "run", *LOCAL, *past.options, status=77, says="only be read")
    same(len(liar.versions), changes, "the number of versions is")


def test_a_bucket_lock_is_a_refusal_and_no_failure(world):
    """A bucket that lets nothing be deleted or overwritten takes backups and the archive."""
    place = bucket(world)
    liar = place.liar
    body = b"<DeleteResult><Error><Code>ObjectLockedByBucketPolicy</Code></Error></DeleteResult>"
    in_batch = b"HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: %d\r\n\r\n%b" % (len(body), body)
    site = world.site()
    for deletion, overwrite in (((403, "RetentionPolicyNotMet"),) * 2, (in_batch, (409, "ObjectLockedByBucketPolicy"))):
        liar.hook = lambda request, deletion=deletion, overwrite=overwrite: (
            deletion if request.method == "DELETE"
            else overwrite if request.method == "PUT" and request.name in liar.objects else None)
        site("backup", "init", place.url, "--key", place.key, "--paused", says="also refuses to overwrite")
    site.adopt(place, "--archive-every", "1s")
    for key in ("one", "two"):
        site.write(key)
        site.archived(place)
    same(site.condition("backup-failed"), None, "the warning is")


def test_an_archived_object_is_no_proven_backup(world):
    """Every level names the cause. A thaw lets a restore work, and the next backup sends the bytes again."""
    place = bucket(world)
    liar, files = place.liar, push(world, "model@1")
    old = world.json("backup", "run", *LOCAL, *place.options)["id"]
    frozen = {place.prefix + name for name in place.holding(files["weights.bin"])}
    liar.archived = frozen
    for level in ("existence", "drill"):
        world("backup", "verify", "--level", level, *place.options, status=1, says="archived")
    world.refuses(place, old, says="restore-object")
    liar.thawed = frozen
    expect(restored(world, place, "model@1", old) == files, "the model has other bytes")
    world("backup", "verify", *place.options, status=1, says="archived")
    liar.thawed = set()
    expect(world.json("backup", "run", *LOCAL, *place.options)["sentBytes"] >= 300_000,
           "the archived object was used again")
    world("backup", "verify", *place.options)
    expect(restored(world, place, "model@1", old) == files, "the model has other bytes")

    # Intelligent-Tiering archives an object without a word in the listing.
    liar.archived, hidden = set(), {place.prefix + name for name in place.holding(files["weights.bin"])}
    liar.hook = lambda request: (403, "InvalidObjectState") if request.name in hidden else None
    world("backup", "verify", "--level", "all", *place.options, status=1, says="archived")
    expect(world.json("backup", "run", *LOCAL, *place.options)["sentBytes"] >= 300_000,
           "the archived object was used again")


def test_passing_errors_do_not_end_init(world):
    """500, 503 and 408 are tried again, also for the first object of a repository. Other causes are named."""
    clean(world)
    liar, numbers = world.liar(), itertools.count(1)
    faults = {1: "internal", 50: (503, "ServiceUnavailable"), 100: (408, "Timeout"), 150: "store-then-hang-up"}
    head = iter(["store-then-hang-up"])
    liar.hook = lambda request: None if request.method != "PUT" else (
        next(head, None) if request.name.endswith("/repository") else faults.get(next(numbers)))
    place = Bucket(liar, None, {})
    world("backup", "init", place.url, "--standalone", "--no-encryption")
    same(place.names(), ["repository"], "the objects are")
    liar.hook = lambda request: (400, "IllegalLocationConstraintException")
    world("backup", "list", *place.options, status="failure", says="region=")
    key = world.key_file("AGE-SECRET-KEY-PQ-1" + "Q" * 58)
    world("backup", "list", *place.options, "--key", key, status=64, says="post-quantum")


def test_a_job_waits_for_a_bucket_that_says_slow_down(world):
    """Once the bucket has served the job, more than the usual seven attempts are made."""
    place, refusals = bucket(world), iter(["slow-down"] * 7)
    place.liar.hook = lambda request: next(refusals, None) if request.method == "LIST" else None
    same(world.listed(place), [], "the backups are")
    same(list(refusals), [], "the refusals that are left are")


def test_directories_without_links_locks_or_write_access(world):
    """Init and snapshots need no hard links, flags of rename or locks. A read-only disk names the unit's setting."""
    def injected(faults, *arguments, status=0, says=""):
        options = [word for fault in faults for word in ("-e", f"inject={fault}")]
        calls = ",".join(fault.split(":")[0] for fault in faults)
        done = subprocess.run(["strace", "-f", "--seccomp-bpf", "-o", os.devnull, "-e", f"trace={calls}", *options,
                               world.program, *arguments],
                              cwd=world.work, env=world.environment, capture_output=True, text=True, timeout=90)
        expect(done.returncode == status and says in " ".join(done.stderr.split()),
               f"{arguments}: {done.returncode} {done.stderr}")

    plain = ["linkat:error=EOPNOTSUPP", "renameat2:error=EINVAL"]
    injected(plain, "backup", "init", f"file://{world.work}/fuse", "--standalone")
    site = world.site()
    site.write("key")
    world.environment |= {"HOLDFAST_TOKEN": site.token, "HOLDFAST_ENDPOINT": site.nodes[0].endpoint}
    (world.work / "saved.hfs.new").touch()
    injected(["flock:error=ENOLCK"], "snapshot", "save", "saved.hfs", status=1, says="has no locks")
    (world.work / "saved.hfs.new").unlink()
    injected([*plain, "flock:error=ENOLCK"], "snapshot", "save", "saved.hfs")
    subprocess.run(["tar", "tf", world.work / "saved.hfs"], check=True, capture_output=True)
    injected(["mkdirat:error=EROFS"], "backup", "init", f"file://{world.work}/disk", "--standalone",
             status=77, says=f"ReadWritePaths=-{world.work}/disk")
    [example] = re.findall(r"backup init file://(\S+)", (DOCS / "Operations/BackupSetup.md").read_text())
    expect(f"\nReadWritePaths=-{example}\n" in (DOCS.parent / "Cluster/holdfast.service").read_text(),
           "the unit forbids the guide's example")
