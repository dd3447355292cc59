"""The bucket `models`, with plain HTTP and with real clients."""

import hashlib
import hmac
import json
import os
import re
import time
import urllib.parse
import xml.etree.ElementTree as xml

from harness.checks import expect, in_full, same
from harness.commands import new_token
from harness.doors import Gateway, node_door
from harness.folders import files_in
from harness.sites import Local
from harness.small_models import folder, safetensors

ODD = {"a b+c%20&<d>.txt": b"odd", "a-b": b"1", "a/b": b"2", "a/c/d": b"3", "empty": b"", "é/\u0301ü=@.json": b"{}"}


def quote(text, safe=""): return urllib.parse.quote(text, safe=safe)


def code(answer): return xml.fromstring(answer.body).findtext("Code")


def listing(door, **query):
    """The keys and common prefixes of all pages, each page in order."""
    found = []
    while True:
        page = xml.fromstring(door.get("/models?" + urllib.parse.urlencode(query)).body)
        texts = [each.text for each in page.findall("{*}Contents/{*}Key") + page.findall("{*}CommonPrefixes/{*}Prefix")]
        expect(len(texts) <= int(query.get("max-keys", 1000)), f"a page is too long: {texts}")
        found += sorted(texts, key=urllib.parse.unquote_to_bytes)
        if page.findtext("{*}IsTruncated") == "false":
            return found
        if "list-type" in query:
            query["continuation-token"] = page.findtext("{*}NextContinuationToken")
        else:
            query["marker"] = page.findtext("{*}NextMarker")


def latest_folder(door, name):
    """The `NAME@VERSION/` that S3 names in place of `latest`, or None."""
    found = re.search(r"Name its version: ([^<]+)", door.get(f"/models/{name}@latest/x", status=404).body.decode())
    return found and found[1]


def sign(door, path, age=0, life=None, secret=None, access=None):
    """The path and the headers of a signed GET. With `life`, the path is a signed link."""
    access = access or door.environment["AWS_ACCESS_KEY_ID"]
    secret = secret or door.environment["AWS_SECRET_ACCESS_KEY"]
    stamp = time.strftime("%Y%m%dT%H%M%SZ", time.gmtime(time.time() - age))
    scope, algorithm = f"{stamp[:8]}/eu-west-1/s3/aws4_request", "AWS4-HMAC-SHA256"
    query = "" if life is None else (f"X-Amz-Algorithm={algorithm}&X-Amz-Credential={quote(f'{access}/{scope}')}"
                                     f"&X-Amz-Date={stamp}&X-Amz-Expires={life}&X-Amz-SignedHeaders=host")
    request = f"GET\n{quote(path, '/')}\n{query}\nhost:{door.host}\n\nhost\nUNSIGNED-PAYLOAD"
    key = f"AWS4{secret}".encode()
    for part in [*scope.split("/"), f"{algorithm}\n{stamp}\n{scope}\n{hashlib.sha256(request.encode()).hexdigest()}"]:
        key = hmac.digest(key, part.encode(), "sha256")
    if query:
        return f"{path}?{query}&X-Amz-Signature={key.hex()}", {"Authorization": None}
    return path, {"X-Amz-Date": stamp, "X-Amz-Content-SHA256": "UNSIGNED-PAYLOAD", "Authorization":
                  f"{algorithm} Credential={access}/{scope}, SignedHeaders=host, Signature={key.hex()}"}


def test_s3_lists_and_reads_as_s3_does(world):
    """Keys come in byte order with any prefix, delimiter and page size. Ranges and conditions hold.

    Only versions have keys, and a prefix that ends in a version means only that version.
    """
    store = Local(world)
    versions = {"m@1": ODD, "m@10": {"x": b"ten"}, "m/n@1": {"y": b"y"}, "m-n@1": {"z": b"z"},
                "o/n@v1": {"w": b"w"}}
    for version, content in versions.items():
        store.publish(version, content=content)
    store("model", "alias", "set", "m", "prod", "1")
    keys = [f"{version}/{path}" for version, content in versions.items() for path in content]
    door = Gateway(store)
    for prefix in ("", "m", "m/", "m@", "m@1", "m@1/", "m@1/a", "m@1/a/", "m@1/empty/"):
        start = "m@1/" if prefix == "m@1" else prefix
        for delimiter in ("", "/", "/a", "@"):
            def shown(key, prefix=prefix, delimiter=delimiter):
                rest = key[len(prefix):]
                return prefix + "".join(rest.partition(delimiter)[:2]) if delimiter else key
            wanted = sorted({shown(key) for key in keys if key.startswith(start)}, key=str.encode)
            for form in ({}, {"max-keys": 4}, {"list-type": 2, "max-keys": 3}):
                same(listing(door, prefix=prefix, delimiter=delimiter, **form), wanted, (prefix, delimiter, form))
    same(listing(door, prefix="m@1/", **{"list-type": 2, "start-after": "m@1/a/c/d", "encoding-type": "url"}),
         ["m@1/empty", quote("m@1/é/\u0301ü=@.json", "/@")], "the encoded keys behind a key")
    same(listing(door, **{"max-keys": 0}), [], "a page of no keys")
    same(listing(door, prefix="m@1/\x01]]>"), [], "the keys with a prefix that XML cannot hold")
    for prefix in ("m@2/", "m@2", "m@0", "o/n@v", "n@1/", "n@", "n", "m/n/", "no such@", "no such@1/"):
        same(code(door.get(f"/models?list-type=2&prefix={quote(prefix)}", status=404)), "NoSuchBucket", prefix)
    for word, version in (("prod", b"m@1/"), ("latest", b"m@10/")):
        for path in (f"/m@{word}/x", f"/m@{word}/a-b", f"?prefix=m@{word}", f"?prefix=m@{word}/a/"):
            expect(version in door.get(f"/models{path}", status=404).body, f"{path} does not name its version")
    for query in ("max-keys=-1", "max-keys=x", "encoding-type=x", "list-type=2&continuation-token=%21"):
        same(code(door.get(f"/models?{query}", status=400)), "InvalidArgument", query)

    for path, data in ODD.items():
        answer = door.get(f"/models/{quote(f'm@1/{path}', '/')}")
        same((answer.body, answer.headers["ETag"]), (data, f'"{hashlib.sha256(data).hexdigest()}"'), path)
    head = door.request("HEAD", "/models/m@10/x").headers
    tag, date = head["ETag"], head["Last-Modified"]
    past, future = "Sat, 01 Jan 2000 00:00:00 GMT", "Fri, 01 Jan 2100 00:00:00 GMT"
    for headers, status in [({"If-Match": tag}, 200), ({"If-Match": '"0"'}, 412), ({"If-None-Match": tag}, 304),
                            ({"If-Modified-Since": date}, 304), ({"If-Modified-Since": future}, 304),
                            ({"If-Modified-Since": past}, 200), ({"If-Modified-Since": "never"}, 200),
                            ({"If-Unmodified-Since": past}, 412), ({"If-Unmodified-Since": date}, 200),
                            ({"If-Unmodified-Since": past, "If-Match": tag}, 200),
                            ({"If-Modified-Since": date, "If-Match": '"0"'}, 412),
                            ({"If-Modified-Since": date, "If-None-Match": '"0"'}, 200)]:
        door.get("/models/m@10/x", headers, status)
    door.get("/models/m@10/x", {"If-Unmodified-Since": future, "Range": "bytes=1-"}, 206)
    same(door.get(f"{door.url}/models/m%4010/x", {"Range": "bytes=1-"}, 206).body, b"en", "a range by a whole URL")
    same(door.get("/models/m@10/x?partNumber=1", status=206).headers["Content-Range"], "bytes 0-2/3", "the only part")
    named = door.get("/models/m@10/x?response-content-disposition=attachment%0D%0AX-Other:%201").headers
    same((named["Content-Disposition"][:10], named["X-Other"]), ("attachment", None), "the headers that a link chose")
    same(code(door.get("/models/m@10/x", {"Range": "bytes=3-"}, 416)), "InvalidRange", "a range behind the end")
    for path in ("m", "m@1", "m@1/", "m@1/a", "m@1/a/", "m@1//a-b", "m@2/x", "n@1/x", "%3Cm@1/x", "@/x"):
        same(code(door.get(f"/models/{path}", status=404)), "NoSuchKey", path)
    same(code(door.get("/models/m@10/x?acl", status=501)), "NotImplemented", "a request for an ACL")
    same(code(door.get(*sign(door, "/other"), 404)), "NoSuchBucket", "another bucket")
    for method in ("PUT", "POST", "DELETE"):
        expect(b"only for reading" in door.request(method, "/models/m@10/x", b"x", status=403).body, method)


def test_s3_signatures_give_the_rights_of_their_token(world):
    """At a node and at a gateway. Old, wrong and revoked signatures are refused, and a hidden model looks missing."""
    site = world.site(members=1)
    for name in ("team/m", "secret/m"):
        site.publish(f"{name}@1", content={"x": b"bytes"})
    node = node_door(site).acting(new_token(site, "ci", "reader", "--models", "team/*"))
    keys = {"access": node.environment["AWS_ACCESS_KEY_ID"], "secret": node.environment["AWS_SECRET_ACCESS_KEY"]}
    gateway, path = Gateway(site, "--anonymous", "team/*", is_open=False), "/models/team/m@1/x"
    for door in (node, gateway):
        for options in ({}, {"age": 600}, {"age": -600}, {"life": 600}, {"age": 86_000, "life": 86_400}):
            same(door.get(*sign(door, path, **keys | options)).body, b"bytes", options)
        for options, status, wanted in [
                ({"age": 1200}, 403, "RequestTimeTooSkewed"), ({"age": -1200}, 403, "RequestTimeTooSkewed"),
                ({"age": 70, "life": 60}, 403, "AccessDenied"),
                ({"age": -1200, "life": 60}, 403, "RequestTimeTooSkewed"),
                ({"life": 604_801}, 400, "AuthorizationQueryParametersError"),
                ({"secret": "wrong"}, 403, "SignatureDoesNotMatch")]:
            same(code(door.get(*sign(door, path, **keys | options), status)), wanted, options)
        link, headers = sign(door, path, life=600, **keys)
        for changed in (link.replace("/x?", "/y?"), link.replace("Expires=600", "Expires=601")):
            same(code(door.get(changed, headers, 403)), "SignatureDoesNotMatch", changed)
        old = door.get(f"{path}?AWSAccessKeyId={keys['access']}&Signature=x&Expires=1", headers, 400)
        expect(b"s3v4" in old.body, old.body)
        hidden, missing = (door.get(*sign(door, f"/models/{name}@1/x", **keys), 404) for name in ("secret/m", "team/n"))
        same(hidden.body, missing.body, "the answer for a hidden model")
        listed = xml.fromstring(door.get(*sign(door, "/models", **keys)).body).findall(".//{*}Key")
        same([key.text for key in listed], ["team/m@1/x"], "the keys of a limited token")
    same(code(node.acting(None).get(path, status=403)), "AccessDenied", "no signature")
    same(code(node.get(*sign(node, path, access="AKIAFOREIGN"), 403)), "InvalidAccessKeyId", "a foreign key at a node")
    gateway.get(*sign(gateway, path, access="AKIAFOREIGN", age=1200))
    site("access", "token", "revoke", "ci")
    for door in (node, gateway):
        door.get(*sign(door, path, life=600, **keys), 403)
    expect("AKIAFOREIGN" not in gateway.log.read_text(), "the gateway has logged a foreign key")


CLIENTS = """
    import json, os, pathlib, sys, urllib.request
    import boto3, botocore.config, botocore.exceptions, s3fs
    source, paths = pathlib.Path(sys.argv[1]), json.loads(sys.argv[2])
    weights = (source / "w.safetensors").read_bytes()
    s3 = boto3.client("s3", config=botocore.config.Config(signature_version="s3v4"))
    assert [bucket["Name"] for bucket in s3.list_buckets()["Buckets"]] == ["models"]
    assert s3.get_bucket_location(Bucket="models")["LocationConstraint"] is None
    s3.head_bucket(Bucket="models")
    for form in ("list_objects", "list_objects_v2"):
        pages = s3.get_paginator(form).paginate(Bucket="models", Prefix="Org/m@1/", PaginationConfig={"PageSize": 2})
        assert [item["Key"][8:] for page in pages for item in page["Contents"]] == paths
    for path in paths:
        s3.download_file("models", "Org/m@1/" + path, os.environ["HOME"] + "/copy")
        assert open(os.environ["HOME"] + "/copy", "rb").read() == (source / path).read_bytes(), path
    link = s3.generate_presigned_url("get_object", {"Bucket": "models", "Key": "Org/m@1/" + paths[0]})
    assert urllib.request.urlopen(link).read() == b"odd"
    try:
        s3.put_object(Bucket="models", Key="Org/m@1/new", Body=bytes(300_000))
        sys.exit("the bucket took a write")
    except botocore.exceptions.ClientError as error:
        assert "only for reading" in str(error), error

    files = s3fs.S3FileSystem()
    assert files.ls("models/Org") == ["models/Org/m@1"]
    assert files.isdir("models/Org/m@1/a") and not files.exists("models/Org/m@2")
    with files.open("models/Org/m@1/w.safetensors", block_size=1000) as file:
        file.seek(4_194_000)
        assert file.read(1000) == weights[4_194_000:4_195_000]
"""

STREAMER = """
    import pathlib, sys
    from runai_model_streamer import SafetensorsStreamer, list_safetensors
    weights = pathlib.Path(sys.argv[1], "w.safetensors").read_bytes()
    with SafetensorsStreamer() as streamer:
        streamer.stream_files(list_safetensors("s3://models/Org/m@1"))
        found = {name: tensor.numpy().tobytes() for name, tensor in streamer.get_tensors()}
    assert weights.endswith(found["a"] + found["b"]) and len(found["a"]) == 9_000_000
"""


def test_real_clients_read_from_s3(world):
    """boto3, s3fs and the Run:ai streamer read from a node, and rclone from a node and a gateway."""
    site = world.site(members=1)
    content = ODD | {"w.safetensors": safetensors({"a": (1500, 1500), "b": (3,)}, os.urandom)}
    source = folder(world, content)
    site("model", "push", "Org/m@1", source)
    node = node_door(site)
    node.python("hub2", CLIENTS, source, json.dumps(sorted(content, key=str.encode)))
    if in_full("the Run:ai streamer"):
        node.python("torch", STREAMER, source)
    for door in (node, Gateway(site)):
        copy = world.path("copy")
        door.run("conda/rclone", "copy", "--s3-provider", "Other", "--s3-env-auth", "--s3-endpoint", door.url,
                 "--s3-list-chunk", 2, ":s3:models/Org/m@1", copy)
        same(files_in(copy), content, "what rclone copied")
