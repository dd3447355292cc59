"""The two ways to a store. All settings reach the program as variables, so no command line shows a token."""

from __future__ import annotations

import os
from collections.abc import Callable, Sequence

from ._child import Path, Variables, absolute
from ._errors import InvalidArgument
from ._store import Store

_PLACES = ["HOLDFAST_ENDPOINT", "HOLDFAST_LOCAL"]
_TOKENS = ["HOLDFAST_TOKEN", "HOLDFAST_TOKEN_FILE"]


class _TokenOfEnvironment(str):
    """The value of HOLDFAST_TOKEN. No pickle has it: the process that loads the pickle takes its own."""

    def __reduce__(self) -> tuple[Callable[[], str | None], tuple[()]]:
        return _token_of_environment, ()


def _token_of_environment() -> str | None:
    token = os.environ.get("HOLDFAST_TOKEN")
    return token and _TokenOfEnvironment(token)


def connect(endpoints: str | Sequence[str] | None = None, *, token: str | None = None, token_file: Path | None = None,
            login: str | None = None, timeout: float | None = None) -> Store:
    """A cluster, at one or several addresses HOST:PORT. It need not be running yet.

    What is left out comes from the HOLDFAST_ variables, and else from the current login. `login` names another saved
    one. A `token_file` is read again when its token has expired. `timeout` is the seconds that one request may take.
    Without it they are 30, but a first request fails within two seconds if the cluster is down.

    The store learns the addresses of the other members, so it survives the nodes that it was given.
    Each child reads the current login anew. So name the `login` if it may change while the program runs.
    """
    store = Store(variables_for(endpoints, token, token_file, login, timeout))
    store._pipe.start()
    return store


def variables_for(endpoints: str | Sequence[str] | None, token: str | None, token_file: Path | None, login: str | None,
                  timeout: float | None) -> Variables:
    """What the children of a store need to know of the arguments of connect()."""
    variables = {name: os.environ.get(name) for name in [*_PLACES, *_TOKENS, "HOLDFAST_LOGIN"]}
    variables["HOLDFAST_TOKEN"] = _token_of_environment()
    if login is not None:
        variables = {**dict.fromkeys(variables), "HOLDFAST_LOGIN": _filled(login, "login")}
    if endpoints is not None:
        text = _filled(endpoints if isinstance(endpoints, str) else ",".join(endpoints), "endpoints")
        variables.update(HOLDFAST_ENDPOINT=text, HOLDFAST_LOCAL=None)
    if token is not None and token_file is not None:
        raise InvalidArgument("Give either a token or a token file, not both.")
    if token is not None:
        variables.update(HOLDFAST_TOKEN=_filled(token, "token"), HOLDFAST_TOKEN_FILE=None)
    if token_file is not None:
        variables.update(HOLDFAST_TOKEN=None, HOLDFAST_TOKEN_FILE=os.fspath(token_file))
    if variables["HOLDFAST_TOKEN_FILE"] in ("-", "/dev/stdin"):
        raise InvalidArgument("The token cannot come from standard input. Read it, and give it to connect().")
    for name in ("HOLDFAST_LOCAL", "HOLDFAST_TOKEN_FILE"):
        if path := variables[name]:
            variables[name] = absolute(path)
    return {**variables, **_limit(timeout)}


def open(directory: Path, *, timeout: float | None = None) -> Store:
    """A store in a directory, which needs no server. It is made if there is none. Many processes can use it at once."""
    store = Store({**dict.fromkeys([*_PLACES, *_TOKENS]), "HOLDFAST_LOCAL": absolute(directory), **_limit(timeout)})
    # The first request opens the directory. Its child keeps it open, so the verbs need not open it again and again.
    store.list(limit=1)
    return store


def _filled(text: str, argument: str) -> str:
    """A job whose setting is missing must not go on with a saved login, which may be an administrator's."""
    if not text.strip():
        raise InvalidArgument(f"The argument {argument} is empty. Fill it, or leave it out.")
    return text


def _limit(timeout: float | None) -> dict[str, str]:
    if timeout is not None and not 0 < timeout <= 1e9:
        raise InvalidArgument("The timeout must be more than 0 seconds, and at most 30 years.")
    return {} if timeout is None else {"HOLDFAST_TIMEOUT": f"{max(timeout, 0.001):.3f}"}
