"""What the tests of this folder share: a follower's process, and Python programs that use the package."""

import json
import signal
import textwrap

from harness.checks import expect
from harness.clients import find
from harness.commands import Client
from harness.processes import BACKTRACE, present
from harness.sites import Local
from harness.waits import until

PATIENCE = 120


def environment_of(store, **variables):
    """The variables of a process that uses `store`, which is a site or a `Local`. One that is None is left out."""
    own = {} if isinstance(store, Local) else {"HOLDFAST_TOKEN": store.token, "HOLDFAST_ENDPOINT": store.endpoints}
    return present(store.world.environment | BACKTRACE | own | variables)


def python(store, script, *arguments, **variables):
    """Starts an indented script, in which `holdfast.connect()` reaches `store`. `.end()` waits for it."""
    words = [find("arrays/python"), "-c", textwrap.dedent(script), *arguments]
    return Client(store.world, words, environment_of(store, **variables))


class Follower:
    """A process of `holdfast model follow --json`. It is killed when the test ends."""

    def __init__(self, store, reference, directory=None, *options, **variables):
        world = store.world
        self.directory = directory or world.path("followed")
        self.output, self.log, self.seen = world.path("events"), world.path("follower-log"), 0
        place = ["--local", store.directory] if isinstance(store, Local) else []
        words = [world.program, "model", "follow", reference, self.directory, "--json", *options, *place]
        with open(self.output, "wb") as output, open(self.log, "wb") as log:
            self.process = world.spawn(words, stdout=output, stderr=log, env=environment_of(store, **variables),
                                       cwd=world.work)

    @property
    def events(self):
        """All whole lines so far."""
        return [json.loads(line) for line in self.output.read_bytes().split(b"\n")[:-1]]

    @property
    def text(self):
        """All that it has printed, on one line."""
        return " ".join((self.output.read_bytes() + self.log.read_bytes()).decode(errors="replace").split())

    def wait(self, *kinds, says="", **fields):
        """The next event of one of these kinds that has these fields, and `says` in its message.

        Each call goes on behind the event that the last call has returned.
        """
        wanted = f"{' or '.join(kinds)} {fields or ''} {says}".strip()

        def found():
            status = self.process.poll()
            for number, event in enumerate(self.events[self.seen:], self.seen + 1):
                if event.get("event") in kinds and fields.items() <= event.items() and says in event.get("message", ""):
                    self.seen = number
                    return event
            expect(status is None, f"the follower ended with status {status} before '{wanted}': {self.text[-1200:]}")
        return until(f"the follower said '{wanted}'", found, PATIENCE)

    def serves(self, version):
        """Waits until this version comes into force."""
        return self.wait("ready", "switched", version=version)

    def end(self, status=0, says=""):
        """Waits for the end. `status` is a number, "failure" for any but 0 and a signal, or None for any."""
        found = self.process.wait(PATIENCE)
        fits = status is None or found == status or (status == "failure" and found > 0)
        expect(fits and says in self.text, f"the follower ended with status {found}, and {status} with '{says}' was "
                                           f"expected: {self.text[-1200:]}")
        return self

    def stop(self, how=signal.SIGTERM):
        """Sends a signal, and waits for the end."""
        self.process.send_signal(how)
        return self.end(None)

    def kill(self): return self.stop(signal.SIGKILL)
