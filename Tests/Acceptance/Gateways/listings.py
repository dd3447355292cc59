"""The pages of S3, OCI and the Hub give the same as sorting everything."""

import re
from concurrent.futures import ThreadPoolExecutor

from harness.checks import expect, in_full, same
from harness.doors import Gateway
from harness.hub_commits import commit, inline

from .s3_door import listing

# Their order as text differs from that of versions, and from that of the names with '@' or '/' behind them.
WORDS = ["v1", "v1.1", "v1-rc", "v10", "v2", "V1", "1000", "999", "0a", "1.5", "1-b", "z_"]
MODELS = ["m", "m-2", "m.2", "m/x", "m/x-2", "m/x.y", "m0", "m_", "ma", "Z", "n/m"]


def pages(door, link, items):
    found = []
    while link:
        page = door.get(link)
        found += items(page.json)
        expect(len(found) < 2000, f"the pages do not end: {link}")
        link = page.headers["Link"] and re.fullmatch(r'<(.*)>; rel="next"', page.headers["Link"])[1]
    return found


def test_pages_give_the_same_as_sorting_everything(world):
    """With more names than the cluster sends at once, numbers of several lengths, and names that begin like others."""
    site = world.site()
    door = Gateway(site).acting(site.token)
    numbers, others = (270, 270) if in_full("more than 256 versions and models") else (22, 3)
    models = MODELS + [f"many/{number}" for number in range(others)]
    with ThreadPoolExecutor(4) as threads:
        list(threads.map(lambda name: commit(door, name, inline("f", b"1")), [name for name in models if "/" in name]))
        list(threads.map(lambda name: site("model", "copy", "n/m@1", f"{name}@1"),
                         [name for name in models if "/" not in name]))
    for number in range(2, numbers):
        commit(door, "m", inline("f", b"%d" % number))
    for word in WORDS:
        site("model", "copy", "m@1", f"m@{word}")
    words = [*map(str, range(2, numbers)), *WORDS]
    aliases = ["prod", "v1.0"]
    for alias in aliases:
        site("model", "alias", "set", "m", alias, "1")
    site("model", "copy", "m@1", "gone@1")
    for version in ("m@10", "gone@1"):
        site("model", "delete", version, "--force")
    tags = sorted({"1", "latest", *words, *aliases} - {"10"})

    for size in ("", "?n=7", "?n=256"):
        same(pages(door, f"/v2/m/tags/list{size}", lambda page: page["tags"]), tags, f"the tags with {size}")
    for last in ("1", "10", "19", "99", "a", "v1", "zz"):
        same(door.get(f"/v2/m/tags/list?n=9&last={last}").json["tags"], [tag for tag in tags if tag > last][:9], last)
    for size in (4, 1000):
        same(pages(door, f"/v2/_catalog?n={size}", lambda page: page["repositories"]),
             sorted(map(str.lower, models)), f"the repositories by {size}")
    for query, wanted in [("", models), ("limit=3", models), ("limit=2&author=m", ["m/x", "m/x-2", "m/x.y"]),
                          ("limit=2&search=-2", ["m-2", "m/x-2"])]:
        same(pages(door, f"/api/models?{query}", lambda page: [model["id"] for model in page]), sorted(wanted), query)

    versions = {"1", *words} - {"10"}
    keys = [f"{name}@{word}/f" for name in models for word in (versions if name == "m" else ["1"])]

    def check(prefix, delimiter, after="", **form):
        def shown(key): return prefix + "".join(key[len(prefix):].partition(delimiter)[:2]) if delimiter else key
        start = prefix + "/" * bool(re.search("@.", prefix))
        wanted = sorted({shown(key) for key in keys if key.startswith(start) and key > after} - {after})
        form |= {"start-after" if "list-type" in form else "marker": after} if after else {}
        same(listing(door, prefix=prefix, delimiter=delimiter, **form), wanted, (prefix, delimiter, form))
    check("", "")
    for prefix, delimiter in [("", "/"), ("", "@"), ("m", "/"), ("m", "-"), ("m/", ""), ("m@", "1"), ("m@2", "/"),
                              ("m@v1", ""), ("m@v1", "."), ("many/", "/")]:
        check(prefix, delimiter, **{"list-type": 2, "max-keys": 5 if delimiter == "@" else numbers // 4})
    for after in ("m@9", "m@9/", "m@9/f", "m@99/g", "m@v1/f", "m@v1.", "m_", "zz"):
        check("", "", after, **{"max-keys": 9})
    for after in ("m@98/", "m@v1", "many/"):
        check("", "/", after, **{"max-keys": 9})
