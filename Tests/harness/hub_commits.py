"""Uploads and commits to the Hub API, by plain HTTP."""

import base64
import hashlib
import json


def sha(data): return hashlib.sha256(data).hexdigest()


def inline(path, data): return "file", {"path": path, "encoding": "base64", "content": base64.b64encode(data).decode()}


def by_hash(path, data): return "lfsFile", {"path": path, "algo": "sha256", "oid": sha(data), "size": len(data)}


def commit(door, name, *changes, branch="main", status=200, **header):
    lines = [("header", {"summary": "a commit"} | header), *changes]
    body = "".join(json.dumps({"key": key, "value": value}) + "\n" for key, value in lines)
    return door.request("POST", f"/api/models/{name}/commit/{branch}", body.encode(), status=status)


def slow_commit(door, name, meanwhile, change, branch="main"):
    """Calls `meanwhile` when the server has looked at the branch, and reads the body."""
    def body():
        yield json.dumps({"key": "header", "value": {"summary": "a commit"}}).encode() + b"\n"
        # No socket holds so much, and the server skips a blank line.
        yield b" " * (16 << 20) + b"\n"
        meanwhile()
        yield json.dumps({"key": change[0], "value": change[1]}).encode()
    return door.request("POST", f"/api/models/{name}/commit/{branch}", body(), status=None)


def address(door, name, data, status=200):
    """Where Git LFS sends these bytes. None if the server has them."""
    asked = {"operation": "upload", "objects": [{"oid": sha(data), "size": len(data)}]}
    answer = door.request("POST", f"/{name}.git/info/lfs/objects/batch", asked, status=status)
    actions = status == 200 and answer.json["objects"][0].get("actions")
    return actions["upload"]["href"].removeprefix(door.url) if actions else None
