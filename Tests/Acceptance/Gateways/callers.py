"""Who a caller is: tokens in both spellings, S3 keys, the names of a node, and `holdfast env`."""

import base64
import hashlib
import hmac
import json
import pathlib
import socket
import ssl
import subprocess
import time

from harness.checks import expect, same
from harness.commands import new_token
from harness.doors import Gateway, node_door
from harness.pairs import follow
from harness.sites import Local, Site
from harness.waits import eventually

BUNDLES = ["SSL_CERT_FILE", "REQUESTS_CA_BUNDLE", "CURL_CA_BUNDLE", "AWS_CA_BUNDLE"]
UNSET = dict.fromkeys(BUNDLES, "")
FILES = {"config.json": b"{}"}


def evaluated(site, *arguments, **environment):
    """The variables that a shell has after it has evaluated `holdfast env`."""
    printed = site("env", *arguments, **UNSET | environment).output
    shown = subprocess.run(["sh", "-c", 'eval "$1"; env -0', "sh", printed], env={"PATH": "/usr/bin:/bin"},
                           capture_output=True, check=True).stdout.decode()
    pairs = (each.split("=", 1) for each in shown.split("\0") if each)
    return {name: value for name, value in pairs if name not in ("PATH", "PWD", "SHLVL", "_")}


def keys_of(site, token):
    variables = site.json("env", "s3", HOLDFAST_TOKEN=token, HOLDFAST_ENDPOINT=site.nodes[0].endpoint)["variables"]
    return variables["AWS_ACCESS_KEY_ID"], variables["AWS_SECRET_ACCESS_KEY"]


def signed_get(door, keys, model, status=200):
    """Asks for a file with Signature Version 4."""
    path, stamp = f"/models/{model}%401/config.json", time.strftime("%Y%m%dT%H%M%SZ", time.gmtime())
    scope = f"{stamp[:8]}/eu-west-1/s3/aws4_request"
    headers = {"host": door.host, "x-amz-content-sha256": hashlib.sha256().hexdigest(), "x-amz-date": stamp}
    request = ["GET", path, "", *(f"{name}:{value}" for name, value in headers.items()), "", ";".join(headers),
               headers["x-amz-content-sha256"]]
    text = "\n".join(["AWS4-HMAC-SHA256", stamp, scope, hashlib.sha256("\n".join(request).encode()).hexdigest()])
    key = f"AWS4{keys[1]}".encode()
    for part in [*scope.split("/"), text]:
        key = hmac.digest(key, part.encode(), "sha256")
    proof = f"AWS4-HMAC-SHA256 Credential={keys[0]}/{scope}, SignedHeaders={';'.join(headers)}, Signature={key.hex()}"
    return door.get(path, headers | {"Authorization": proof}, status)


def trail(site): return [json.loads(line) for line in site("audit", "--json").output.splitlines()]


def commit(door, model, status=200):
    file = {"path": "a.txt", "encoding": "base64", "content": base64.b64encode(b"a").decode()}
    lines = [{"key": "header", "value": {"summary": "first"}}, {"key": "file", "value": file}]
    return door.request("POST", f"/api/models/{model}/commit/main", "\n".join(map(json.dumps, lines)).encode(),
                        {"Content-Type": "application/x-ndjson"}, status)


def test_env_sets_a_shell_up(world):
    """The variables survive a shell, the bundle keeps the user's authorities, and a second run changes nothing."""
    site, other = world.site(), world.site()
    home = {"XDG_CONFIG_HOME": str(world.work / "it's $(a) `b`")}
    own = world.path("own")
    own.write_bytes(other("access", "certificate").output)
    first = evaluated(site, REQUESTS_CA_BUNDLE=str(own), **home)
    hub = {"HF_ENDPOINT", "HF_TOKEN", *BUNDLES[:3]}
    s3 = {"AWS_ENDPOINT_URL", "AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_REGION", "AWS_CA_BUNDLE",
          "RUNAI_STREAMER_S3_USE_VIRTUAL_ADDRESSING", "SSL_CERT_FILE"}
    same([set(first), set(evaluated(site, "hub")), set(evaluated(site, "s3"))], [hub | s3, hub, s3], "the names are")
    same({first["HF_ENDPOINT"], first["AWS_ENDPOINT_URL"]}, {f"https://{site.nodes[0].endpoint}"}, "the address is")
    ours = site("access", "certificate").output.strip()
    content = {name: pathlib.Path(first[name]).read_bytes() for name in BUNDLES}
    expect(all(each.count(ours) == 1 for each in content.values()), "a bundle lacks the cluster's authority")
    expect(own.read_bytes().strip() in content["REQUESTS_CA_BUNDLE"], "the user's own authority is gone")
    expect(ssl.create_default_context(cafile=first["SSL_CERT_FILE"]).cert_store_stats()["x509_ca"] > 20,
           "the public authorities are gone")
    same(evaluated(site, **first, **home), first, "the second run gives")
    both = pathlib.Path(evaluated(other, "s3", **first)["SSL_CERT_FILE"]).read_bytes()
    expect(ours in both and own.read_bytes().strip() in both, "one cluster has pushed the other out of the bundle")
    site("env", "hub", SSL_CERT_FILE="/absent", says="SSL_CERT_FILE names no file")
    # A removed node could still sign for the old authority.
    site("cluster", "add-learner", "2=127.0.0.1:1")
    site("cluster", "remove", "2")
    eventually("the cluster had a new authority", lambda: site("access", "certificate").output.strip() != ours)
    renewed = pathlib.Path(evaluated(site, "hub", **first)["SSL_CERT_FILE"]).read_bytes()
    expect(ours not in renewed and site("access", "certificate").output in renewed, "the bundle has the old authority")

    token = first["HF_TOKEN"]
    expect(token.startswith("hf_hold") and token[3:].isalnum(), "llama.cpp would drop the token")
    site("access", "whoami", HOLDFAST_TOKEN=token, says="admin")
    (file := world.path("token")).write_text(token)
    same(evaluated(site, "hub", "--token-file", file)["HF_TOKEN"], token, "the token of the file is")
    expect(token[20:50] not in site("env", token, status=64).text, "an error repeats the token")
    same(Local(world)("env", status="failure").output, b"", "without a store, a shell would evaluate")


def test_a_node_answers_under_more_names(world):
    """The names are in the first certificate and in renewed ones. A name that no certificate can have is refused."""
    site = world.site()
    node, door = site.nodes[0], node_door(site)
    node.kill()
    node.start(world.program, arguments=["--certificate-names", "models.example,*.pool.example,192.0.2.7",
                                         "--certificate-milliseconds", "1000"])
    site("cluster", "status", "--wait", "ready")

    def serial(name):
        try:
            with (socket.create_connection(("127.0.0.1", int(node.endpoint.rsplit(":")[1])), 30) as plain,
                  door.tls.wrap_socket(plain, server_hostname=name) as connection):
                return connection.getpeercert()["serialNumber"]
        except ssl.SSLCertVerificationError:
            return None

    for name in ("models.example", "a.pool.example", "192.0.2.7", "localhost"):
        seen = set()
        eventually(f"two certificates had {name}", lambda name=name, seen=seen: len(
            (seen.add(serial(name)) or seen) - {None}) > 1)
    same(serial("other.example"), None, "under another name, the certificate is")
    for names in ("models.example:7001", "https://models.example", ",".join(f"n{each}" for each in range(17))):
        world("serve", "--data", world.path("unused"), "--certificate-names", names, status=64, says="certificateNames")


def test_a_caller_has_its_own_rights_at_every_node(world):
    """Writes and refusals count for the caller's token: at the leader, at a follower, and through a gateway."""
    site = world.site(3)
    token = new_token(site, "ci", "publisher", "--models", "team/*")
    gateway = Gateway(site, HOLDFAST_TOKEN=new_token(site, "door", "reader", "--models", "public/*"))
    doors = [node_door(site, node).acting(token) for node in site.nodes] + [gateway.acting("hf_hold" + token[5:])]
    for number, door in enumerate(doors):
        commit(door, f"team/m{number}")
        same(door.get(f"/team/m{number}/resolve/main/a.txt").body, b"a", "the file is")
        expect(commit(door, "other/m", None).status in (403, 404), "a token has pushed outside its grant")
    gateway.get("/team/m0/resolve/main/a.txt", status=404)
    events = trail(site)
    pushes = [each for each in events if each["action"] == "model.push" and each["kind"] == "change"]
    same([each["by"] for each in pushes], ["ci"] * 4, "the trail names")
    expect(all(each["address"].startswith("127.0.0.1:") for each in pushes), f"the addresses are lost: {pushes}")

    site("access", "token", "revoke", "ci")
    for door in doors:
        eventually("the token had ended", lambda door=door: door.get("/api/models", status=None).status == 401)
    blamed = [each for each in trail(site) if each["by"] == "door" and "team/m0" not in str(each)]
    same(blamed, [], "the gateway's token is blamed for")
    logs = "".join(each.log.read_text() for each in [gateway, *site.nodes])
    expect(token[20:50] not in logs, "a log has the token")

    local = Local(world)
    local.publish("other/m@1", content=FILES)
    door = Gateway(local, is_open=False).acting(new_token(local, "ci", "publisher", "--models", "team/*"))
    commit(door, "team/m")
    door.get("/other/m/resolve/main/config.json", status=404)
    same([each["by"] for each in trail(local) if each["subject"] == "team/m@1"], ["ci"], "the local trail names")


def test_s3_keys_work_wherever_their_token_does(world):
    """Keys outlive their node, a restart and a failover. They end with their token, and with a restore."""
    site, standby, place = world.site(), world.site(), world.folder()
    for name in ("team/m", "public/m"):
        site.publish(f"{name}@1", content=FILES)
    team = new_token(site, "team", "reader", "--models", "team/*")
    keys, widest = keys_of(site, team), keys_of(site, site.token)
    door = node_door(site)
    wide = Gateway(site, is_open=False)
    narrow = Gateway(site, "--anonymous", "public/*", is_open=False,
                     HOLDFAST_TOKEN=new_token(site, "door", "reader", "--models", "public/*"))
    for each in (door, wide):
        same(signed_get(each, keys, "team/m").body, b"{}", "the file is")
        signed_get(each, keys, "public/m", 404)
        signed_get(each, (keys[0], widest[1]), "team/m", 403)
    # Whoever has seen a signature can show it to a node with a token of their own.
    signed_get(narrow, widest, "public/m")
    signed_get(narrow, widest, "team/m", 404)
    signed_get(narrow, keys, "team/m", 403)
    signed_get(narrow, keys, "public/m")

    site.nodes[0].kill()
    site.start(site.nodes[0])
    site("cluster", "status", "--wait", "ready")
    same(keys_of(site, team), keys, "after a restart, the keys are")
    site.adopt(place)
    site.back_up()
    joined = site.join(world.path("joined"))
    follow(standby, site)
    for node in (joined, standby.nodes[0]):
        eventually(f"{node} had the secret unasked", (node.directory / "s3-secrets").exists)
    signed_get(node_door(site, joined), keys, "team/m")
    eventually("the standby had the models", lambda: len(standby.versions("--stale")) == 2)
    at_standby = node_door(standby)
    for node in site.nodes:
        node.kill()
    standby("site", "promote", "--force", "--accept-loss", "unknown")
    signed_get(at_standby, keys, "team/m")
    standby("access", "token", "revoke", "team")
    signed_get(at_standby, keys, "team/m", 403)

    restored = Site.restore(world, place)
    signed_get(node_door(restored), keys, "team/m", 403)
    signed_get(node_door(restored), keys_of(restored, restored.token), "team/m")


def test_a_gateway_reads_its_token_file_again(world):
    site, file = world.site(), world.path("token")
    file.write_text(new_token(site, "old"))
    door = Gateway(site, "--token-file", str(file), is_open=False).acting(site.token)
    file.write_text(new_token(site, "new"))
    site("access", "token", "revoke", "old")
    site.publish("team/m@1", content=FILES)
    path = "/team/m/resolve/main/config.json"
    eventually("the gateway had its new token", lambda: door.get(path, status=None).status == 200)
