"""Backups and the bucket get their credentials from a web identity, a container's endpoint or a profile.

Every server is a mock on loopback. The bucket's mock tells identities apart by their session tokens.
"""

import collections
import hashlib
import hmac
import http.server
import json
import re
import threading
import urllib.parse

import pytest

from harness.checks import expect, same
from harness.liar import Liar, signing_key
from harness.times import now
from harness.waits import eventually, until

from .buckets import COMMAND, NO_KEYS, bucket, stamp

ROLE = "arn:aws:iam::123456789012:role/backups"
KEYS = f"aws_access_key_id = {Liar.access_key}\naws_secret_access_key = {Liar.secret_key}\n"
Question = collections.namedtuple("Question", "path headers form body")


class Answerer(http.server.BaseHTTPRequestHandler):
    def log_message(self, *arguments): pass

    def serve(self):
        issuer, body = self.server, self.rfile.read(int(self.headers.get("content-length", 0)))
        issuer.asked.append(Question(self.path, self.headers, dict(urllib.parse.parse_qsl(body.decode())), body))
        fields = {"AccessKeyId": Liar.access_key, "SecretAccessKey": Liar.secret_key,
                  "Expiration": stamp(now() + 1000 * issuer.seconds)}
        token = f"{'sts' if body else 'container'}-{len(issuer.asked)}"
        status, text = 200, json.dumps(fields | {"Token": token})
        if body:
            inner = "".join(f"<{name}>{value}</{name}>" for name, value in (fields | {"SessionToken": token}).items())
            text = f"<Response><Result><Credentials>{inner}</Credentials></Result></Response>"
        if fault := issuer.hook():
            status, text = fault[0], f"<Error><Code>{fault[1]}</Code><Message>hidden</Message></Error>"
        self.send_response(status)
        self.send_header("Location", f"{issuer.url}/elsewhere")
        self.send_header("Content-Length", str(len(text)))
        self.end_headers()
        self.wfile.write(text.encode())

    do_GET = do_POST = serve


@pytest.fixture
def issuer():
    """It is STS for a POST, and a container's endpoint for a GET. Its hook may return a status and an error code."""
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Answerer) as server:
        server.asked, server.hook, server.seconds = [], lambda: None, 3600
        server.url = f"http://127.0.0.1:{server.server_address[1]}"
        threading.Thread(target=server.serve_forever, args=(0.05,), daemon=True).start()
        yield server
        server.shutdown()


@pytest.fixture
def place(world):
    place = bucket(world)
    world.environment |= NO_KEYS | {"HOME": str(world.work)}
    (world.work / ".aws").mkdir()
    (world.work / "token").write_text("first+/=\r\n")
    return place


def web_identity(world, issuer):
    return {"AWS_ROLE_ARN": ROLE, "AWS_WEB_IDENTITY_TOKEN_FILE": str(world.work / "token"),
            "AWS_ENDPOINT_URL_STS": issuer.url}


def container(world, issuer):
    return {"AWS_CONTAINER_CREDENTIALS_FULL_URI": f"{issuer.url}/v1/credentials?id=7",
            "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE": str(world.work / "token")}


def identity(world, place, **variables):
    """The session token with which a command reads the repository."""
    world("backup", "list", *place.options, **variables)
    return place.liar.requests[-1].token


def refused(world, place, status, says, **variables):
    before = len(place.liar.requests)
    said = world("backup", "list", *place.options, status=status, says=says, **variables).text
    expect("hidden" not in said and "first+" not in said, f"the message shows a secret: {said}")
    same(len(place.liar.requests), before, "after the failure, the number of requests to the bucket is")


def test_roles_ask_as_aws_describes_and_a_failure_leads_to_no_other_identity(world, place, issuer):
    web, pod = web_identity(world, issuer), container(world, issuer)
    same(identity(world, place, **pod, AWS_CONTAINER_AUTHORIZATION_TOKEN="second"), "container-1", "the token is")
    same((issuer.asked[0].path, issuer.asked[0].headers["authorization"]), ("/v1/credentials?id=7", "first+/="),
         "the question is")
    (world.work / ".aws/credentials").write_text(f"[default]\n{KEYS}")
    everything = web | pod | {"AWS_PROFILE": "default", "AWS_ROLE_SESSION_NAME": "me"}
    same(identity(world, place, **everything), "sts-2", "the token is")
    same(issuer.asked[1].form, {"Action": "AssumeRoleWithWebIdentity", "Version": "2011-06-15", "RoleArn": ROLE,
                                "RoleSessionName": "me", "WebIdentityToken": "first+/="}, "the question is")
    same(identity(world, place, **everything, **place.liar.environment), "", "beside keys, the token is")

    faults = [(400, "IDPCommunicationError"), (503, "")]
    issuer.hook = lambda: faults and faults.pop()
    same(identity(world, place, **web), "sts-5", "after two passing failures, the token is")
    for fault, status in (((403, "AccessDenied"), 77), ((307, ""), 77), ((500, ""), 69), ((200, ""), 69)):
        issuer.hook = lambda fault=fault: fault
        refused(world, place, status, issuer.url, **everything)
    expect(all(each.body and each.path == "/" for each in issuer.asked[1:]), "it has asked another address")

    asked = len(issuer.asked)
    for status, says, changes in (
            (77, "No such file", {"AWS_WEB_IDENTITY_TOKEN_FILE": "missing"}), (64, "needs both", {"AWS_ROLE_ARN": ""}),
            (64, "Set both keys", {"AWS_ACCESS_KEY_ID": "half"}), (64, "no AWS profile", {"AWS_PROFILE": "typo"}),
            (64, "no valid URL", {"AWS_ENDPOINT_URL_STS": "127.0.0.1"})):
        refused(world, place, status, says, **everything | changes)
    # If the guard failed, the proxy would get the request for AWS.
    refused(world, place, 64, "Set AWS_ENDPOINT_URL_STS", **web | {"AWS_ENDPOINT_URL_STS": ""}, HTTPS_PROXY=issuer.url)
    refused(world, place, 64, "must use https",
            AWS_CONTAINER_CREDENTIALS_FULL_URI=issuer.url.replace("127.0.0.1", "[::ffff:7f00:1]"))
    (world.work / "token").write_text("hidden\r\nX-Other: header")
    refused(world, place, 77, "one line", **pod)
    same(len(issuer.asked), asked, "the number of questions is")


def is_signed(question):
    scope, names, signature = re.search(r"Credential=liar/(.+), SignedHeaders=(.+), Signature=(.+)",
                                        question.headers["authorization"]).groups()
    headers = "".join(f"{name}:{question.headers[name]}\n" for name in names.split(";"))
    request = "\n".join(["POST", question.path, "", headers, names, hashlib.sha256(question.body).hexdigest()])
    text = "\n".join(["AWS4-HMAC-SHA256", question.headers["x-amz-date"], scope,
                      hashlib.sha256(request.encode()).hexdigest()])
    return (scope.endswith("/eu-west-1/sts/aws4_request")
            and hmac.digest(signing_key(Liar.secret_key, scope), text.encode(), "sha256").hex() == signature)


def test_profiles_give_keys_roles_and_the_endpoint(world, place, issuer):
    document = json.dumps({"Version": 1, "AccessKeyId": Liar.access_key, "SecretAccessKey": Liar.secret_key,
                           "SessionToken": "process"})
    secrets = f"; saved on Windows\n[ keys ]\n{KEYS.upper().replace('LIAR', 'liar').replace('-SECRET', '-secret')}"
    (world.work / ".aws/credentials").write_text(f"{secrets}aws_session_token=kept # today\n".replace("\n", "\r\n"),
                                                 encoding="utf-8-sig")
    (world.work / ".aws/config").write_text(f"""
[profile keys]
{KEYS}aws_session_token = older
endpoint_url = http://127.0.0.1:{place.liar.port}
s3 =
  region = nested
region = eu-north-1
[profile process]
credential_process = echo '{document}'
[profile role]
role_arn = {ROLE}
source_profile = keys
external_id = 42\t; after a tab # and more
region = eu-west-1
services = own
[services own]
sts = # only a comment
  endpoint_url = {issuer.url}/sts
[profile web]
role_arn = {ROLE}
web_identity_token_file = {world.work}/token
endpoint_url = {issuer.url}
[profile circle]
role_arn = {ROLE}
source_profile = circle
[profile sso]
sso_session = work
[profile half]
aws_access_key_id = hidden
[profile empty]
""")
    world("backup", "list", "--repository", place.url.split("?")[0], "--key", place.key, AWS_PROFILE="keys",
          HTTPS_PROXY=issuer.url)
    same((place.liar.requests[-1].token, place.liar.requests[-1].region), ("kept", "eu-north-1"), "the request has")
    same(identity(world, place, AWS_DEFAULT_PROFILE="process"), "process", "the token is")
    same(identity(world, place, AWS_PROFILE="role"), "sts-1", "the token is")
    [question] = issuer.asked
    expect(is_signed(question) and question.headers["x-amz-security-token"] == "kept", "STS got a wrong signature")
    same((question.path, question.form["Action"], question.form["ExternalId"]), ("/sts", "AssumeRole", "42"),
         "the question has")
    same(identity(world, place, AWS_PROFILE="web"), "sts-2", "the token is")
    # The profile then belongs to that command.
    same(identity(world, place, AWS_PROFILE="typo", **{COMMAND: f"echo '{document}'"}), "process", "the token is")
    for name, says in (("circle", "circle of"), ("sso", COMMAND), ("half", "needs both"), ("empty", "no credentials")):
        refused(world, place, 64, says, AWS_PROFILE=name, **container(world, issuer))
    refused(world, place, 64, "does not exist", AWS_PROFILE="keys", AWS_CONFIG_FILE="$HOME/.aws/config")
    for text, says in (("hidden", "Line 2 of"), (f"{KEYS}#[profile next]\n{KEYS}", "Line 5 of"),
                       ("role_arn =\nsource_profile = keys", "role_arn is empty")):
        (world.work / ".aws/config").write_text(f"[profile keys]\n{text}\n")
        refused(world, place, 64, says, AWS_PROFILE="keys")


@pytest.mark.parametrize("role", [web_identity, container])
def test_a_node_renews_its_role_in_the_middle_of_a_backup(world, place, issuer, role):
    site, uploads = world.site(environment=role(world, issuer)), []
    site.adopt(place)
    site.publish("m@1", files=6)

    def expire(request):
        """The first upload ends all credentials that exist, and the owner replaces the token."""
        if place.asks(request, "PUT", "objects/") and not uploads:
            (world.work / "token").write_text("second")
            uploads.append(len(issuer.asked))
        return "expired" if uploads and int(request.token.split("-")[1]) <= uploads[0] else None
    place.liar.hook = expire
    site.back_up()
    last = issuer.asked[-1]
    same(last.form.get("WebIdentityToken", last.headers["authorization"]), "second", "the last token is")
    world.environment |= role(world, issuer)
    world.restores(place, site.state)


def test_a_node_warns_of_a_failed_renewal_while_the_old_credentials_work(world, place, issuer):
    """STS refuses half of all questions, so a node whose credentials have expired gets new ones in the end."""
    issuer.seconds = 8
    site = world.site(environment=web_identity(world, issuer))
    site.adopt(place, "--every", "1h", "--archive-every", "1s")
    site("bucket", "set", place.liar.url("models"), "--key", place.key)
    site.back_up()
    issuer.hook = lambda: world.random.choice([None, (403, "AccessDenied")])

    def warnings():
        site.write("key")
        site("bucket", "check", status=None)
        lines = [each for each in site.nodes[0].log.read_text().splitlines() if "cannot renew its credentials" in each]
        return {"repository=main" in each for each in lines} == {True, False} and lines
    for line in eventually("the node warned for the repository and for the bucket", warnings):
        expect("They expire at" in line and "403 AccessDenied" in line, line)


def test_a_node_keeps_the_role_of_its_profile_while_the_config_file_is_empty(world, place, issuer):
    """Without that file, the profile means the keys of the user who assumes the role."""
    issuer.seconds, config = 8, world.work / ".aws/config"
    (world.work / ".aws/credentials").write_text(f"[prod]\n{KEYS}aws_session_token = user\n")
    config.write_text(text := f"[profile prod]\nrole_arn = {ROLE}\nsource_profile = prod\n")
    site = world.site(environment={"HOME": str(world.work), "AWS_PROFILE": "prod", "AWS_ENDPOINT_URL_STS": issuer.url})
    site("bucket", "set", place.liar.url("models"), "--key", place.key)
    config.write_text("")

    def identities(): return {each.token.split("-")[0] for each in place.liar.requests}
    eventually("the old credentials had expired", lambda: identities() != {"sts"}
               or "has changed from the role" in site("bucket", "check", status=None).text)
    config.write_text(text)
    eventually("the node had its role again", lambda: site("bucket", "check", status=None).status == 0)
    same(identities(), {"sts"}, "the identities are")


@pytest.mark.parametrize("source", ["keys", "a command"])
def test_a_node_does_not_fall_from_one_file_of_its_profile_to_the_other(world, place, source):
    """The refused keys make the node read its profile again."""
    def settings(token):
        answer = {"Version": 1, "AccessKeyId": Liar.access_key, "SecretAccessKey": Liar.secret_key,
                  "SessionToken": token}
        return (f"{KEYS}aws_session_token = {token}\n" if source == "keys"
                else f"credential_process = echo '{json.dumps(answer)}'\n")
    credentials = world.work / ".aws/credentials"
    credentials.write_text(text := f"[prod]\n{settings('first')}")
    (world.work / ".aws/config").write_text(f"[profile prod]\n{settings('other')}")
    site = world.site(environment={"HOME": str(world.work), "AWS_PROFILE": "prod"})
    site("bucket", "set", place.liar.url("models"), "--key", place.key)
    credentials.write_text("")
    place.liar.hook = lambda request: "expired" if request.token == "first" else None

    def identities(): return {each.token for each in place.liar.requests}
    eventually("the node had read its profile again", lambda: "other" in identities()
               or f"has changed from {source} in the credentials file" in site("bucket", "check", status=None).text)
    credentials.write_text(text)
    place.liar.hook = None
    eventually("the node had its keys again", lambda: site("bucket", "check", status=None).status == 0)
    same(identities(), {"first"}, "the identities are")


def test_a_node_asks_for_its_role_with_no_other_keys_than_at_first(world, place, issuer):
    issuer.seconds, credentials = 4, world.work / ".aws/credentials"
    credentials.write_text(f"[base]\n{KEYS}aws_session_token = first\n")
    (world.work / ".aws/config").write_text(
        f"[profile prod]\nrole_arn = {ROLE}\nsource_profile = base\n[profile base]\n{KEYS}aws_session_token = other\n")
    site = world.site(environment={"HOME": str(world.work), "AWS_PROFILE": "prod", "AWS_ENDPOINT_URL_STS": issuer.url})
    site("bucket", "set", place.liar.url("models"), "--key", place.key)
    credentials.write_text("")

    def signers(): return {each.headers["x-amz-security-token"] for each in issuer.asked}
    eventually("the role had expired", lambda: "other" in signers()
               or "has changed from" in site("bucket", "check", status=None).text)
    same(signers(), {"first"}, "the signers are")


def test_the_bucket_renews_its_role_before_it_expires(world, place, issuer):
    issuer.seconds = 8
    site = world.site(environment=web_identity(world, issuer))
    site("bucket", "set", place.liar.url("models"), "--key", place.key)
    asked = len(issuer.asked)
    site.publish("m@1")
    until("the node renewed unasked", lambda: site("bucket", "check") and len(issuer.asked) > asked, 60)
    expect(all(each.token.startswith("sts-") for each in place.liar.requests), "a request had no role")


def test_a_node_replaces_a_revoked_session(world, place, issuer):
    """AWS answers such a session with AccessDenied, and it would last for an hour."""
    site = world.site(environment=web_identity(world, issuer))
    site.adopt(place)
    revoked = len(issuer.asked)
    place.liar.hook = lambda request: "denied" if int(request.token.split("-")[1]) <= revoked else None
    eventually("the node had a new session", lambda: site("backup", "list", status=None).status == 0)


def test_a_cluster_says_when_it_changes_from_keys_to_its_role(world, place, issuer):
    """Half a pair of keys is a mistake, and changes nothing."""
    site, keys = world.site(environment=web_identity(world, issuer)), place.liar.environment
    for words in (("backup", "init", place.url, "--paused"), ("bucket", "set", place.liar.url("models"))):
        words, asked = (*words, "--key", place.key), len(issuer.asked)
        expect("own environment" not in site(*words, **keys).text, "with keys, it has spoken of a role")
        site(*words, AWS_ACCESS_KEY_ID="half", status=64, says="Set both keys")
        same(len(issuer.asked), asked, "the number of questions to STS is")
        site(*words, says="the stored keys are removed")
        expect("stored keys" not in site(*words, says="its own environment").text, "it has removed the keys twice")


def test_a_refusal_during_an_outage_of_sts_does_not_discard_the_credentials(world, place, issuer):
    site = world.site(environment=web_identity(world, issuer))
    site.adopt(place)
    site.back_up()
    issuer.hook = lambda: (503, "")
    place.liar.hook = lambda request: "expired"
    site("backup", "list", status=69, says="gives no credentials")
    place.liar.hook = None
    site.back_up()


def test_a_leader_without_the_role_raises_a_condition(world, place, issuer):
    site = world.site(environment=web_identity(world, issuer))
    site.adopt(place, "--every", "1h")
    site.back_up()
    site.nodes[0].kill()
    site.nodes[0].start(world.program)
    site.status()
    site.write("key")
    eventually("the status warned", lambda: site.condition("backup-failed"))
    site("backup", "list", status=64, says="needs credentials")
