"""Versions as images, with plain HTTP and with real clients."""

import base64
import hashlib
import io
import os
import random
import re
import struct
import tarfile

from harness.checks import expect, same
from harness.commands import new_token
from harness.doors import Gateway, node_door
from harness.fake_hub import FakeHub
from harness.folders import files_in, write_files
from harness.sites import Local, Site
from harness.small_models import gguf

FIXED = {"a/b/empty": b"", "a/é.json": b"{}", "d" * 120 + "/" + "f" * 200: b"long", "p" * 100: bytes(512),
         "a/large.bin": bytes(range(256)) * 4097}
OLLAMA = {"User-Agent": "ollama/0.24.0"}


def digest(data): return "sha256:" + hashlib.sha256(data).hexdigest()


def code(answer): return answer.json["errors"][0]["code"]


def unpacked(*layers):
    """The files of tar archives. Each must come behind its folder."""
    files = {}
    for layer in layers:
        folders = {""}
        with tarfile.open(fileobj=io.BytesIO(layer)) as archive:
            for member in archive:
                expect(os.path.dirname(member.name) in folders, f"{member.name} comes before its folder")
                if member.isdir():
                    folders.add(member.name)
                else:
                    files[member.name] = archive.extractfile(member).read()
    return files


def test_a_version_is_an_image_that_never_changes(world):
    """Layers unpack to the files and serve ranges. Tags page, and names ignore capitals."""
    store = Local(world)
    store.publish("Org/M@1", content=FIXED)
    store.publish("Org/M@2", content=FIXED | {"new": b"new"})
    store("model", "alias", "set", "Org/M", "prod", "1")
    for name in ("v2", "Twin", "TWIN"):
        store.publish(f"{name}@1", content={"x": name.encode()})
    store.publish("v2@2", content={"a/.wh.x": b"x"})
    door = Gateway(store)
    answer = door.get("/v2/org/m/manifests/prod")
    # People pin this digest. It must stay the same in every release.
    pinned = "sha256:53b8f2d3e92c2222948bcb7519edb0824035f6ac189aa4b196b02a8ab0e2aab5"
    same({digest(answer.body), answer.headers["Docker-Content-Digest"]}, {pinned}, "the digest of the image")
    layers, dice = [], random.Random(1)
    for layer in answer.json["layers"]:
        path = f"/v2/org/m/blobs/{layer['digest']}"
        layers.append(door.get(path).body)
        same((digest(layers[-1]), len(layers[-1])), (layer["digest"], layer["size"]), "a layer")
        for start in [0, layer["size"] - 1, *(dice.randrange(layer["size"]) for _ in range(10))]:
            part = door.get(path, {"Range": f"bytes={start}-{start + 2000}"}, 206).body
            expect(part == layers[-1][start:start + 2001], f"the range at {start} differs")
    same(unpacked(*layers), FIXED, "the files of the image")
    config = door.get(f"/v2/org/m/blobs/{answer.json['config']['digest']}").json
    same(config["rootfs"]["diff_ids"], list(map(digest, layers)), "the layers in the configuration")
    same(door.get("/v2/org/m/manifests/latest").json["layers"][0], answer.json["layers"][0], "the shared layer")

    first = door.get("/v2/org/m/tags/list?n=3")
    rest = door.get(re.fullmatch(r'<(.*)>; rel="next"', first.headers["Link"])[1])
    same((first.json["tags"], rest.json["tags"], rest.headers["Link"]), (["1", "2", "latest"], ["prod"], None), "tags")
    same(door.get("/v2/_catalog").json, {"repositories": ["org/m", "twin", "v2"]}, "the repositories")
    door.get("/v2/Twin/manifests/1")
    door.get("/v2/library/v2/manifests/1")
    for path, status, wanted in [
            ("twin/manifests/1", 409, "NAME_INVALID"), ("none/manifests/1", 404, "NAME_UNKNOWN"),
            ("a/b/c/tags/list", 404, "NAME_UNKNOWN"), ("org/m/manifests/3", 404, "MANIFEST_UNKNOWN"),
            (f"org/m/manifests/{digest(layers[0])}", 404, "MANIFEST_UNKNOWN"),
            (f"v2/blobs/{digest(layers[0])}", 404, "BLOB_UNKNOWN"), (f"v2/manifests/{pinned}", 404, "MANIFEST_UNKNOWN"),
            ("org/m/blobs/sha256:%22", 400, "DIGEST_INVALID"),
            ("org/m/tags/list?n=-1", 400, "PAGINATION_NUMBER_INVALID"),
            (f"org/m/referrers/{pinned}", 404, "UNSUPPORTED"), ("v2/manifests/2", 422, "UNSUPPORTED")]:
        same(code(door.get(f"/v2/{path}", status=status)), wanted, path)
    expect(b"only for pulling" in door.request("POST", "/v2/org/m/blobs/uploads/", status=405).body, "a push")

    door.kill()
    same(Gateway(store).get(f"/v2/org/m/manifests/{pinned}").body, answer.body, "the image at a new gateway")


def test_the_cluster_keeps_the_digests_of_an_image(world):
    """After one request for the manifest, neither a new gateway nor a restarted node reads weights for a HEAD."""
    site = world.site()
    node, weights = site.nodes[0], os.urandom(3_000_000)
    site.publish("org/m@1", content={"w.bin": weights, "config.json": b"{}"})
    site.publish("org/m@2", content={"w.bin": weights, "config.json": b"{ }"})
    token = new_token(site, "reader")
    manifest = Gateway(site, HOLDFAST_TOKEN=token).get("/v2/org/m/manifests/1")
    pinned, layer = digest(manifest.body), max(manifest.json["layers"], key=lambda layer: layer["size"])

    # Without the weights on disk, whoever reads them fails.
    node.kill()
    chunks = [path for path, data in files_in(node.directory).items() if weights[1_000_000:1_000_064] in data]
    expect(chunks, "no file of the node has the weights")
    for path in chunks:
        (node.directory / path).unlink()
    site.start(node)
    site.status()
    for door in (Gateway(site, HOLDFAST_TOKEN=token), node_door(site).acting(token)):
        for route, wanted, size in [(f"blobs/{layer['digest']}", layer["digest"], layer["size"]),
                                    *((f"manifests/{word}", pinned, len(manifest.body)) for word in (pinned, "1"))]:
            head = door.request("HEAD", f"/v2/org/m/{route}").headers
            same((head["Docker-Content-Digest"], int(head["Content-Length"])), (wanted, size), route)
        door.request("HEAD", f"/v2/org/m/blobs/{digest(b'none')}", status=404)
    expect(layer in door.get("/v2/org/m/manifests/2").json["layers"], "another version has another layer for the file")


def test_every_node_gives_the_same_image_to_those_who_may_read_it(world):
    """skopeo and crane pull, also by digest where no tag was asked for. A digest gives no right."""
    site = world.site(members=1)
    content = site.publish("team/m@1", content=FIXED | {"w.bin": os.urandom(5_000_000)})
    site.publish("team/m@2", content={"x": b"2"})
    site.publish("secret/m@1", content={"x": b"secret"})
    owner, token = node_door(site), new_token(site, "ci", "reader", "--models", "team/*")
    node, copy = owner.acting(token), world.path("copy")
    node.run("conda/skopeo", "--insecure-policy", "copy", "--src-creds", f"ci:{token}",
             f"docker://{node.host}/team/m:1", f"dir:{copy}")
    pinned, gateway = digest((copy / "manifest.json").read_bytes()), Gateway(site)
    same(unpacked(gateway.run("conda/crane", "export", f"{gateway.host}/team/m@{pinned}", "-").output), content,
         "what crane exported")
    gateway.run("conda/crane", "pull", f"{gateway.host}/team/m:1", world.path("image"))
    largest = max(files_in(copy).values(), key=len)
    expect(Gateway(site).get(f"/v2/team/m/blobs/{digest(largest)}").body == largest, "a new gateway has another layer")

    same(owner.acting(None).get("/v2/", status=401).headers["WWW-Authenticate"], 'Basic realm="holdfast"', "no token")
    basic = {"Authorization": "Basic " + base64.b64encode(f"any:{token}".encode()).decode()}
    blob = owner.get("/v2/secret/m/manifests/1").json["layers"][0]["digest"]
    for route in ("manifests/1", "tags/list", f"blobs/{blob}"):
        hidden, missing = (node.get(f"/v2/{name}/{route}", basic, 404).body for name in ("secret/m", "team/n"))
        same(hidden.replace(b"secret/m", b"team/n"), missing, "the answer for a hidden model")
    node.get(f"/v2/team/m/blobs/{blob}", basic, 404)
    same(node.get("/v2/_catalog", basic).json, {"repositories": ["team/m"]}, "the repositories of a limited token")
    site.delete("team/m@1")
    node.get(f"/v2/team/m/manifests/{pinned}", basic, 404)
    node.get(f"/v2/team/m/blobs/{digest(largest)}", basic, 404)


def test_ollama_pulls_a_gguf_model(world):
    """It gets the usual quantisation or the one in its tag, and a clear refusal where there is no GGUF file."""
    store = Local(world)
    content = store.publish("tiny@1", content={
        "t-Q4_K_M.gguf": gguf(64), "t.Q8_0.gguf": gguf(), "template": b"{{ .Prompt }}!", "README.md": b"text"})
    store.publish("org/plain@1", content={"x": b"x"})
    door = Gateway(store)
    layers = door.get("/v2/tiny/manifests/q8_0", OLLAMA).json["layers"]
    same([(layer["mediaType"].rpartition(".")[2], layer["digest"]) for layer in layers],
         [("model", digest(content["t.Q8_0.gguf"])), ("template", digest(content["template"]))], "the layers")
    door.get("/v2/tiny/manifests/Q2_K", OLLAMA, 404)

    server = door.begin("conda/ollama", "serve", OLLAMA_HOST="127.0.0.1:0")
    lines = (re.search(r"Listening on (\S+) ", line.decode()) for line in server.process.stderr)
    host = next(filter(None, lines))[1]
    door.run("conda/ollama", "pull", "--insecure", f"{door.host}/library/tiny:1", says="success", OLLAMA_HOST=host)
    blobs = files_in(door.home / ".ollama/models/blobs").values()
    expect(content["t-Q4_K_M.gguf"] in blobs, "ollama has not got the usual quantisation")
    own = digest(door.get("/v2/tiny/manifests/q8_0", OLLAMA).body).replace(":", "-")
    door.run("conda/ollama", "pull", "--insecure", f"{door.host}/library/tiny:{own}", says="success", OLLAMA_HOST=host)
    door.run("conda/ollama", "pull", "--insecure", f"{door.host}/org/plain", status=1, says="GGUF", OLLAMA_HOST=host)
    server.process.terminate()


def test_ollama_gets_only_models_and_finds_long_quantisations(world):
    """An importance matrix or an adapter is never the model, however small it is. A tag may have several words."""
    def other(kind):
        key, value = (struct.pack("<Q", len(text)) + text for text in (b"general.type", kind))
        head = b"GGUF" + struct.pack("<IQQ", 3, 0, 1) + key + struct.pack("<I", 8) + value
        return head + bytes(-len(head) % 32)

    store = Local(world)
    content = {
        "m-Q8_0.gguf": gguf(), "m-imatrix.gguf": other(b"imatrix"), "lora-Q4_K_M.gguf": other(b"adapter"),
        "m-UD-Q4_K_XL.gguf": gguf(64), "m-Q4_K_XL.gguf": gguf(64), "m-IQ3_S-imat.gguf": gguf(64),
        "m-Q8_0-imat.gguf": gguf(64), "m-v2-Q4_K_M-imat.gguf": gguf(64), "m-f16-q4_k.gguf": gguf(64),
        "m-Q4_0-00001-of-00002-imat.gguf": gguf(64), "m-Q6_K-00001-of-00002.gguf": gguf(64),
        "m-UD-Q6_K.gguf": gguf(64)}
    store("model", "push", "org/m@1", write_files(world.path("model"), content), "--allow-incomplete")
    store.publish("org/matrix@1", content={"m.gguf": other(b"imatrix")})
    door = Gateway(store)
    for tag, name in [("UD-Q4_K_XL", "UD-Q4_K_XL"), ("ud-q4_k_xl", "UD-Q4_K_XL"),
                      ("Q4_K_XL", "Q4_K_XL"), ("IQ3_S", "IQ3_S-imat"), ("Q8_0", "Q8_0"),
                      ("Q4_K_M", "v2-Q4_K_M-imat")]:
        layers = door.get(f"/v2/org/m/manifests/{tag}", OLLAMA).json["layers"]
        same([layer["digest"] for layer in layers], [digest(content[f"m-{name}.gguf"])], f"the layers of {tag}")
        expect(door.get(f"/v2/org/m/blobs/{layers[0]['digest']}").body == content[f"m-{name}.gguf"], "other bytes")
    for tag in ("imatrix", "lora-Q4_K_M", "UD-Q8_0", "v2", "IQ3", "F16", "Q4_0", "Q6_K"):
        door.get(f"/v2/org/m/manifests/{tag}", OLLAMA, 404)
    door.get("/v2/org/matrix/manifests/latest", OLLAMA, 422)


def test_ollama_is_told_the_choices_where_several_files_fit(world):
    """Each choice has a tag, also in a version that is not the latest."""
    store = Local(world)
    cases = [("1", "m-Q4_K_M-imat.gguf", "m-IQ1_S-imat.gguf"), ("2", "m-Q8_0.gguf", "draft/m-Q4_K_M.gguf"),
             ("Q8_0", "m-Q8_0.gguf", "m-draft-Q8_0.gguf")]
    contents = [{main: gguf(64), other: gguf()} for _, main, other in cases]
    for version, content in enumerate(contents, 1):
        store.publish(f"org/m@{version}", content=content)
    door = Gateway(store)
    for (tag, _, _), content in zip(cases, contents, strict=True):
        refusal = door.get(f"/v2/org/m/manifests/{tag}", OLLAMA, 409).json["errors"][0]["message"]
        choices = re.findall(r"for (\S+), (sha256-\w+)", refusal)
        same({path: door.get(f"/v2/org/m/manifests/{own}", OLLAMA).json["layers"][0]["digest"]
              for path, own in choices},
             {path: digest(data) for path, data in content.items()}, f"the choices for {tag}")


def test_ollama_gets_no_substitute_for_a_split_file_or_a_projector(world):
    store = Local(world)
    split = {name: gguf() for name in ("m-Q8_0-00001-of-00002.gguf", "m-Q8_0-00002-of-00002.gguf", "m-Q2_K.gguf")}
    store("model", "push", "org/split@1", write_files(world.path("split"), split), "--allow-incomplete")
    content = {"b-Q8_0.gguf": gguf(), "c-Q2_K.gguf": gguf(64), "mmproj-a-F16.gguf": gguf(96),
               "mmproj-b-F16.gguf": gguf(128), "mmproj-b-F32.gguf": gguf(160)}
    store.publish("org/m@1", content=content)
    door = Gateway(store)
    door.get("/v2/org/split/manifests/latest", OLLAMA, 409)
    door.get("/v2/org/split/manifests/Q2_K", OLLAMA)
    door.get("/v2/org/m/manifests/Q2_K", OLLAMA, 409)
    same([layer["digest"] for layer in door.get("/v2/org/m/manifests/Q8_0", OLLAMA).json["layers"]],
         [digest(content[name]) for name in ("b-Q8_0.gguf", "mmproj-b-F16.gguf")], "the layers are")


def test_ollama_takes_no_tag_of_the_upstream_for_the_ending_of_a_file(world):
    hub, store = FakeHub(world), Local(world)
    hub.tags["org/m", "v2"] = hub.commit("org/m", {"m-v2.gguf": (tagged := gguf())})
    hub.commit("org/m", {"m-v2.gguf": gguf(64)})
    for source in ("org/m@v2", "org/m"):
        store("model", "import", f"hf://{source}", "--upstream", hub.url)
    layers = Gateway(store).get("/v2/org/m/manifests/v2", OLLAMA).json["layers"]
    same([layer["digest"] for layer in layers], [digest(tagged)], "the layers are")


def test_head_finds_a_blob_whose_digest_was_computed_after_a_search(world):
    site = world.site()
    site.publish("team/m@1")
    door = node_door(site)
    door.request("HEAD", "/v2/team/m/blobs/sha256:" + "0" * 64, status=404)
    door.request("HEAD", f"/v2/team/m/blobs/{door.get('/v2/team/m/manifests/1').json['layers'][0]['digest']}")


def test_a_lost_version_hides_no_other_image(world):
    site, place = world.site(), world.folder()
    files = site.publish("team/m@1")
    site.publish("team/m@2")
    site.adopt(place)
    site.back_up("--exclude", "*")
    restored = Site.restore(world, place)
    restored.publish("team/m@1", content=files)
    door = node_door(restored)
    layers = door.get("/v2/team/m/manifests/1").json["layers"]
    same(unpacked(*(door.get(f"/v2/team/m/blobs/{each['digest']}").body for each in layers)), files, "the image has")
