"""A model's page in the console. HOLDFAST_SCREENSHOTS names a directory for pictures of it."""

import json
import struct

from harness.checks import expect, same
from harness.commands import new_token
from harness.doors import node_door
from harness.waits import eventually

from .browser import Browser
from .console import DATA, MARKUP, look, sign_in

CARD = f"""\ufeff---
license: mit
---
# A *small* model

It is **good**, says [the paper](https://example.com/paper). [Do not click](javascript:alert(1)).
![a chart](https://example.com/chart.png) {MARKUP}<script>document.title = 1</script>
<link rel=stylesheet href=https://example.com/a.css><iframe src=https://example.com></iframe>

| Task | Score |
|---|---|
| sums | `0.9` |

<table><tr><td>1</td><td>23</td></tr></table> The token <s> &amp; a \\*star\\*

- first
- second

```python
print("<b>")
```
""".replace("\n", "\r\n")


def tensors(count, columns):
    """A safetensors file in which only the first tensor's shape depends on `columns`."""
    header, end = {}, 0
    for number in range(count):
        size = columns if number == 0 else 1
        header[f"layer.{number:06}.weight"] = {"dtype": "U8", "shape": [1, size], "data_offsets": [end, end + size]}
        end += size
    text = json.dumps(header).encode()
    return struct.pack("<Q", len(text)) + text + bytes(end)


def test_a_model_has_its_card_its_tensors_and_a_picture_of_its_rollout(world):
    site = world.site()
    site.publish("team/llm@1", content={"README.md": "# Old card".encode("utf-16"), "w.safetensors": tensors(250, 1)})
    site.publish("team/llm@2", content={"README.md": CARD.encode(), "w.safetensors": tensors(251, 2)})
    site.publish("odd@1", content={"README.md": b"# End\n" + b"[![*`<a " * 40_000})
    site("model", "alias", "set", "team/llm", "prod", "1")
    for number in range(5):
        site.begin("model", "follow", "team/llm@prod", world.path("served"), "--name", f"server-{number}")
    eventually("all had reported",
               lambda: sum("root" in each for each in site.json("model", "serving")["followers"]) == 5)
    site("model", "rollout", "start", "team/llm", "prod", "2", "--soak", "1h", "--no-wait")
    door, publisher = node_door(site), site.json("access", "whoami")["token"]["name"]
    reader = door.acting(new_token(site, "team", "reader"))
    page = reader.get(DATA + "history?model=team/llm").json
    expect({row["publisher"] for row in page["items"]} == {publisher}, page)
    moves = reader.get(DATA + "moves?model=team/llm").json["items"]
    expect({("latest", "2", publisher), ("prod", "1", publisher)}
           <= {(each["alias"], each.get("version"), each["author"]) for each in moves}, moves)

    with Browser(world) as tab:
        tab.open(door.url + "/console#models/team/llm")
        sign_in(tab, site.token)
        tab.shows(f"by {publisher}", "prod: version 1 → 2", "1 healthy", "4 prepared", "A small model",
                  "1 | 23", "The token <s> & a *star*",
                  "[image: a chart]", 'print("<b>")', "holdfast model pull team/llm@2", "s3://models/team/llm@2/")
        same(tab.value("[...document.querySelectorAll('.readme a')].map(link => link.href)"),
             ["https://example.com/paper"], "the card's links are")
        same(tab.value("document.querySelectorAll('main script, main link, main iframe').length"), 0, "markup")
        look(tab, "overview")
        tab.choose("Followers")
        tab.shows("ahead")
        tab.choose("Tensors")
        tab.shows("1 to 100 of 251", "layer.000000.weight", "[1, 2]")
        look(tab, "tensors")
        tab.choose("Next")
        tab.shows("101 to 200 of 251")
        tab.open(door.url + "/console#models/team/llm?tab=tensors&find=000250")
        tab.wait("one tensor was left", lambda: tab.text.count(".weight") == 1)
        tab.open(door.url + "/console#models/team/llm?tab=compare&other=1")
        tab.shows("file changed", "tensor added", "layer.000250.weight", "U8 [1, 1]", "U8 [1, 2]")
        look(tab, "comparison")
        tab.choose("Versions")
        tab.shows("Changes", f"by {publisher}")
        look(tab, "versions")
        tab.open(door.url + "/console#models/team/llm@1")
        tab.shows("Old card")
        tab.open(door.url + "/console#models/odd")
        tab.shows("This is its beginning")
        same(tab.faults, [], "faults in the browser")
        expect(all(url.startswith(door.url) for url in tab.requests), f"the browser asked for {tab.requests}")
