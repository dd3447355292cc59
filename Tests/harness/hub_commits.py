"""Uploads and commits to the Hub API, by plain HTTP."""

import base64
import hashlib
import json

from .checks import same


def sha(data): return hashlib.sha256(data).hexdigest()


def inline(path, data): return "file", {"path": path, "encoding": "base64", "content": base64.b64encode(data).decode()}


def by_hash(path, data): return "lfsFile", {"path": path, "algo": "sha256", "oid": sha(data), "size": len(data)}


def body_of(*changes, **header):
    lines = [("header", {"summary": "a commit"} | header), *changes]
    return "".join(json.dumps({"key": key, "value": value}) + "\n" for key, value in lines).encode()


def commit(door, name, *changes, branch="main", status=200, **header):
    return door.request("POST", f"/api/models/{name}/commit/{branch}", body_of(*changes, **header), status=status)


def slow_commit(door, name, meanwhile, change, branch="main"):
    """Calls `meanwhile` when the server has looked at the branch, and asks for the body. Returns the status."""
    body, go_on = body_of(change), b"HTTP/1.1 100 Continue\r\n\r\n"
    with door.socket() as connection, connection.makefile("rb") as answer:
        connection.sendall(
            f"POST /api/models/{name}/commit/{branch} HTTP/1.1\r\nHost: {door.host}\r\nExpect: 100-continue\r\n"
            f"Authorization: Bearer {door.token}\r\nContent-Length: {len(body)}\r\n\r\n".encode())
        same(answer.read(len(go_on)), go_on, "the first answer is")
        meanwhile()
        connection.sendall(body)
        return int(answer.readline().split()[1])


def address(door, name, data, status=200):
    """Where Git LFS sends these bytes. None if the server has them."""
    asked = {"operation": "upload", "objects": [{"oid": sha(data), "size": len(data)}]}
    answer = door.request("POST", f"/{name}.git/info/lfs/objects/batch", asked, status=status)
    actions = status == 200 and answer.json["objects"][0].get("actions")
    return actions["upload"]["href"].removeprefix(door.url) if actions else None
