"""The table at the end of a run."""

import dataclasses
import re

# The last line of the Swift tests, and that of pytest.
COUNTS = re.compile(r"Test run with (\d+) test|^=+ (?:(\d+) failed(?:, )?)?(?:(\d+) passed)?", re.M)


@dataclasses.dataclass
class Row:
    stage: str
    began: float
    ended: float
    processor_seconds: float = 0
    tests: int = 0
    failures: list[str] = dataclasses.field(default_factory=list)
    skipped: list[str] = dataclasses.field(default_factory=list)

    def add(self, outcome):
        self.began, self.ended = min(self.began, outcome.began), max(self.ended, outcome.ended)
        self.processor_seconds += outcome.processor_seconds
        self.tests += sum(int(count or 0) for found in COUNTS.findall(outcome.output) for count in found)
        self.failures += outcome.failures
        self.skipped += outcome.skipped


def minutes(seconds):
    return "{}:{:02}".format(*divmod(round(seconds), 60))


def text(rows, left_out):
    def line(*cells):
        return "{:<12}{:>7}{:>8}{:>11}  {}".format(*cells).rstrip()

    lines = ["", line("Stage", "Tests", "Wall", "Processor", "Result")]
    for row in rows:
        result = "FAILED" if row.failures else "passed"
        times = minutes(row.ended - row.began), minutes(row.processor_seconds)
        lines.append(line(row.stage, row.tests or "", *times, result))
    wall = max(row.ended for row in rows) - min(row.began for row in rows)
    lines.append(line("all", sum(row.tests for row in rows) or "", minutes(wall),
                      minutes(sum(row.processor_seconds for row in rows)), ""))
    lines.append("Times are minutes and seconds. Some stages run side by side.")
    skipped, failures = ([f"{row.stage}: {each}" for row in rows for each in getattr(row, field)]
                         for field in ("skipped", "failures"))
    for title, found in (("Stages left out", left_out), ("Skipped", skipped), ("Failures", failures)):
        lines += ["", f"{title}:", *(f"  {each}" for each in found)] if found else ["", f"{title}: none"]
    return "\n".join(lines)
