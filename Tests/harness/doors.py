"""Gateways and nodes as HTTP servers, and the callers that use them."""

import collections
import functools
import http.client
import json
import re
import shlex
import socket
import ssl
import textwrap

from harness.checks import expect
from harness.clients import find
from harness.commands import Client
from harness.processes import Server, present
from harness.sites import Local
from harness.waits import until

# A client gets no variable of this machine, and asks no server but the one under test.
QUIET = {"PATH": "/usr/bin:/bin", "LANG": "C.UTF-8", "NO_COLOR": "1", "HF_HUB_DISABLE_TELEMETRY": "1",
         "HF_HUB_DISABLE_UPDATE_CHECK": "1", "HF_HUB_DISABLE_PROGRESS_BARS": "1", "AWS_EC2_METADATA_DISABLED": "true",
         "OLLAMA_NO_CLOUD": "1", "OMP_NUM_THREADS": "1"}


class Answer(collections.namedtuple("Answer", "status headers body")):
    @property
    def json(self): return json.loads(self.body)


class Door:
    """One caller at one address, with a token or without. Its clients share a home directory, and so their caches."""

    def __init__(self, store, host, token=None, authority=None):
        self.store, self.world, self.host, self.token, self.authority = store, store.world, host, token, authority
        self.url = f"{'https' if authority else 'http'}://{host}"
        self.home = self.world.path("home")
        self.home.mkdir()

    def acting(self, token):
        """Another caller at the same address, with empty caches."""
        return Door(self.store, self.host, token, self.authority)

    # --- plain HTTP

    @functools.cached_property
    def tls(self): return ssl.create_default_context(cafile=self.authority)

    def socket(self, seconds=30):
        """A connection for bytes that no HTTP library would send."""
        name, port = self.host.rsplit(":", 1)
        connection = socket.create_connection((name, int(port)), seconds)
        return self.tls.wrap_socket(connection, server_hostname=name) if self.authority else connection

    def open(self, method, path, body=None, headers=None):
        """Sends a request, and returns the response unread. `path` goes out as it is. A dict or list goes as JSON."""
        headers = ({"Authorization": f"Bearer {self.token}"} if self.token else {}) | (headers or {})
        if isinstance(body, (dict, list)):
            body, headers = json.dumps(body).encode(), {"Content-Type": "application/json"} | headers
        connection = http.client.HTTPConnection(self.host)
        with self.socket() as connection.sock:  # The response keeps the socket open until it is closed itself.
            connection.request(method, path, body, present(headers))
            return connection.getresponse()

    def request(self, method, path, body=None, headers=None, status=200):
        """The whole answer. `status` is the expected one, or None for any. A header that is None is left out."""
        with self.open(method, path, body, headers) as response:
            answer = Answer(response.status, response.headers, response.read())
        expect(status in (None, answer.status),
               f"{method} {path[:200]} got {answer.status} instead of {status}: {answer.body[:400]}")
        return answer

    def get(self, path, headers=None, status=200): return self.request("GET", path, None, headers, status)

    # --- real clients

    @functools.cached_property
    def environment(self):
        """What a user sets. For a node that is the output of `holdfast env`, and for a gateway its address."""
        own = QUIET | {"HOME": str(self.home), "TMPDIR": str(self.home)}
        if self.authority:
            printed = self.store("env", HOLDFAST_TOKEN=self.token, HOLDFAST_ENDPOINT=self.host).output.decode()
            return own | dict(word.split("=", 1) for word in shlex.split(printed, comments=True) if word != "export")
        return own | {"HF_ENDPOINT": self.url, "AWS_ENDPOINT_URL": self.url, "AWS_ACCESS_KEY_ID": "foreign",
                      "AWS_SECRET_ACCESS_KEY": "foreign", "AWS_REGION": "us-east-1",
                      "RUNAI_STREAMER_S3_USE_VIRTUAL_ADDRESSING": "0"} | present({"HF_TOKEN": self.token})

    def begin(self, client, *arguments, **environment):
        """Starts a client, such as "hub2/hf" or "conda/rclone". A variable that is None is left out."""
        return Client(self.world, [find(client), *arguments], present(self.environment | environment))

    def run(self, client, *arguments, status=0, says="", **environment):
        return self.begin(client, *arguments, **environment).end(status, says)

    def python(self, clients, script, *arguments, **options):
        """Runs an indented script with the packages of "hub2", "hub1", "hub036" or "torch"."""
        return self.run(f"{clients}/python", "-c", textwrap.dedent(script), *arguments, **options)


def node_door(site, node=None):
    """The administrator at the TLS port of a node, by default the first."""
    authority = site.path("authority")
    authority.write_bytes(site("access", "certificate").output)
    return Door(site, (node or site.nodes[0]).endpoint, site.token, authority)


class Gateway(Door, Server):
    """A process of `holdfast gateway`, and a caller without a token. A test fails if the process ends by itself.

    `store` is a site or a `Local`. The gateway has the administrator's token, unless HOLDFAST_TOKEN names another.
    An open gateway serves all models without a token. Without --upstream-allow, it also fetches for the organisations
    under which tests both push and fetch. `is_open=False` gives the program's defaults.
    """

    def __init__(self, store, *arguments, is_open=True, **environment):
        world = store.world
        if is_open:
            arguments += ("--anonymous", "*")
            if "--upstream" in arguments and "--upstream-allow" not in arguments:
                arguments += ("--upstream-allow", "*,acme/*,maker/*,org/*,t/*,team/*")
        if isinstance(store, Local):
            arguments += ("--local", store.directory)
        else:
            environment = {"HOLDFAST_TOKEN": store.token, "HOLDFAST_ENDPOINT": store.endpoints} | environment
        self.directory = world.path("gateway")  # Its cache and its temporary files.
        self.directory.mkdir()
        Server.__init__(self, self.directory.with_suffix(".log"))
        inherited = {name: value for name, value in world.environment.items() if not name.lower().endswith("_proxy")}
        own = {"XDG_CACHE_HOME": self.directory, "TMPDIR": self.directory} | environment
        self.launch([world.program, "gateway", "--listen", "127.0.0.1:0", *arguments], inherited | own, world.work)
        world.servers.append(self)

        def ready():
            expect(not self.ended, self.ended and f"the gateway ended by {self.last_words()}")
            return re.search(r"ready endpoint=(\S+)\s", self.log.read_text(errors="replace"))
        Door.__init__(self, store, until("the gateway was ready", ready, 60)[1])

    def __str__(self): return "the gateway"
