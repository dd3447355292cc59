"""Wrong bytes from an upstream never end as a complete download, however the client goes on."""

import concurrent.futures
import contextlib
import http.client

import pytest

from harness.checks import expect, same
from harness.doors import Gateway, node_door
from harness.fake_hub import FakeHub
from harness.folders import write_files
from harness.sites import Local
from harness.small_models import safetensors
from harness.waits import until

from .slow_upstream import LARGE, MIB, NAME, event, imports, is_cut, upstream


def test_a_download_with_wrong_bytes_cannot_be_finished(world):
    """Nor can it be resumed once the upstream is right again. A new download works."""
    (hub, content), goes_on = upstream(world, 2 * MIB), event(world)
    wrong = bytes([content[0] ^ 1]) + content[1:]

    def lies(request, content):
        request.send_file(wrong, until=MIB)
        goes_on.wait()
        request.wfile.write(wrong[MIB:])

    hub.faults["large.bin"] = lies
    door = Gateway(store := Local(world), "--upstream", hub.url)
    with door.open("GET", LARGE) as whole, door.open("GET", LARGE, headers={"Range": "bytes=0-0"}) as first:
        same(whole.read(100_000), wrong[:100_000], "the client has got")
        goes_on.set()
        expect(is_cut(whole) and is_cut(first), "wrong bytes have ended as a complete download")
    imports(store, hub, status="failure", says="another hash")
    hub.faults.clear()
    resuming = {"Range": "bytes=100000-"}
    expect(b"force_download=True" in door.get(LARGE, resuming, 412).body, "the refusal names no way")
    expect(door.get(LARGE).body == content, "a new download is wrong")
    for header in ("bytes=100000-", f"bytes=100000-{len(content) - 1}"):
        door.get(LARGE, {"Range": header}, 412)
    same(door.get(LARGE, {"Range": "bytes=100000-100009"}, 206).body, content[100_000:100_010], "another range has")
    imports(other := Local(world), hub)
    expect(other.pull(NAME)["large.bin"] == content, "the next import has wrong bytes")


@pytest.mark.parametrize("size", [10_000, 11 * MIB])
def test_wrong_bytes_cannot_be_resumed_at_another_gateway_or_at_a_node(world, size):
    """A load balancer sends the next request elsewhere, or the gateway restarts. The small file is not in Git LFS."""
    (hub, content), site, goes_on = upstream(world, size), world.site(), event(world)

    def lies(request, content):
        request.send_file(bytes(size), until=size - 100)
        if request.span(content).stop == size:
            goes_on.wait()
            request.wfile.write(bytes(100))

    hub.faults["large.bin"] = lies
    first, second = (Gateway(site, "--upstream", hub.url, "--timeout", 60) for _ in range(2))
    with first.open("GET", LARGE) as download:
        download.read(1000)
        goes_on.set()
        expect(is_cut(download), "wrong bytes have ended as a complete download")
    hub.faults.clear()
    second.get(LARGE, {"Range": "bytes=1000-"}, 412)
    site("model", "delete", NAME, "--all", "--now")
    imports(site, hub, "--as", NAME)
    for door in (second, node_door(site)):
        door.get(LARGE, {"Range": "bytes=1000-"}, 412)
        expect(door.get(LARGE, {"Range": "bytes=0-"}, 206).body == content, "a new download is wrong")
        same(door.get(LARGE, {"Range": "bytes=8-17"}, 206).body, content[8:18], "another range has")
        door.get(f"/{NAME}/resolve/main/config.json", {"Range": "bytes=1-"}, 206)


def test_wrong_first_bytes_of_a_range_are_recorded_before_their_reader_is_cut(world):
    """The fetch still runs when the reader resumes at another gateway."""
    (hub, content), site, has_byte = upstream(world, 2 * MIB), world.site(), event(world)

    def lies(request, content):
        if request.span(content).start:
            return request.send_file(content[:MIB] + bytes([content[MIB] ^ 1]) + content[MIB + 1:])
        request.send_file(content, until=1000)
        has_byte.wait()
        request.wfile.write(content[1000:-100])
        return request.hang()

    hub.faults["large.bin"] = lies
    first, second = (Gateway(site, "--upstream", hub.url, "--timeout", 60) for _ in range(2))
    with first.open("GET", LARGE, headers={"Range": f"bytes={MIB}-"}) as download:
        same(download.read(1)[0], content[MIB] ^ 1, "the client has got")
        has_byte.set()
        expect(is_cut(download), "wrong bytes have ended as a complete download")
    second.get(LARGE, {"Range": f"bytes={MIB + 1}-"}, 412)


def test_no_reader_of_a_crowd_can_resume_wrong_bytes(world):
    """The crowd asks for more ranges than a gateway remembers one by one."""
    (hub, _), goes_on = upstream(world, 2 * MIB), event(world)

    def lies(request, content):
        request.send_file(bytes(len(content)), until=len(content) - 10)
        goes_on.wait()
        request.wfile.write(bytes(10))

    hub.faults["large.bin"] = lies
    door = Gateway(Local(world), "--upstream", hub.url, "--timeout", 60)
    for start in range(260):
        with door.open("GET", LARGE, headers={"Range": f"bytes={start}-{start + 20_000}"}) as part:
            part.read(10)
    with door.open("GET", LARGE, headers={"Range": f"bytes={MIB}-{MIB + 99_999}"}) as part:
        part.read(1000)
        hub.faults.clear()
        goes_on.set()
        expect(is_cut(part), "wrong bytes have ended as a complete download")
    for span in (f"{MIB + 1000}-{MIB + 99_999}", f"-{MIB}"):
        door.get(LARGE, {"Range": f"bytes={span}"}, 412)
    expect("A download was cut short" in door.log.read_text(), "the log does not tell of the cut")


def test_bytes_are_checked_although_another_process_has_kept_the_file(world):
    """The push of a damaged file of tensors begins again, and then finds that the cluster has the file."""
    hub, store, content = FakeHub(world), world.site(members=1), safetensors({"w": (1500, 1024)})
    hub.commit(NAME, {"w.safetensors": content, "other": b"other"})
    wrong, is_asked, is_kept, has_bytes = content[:8] + b"x" + content[9:], event(world), event(world), event(world)

    def lies(request, content):
        hub.faults.clear()
        is_asked.set()
        is_kept.wait()
        request.send_file(wrong, until=len(wrong) - 100_000)
        has_bytes.wait()
        request.wfile.write(wrong[-100_000:])

    hub.faults["w.safetensors"] = lies
    door = Gateway(store, "--upstream", hub.url, "--timeout", 60)
    with concurrent.futures.ThreadPoolExecutor() as pool:
        opening = pool.submit(door.open, "GET", f"/{NAME}/resolve/main/w.safetensors")
        until("the upstream was asked", is_asked.is_set, 60)
        imports(store, hub)
        is_kept.set()
        with opening.result() as download:
            same(download.read(len(wrong) - 200_000), wrong[:-200_000], "the client has got")
            has_bytes.set()
            expect(is_cut(download), "wrong bytes have ended as a complete download")


def test_bytes_that_turn_out_wrong_later_stay_in_doubt(world):
    """The first fetch breaks off, and the second finds its bytes wrong. The client still has them."""
    (hub, content), goes_on = upstream(world, 200_000), event(world)

    def lies(request, content):
        hub.faults["large.bin"] = lambda request, content: request.reply(403)
        request.send_file(b"x" * 9 + content[9:], until=199_000)
        goes_on.wait()

    hub.faults["large.bin"] = lies
    door = Gateway(Local(world), "--upstream", hub.url)
    with door.open("GET", LARGE) as download:
        download.read(190_000)
        goes_on.set()
        expect(is_cut(download), "the download is complete")
    hub.faults.clear()
    with door.open("GET", LARGE, headers={"Range": "bytes=190000-"}) as second:
        expect(second.status == 502 or is_cut(second), "the rest has arrived")
    door.get(LARGE, {"Range": "bytes=190000-"}, 412)
    expect(door.get(LARGE).body == content, "a new download is wrong")


def test_two_models_with_one_file_share_no_bytes_while_they_are_fetched(world):
    """The upstream lies for one of them, while a reader of the other has not got the first bytes yet."""
    (hub, content), goes_on = upstream(world, 200_000), event(world)
    hub.commit("org/other", {"large.bin": content})

    def answer(request, content):
        if "/org/other/" in request.path:
            return request.send_file(bytes(len(content)))
        request.send_file(content, until=1000)
        goes_on.wait()
        return request.wfile.write(content[1000:])

    hub.faults["large.bin"] = answer
    door = Gateway(Local(world), "--upstream", hub.url, "--timeout", 60)
    with door.open("GET", LARGE) as download:
        with door.open("GET", "/org/other/resolve/main/large.bin") as other:
            expect(other.status == 502 or is_cut(other), "wrong bytes have ended as a complete download")
        goes_on.set()
        expect(download.read() == content, "the download has the bytes of the other model")


def test_a_resumed_download_waits_for_the_fetch_that_it_has_bytes_of(world):
    """The client leaves, an import keeps the right file, and the client comes back while the fetch still runs."""
    (hub, content), store, goes_on = upstream(world, 2 * MIB), world.site(members=1), event(world)

    def lies(request, content):
        hub.faults.clear()
        request.send_file(bytes(100_000) + content[100_000:], until=MIB)
        goes_on.wait()
        request.wfile.write(content[MIB:])

    hub.faults["large.bin"] = lies
    door = Gateway(store, "--upstream", hub.url, "--timeout", 60)
    with door.open("GET", LARGE) as download:
        same(download.read(100_000), bytes(100_000), "the client has got")
    imports(store, hub)
    with door.open("GET", LARGE, headers={"Range": "bytes=100000-"}) as rest:
        goes_on.set()
        expect(is_cut(rest), "wrong bytes have ended as a complete download")
    expect(door.get(LARGE).body == content, "a new download is wrong")


def test_the_first_bytes_of_a_range_are_checked_although_their_client_has_left(world):
    """The upstream lies only in the small request that keeps a waiting client from giving up."""
    (hub, content), goes_on = upstream(world, 2 * MIB), event(world)

    def lies(request, content):
        if request.span(content).start:
            return request.send_file(content[:MIB] + bytes([content[MIB] ^ 1]) + content[MIB + 1 :])
        request.send_file(content, until=1000)
        goes_on.wait()
        return request.wfile.write(content[1000:])

    hub.faults["large.bin"] = lies
    door = Gateway(Local(world), "--upstream", hub.url, "--timeout", 60)
    with door.open("GET", LARGE, headers={"Range": f"bytes={MIB}-"}) as first:
        same(first.read(1)[0], content[MIB] ^ 1, "the client has got")
    with door.open("GET", LARGE, headers={"Range": f"bytes={MIB + 1}-"}) as rest:
        goes_on.set()
        expect(is_cut(rest), "wrong bytes have ended as a complete download")
    hub.faults.clear()
    door.get(LARGE, {"Range": f"bytes={MIB + 1}-"}, 412)
    expect(door.get(LARGE).body == content, "a new download is wrong")


@pytest.mark.parametrize("clients", ["hub2", "hub1", "hub036"])
def test_a_client_gets_the_file_that_it_has_asked_about_although_the_branch_moves(world, clients):
    """It checks only the size, and resumes at the same address. A push comes between its HEAD and its GET."""
    site, path = world.site(), "a folder/w #1.bin"
    site.publish("m@1", content={path: b"old"})
    push = [world.program, "model", "push", "m@2", write_files(world.path("new"), {path: b"new"})]
    node_door(site).python(clients, """
        import subprocess, sys
        from huggingface_hub import file_download, hf_hub_download
        get = file_download.http_get
        def late(*arguments, **options):
            subprocess.run(sys.argv[2:], check=True)
            return get(*arguments, **options)
        file_download.http_get = late
        print("got", open(hf_hub_download("m", sys.argv[1])).read())
        """, path, *push, says="got old", HOLDFAST_ENDPOINT=site.nodes[0].endpoint, HOLDFAST_TOKEN=site.token)
    same(site.pull("m"), {path: b"new"}, "the latest version has")


def test_only_a_known_origin_gets_the_address_of_the_commit(world):
    """Behind a proxy that does not forward its scheme, the address would lead nowhere."""
    site = world.site()
    site.publish("org/m@1", content={"f": b"1"})
    door = node_door(site)

    def head(headers): return door.request("HEAD", "/org/m/resolve/main/f", headers=headers).headers

    path = f"/org/m/resolve/{head({})['X-Repo-Commit']}/f"
    proxy = {"X-Forwarded-For": "192.0.2.1"}
    told = proxy | {"X-Forwarded-Proto": "https", "X-Forwarded-Host": "example.com", "X-Forwarded-Prefix": "/hub"}
    same([head(headers)["Location"] for headers in ({}, proxy, told)],
         [door.url + path, None, "https://example.com/hub" + path], "the addresses")


def test_a_resumed_download_is_cut_if_an_import_keeps_the_file_before_its_bytes_are_checked(world):
    """Its fetch waits behind 16 others."""
    (hub, content), site, other = upstream(world, 9 * MIB), world.site(), FakeHub(world)
    has_bytes, is_kept, waiting = event(world), event(world), set()
    other.commit(NAME, {"config.json": b"{}", "large.bin": content})
    hub.commit("org/busy", {f"slow{number}": bytes([number]) * 20_000 for number in range(16)})

    def lies(request, content):
        if request.span(content).start == 0:
            return request.send_file(bytes(len(content)))
        has_bytes.wait()
        return request.reply(403)

    def slow(request, content):
        waiting.add(content)
        is_kept.wait()
        request.send_file(content)

    hub.faults |= {"large.bin": lies, "/slow": slow}
    door = Gateway(site, "--upstream", hub.url, "--timeout", 120)
    with door.open("GET", LARGE) as download:
        download.read(MIB)
        has_bytes.set()
        expect(is_cut(download), "the first download has ended")
    del hub.faults["large.bin"]
    with concurrent.futures.ThreadPoolExecutor(16) as pool:
        try:
            for number in range(16):
                pool.submit(door.get, f"/org/busy/resolve/main/slow{number}", status=None)
            until("the other fetches had begun", lambda: len(waiting) == 16, 60)
            with door.open("GET", LARGE, headers={"Range": f"bytes={MIB}-"}) as rest:
                imports(site, other)
                is_kept.set()
                with pytest.raises(http.client.IncompleteRead) as cut:
                    rest.read()
        finally:
            is_kept.set()
    door.get(LARGE, {"Range": f"bytes={MIB + len(cut.value.partial)}-"}, 412)


@pytest.mark.parametrize("is_right", [False, True])
def test_a_resume_ends_only_when_the_running_fetch_is_checked_wherever_the_rest_comes_from(world, is_right):
    """A push and the import of another model bring the file, while the client's first bytes are still unchecked."""
    (hub, content), site, goes_on = upstream(world, 2 * MIB), world.site(), event(world)
    sent, other = content if is_right else bytes(100_000) + content[100_000:], FakeHub(world)
    other.commit("org/other", {"large.bin": content})

    def stalls(request, content):
        request.send_file(sent, until=MIB)
        goes_on.wait()
        request.wfile.write(sent[MIB:])

    hub.faults["large.bin"] = stalls
    door = Gateway(site, "--upstream", hub.url, "--timeout", 60)
    with door.open("GET", LARGE) as download:
        download.read(100_000)
    site("model", "import", "hf://org/other", "--upstream", other.url)
    site.publish("org/pushed@1", content={"large.bin": content})
    with contextlib.ExitStack() as stack:
        rests = {(name, end): stack.enter_context(door.open(
            "GET", f"/{name}/resolve/main/large.bin", headers={"Range": f"bytes=100000-{end}"}))
            for name in ("org/other", "org/pushed") for end in ("", 2 * MIB - 1)}
        header = door.get("/org/pushed/resolve/main/large.bin", {"Range": "bytes=8-107"}, 206).body
        same(header, content[8:108], "a range that is no rest has")
        goes_on.set()
        for (name, end), rest in rests.items():
            expect(rest.read() == content[100_000:] if is_right else is_cut(rest), f"{name} to {end} ends wrongly")
    expect(door.get("/org/pushed/resolve/main/large.bin").body == content, "a new download is wrong")
