"""Commits, branches and tags of Hub clients, by Git LFS and by Xet."""

import hashlib
import os
import struct
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from harness.checks import expect, same
from harness.commands import new_token
from harness.doors import Gateway, node_door
from harness.folders import files_in
from harness.hub_commits import address, by_hash, commit, inline, sha
from harness.small_models import folder, numbers, safetensors
from harness.waits import eventually


def paths(door, name, revision="main"):
    return sorted(file["rfilename"] for file in door.get(f"/api/models/{name}/revision/{revision}").json["siblings"])


def spooled(process):
    """The bytes in the spool files of a process. They have no names."""
    total = 0
    for link in Path(f"/proc/{process.pid}/fd").iterdir():
        try:
            total += link.stat().st_size if "/upload-" in os.readlink(link) else 0
        except FileNotFoundError:
            continue  # It was closed meanwhile.
    return total


def test_real_clients_upload_what_the_command_line_pushes(world):
    """Each client, by Xet and by Git LFS, at a node and at a gateway. The spool is empty afterwards."""
    site = world.site()
    token, gateway = new_token(site, "ci", "publisher", "--models", "team/*"), Gateway(site)
    # hf-xet stores these in all three ways: plain, as LZ4, and as LZ4 of byte planes.
    files = {"model.safetensors": safetensors({"a": (300, 1024), "b": (3,)}, numbers), "noise.bin": os.urandom(200_001),
             "README.md": b"---\nlicense: mit\n---\n" + b"Words. " * 999, "zeros/é 1.bin": bytes(900_003), "empty": b"",
             ".gitignore": b"*.log\n!keep.log\n/secret/\n", "zeros/keep.log": b"kept"}
    site.publish("pushed@1", content=files)
    source = folder(world, files | {"zeros/run.log": b"noise", "secret/key": b"key"})
    script = """
        import sys
        from huggingface_hub import CommitOperationAdd as Add, CommitOperationCopy as Copy, HfApi
        from huggingface_hub import CommitOperationDelete as Delete
        api, (name, source) = HfApi(), sys.argv[1:]
        api.create_repo(name)
        first = api.upload_folder(repo_id=name, folder_path=source, delete_patterns="*.old").oid
        changes = [Delete("zeros/"), Delete("empty"), Copy("noise.bin", "copy.bin"), Add("new.bin", b"new" * 9999)]
        api.create_commit(name, changes, commit_message="second", parent_commit=first)
        api.create_commit(name, [Copy("zeros/keep.log", "back", src_revision=first)], commit_message="third")
        api.create_branch(name, branch="dev", revision=first)
        api.upload_file(repo_id=name, path_or_fileobj=b"dev", path_in_repo="dev.txt", revision="dev")
        api.create_tag(name, tag="v1", revision=first)
        print(*sorted(api.list_repo_files(name)))
    """
    cases = [("hub2", node_door(site), None), ("hub1", gateway, None), ("hub036", node_door(site), None),
             ("hub2", gateway, "1")]
    for number, (clients, door, without_xet) in enumerate(cases):
        name = f"team/m{number}"
        door.acting(token).python(
            clients, script, name, source, HF_HUB_DISABLE_XET=without_xet,
            says=".gitignore README.md back copy.bin model.safetensors new.bin noise.bin")
        versions = site.versions()
        same([versions[f"{name}@1"]["root"], site.json("model", "show", f"{name}@v1")["root"]],
             [versions["pushed@1"]["root"]] * 2, f"the roots from {clients}")
        same(versions[f"{name}@4"]["aliases"], ["dev"], "the aliases of the commit to dev")
    for process in (gateway.process, site.nodes[0].process):
        eventually("the spool was empty", lambda process=process: spooled(process) == 0)
    trail = site("audit", "--by", "ci", "--json").output.decode()
    expect(all(f"team/m{number}@1" in trail for number in range(4)), f"the audit trail lacks uploads: {trail}")

    # The second call changes nothing. The branch is new.
    for _ in range(2):
        gateway.acting(site.token).run("hub2/hf", "upload", "new/m", source, "--revision", "dev")
    same([(name, row["aliases"]) for name, row in site.versions().items() if name.startswith("new/")],
         [("new/m@1", ["dev"])], "the versions after two uploads")


def test_a_follower_gets_no_part_of_an_upload_that_the_client_splits(world):
    site, names = world.site(), [f"{number}.txt" for number in range(400)]
    old, new = ({path: f"{age} {path}".encode() for path in names} for age in ("old", "new"))
    site.publish("org/big@1", content=old)

    def followed():
        site("model", "follow", "org/big", directory := world.path("followed"), "--once")
        return files_in(directory / "current")

    node_door(site).run("hub2/hf", "upload", "org/big", folder(world, new), ".")
    *earlier, last = site.versions()
    expect(len(earlier) > 1, "the client has made only one commit, so this test shows nothing")
    expect(site.pull("org/big") == new and followed() == old, "the follower has taken a commit of the upload")
    site("model", "alias", "set", "org/big", "latest", last.split("@")[1])
    expect(followed() == new, "the follower lacks the upload")


def test_commits_at_once_keep_each_others_files(world):
    """Through a node and a gateway, to `main` without an alias and to a branch."""
    site = world.site()
    doors = [node_door(site), Gateway(site).acting(site.token)]

    def together(branch, prefix, **header):
        def one(number):
            change = inline(f"{prefix}{number}", b"%d" % number)
            return commit(doors[number % 2], "org/m", change, branch=branch, status=None, **header).status
        with ThreadPoolExecutor(6) as threads:
            return sorted(threads.map(one, range(6)))

    same(together("main", "a"), [200] * 6, "the answers")
    first = [f"a{number}" for number in range(6)]
    same((paths(doors[0], "org/m"), len(site.versions())), (first, 6), "the files and the versions")
    doors[0].request("POST", "/api/models/org/m/branch/dev", {})
    same(together("dev", "b"), [200] * 6, "the answers")
    same(paths(doors[1], "org/m", "dev"), first + [f"b{number}" for number in range(6)], "the files of dev")
    same((paths(doors[1], "org/m"), len(site.versions())), (first, 12), "the files of main, and the versions")
    parent = doors[0].get("/api/models/org/m").json["sha"]
    same(together("main", "c", parentCommit=parent), [200] + [412] * 5, "the answers to commits with one parent")
    same((len(paths(doors[0], "org/m")), len(site.versions())), (7, 13), "the files and the versions")
    same(site.json("model", "uploads", "list")["uploads"], [], "the open uploads")


def test_branches_tags_and_repositories_are_refs_and_models(world):
    """Also: a repeated commit makes no version, and a push by the command line shows on `main`."""
    site = world.site()
    door, api = node_door(site), "/api/models/org/m"
    made = {"organization": "org", "name": "m"}
    door.request("POST", "/api/repos/create", made | {"type": "dataset"}, status=400)
    door.request("POST", "/api/repos/create", made)
    same(door.request("POST", "/api/repos/create", made, status=409).json["url"], f"{door.url}/org/m", "the address")
    door.request("POST", f"{api}/branch/early", {})
    first = commit(door, "org/m", inline("a", b"1"), inline("d/b", b"2"), summary="é" * 600).json["commitOid"]
    for _ in range(2):
        commit(door, "org/m", ("deletedFolder", {"path": "d/"}), inline("d/c", b"3"), parentCommit=first)
    same((paths(door, "org/m"), len(site.versions())), (["a", "d/c"], 2), "the files and the versions")
    site.publish("org/m", content={"pushed": b"4"})
    same(paths(door, "org/m"), ["pushed"], "the files after a push")

    # Neither a tag with a high number nor another branch changes main.
    door.request("POST", f"{api}/tag/{first}", {"tag": "70"})
    commit(door, "org/m", inline("e", b"5"), branch="early")
    same((paths(door, "org/m"), paths(door, "org/m", "early")), (["pushed"], ["e"]), "the files of the branches")
    door.request("POST", f"{api}/tag/1", {"tag": "v1"})
    door.request("POST", f"{api}/branch/dev", {"startingPoint": "v1"})
    for method, path, body, status in [
            ("POST", "tag/main", {"tag": "v1"}, 409), ("POST", "tag/main", {"tag": "dev"}, 400),
            ("POST", "branch/v1", {}, 400),
            ("POST", "tag/none", {"tag": "v2"}, 404), ("POST", "branch/dev", {}, 409),
            ("POST", "branch/a%2Fb", {}, 400), ("DELETE", "branch/main", None, 400),
            ("DELETE", "branch/none", None, 404), ("DELETE", "tag/dev", None, 404), ("DELETE", "tag/3", None, 409),
            ("DELETE", "tag/v1", None, 200), ("POST", "tag/main", {"tag": "v1"}, 200),
            ("POST", "tag/dev", {"tag": "v1"}, 409), ("DELETE", "tag/v1", None, 200),
            ("POST", "tag/dev", {"tag": "v1"}, 200), ("DELETE", "branch/early", None, 200)]:
        door.request(method, f"{api}/{path}", body, status=status)
    for branch, status in [("none", 404), ("early", 404), ("v1", 400), ("latest", 400), ("main?create_pr=1", 400)]:
        commit(door, "org/m", inline("x", b"x"), branch=branch, status=status)

    def model(name):
        return {key.split("@")[1]: (row["root"], row["aliases"]) for key, row in site.versions().items()
                if row["name"] == name}
    before, refs = model("org/m"), door.get(f"{api}/refs").json
    site.publish("org/taken@1")
    door.request("POST", "/api/repos/move", {"fromRepo": "org/m", "toRepo": "org/taken"}, status=409)
    for old, new in [("org/m", "org/n"), ("org/n", "org/m")]:
        with ThreadPoolExecutor(2) as pool:
            moves = [pool.submit(door.request, "POST", "/api/repos/move", {"fromRepo": old, "toRepo": new}, status=None)
                     for _ in range(2)]
        same(sorted(move.result().status for move in moves), [200, 404], "two equal moves have got")
        same((model(old), model(new)), ({}, before), "the models after a move")
        same(door.get(f"/api/models/{new}/refs").json, refs, "the refs after a move")
    door.request("DELETE", "/api/repos/delete", made)
    again = door.request("DELETE", "/api/repos/delete", made, status=404)
    same(again.headers["X-Error-Code"], "RepoNotFound", "the code")
    commit(door, "org/m", inline("again", b"6"))
    same(paths(door, "org/m"), ["again"], "the files of the model that was made again")


def test_bad_uploads_are_refused_and_leave_nothing(world):
    """Wrong hashes, sizes and paths, cut bodies, missing rights, and hashes of other people's files."""
    site = world.site()
    gateway, data, hidden = Gateway(site), os.urandom(3 << 20), os.urandom(999)
    site.publish("secret/m@1", content={"w.bin": hidden})
    door, other = (gateway.acting(new_token(site, name, "publisher", "--models", "team/*")) for name in ("ci", "other"))
    commit(gateway, "team/m", inline("a", b"1"), status=401)
    commit(gateway.acting(new_token(site, "reader")), "team/m", inline("a", b"1"), status=403)
    for name in ("secret/m", "secret/none"):
        address(door, name, hidden, status=403)
        door.request("DELETE", "/api/repos/delete", {"name": name}, status=404)
    expect(address(door, "team/m", hidden), "the gateway has said that it has a hidden file")
    commit(door, "team/m", by_hash("w.bin", hidden), status=400)

    href = address(door, "team/m", data)
    gateway.request("PUT", href, data[::-1], status=400)
    gateway.request("PUT", href, b"short", status=400)
    gateway.request("PUT", f"/api/lfs/{'0' * 32}/{sha(data)}", b"", status=401)
    with gateway.socket() as cut:
        cut.sendall(f"PUT {href} HTTP/1.1\r\nHost: {gateway.host}\r\nContent-Length: {len(data)}\r\n\r\n".encode())
        cut.sendall(data[:-1])
        eventually("the first bytes were spooled", lambda: spooled(gateway.process) > 0)
    eventually("the cut upload was gone", lambda: spooled(gateway.process) == 0)
    commit(door, "team/m", by_hash("w.bin", data), status=400)
    gateway.request("PUT", href, data)
    commit(other, "team/m", by_hash("w.bin", data), status=400)
    commit(door, "team/n", by_hash("w.bin", data), status=400)
    commit(door, "team/m", ("lfsFile", {"path": "w.bin", "oid": sha(data), "size": 5}), status=400)
    for path in ("../a", "/a", "a//b", "a/./b", "", "a\0", "x" * 256, ".holdfast-pull"):
        commit(door, "team/m", inline(path, b"1"), status=400)
    commit(door, "team/m", inline("a", b"1"), inline("a/b", b"1"), status=400)
    commit(door, "team/m", inline("broken.safetensors", b"no tensors here"), status=400)
    commit(door, "team/m", ("deletedFile", {"path": "none"}), inline("a", b"1"), status=404)
    for body in (b"", b"[" * 99, b'{"key":"file","value":{"path":"a","content":""}}'):
        door.request("POST", "/api/models/team/m/commit/main", body, status=400)

    # A shard says which SHA-256 its file has, and may lie.
    session = door.get("/api/models/team/m/xet-write-token/main").json
    xet, cas, name = gateway.acting(session["accessToken"]), session["casUrl"].removeprefix(door.url), "11" * 32

    def shard(claimed, end=1):
        printed = struct.pack("<4Q", *struct.unpack(">4Q", hashlib.sha256(claimed).digest()))
        records = [(b"HFRepoMetaData", 2, 0, 0, 0), (b"", 1 << 30, 1, 0, 0), (bytes.fromhex(name), 0, 5, 0, end),
                   (printed, 0, 0, 0, 0), (b"\xff" * 32, 0, 0, 0, 0)]
        return b"".join(struct.pack("<32s4I", *record) for record in records)
    for scheme, text, status in [(0, b"hell", 400), (1, b"hello", 400), (0, b"hello", 200)]:
        xorb = bytes([0, 5, 0, 0, scheme, 5, 0, 0]) + text
        xet.request("POST", f"{cas}/v1/xorbs/default/{name}", xorb, status=status)
    door.request("POST", f"{cas}/v1/shards", shard(b"hello"), status=401)
    for body, status in [(shard(b"hello", end=2), 400), (shard(b"hello")[:-1], 400), (shard(b"other"), 200)]:
        xet.request("POST", f"{cas}/v1/shards", body, status=status)
    commit(door, "team/m", by_hash("x.bin", b"other"), status=400)
    same(list(site.versions()), ["secret/m@1"], "the versions")
    same(site.json("model", "uploads", "list")["uploads"], [], "the open uploads")
    xet.request("POST", f"{cas}/v1/shards", shard(b"hello"))
    commit(door, "team/m", by_hash("x.bin", b"hello"), by_hash("w.bin", data))
    same(site.pull("team/m@1"), {"x.bin": b"hello", "w.bin": data}, "the files")
    same(address(door, "team/m", data), None, "the address for a file that the model has")

    def preupload(size, status):
        asked = {"files": [{"path": "big", "size": size}]}
        door.request("POST", "/api/models/team/m/preupload/main", asked, status=status)
    disk = os.statvfs(gateway.directory)
    preupload(min(disk.f_bavail * disk.f_frsize, 1 << 40), 507)
    site("access", "quota", "set", "team/*", "10MB")
    preupload(11_000_000, 413)
    href = address(door, "team/m", b"late")
    site("access", "token", "revoke", "ci")
    gateway.request("PUT", href, b"late", status=401)
