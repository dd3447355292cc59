"""Tests of the built program from outside. Each folder is a suite."""
