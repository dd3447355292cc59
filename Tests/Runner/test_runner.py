"""The runner must never call a run passed that has failed or has left tests out."""

import contextlib
import io
import os
import pathlib
import tempfile
import unittest
from unittest import mock

import main
import report
import stages
import swift_tests
from stages import Phase, Stage, script


class RunnerTests(unittest.TestCase):
    def run_stages(self, *chosen):
        with tempfile.TemporaryDirectory() as logs, mock.patch.object(main, "LOGS", pathlib.Path(logs)):
            with contextlib.redirect_stdout(io.TextIOWrapper(io.BytesIO())):
                return {row.stage: row for row in main.run(chosen)}

    def test_a_failure_stops_only_the_stages_that_need_the_failed_one(self):
        rows = self.run_stages(
            Stage("broken", "", Phase.BUILD, script("sh", "-c", "echo 'FAILED: the reason'; exit 3", name="it")),
            Stage("needy", "", Phase.WAIT, script("true"), ("broken",)),
            Stage("missing", "", Phase.WAIT, script("./no-such-program")),
            Stage("free", "", Phase.WAIT, script("echo", "2 passed, 0 failed")))
        self.assertEqual(rows["broken"].failures, ["FAILED: the reason", "it ended with status 3"])
        self.assertEqual(rows["needy"].failures, ["did not run: the stage broken failed"])
        self.assertIn("cannot start", rows["missing"].failures[0])
        self.assertEqual((rows["free"].failures, rows["free"].tests), ([], 2))
        self.assertIn("  broken: FAILED: the reason", report.text(list(rows.values()), []))

    def test_the_short_form_has_every_safety_check_and_names_what_it_leaves_out(self):
        with mock.patch.object(stages, "IS_SHORT", True):
            chosen = main.choose(["all"])
        names = {stage.name for stage in chosen}
        self.assertLessEqual({"seeds", "campaign", "disasters", "attacks", "released"}, names)
        rows = self.run_stages(Stage("short", "", Phase.WAIT, script("echo", "SKIPPED         a part: it is long")))
        table = report.text(list(rows.values()), stages.left_out(chosen))
        for line in ("  tour: ", "  examples: ", "  release: ", "  short: a part: it is long"):
            self.assertIn(line, table)

    def test_every_test_is_in_one_process(self):
        tests = ["NewTests.A/a()", "CLITests.B/b()", "FaultTests.FaultTests/C/c()", "FaultTests.FaultTests/d()"]
        shares = [group for stage in stages.ALL for group in swift_tests.share(tests, stage).values()]
        self.assertCountEqual(shares, [[test] for test in tests])
        self.assertLessEqual(set(swift_tests.HOMES), set(stages.ALL))

    def test_tests_that_did_not_run_are_failures(self):
        def failures(output, tests, **left_out):
            return swift_tests.judge(output, tests, left_out)[0]

        ran = "✔ Test run with 1 test passed\n"
        self.assertEqual(failures(ran, ["T.A/a()"]), [])
        self.assertEqual(failures(ran, ["T.A/a()", "T.A/b()"]), ["1 tests ran instead of 2"])
        self.assertTrue(failures(ran + '➜ Test a() skipped: "no wish"\n', ["T.A/a()"]))
        self.assertTrue(failures(ran + "KnownHistories: 0 of 0 agree", ["T.KnownHistories/a()"]))
        for every_suite, count in (("", 0), ("1", 1)):
            with mock.patch.dict(os.environ, HOLDFAST_EVERY_SUITE=every_suite):
                found = failures(ran, ["T.A/a()", "T.SignatureVectors/a()"], SignatureVectors="no data")
                self.assertEqual(len(found), count)
