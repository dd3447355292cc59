"""Runs a suite of Tests/Acceptance, and reads from pytest's report what has failed and what was left out."""

import os
import re
from xml.etree import ElementTree

from parts import LOGS, OPTIMISED, Part

MEMORY_FOLDER = "/dev/shm"
MEMORY_BYTES_MIN = 8 << 30


def memory_folder() -> dict[str, str]:
    """The environment that puts temporary files into memory. It is empty if this machine has no room for them."""
    if "TMPDIR" in os.environ or not os.access(MEMORY_FOLDER, os.W_OK):
        return {}
    found = os.statvfs(MEMORY_FOLDER)
    # The tests compile libraries and write scripts there.
    fits = found.f_bavail * found.f_frsize >= MEMORY_BYTES_MIN and not found.f_flag & os.ST_NOEXEC
    return {"TMPDIR": MEMORY_FOLDER} if fits else {}


def parts(suite, *options, in_memory=False, report_name=None):
    report = LOGS / f"{report_name or suite}.xml"
    report.unlink(missing_ok=True)
    # The report has the whole message of each failure. -rP leaves out the summary of pytest, which cuts them.
    command = ["Tests/Acceptance/run", suite, *options, "-rP", f"--junitxml={report}"]
    environment = {"HOLDFAST_BIN": str(OPTIMISED)} | (memory_folder() if in_memory else {})
    return [Part(command, " ".join(command[:-2]), environment, prints_progress=True,
                 judge=lambda output: judge(output, report))]


def judge(output, report):
    """The failures and the omissions, each with the name of its test."""
    if not report.exists():
        return [*re.findall(r"\] .*((?:FAILED|ERROR) \S+)", output), "pytest has left no report"], []
    failures, skipped = [], []
    for test in ElementTree.parse(report).iter("testcase"):
        name, file = test.get("name"), test.get("classname", "").rpartition(".")[2] + ".py"
        for found in (*test.iter("failure"), *test.iter("error")):
            places = re.findall(rf"/({re.escape(file)}:\d+)", found.text or "") or [file]
            failures.append(f"{name}: {places[-1]}: {' '.join(found.get('message', '').split())[:600]}")
        skipped += [f"{name}: {found.get('message')}" for found in test.iter("skipped")]
        # `in_full` prints such lines.
        skipped += re.findall(r"^SKIPPED (.*)", "\n".join(each.text or "" for each in test.iter("system-out")), re.M)
    return failures, list(dict.fromkeys(skipped))
