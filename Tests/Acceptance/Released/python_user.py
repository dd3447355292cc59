"""A program that uses the Python package. It prints the facts of each public name, and of some results, as JSON."""

import dataclasses
import inspect
import json
import pickle

import holdfast
import numpy

PROTOCOLS = {"__enter__", "__exit__", "__iter__", "__next__", "__getitem__", "__contains__", "__len__"}
# Users get these from a store, and do not make them.
HANDED_OUT = (holdfast.Store, holdfast.Following, holdfast.Watch)


def of_function(function):
    yield "can be called"
    for place, each in enumerate(inspect.signature(function).parameters.values()):
        if each.kind in (each.POSITIONAL_ONLY, each.POSITIONAL_OR_KEYWORD):
            yield f"argument {place} is {each.name}"
        if each.kind in (each.KEYWORD_ONLY, each.POSITIONAL_OR_KEYWORD):
            yield f"needs {each.name}" if each.default is each.empty else f"{each.name}={each.default!r}"
            yield f"keyword {each.name}"


def declarations():
    for name in holdfast.__all__:
        value = getattr(holdfast, name)
        if value not in HANDED_OUT:
            yield f"{name}()", of_function(value)
        if not inspect.isclass(value):
            continue
        own = {member: each for base in reversed(value.__mro__) if base.__module__.startswith("holdfast")
               for member, each in vars(base).items() if not member.startswith("_") or member in PROTOCOLS}
        yield name, [*(f"is a {base.__name__}" for base in value.__mro__ if base.__module__ != "typing"),
                     *(f"has {member}" for member in own)]
        yield from ((f"{name}.{member}()", of_function(each)) for member, each in own.items()
                    if inspect.isfunction(each) and member not in PROTOCOLS)


def of_record(record):
    """Revisions differ from run to run."""
    return [f"{name} is a {type(value).__name__}" if name == "revision" else f"{name}={value!r}"
            for name, value in dataclasses.asdict(record).items()]


def of_model(model):
    return [f"{model.name} {model.version} {model.root}", f"path is a {type(model.path).__name__}",
            *(f"{name}={array.dtype}{array.tolist()}" for name, array in model.items())]


def of_failure(call):
    try:
        call()
    except holdfast.Error as error:
        yield from (f"raises {base.__name__}" for base in type(error).__mro__)


def results(store):
    for number in (1, 2):
        arrays = {"w": numpy.full((1, 2), number, "float32")}
        yield f"push {number}", of_record(store.push("m", arrays, labels={"step": number}, message="A step"))
        yield f"set_alias {number}", of_record(store.set_alias("m", "prod", number))
    yield "serving", [f"followers={store.serving().followers}"]
    yield "resolve", of_record(store.resolve("m@prod"))
    yield "tensors", of_record(store.tensors("m")[0])
    yield "tensor", [str(store.tensor("m", "w").tolist())]
    yield "pull", of_model(store.pull("m@1", "pulled"))
    with store.follow("m@prod", "followed") as following:
        yield "follow", of_model(next(following))
        yield "rollback", of_record(store.rollback("m", "prod"))
        yield "follow after a rollback", of_model(next(following))
    store.delete_version("m", 2)
    yield "versions", [str([each.reference for each in store.versions("m")])]
    yield "resolve of a deleted version", of_failure(lambda: store.resolve("m@2"))
    revision = store.put("jobs/7", "new", if_revision=0)
    yield "put of a key that exists", of_failure(lambda: store.put("jobs/7", "again", if_revision=0))
    with pickle.loads(pickle.dumps(store)) as copy:
        yield "get", of_record(copy.get("jobs/7"))
    yield "list", of_record(store.list("jobs/")[0])
    store.delete("jobs/7")
    with store.watch("jobs/", from_revision=revision) as watch:
        yield "watch of a put", of_record(next(watch))
        yield "watch of a deletion", of_record(next(watch))
    with holdfast.open("store") as local:
        local.put("a", b"1")
        yield "open", of_record(local.get("a"))


if __name__ == "__main__":
    with holdfast.connect() as connected:
        print(json.dumps({name: list(facts) for part in (declarations(), results(connected)) for name, facts in part}))
