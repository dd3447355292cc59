"""Records what a store holds, and compares a store with such a record.

A record has the questions that the release was asked, with its answers. A later program may add fields to an answer.
"""

import base64

from harness.checks import expect

from . import samples

# These fields are not stored: the program counts them when it has time, or has seen them since its start.
IGNORED = {"copies", "ownBytes", "standing"}
# One node can answer these questions by itself.
OF_EACH_NODE = ("key list", "key history config/mode", "model list", "model alias list", "model log tiny")


def record(writer, questions=()):
    """Asks the store about everything that `writer` has written, and also asks `questions`."""
    store = writer.store
    listed = store.json("key", "list")
    values = {row["key"]: base64.b64decode(row["value"]) if row["encoding"] == "base64" else row["value"].encode()
              for row in listed["keys"]}
    expect(values == {key: value for key, value in writer.keys.items() if value is not None}, "the keys are wrong")
    names = sorted({version.split("@")[0] for version in writer.files})
    questions = [
        "key list", "key list --revision 6", *(f"key history {key}" for key in writer.keys),
        "model list", "model alias list", *(f"model log {name}" for name in names),
        "model show team/large", "tensor read tiny@prod weight --summary", "model policy list", "access quota list",
        "access role list", "access token list", "audit --kind change", *questions]
    return {"revision": listed["revision"], "answers": answers(store, questions), "files": writer.files,
            "deletedFiles": writer.deleted_files, "tokens": writer.tokens}


def record_models(writer, questions=()):
    """For a store that has only models."""
    return {"answers": answers(writer.store, ["model list", "model alias list", *questions]), "files": writer.files}


def answers(store, questions):
    return {question: store.lines(*question.split()) for question in questions}


def lasting(question, answer):
    """The part of an answer that is stored, and stays."""
    if question.startswith("key list"):
        # The store's revision moves on by itself, such as when a deleted version is freed.
        return answer[0]["keys"]
    if question == "access role list":
        # The built-in roles belong to the program. They may get new verbs, and there may be more of them.
        return [role for role in answer[0]["roles"] if not role["isBuiltIn"]]
    if question == "access token list":
        # A single node makes a token for joining at each start, which lasts an hour.
        return [token for token in answer[0]["tokens"] if token["kind"] != "join"]
    return answer


def difference(found, wanted, place=""):
    """The first thing of `wanted` that `found` lacks, or None."""
    if isinstance(wanted, dict) and isinstance(found, dict):
        inner = (difference(found[name], value, f"{place}.{name}") if name in found else f"{place}.{name} is missing"
                 for name, value in wanted.items() if name not in IGNORED)
    elif isinstance(wanted, list) and isinstance(found, list) and len(found) == len(wanted):
        inner = (difference(found[number], value, f"{place}[{number}]") for number, value in enumerate(wanted))
    else:
        return None if found == wanted else f"{place} is {str(found)[:500]} instead of {str(wanted)[:500]}"
    return next(filter(None, inner), None)


def compare_answers(store, recorded, *options):
    for question, wanted in recorded.items():
        found = store.lines(*question.split(), *options)
        if question.startswith("audit"):
            # The trail goes on.
            last = max(event["timeMilliseconds"] for event in wanted)
            found = [event for event in found if event["timeMilliseconds"] <= last]
        elif question == "access token list":
            # A restore adds an administrator.
            known = {token["id"] for token in wanted[0]["tokens"]}
            found[0]["tokens"] = [each for each in found[0]["tokens"] if each["id"] in known or each["name"] != "admin"]
        wrong = difference(lasting(question, found), lasting(question, wanted))
        expect(not wrong, f"in the answer to '{question}', {wrong}")


def compare_files(store, versions, *options):
    for version, wanted in versions.items():
        directory = store.world.path("pulled")
        store("model", "pull", version, directory, *options)
        found = samples.hashes(samples.read_files(directory))
        expect(found == wanted, f"{version} has the files {found} instead of {wanted}")


def compare(store, recorded):
    compare_answers(store, recorded["answers"])
    compare_files(store, recorded["files"])
    store("audit", "--verify")


def compare_node(node, recorded):
    """Compares the keys and versions that one node has on its own disk."""
    own = {question: answer for question, answer in recorded["answers"].items() if question.startswith(OF_EACH_NODE)}
    compare_answers(node, own, "--min-revision", recorded["revision"])


def compare_tokens(store, recorded):
    """The old tokens allow what they allowed, and no more."""
    valid, revoked = (store.changed(HOLDFAST_TOKEN=recorded["tokens"][name]) for name in ("valid", "revoked"))
    valid("key", "get", "config/mode")
    valid("key", "get", "bytes", status=77)
    revoked("key", "get", "config/mode", status=77)


def takes_writes(store, recorded):
    """New writes build on the old ones. Returns the revision of the last one."""
    writer = samples.Writer(store)
    writer.push("tiny", samples.model(5))
    expect(not writer.files.keys() & {"tiny@3", "tiny@4"}, "a new version has the number of a deleted one")
    compare_files(store, writer.files)
    moved = store.json("model", "rollback", "tiny", "prod")
    expect(moved["version"] == "1", "the alias did not go back to version 1")
    expect(moved["timeMilliseconds"] > 1000 * (store.world.begin_seconds - 60), "the test has not moved the clock")
    revision = writer.put("config/mode", b"new")
    expect(revision > recorded["revision"], f"a new write got the old revision {revision}")
    wrong = difference(store.json("key", "get", "config/mode"), {"value": "new", "version": 4, "revision": revision})
    expect(not wrong, f"after a new write, {wrong}")
    return revision
