"""A real upstream is slow, busy and large. No request fails for that."""

import concurrent.futures
import http.client
import os
import select
import threading

import pytest

from harness.checks import expect, same
from harness.doors import Gateway
from harness.fake_hub import GO_ON, FakeHub
from harness.sites import Local
from harness.waits import until

NAME, MIB = "org/m", 1 << 20
LARGE = f"/{NAME}/resolve/main/large.bin"
# The most that one request asks for.
RANGE_BYTES = 8 * MIB
# More than a gateway waits for a silent upstream by default.
SILENCE = 8


def upstream(world, size=100_000):
    """A Hub, and the bytes of its large file."""
    hub, content = FakeHub(world), os.urandom(size)
    hub.commit(NAME, {"config.json": b"{}", "large.bin": content})
    return hub, content


def event(world):
    """Something that the upstream waits for, at most until the test ends."""
    made = threading.Event()
    world.closing.callback(made.set)
    return made


def imports(store, hub, *options, name=NAME, **expected):
    return store("model", "import", f"hf://{name}", "--upstream", hub.url, *options,
                 XDG_CACHE_HOME=str(store.world.work / "cache"), **expected)


def spans(hub):
    """The ranges of large files that were asked for, in order. One without an end is an error."""
    asked = [seen.headers["Range"] for seen in hub.seen if seen.server is hub.files and "/resolve/" in seen.path]
    expect(all(each and not each.endswith("-") for each in asked), f"the upstream was asked for {asked}")
    return sorted(tuple(map(int, each.removeprefix("bytes=").split("-"))) for each in asked)


def whole_in_ranges(size):
    return [(start, min(start + RANGE_BYTES, size) - 1) for start in range(0, size, RANGE_BYTES)]


def is_cut(response):
    """Reads the rest of a download, which must not end as a complete one."""
    try:
        response.read()
    except (http.client.IncompleteRead, ConnectionError):
        return True
    return response.status >= 500


def once(*answer):
    answers = [answer]
    return lambda request, content: request.reply(*answers.pop()) if answers else GO_ON


def test_answers_begin_while_the_upstream_still_sends(world):
    """A range of one byte gets its headers, and a far range its first bytes, while the download stands still."""
    (hub, content), goes_on, far = upstream(world, 2 * MIB), event(world), MIB + 17

    def stalls(request, content):
        if request.span(content).start:
            return GO_ON
        request.send_file(content, until=MIB // 2)
        goes_on.wait()
        return request.wfile.write(content[MIB // 2:])

    hub.faults["large.bin"] = stalls
    door = Gateway(Local(world), "--upstream", hub.url)
    with (door.open("GET", LARGE, headers={"Range": "bytes=0-0"}) as probe,
          door.open("GET", LARGE, headers={"Range": f"bytes={far}-"}) as tail):
        same((probe.status, probe.headers["Content-Range"]), (206, f"bytes 0-0/{len(content)}"), "the first byte gets")
        same((tail.status, tail.read(1)), (206, content[far:far + 1]), "the far range begins with")
        goes_on.set()
        same(probe.read(), content[:1], "the first byte is")
        expect(tail.read() == content[far + 1:], "the far range is wrong")


def test_a_timeout_is_the_patience_with_a_silent_mirror(world):
    """The mirror fetches a file itself before it answers. An import with less patience gives up."""
    (hub, content), (slower, _) = upstream(world), upstream(world)

    def silent_for(seconds):
        return lambda request, content: None if select.select([request.connection], [], [], seconds)[0] else GO_ON

    # Without --timeout, an import would wait out both.
    hub.faults["large.bin"], slower.faults["large.bin"] = silent_for(SILENCE), silent_for(45)
    door, store = Gateway(Local(world), "--upstream", hub.url, "--timeout", 300), Local(world)
    with concurrent.futures.ThreadPoolExecutor() as pool:
        patient = pool.submit(imports, store, hub, "--timeout", 300)
        hasty = pool.submit(imports, Local(world), slower, "--timeout", 3, status=69)
        expect(door.get(LARGE).body == content, "the gateway has sent other bytes")
        patient.result()
        hasty.result()
    expect(store.pull(NAME)["large.bin"] == content, "the import has other bytes")
    same(spans(hub), [(0, len(content) - 1)] * 2, "the mirror was asked for")


@pytest.mark.parametrize("status, wait", [(429, {"Retry-After": 600}), (429, {"RateLimit": '"api";r=0;t=600'}),
                                          (503, {"Retry-After": 600})], ids=["after", "limit", "unavailable"])
def test_a_long_wait_is_obeyed_and_passed_on(world, status, wait):
    """Kept files are served meanwhile, and the upstream hears nothing."""
    hub, _ = upstream(world)
    door = Gateway(Local(world), "--upstream", hub.url, "--upstream-refresh", 0)
    door.get(f"/{NAME}/resolve/main/config.json")
    hub.faults[""] = lambda request, content: request.reply(status, b"", wait)
    hub.seen.clear()
    for _ in range(30):
        same(door.get(f"/{NAME}/resolve/main/config.json").body, b"{}", "the kept file is")
    for path in ("/api/models/org/new", LARGE):
        seconds = door.get(path, status=status).headers["Retry-After"]
        expect(seconds and 0 < int(seconds) <= 600, f"{path} is told to wait for {seconds} s")
    same(len(hub.seen), 1, "the number of requests to the upstream is")


def test_a_short_wait_fails_nothing(world):
    """For an import, wherever it meets the refusal. For a gateway, whose client waits meanwhile."""
    hub, content = upstream(world)
    hub.faults = {"/revision/": once(429, b"", {"RateLimit": '"api";r=0;t=1'}), "/tree/": once(503),
                  "large.bin": once(429, b"", {"Retry-After": 1})}
    imports(store := Local(world), hub)
    expect(store.pull(NAME)["large.bin"] == content, "the import has other bytes")
    hub.faults = {"large.bin": once(503)}
    expect(Gateway(Local(world), "--upstream", hub.url).get(LARGE).body == content, "the gateway has sent other bytes")


def test_a_large_file_comes_in_bounded_ranges_at_once(world):
    """The upstream refuses a larger request, and ends the first range only when it is asked for the others."""
    hub, content = upstream(world, 2 * RANGE_BYTES + 1000)

    def waits_for_the_others(request, content):
        span = request.span(content)
        if len(span) > RANGE_BYTES:
            return request.reply(400)
        if span.start:
            return GO_ON
        request.send_file(content, until=MIB)
        until("all ranges were asked for", lambda: len(spans(hub)) >= 3, 60)
        return request.wfile.write(content[MIB:span.stop])

    hub.faults["large.bin"] = waits_for_the_others
    imports(store := Local(world), hub)
    same(spans(hub), whole_in_ranges(len(content)), "the upstream was asked for")
    expect(store.pull(NAME)["large.bin"] == content, "the import has other bytes")


@pytest.mark.parametrize("fetcher", ["gateway", "import"])
def test_what_has_arrived_is_not_fetched_again(world, fetcher):
    """The upstream breaks off, and refuses the rest. The next attempt goes on there, and leaves no part file."""
    (hub, content), store, arrived = upstream(world, 3 * MIB), Local(world), 2 * MIB
    door = Gateway(store, "--upstream", hub.url) if fetcher == "gateway" else None
    directory = door.directory if door else world.work / "cache/holdfast/fetches"
    hub.faults["large.bin"] = lambda request, content: (
        request.reply(400) if request.span(content).start else request.send_file(content, until=arrived))
    if door:
        with door.open("GET", LARGE) as response:
            expect(is_cut(response), "the download has ended well")
    else:
        imports(store, hub, status="failure", says="answers 400")
    same([path.stat().st_size for path in directory.rglob("fetch-*")], [arrived], "the part files have")
    hub.faults.clear()
    hub.seen.clear()
    if door:
        found = door.get(LARGE).body
    else:
        imports(store, hub)
        found = store.pull(NAME)["large.bin"]
    expect(found == content, "the file is wrong")
    same(spans(hub), [(arrived, len(content) - 1)], "the next attempt has asked for")
    same(list(directory.rglob("fetch-*")), [], "the part files that are left are")


def test_servers_that_start_together_cause_one_fetch(world):
    """Each byte is fetched once, and the API is called twice, also for the reads that follow."""
    (hub, content), servers = upstream(world, RANGE_BYTES + 1000), 24
    door, start = Gateway(Local(world), "--upstream", hub.url, "--upstream-refresh", 3600), threading.Barrier(servers)

    def starts(number):
        name, low = NAME.upper() if number % 2 else NAME, number * 300_000
        start.wait()
        sha = door.get(f"/api/models/{NAME}").json["sha"]
        door.request("HEAD", f"/{name}/resolve/main/config.json")
        same(door.get(f"/{name}/resolve/{sha}/config.json").body, b"{}", "the small file is")
        found = door.get(f"/{name}/resolve/{sha}/large.bin", {"Range": f"bytes={low}-{low + 99_999}"}, 206).body
        expect(found == content[low:low + 100_000], f"the range at {low} is wrong")

    with concurrent.futures.ThreadPoolExecutor(servers) as pool:
        list(pool.map(starts, range(servers)))
    for _ in range(50):
        door.request("HEAD", LARGE)
    # On a slow machine, a reader that has waited for seconds gets its first 4 KiB by a request of its own.
    fetched = [(low, high) for low, high in spans(hub) if high - low + 1 != 4096]
    same(fetched, whole_in_ranges(len(content)), "the upstream was asked for")
    same(hub.downloads()["config.json"], 1, "the number of fetches of the small file is")
    expect(len(hub.calls()) <= 2, f"the API was called for {hub.calls()}")


def test_a_source_is_checked_by_the_rules_of_the_hub(world):
    """The Hub allows names that no model here can have. They are imported under another one."""
    hub, store = FakeHub(world), Local(world)
    for number, name in enumerate(("o/_m", "o/" + "m" * 96)):
        hub.commit(name, files := {"config.json": b"%d" % number})
        imports(store, hub, "--as", "o/m", name=name)
        same(store.pull("o/m"), files, f"{name} has")
    imports(store, hub, name="o/_m", status="failure", says="--as")
    imports(store, hub, "--as", "o/m", name="o/" + "m" * 97, status="failure", says="names no model")


def test_a_patient_gateway_sits_out_a_wait_for_a_file(world):
    hub, content = upstream(world)
    hub.faults = {"large.bin": once(429, b"", {"Retry-After": 6})}
    door = Gateway(Local(world), "--upstream", hub.url, "--timeout", 300)
    expect(door.get(LARGE).body == content, "the gateway has sent other bytes")


def test_a_mirror_may_send_ranges_with_the_status_200(world):
    hub, content = upstream(world, RANGE_BYTES + 1000)

    def answers(request, content):
        span = request.span(content)
        stated = {"Content-Range": f"bytes {span.start}-{span.stop - 1}/{len(content)}"}
        return request.reply(200, content[span.start:span.stop], stated)

    hub.faults["large.bin"] = answers
    imports(store := Local(world), hub)
    expect(store.pull(NAME)["large.bin"] == content, "the import has other bytes")
