"""One node of the built program: its address, its directory and its process."""

import os
import pathlib
import re
import shutil
from collections.abc import Iterable, Mapping, Sequence

from harness.checks import expect
from harness.processes import Server


def variables_of(settings: Mapping[str, object]) -> dict[str, str]:
    """Turns settings such as {"logLevel": "debug"} into a node's environment."""
    return {"HOLDFAST_" + re.sub("([A-Z])", r"_\1", name).upper(): str(value) for name, value in settings.items()}


class Node(Server):
    def __init__(self, number: int, port: int, directory: pathlib.Path, host: str = "127.0.0.1") -> None:
        super().__init__(directory.with_suffix(".log"))
        self.number, self.endpoint, self.directory = number, f"{host}:{port}", directory

    def __str__(self) -> str:
        return f"node {self.number}"

    def start(self, program: object, files: int | None = None, unread: bool = False, arguments: Iterable[object] = (),
              environment: Mapping[str, str] | None = None, prefix: Iterable[str] = ()) -> None:
        """Does not wait. `files` limits its open files. `prefix` is a command that replaces itself by the program."""
        command = [*prefix, program, "serve", "--data", self.directory, *arguments]
        if files:
            command = ["sh", "-c", f'ulimit -n {files} && exec "$0" "$@"', *command]
        own = {"XDG_CONFIG_HOME": self.directory.parent, **(environment or {})}
        self.launch(command, {**os.environ, **own}, unread=unread)

    def remove(self) -> None:
        shutil.rmtree(self.directory, ignore_errors=True)


def stop(nodes: Sequence[Node], seconds: float) -> None:
    """Sends SIGTERM to all. Each must end in good order."""
    for node in nodes:
        node.process.terminate()
    for node in nodes:
        expect(node.process.wait(seconds) == 0, f"{node} did not stop in good order")
        node.process = None
