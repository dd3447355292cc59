"""The doors together with lost nodes, a standby, a restore and a revocation."""

import concurrent.futures
import hashlib
import http.client
import io
import os
import shutil
import socket
import tarfile

import pytest

from harness.checks import expect, same
from harness.commands import new_token
from harness.doors import Gateway, node_door
from harness.folders import files_in
from harness.hub_commits import address, by_hash, commit, inline
from harness.node import stop
from harness.pairs import follow
from harness.sites import Site
from harness.small_models import gpt2
from harness.waits import eventually

from .s3_door import latest_folder

MIB = 1 << 20
# More than a gateway reads ahead and two sockets hold.
LARGE_BYTES = 48 * MIB
MANIFEST = {"Accept": "application/vnd.oci.image.manifest.v1+json"}


def publish_large(site):
    content = os.urandom(LARGE_BYTES)
    site.publish("org/large@1", content={"weights.bin": content})
    return content


def request(door, path):
    token = f"Authorization: Bearer {door.token}\r\n" if door.token else ""
    return f"GET {path} HTTP/1.1\r\nHost: {door.host}\r\n{token}\r\n".encode()


def begin_download(door, path):
    """Returns the response and its first bytes. The small buffer keeps the rest at the server."""
    connection = door.socket()
    connection.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 256 << 10)
    with connection:
        connection.sendall(request(door, path))
        response = http.client.HTTPResponse(connection)
    response.begin()
    same(response.status, 200, f"the status of {path} is")
    return response, response.read(MIB)


def rest_of(response):
    """What arrives until the body ends or the server cuts it."""
    parts = []
    with response:
        try:
            while part := response.read1(MIB):
                parts.append(part)
        except (http.client.IncompleteRead, ConnectionError):
            pass  # The caller compares the length.
    return b"".join(parts)


def serves(door, name, version, files):
    """Every door gives exactly these files. Returns the commit and the image's digest."""
    info = door.get(f"/api/models/{name}/revision/{version}").json
    same(sorted(each["rfilename"] for each in info["siblings"]), sorted(files), "the Hub lists")
    for path, content in files.items():
        expect(door.get(f"/{name}/resolve/{info['sha']}/{path}").body == content, f"the Hub has another {path}")
        expect(door.get(f"/models/{name}@{version}/{path}").body == content, f"S3 has another {path}")
    manifest, unpacked = door.get(f"/v2/{name}/manifests/{version}", MANIFEST), {}
    for layer in manifest.json["layers"]:
        blob = door.get(f"/v2/{name}/blobs/{layer['digest']}").body
        same(f"sha256:{hashlib.sha256(blob).hexdigest()}", layer["digest"], "a layer's digest is")
        with tarfile.open(fileobj=io.BytesIO(blob)) as archive:
            unpacked |= {each.name: archive.extractfile(each).read() for each in archive if each.isfile()}
    expect(unpacked == files, f"the image has other files: {sorted(unpacked)}")
    return info["sha"], manifest.headers["Docker-Content-Digest"]


def test_downloads_outlive_their_node_and_an_outage_is_no_404(world):
    """A download through a gateway goes on when its node is killed. Without a quorum, what can move gets 5xx."""
    site = world.site(3)
    content = publish_large(site)
    site("cluster", "status", "--wait", "complete")
    gateway = Gateway(site)
    # Nobody outside knows which node the gateway reads from, so each dies once.
    for node in site.nodes:
        response, first = begin_download(gateway, "/org/large/resolve/1/weights.bin")
        node.kill()
        expect(first + rest_of(response) == content, f"the download was cut or wrong after {node} was killed")
        site.start(node)
        site("cluster", "status", "--wait", "ready")

    site.publish("org/small@1", content=(files := gpt2()))
    survivor = node_door(site)
    for door in (gateway, survivor):
        serves(door, "org/small", "1", files)
    # Whether these names exist, or where they point, only a quorum knows.
    paths = ["/api/models", "/api/models/org/small", "/api/models/org/small/refs", "/api/models/org/absent",
             "/org/small/resolve/main/config.json", "/org/small/resolve/2/config.json",
             "/models?list-type=2&prefix=org/", "/models/org/small@2/config.json", "/models/org/absent@1/x",
             "/v2/org/small/manifests/latest", "/v2/org/small/tags/list", "/v2/org/absent/manifests/1"]

    def is_an_outage(door, path):
        # Hub clients give up after ten seconds, and then take what they have cached.
        try:
            with door.socket(seconds=9) as connection:
                connection.sendall(request(door, path))
                status = int(connection.recv(4096).split()[1])
        except TimeoutError:
            status = "no answer"
        expect(status in (502, 503, 504), f"{door.url}{path} got {status}")

    for lost, doors in ((site.nodes[1:], [gateway, gateway.acting(site.token), survivor]),
                        (site.nodes[:1], [gateway, gateway.acting(site.token)])):
        for node in lost:
            node.kill()
        with concurrent.futures.ThreadPoolExecutor(len(doors) * len(paths)) as pool:
            for asked in [pool.submit(is_an_outage, door, path) for door in doors for path in paths]:
                asked.result()
    for node in site.nodes:
        site.start(node)
    site("cluster", "status", "--wait", "ready")
    serves(gateway, "org/small", "1", files)


def test_a_standby_and_a_restored_cluster_serve_the_same(world):
    """The files, the commit and the image's digest are those of the primary: at a standby, promoted, and restored."""
    primary, standby, place = world.site(), world.site(), world.folder()
    follow(standby, primary)
    reader = new_token(primary, "server", "reader", "--models", "org/*")
    files = primary.publish("org/model@1", content=gpt2(64, 8192))
    primary.publish("hidden@1")
    primary.adopt(place)
    primary.back_up()
    wanted = serves(node_door(primary).acting(reader), "org/model", "1", files)
    eventually("the standby had the models", lambda: len(standby.versions("--stale")) == 2)
    both = ",".join(site.nodes[0].endpoint for site in (primary, standby))
    gateway = Gateway(primary, HOLDFAST_ENDPOINT=both, HOLDFAST_TOKEN=reader)
    at_standby = node_door(standby).acting(reader)

    def check(door, when):
        same(serves(door, "org/model", "1", files), wanted, f"{when}, the commit and the digest are")
        door.get("/api/models/hidden", status=404)

    for door in (gateway, at_standby):
        check(door, "with both sites")
    primary.nodes[0].kill()
    check(at_standby, "at a standby without its primary")
    standby("site", "promote", "--force", "--accept-loss", "unknown")
    for door in (gateway, at_standby):
        check(door, "after the promotion")
    restored = node_door(Site.restore(world, place))
    same(serves(restored, "org/model", "1", files), wanted, "after the restore, the commit and the digest are")
    restored.run("hub2/hf", "download", "org/model", "--revision", wanted[0], "--local-dir", restored.home / "copy")
    expect(files_in(restored.home / "copy") == files, "hf has downloaded other files from the restored cluster")


def test_a_revocation_cuts_a_download(world):
    """At a node, and at a gateway with the caller's token or its own. What has arrived is right, and it is not all."""
    site = world.site()
    content, token = publish_large(site), new_token(site, "server")
    doors = [node_door(site).acting(token), Gateway(site).acting(token), Gateway(site, HOLDFAST_TOKEN=token)]
    begun = [begin_download(door, "/org/large/resolve/1/weights.bin") for door in doors]
    site("access", "token", "revoke", "server")
    for door, (response, first) in zip(doors, begun, strict=True):
        # The revocation may take a second, and so may a gateway's knowledge of it.
        eventually("the token was refused",
                   lambda door=door: door.get("/api/models/org/large", status=None).status != 200)
        door.get("/org/large/resolve/1/weights.bin", status=401)
        arrived = first + rest_of(response)
        expect(len(arrived) < len(content), f"{door.url} has sent the whole file to a revoked token")
        expect(content.startswith(arrived), f"{door.url} has sent wrong bytes")


def test_an_upload_outlives_a_failover_and_a_recovery(world):
    """The bytes wait in the gateway. Their commit makes a whole version at the site that writes then."""
    primary, standby = world.site(), world.site()
    follow(standby, primary)
    token = new_token(primary, "trainer", "publisher")
    primary.publish("org/first@1")
    eventually("the standby had the model", lambda: len(standby.versions("--stale")) == 1)
    gateway = Gateway(primary, HOLDFAST_ENDPOINT=",".join(site.nodes[0].endpoint for site in (primary, standby)))
    door, files = gateway.acting(token), {}

    def fail_over():
        primary.nodes[0].kill()
        standby("site", "promote", "--force", "--accept-loss", "unknown")

    def recover():
        standby.nodes[0].kill()
        world("cluster", "recover", "--from-survivors", "--data", standby.nodes[0].directory, "--yes")
        standby.start(standby.nodes[0])
        standby("cluster", "status", "--wait", "ready")

    for disaster in (fail_over, recover):
        path = f"{disaster.__name__}.bin"
        files[path] = os.urandom(5 * MIB)
        gateway.request("PUT", address(door, "org/model", files[path]), files[path])
        disaster()
        # The gateway waits ten seconds before it trusts a recovered cluster, and answers 503 meanwhile.
        change = by_hash(path, files[path])
        eventually("the commit was taken",
                   lambda change=change: commit(door, "org/model", change, status=None).status == 200)
        serves(door, "org/model", latest_folder(door, "org/model").strip("/").split("@")[1], files)


@pytest.mark.parametrize("how", ["recovery", "image", "image and writes"])
def test_lost_commits_are_noticed_without_a_leap(world, how):
    """A recovered cluster leaps only at its first write, and a disk that is rolled back to an image never does.

    Two uploads have left the lost weights out. Two other models have lost their only commit to `main`.
    """
    site = world.site()
    door, [node] = Gateway(site).acting(site.token), site.nodes
    site.publish("team/m@1", content={"w": b"old"})
    for version in (1, 2):
        site.publish(f"team/moved@{version}", content={"w": b"%d" % version})
    site("model", "alias", "set", "team/moved", "prod", 1)
    commit(door, "team/branched", inline("f", b"dev"), branch="dev")
    door.request("POST", "/api/repos/create", {"name": "team/made"})
    stop([node], 60)
    shutil.copytree(node.directory, survivor := world.path("survivor"), ignore=shutil.ignore_patterns("socket"))
    site.start_all()
    site.publish("team/m@2", content={"w": b"new"})
    site.publish("team/made@1")
    site("model", "alias", "set", "team/moved", "prod", 2)
    eventually("the gateway reached the node", lambda: door.get("/api/whoami-v2", status=None).status == 200)
    commit(door, "team/branched", inline("f", b"main"))
    uploads = {"team/m": "main", "team/moved": "prod"}
    for name, branch in uploads.items():
        asked = {"files": [{"path": path, "size": 3} for path in "wx"]}
        door.request("POST", f"/api/models/{name}/preupload/{branch}", asked)
    site.kill_all()
    shutil.rmtree(node.directory)
    shutil.move(survivor, node.directory)
    if how == "recovery":
        world("cluster", "recover", "--from-survivors", "--data", node.directory, "--yes")
    site.start(node)
    eventually("the gateway reached the survivor", lambda: door.get("/api/whoami-v2", status=None).status == 200)
    if how == "recovery":
        for name in ("branched", "made"):
            door.get(f"/api/models/team/{name}", status=404)
    elif how == "image and writes":
        for number in range(20):
            commit(door, "team/other", inline("f", b"%d" % number))
    for name, branch in uploads.items():
        commit(door, name, inline("x", b"new"), branch=branch, status=412)
