"""Debian's headless Chromium, driven through its DevTools pipe."""

import base64
import fcntl
import json
import os
import select
import shutil
import signal
import time

import pytest

from harness.checks import expect
from harness.waits import until

PROGRAM = "chromium-headless-shell"
# No name resolves, so the browser reaches nothing but loopback. Its sandbox does not start for root.
OPTIONS = ["--remote-debugging-pipe", "--no-sandbox", "--no-zygote", "--disable-gpu", "--disable-dev-shm-usage",
           "--hide-scrollbars", "--no-proxy-server", "--disable-background-networking",
           "--ignore-certificate-errors", "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"]
KEY_CODES = {"Tab": 9, "Enter": 13}


class Browser:
    """One tab. `requests` has every URL that it asked for, and `faults` its exceptions and breaches of a policy."""

    def __init__(self, world):
        if not shutil.which(PROGRAM):
            pytest.skip(f"PATH has no {PROGRAM}; `Tests/run watch` installs it")
        self.requests, self.faults, self.unread, self.number, self.session = [], [], b"", 0, {}
        home = world.path("browser")
        (theirs_in, self.orders), (self.answers, theirs_out) = os.pipe(), os.pipe()
        # Chromium wants the descriptors 3 and 4. These copies are out of their way.
        ends = [fcntl.fcntl(end, fcntl.F_DUPFD_CLOEXEC, 10) for end in (theirs_in, theirs_out)]
        with open(home.with_suffix(".log"), "wb") as log:
            self.process = world.spawn(
                ["bash", "-c", f'exec "$@" 3<&{ends[0]} 4>&{ends[1]}', "bash", PROGRAM, *OPTIONS,
                 f"--user-data-dir={home}"], pass_fds=ends, stdout=log, stderr=log,
                env={"PATH": os.environ["PATH"], "HOME": str(home)}, process_group=0)
        for end in (theirs_in, theirs_out, *ends):
            os.close(end)

    def __enter__(self):
        target = self.call("Target.createTarget", url="about:blank")["targetId"]
        self.session = self.call("Target.attachToTarget", targetId=target, flatten=True)
        for domain in ("Runtime", "Network", "Log"):
            self.call(f"{domain}.enable")
        self.screen(1200, 800)
        return self

    def __exit__(self, *_):
        os.killpg(self.process.pid, signal.SIGKILL)
        self.process.wait()
        os.close(self.orders)
        os.close(self.answers)

    def call(self, method, **parameters):
        self.number += 1
        order = {"id": self.number, "method": method, "params": parameters}
        os.write(self.orders, json.dumps(order | self.session).encode() + b"\0")
        while (message := self.receive()).get("id") != self.number:
            kind, details = message.get("method"), message.get("params")
            if kind == "Network.requestWillBeSent":
                self.requests.append(details["request"]["url"])
            elif kind == "Runtime.exceptionThrown" or kind == "Log.entryAdded" and details["entry"]["source"] in (
                    "security", "javascript", "rendering"):
                self.faults.append(details)
        expect("error" not in message, f"{method} failed: {message}")
        return message["result"]

    def receive(self):
        while b"\0" not in self.unread:
            expect(select.select([self.answers], [], [], 120)[0], "the browser does not answer")
            piece = os.read(self.answers, 1 << 20)
            expect(piece, "the browser has ended")
            self.unread += piece
        message, self.unread = self.unread.split(b"\0", 1)
        return json.loads(message)

    def value(self, script):
        result = self.call("Runtime.evaluate", expression=script, returnByValue=True, awaitPromise=True)
        expect("exceptionDetails" not in result, f"{script[:200]} failed: {result}")
        return result["result"].get("value")

    @property
    def text(self): return self.value("document.body?.innerText ?? ''")

    def wait(self, what, condition):
        try:
            return until(what, lambda: condition() or time.sleep(0.1), 120)
        except Exception as error:
            error.args = (f"{error}. Faults: {self.faults}. The page says: {self.text[:1000]}",)
            raise

    def shows(self, *texts):
        self.wait(f"the page showed {texts}", lambda: (shown := self.text) and all(text in shown for text in texts))

    def open(self, url): self.call("Page.navigate", url=url)

    def type(self, text): self.call("Input.insertText", text=text)

    def press(self, key):
        for kind in ("keyDown", "keyUp"):
            self.call("Input.dispatchKeyEvent", type=kind, key=key, code=key, windowsVirtualKeyCode=KEY_CODES[key],
                      text="\r" if key == "Enter" else "")

    def choose(self, text):
        """Goes with Tab to the link or button that begins with this text, and presses Enter."""
        for _ in range(150):
            self.press("Tab")
            if self.value("document.activeElement.matches('a, button') ? document.activeElement.innerText : ''"
                          ).startswith(text):
                return self.press("Enter")
        expect(False, f"Tab does not reach '{text}'")

    def screen(self, width, height, scheme="light"):
        self.call("Emulation.setDeviceMetricsOverride", width=width, height=height, deviceScaleFactor=1,
                  mobile=width < 500)
        self.call("Emulation.setEmulatedMedia", features=[{"name": "prefers-color-scheme", "value": scheme}])

    def screenshot(self, path):
        size = self.call("Page.getLayoutMetrics")["cssContentSize"]
        clip = size | {"height": min(size["height"], 2400), "scale": 1}
        path.write_bytes(base64.b64decode(
            self.call("Page.captureScreenshot", clip=clip, captureBeyondViewport=True)["data"]))
