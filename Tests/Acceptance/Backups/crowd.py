"""A repository with many objects. HOLDFAST_OBJECTS=5200000 measures the leader's memory at that size."""

import bisect
import heapq
import itertools
import os
import pathlib
import re

from harness.checks import expect, same

COUNT = int(os.environ.get("HOLDFAST_OBJECTS", 2_500))


def crowd(liar, folder):
    """Has the liar list COUNT more objects in a folder. Returns a byte for each, which is 1 until it is deleted."""
    present, step, tail, plain = bytearray([1]) * COUNT, 2 ** 128 // COUNT, "-0123456789abcdef.0.1000", liar.carry_out

    def name(number): return f"{folder}{number * step:032x}{tail}"

    def carry_out(request, fault, query):
        liar.requests.clear()
        for key in request.names:
            if key.endswith(tail):
                present[int(key[len(folder):-len(tail)], 16) // step] = 0
        if not request.prefix.startswith(folder):
            return plain(request, fault, query)
        after = query.get("continuation-token", request.prefix)
        numbers = range(*(bisect.bisect(range(COUNT), end, key=name) for end in (after, request.prefix + "~")))
        real = sorted((key, len(body)) for key, body in liar.objects.items() if after < key < request.prefix + "~")
        added = ((name(each), 1000) for each in numbers if present[each])
        page = list(itertools.islice(heapq.merge(real, added), 1000))
        text = "".join(f"<Contents><Key>{key}</Key><Size>{size}</Size></Contents>" for key, size in page)
        if more := len(page) == 1000:
            text += f"<NextContinuationToken>{page[-1][0]}</NextContinuationToken>"
        text += f"<IsTruncated>{str(more).lower()}</IsTruncated>"
        return 200, f"<ListBucketResult>{text}</ListBucketResult>".encode()

    liar.carry_out = carry_out
    return present


def test_a_crowded_repository_takes_little_memory(world):
    """Two backups, a check and a sweep stay below 1 GB. The sweep deletes exactly what no backup needs."""
    site, place = world.site(), world.bucket()
    site.publish("model@1")
    site.adopt(place)
    liar = world.liars[-1]
    present = crowd(liar, next(key for key in liar.objects if "objects/" in key).rpartition("/")[0] + "/")

    def measured(*words):
        command = site.begin("backup", *words, "--json")
        command.process.wait(90 + COUNT / 200)
        status = pathlib.Path(f"/proc/{site.nodes[0].process.pid}/status").read_text()
        peak = int(re.search(r"VmHWM:\s+(\d+)", status)[1]) * 1024
        if "HOLDFAST_OBJECTS" in os.environ:
            print(f"{COUNT} objects, after backup {words[0]}: a peak of {peak / 1e6:.0f} MB", flush=True)
        expect(peak < 1e9, f"the leader took {peak} bytes")
        return command.end().json

    first = measured("run")["id"]
    measured("run")
    measured("verify", "--level", "sample")
    measured("forget", first)
    same(sum(present), 0, "the sweep has left")
    world.restores(place, site.state)
