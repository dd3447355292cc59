"""Commands that a test runs, and what it expects of them."""

import json
import os
import subprocess

from harness.checks import expect, same
from harness.folders import files_in

__tracebackhide__ = True


class Command:
    """A process in the directory of a world. It ends with that world. `stdin` has the bytes of its input."""

    seconds = 90

    def __init__(self, world, words, environment, stdin=None):
        self.words, self.stdin = [os.path.basename(words[0]), *map(str, words[1:])], stdin
        self.process = world.spawn(words, stdin=subprocess.DEVNULL if stdin is None else subprocess.PIPE,
                                   stdout=subprocess.PIPE, stderr=subprocess.PIPE, env=environment, cwd=world.work)

    def end(self, status=0, says=""):
        """Waits for the end. `status` is a number, "failure" for any but 0 and a signal, or None for any."""
        self.output, self.errors = self.process.communicate(self.stdin, timeout=self.seconds)
        self.status = self.process.returncode
        self.text = " ".join((self.output + self.errors).decode(errors="replace").split())
        fits = status is None or self.status == status or (status == "failure" and self.status > 0)
        # Python puts the cause at the end.
        shown = self.text if len(self.text) < 1200 else f"{self.text[:400]} … {self.text[-800:]}"
        expect(fits and says in self.text, f"'{' '.join(self.words)[:120]}' ended with status {self.status}, and "
                                           f"{status} with '{says}' was expected: {shown}")
        return self

    @property
    def json(self): return json.loads(self.output)


class Client(Command):
    """A process of a real client, which may first load large libraries."""

    seconds = 240


class Caller:
    """Somebody who runs commands: with a cluster's address and token, or without."""

    def run_command(self, *arguments, status=0, says="", **environment):
        return self.begin(*arguments, **environment).end(status, says)

    __call__ = run_command

    def json(self, *arguments, **options): return self(*arguments, "--json", **options).json

    def keys(self, *place): return {row["key"]: row["value"] for row in self.json("key", "list", *place)["keys"]}

    def versions(self, *place):
        return {f"{row['name']}@{row['version']}": row for row in self.json("model", "list", *place)["models"]}

    def pull(self, version, *place):
        directory = self.path("pulled")
        self("model", "pull", version, directory, *place)
        return files_in(directory)

    def holds(self, state, *place, lacking=()):
        """The store has exactly these keys and versions, and each version has the bytes that were pushed."""
        same(self.keys(*place), state.keys, "the keys are")
        same(sorted(self.versions(*place)), sorted(state.models), "the versions are")
        for version in state.models.keys() - set(lacking):
            expect(self.pull(version, *place) == state.models[version], f"{version} has other bytes than were pushed")


def new_token(store, name, role="reader", *options):
    """Makes a token. `options` are those of `access token create`, such as "--models", "team/*"."""
    return store("access", "token", "create", name, "--role", role, *options).output.decode().strip()
