"""A deletion and another change of a fetched model that overlap give the result of one after the other,
or one of them fails."""

import contextlib

import pytest

from harness.checks import expect, same
from harness.doors import node_door
from harness.fake_hub import FakeHub
from harness.links import Link

from .names import imports, load


class Interrupted(Link):
    """Calls `other` before it passes on the request with the number `at`."""

    def __init__(self, at, other):
        super().__init__()
        self.at, self.other, self.requests, self.has_called = at, other, 0, False

    def carry(self, count, is_answer):
        if not is_answer:
            with self.lock:
                self.requests += 1
                if self.requests == self.at:
                    self.other()
                    self.has_called = True


def overlaps(world, prepare, count=4):
    """Runs a quick command before each of the last requests of a slow one. Yields the site, the model and the slow one.

    `prepare(site, hub, name)` returns the words of both. The number of requests varies a little from run to run.
    """
    hub, site, at = FakeHub(world), world.site(), 0
    while count:
        name = f"t/m{at}"
        slow, quick = prepare(site, hub, name)
        with contextlib.closing(Interrupted(at, lambda words=quick: site("model", *words))) as link:
            ended = site("model", *slow, status=None, HOLDFAST_ENDPOINT=link.to(site.nodes[0].endpoint))
        with link.lock:
            at, link.at = at - 1 if at else link.requests, 0
        expect(at, "the command makes too few requests")
        if link.has_called:
            count -= 1
            yield site, name, ended


def whole_and_part(site, hub, name):
    """Fetches the commit A, and B without its file x. They share the file s."""
    pins = []
    for content, options in ((b"A", []), (b"B", ["--exclude", "x"])):
        pins.append(f"{name}@{hub.commit(name, {'s': b'S', 'w': content, 'x': content * 2})}")
        imports(site, hub, name, *options)
    return pins


def erasure_and_fetch(site, hub, name):
    pinned = whole_and_part(site, hub, name)[1]
    # With this listing in place, the fetch adds only a file and the whole version.
    imports(site, hub, pinned, "--exclude", "x")
    return ["delete", pinned, "--now"], ["import", f"hf://{pinned}", "--upstream", hub.url]


def test_a_deletion_misses_no_commit_that_became_whole_meanwhile(world):
    for site, name, deletion in overlaps(world, erasure_and_fetch):
        if deletion.status:
            expect("during the deletion" in deletion.text, deletion.text)
            site(*deletion.words[1:])
        same(site.pull(name)["w"], b"A", f"the latest version of {name} has")


def test_a_fetch_completes_no_commit_that_was_deleted_meanwhile(world):
    for site, name, _ in overlaps(world, lambda *place: erasure_and_fetch(*place)[::-1]):
        same(site.pull(name)["w"], b"A", f"the latest version of {name} has")


def test_an_undelete_keeps_a_file_that_another_deletion_took_meanwhile(world):
    def prepare(site, hub, name):
        whole, part = whole_and_part(site, hub, name)
        site("model", "delete", part)
        return ["undelete", part], ["delete", whole]

    for site, name, undelete in overlaps(world, prepare, 9):
        same(undelete.status, 0, undelete.text)
        same(node_door(site).get(f"/{name}/resolve/main/s").body, b"S", f"the shared file of {name} has")


def test_a_refused_deletion_of_many_files_leaves_latest_where_it_was(world):
    def prepare(site, hub, name):
        first = hub.commit(name, {"0": b"A"})
        imports(site, hub, name)
        hub.commit(name, {str(number): b"B" * (number + 1) for number in range(33)})
        imports(site, hub, name)
        hub.branches[name, "old"] = first
        return ["delete", f"{name}@latest", "--now"], ["import", f"hf://{name}@old", "--upstream", hub.url]

    for site, name, deletion in overlaps(world, prepare, 3):
        if deletion.status:
            expect("'latest' may mean another version" in deletion.text, deletion.text)
            site(*deletion.words[1:])
        same(site.pull(name), {"0": b"A"}, f"the latest version of {name} has")


@pytest.mark.parametrize("before", ["nothing", "deletion"])
def test_an_undelete_restores_the_files_that_a_refused_deletion_took(world, before):
    files = {str(number): b"B" * (number + 1) for number in range(35)}

    def prepare(site, hub, name):
        hub.branches[name, "dev"] = commit = hub.commit(name, files | {"x": b"never read"})
        if before == "deletion":
            imports(site, hub, name, "--include", "0")
            site("model", "delete", f"{name}@{commit}")
        imports(site, hub, name, "--exclude", "x")
        return ["delete", f"{name}@{commit}"], ["import", f"hf://{name}@dev", "--upstream", hub.url, "--include", "0"]

    for run, (site, name, deletion) in enumerate(overlaps(world, prepare, 2)):
        expect(not deletion.status or "A part may be deleted" in deletion.text, deletion.text)
        if deletion.status and run == 0:
            site(*deletion.words[1:])
        site("model", "undelete", deletion.words[-1])
        same(load(node_door(site), name, "main", list(files)), files, f"the undeleted commit of {name} has")
