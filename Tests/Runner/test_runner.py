"""The runner must never call a run passed that has failed or has left tests out."""

import os
import sys
import types

import pytest

import main
import parts
import report
import stages
import suites
import swift_tests
from stages import Phase, Stage, script

SAMPLE = """
import pytest
def test_passes(): print("SKIPPED a part: it is long")
def test_fails(): raise ValueError("the reason")
def test_cannot_run(): pytest.skip("no program")
"""


@pytest.fixture
def run_stages(tmp_path, monkeypatch, capsys):
    monkeypatch.setattr(main, "LOGS", tmp_path)

    def run(*chosen):
        rows = main.run(chosen)
        # The stage that runs these tests must not take this output for its own.
        capsys.readouterr()
        return {row.stage: row for row in rows}
    return run


def test_a_failure_stops_only_the_stages_that_need_the_failed_one(run_stages):
    rows = run_stages(
        Stage("broken", "", Phase.BUILD, script("sh", "-c", "echo 'FAILED: the reason'; exit 3", name="it")),
        Stage("needy", "", Phase.WAIT, script("true"), ("broken",)),
        Stage("missing", "", Phase.WAIT, script("./no-such-program")),
        Stage("free", "", Phase.WAIT, script("echo", "Test run with 2 tests passed")))
    assert rows["broken"].failures == ["FAILED: the reason", "it ended with status 3"]
    assert rows["needy"].failures == ["did not run: the stage broken failed"]
    assert "cannot start" in rows["missing"].failures[0]
    assert (rows["free"].failures, rows["free"].tests) == ([], 2)
    assert "  broken: FAILED: the reason" in report.text(list(rows.values()), [])


def test_a_background_stage_runs_beside_the_others_and_its_failure_counts(run_stages, tmp_path):
    """Each end of a named pipe waits for the other. The deadline in the background is over from the start."""
    pipe = tmp_path / "pipe"
    rows = run_stages(
        Stage("build", "", Phase.BUILD, script("mkfifo", str(pipe))),
        Stage("broken", "", Phase.BUILD, script("false")),
        Stage("hangs", "", Phase.BACKGROUND,
              script("sh", "-c", f"nice >{pipe}; sleep infinity", name="it", seconds_max=0, yields=True), ("build",)),
        Stage("needy", "", Phase.BACKGROUND, script("true"), ("broken",)),
        Stage("reads", "", Phase.WAIT, script("grep", "-x", "19", str(pipe))))
    assert rows["reads"].failures == []
    assert rows["hangs"].failures == ["it was ended after 0 s"]
    assert rows["needy"].failures == ["did not run: the stage broken failed"]


def test_a_background_stage_that_cannot_begin_is_not_dropped(run_stages):
    with pytest.raises(ValueError, match="the stage needy"):
        run_stages(Stage("needy", "", Phase.BACKGROUND, script("true"), ("absent",)))


@pytest.mark.parametrize("prints_progress, ended_at, how", [(False, 11, "10 s"), (True, 41, "10 s without output")])
def test_only_progress_extends_a_deadline(tmp_path, monkeypatch, prints_progress, ended_at, how):
    """Each pause of the runner takes one simulated second. The command prints for 30 of them, and then hangs."""
    log, seconds, kills, kill = tmp_path / "log", [], [], os.killpg

    def pause(_):
        seconds.append(".")
        log.write_text("".join(seconds[:30]))

    clock = types.SimpleNamespace(time=seconds.__len__, monotonic=seconds.__len__, sleep=pause)
    monkeypatch.setattr(parts, "time", clock)
    monkeypatch.setattr(os, "killpg", lambda *arguments: (kills.append(len(seconds)), kill(*arguments)))
    outcome = parts.Part(["sleep", "infinity"], "it", seconds_max=10, prints_progress=prints_progress).run(log, False)
    assert (kills[0], outcome.failures) == (ended_at, [f"it was ended after {how}"])


def test_a_campaign_of_no_minutes_is_named_as_left_out(monkeypatch):
    for minutes, is_named in (("0", True), ("2", False)):
        monkeypatch.setenv("HOLDFAST_CAMPAIGN_MINUTES", minutes)
        assert any(line.startswith("campaign: ") for line in stages.left_out(stages.LONG)) == is_named


def test_the_short_form_has_every_safety_check_and_names_what_it_leaves_out(run_stages, monkeypatch):
    monkeypatch.setattr(stages, "IS_SHORT", True)
    chosen = main.choose(["all"])
    assert {"seeds", "campaign", "disasters", "attacks", "released"} <= {stage.name for stage in chosen}
    rows = run_stages(Stage("short", "", Phase.WAIT, script("echo", "SKIPPED         a part: it is long")))
    table = report.text(list(rows.values()), stages.left_out(chosen))
    for line in ("  tour: ", "  examples: ", "  release: ", "  short: a part: it is long"):
        assert line in table


def test_the_table_has_the_failures_and_omissions_of_a_suite(run_stages, tmp_path):
    file, xml = tmp_path / "sample.py", tmp_path / "report.xml"
    file.write_text(SAMPLE)
    command = [sys.executable, "-m", "pytest", "-rP", "-o", "junit_logging=system-out", f"--junitxml={xml}", str(file)]
    made = script(*command, name="it", judge=lambda output: suites.judge(output, xml))
    row = run_stages(Stage("suite", "", Phase.WAIT, made))["suite"]
    assert row.tests == 2
    assert row.failures == ["test_fails: sample.py:4: ValueError: the reason", "it ended with status 1"]
    assert row.skipped == ["a part: it is long", "test_cannot_run: no program"]
    assert suites.judge("", tmp_path / "absent.xml")[0]


def test_every_test_is_in_one_process():
    tests = ["NewTests.A/a()", "CLITests.B/b()", "FaultTests.FaultTests/C/c()", "FaultTests.FaultTests/d()"]
    shares = [group for stage in stages.ALL for group in swift_tests.share(tests, stage).values()]
    assert sorted(shares) == sorted([test] for test in tests)
    assert set(swift_tests.HOMES) <= set(stages.ALL)


def test_tests_that_did_not_run_are_failures(monkeypatch):
    def failures(output, tests, **left_out):
        return swift_tests.judge(output, tests, left_out)[0]

    ran = "✔ Test run with 1 test passed\n"
    assert failures(ran, ["T.A/a()"]) == []
    assert failures(ran, ["T.A/a()", "T.A/b()"]) == ["1 tests ran instead of 2"]
    assert failures(ran + '➜ Test a() skipped: "no wish"\n', ["T.A/a()"])
    assert failures(ran + "KnownHistories: 0 of 0 agree", ["T.KnownHistories/a()"])
    for every_suite, count in (("", 0), ("1", 1)):
        monkeypatch.setenv("HOLDFAST_EVERY_SUITE", every_suite)
        assert len(failures(ran, ["T.A/a()", "T.SignatureVectors/a()"], SignatureVectors="no data")) == count


@pytest.mark.parametrize("gibibytes, flags, own_folder, is_used", [
    (8, 0, False, True), (7, 0, False, False), (8, os.ST_NOEXEC, False, False), (8, 0, True, False)])
def test_files_go_to_memory_only_where_the_tests_can_work(tmp_path, monkeypatch, gibibytes, flags, own_folder, is_used):
    """A container often has 64 MiB there, and may run no program from it."""
    found = types.SimpleNamespace(f_bavail=gibibytes << 18, f_frsize=4096, f_flag=flags)
    monkeypatch.setattr(suites, "MEMORY_FOLDER", str(tmp_path))
    monkeypatch.setattr(os, "statvfs", lambda _: found)
    monkeypatch.setattr(os, "environ", {"TMPDIR": "/disk"} if own_folder else {})
    assert suites.memory_folder() == ({"TMPDIR": str(tmp_path)} if is_used else {})
