"""A model of limits, schedules and messages, and a state machine that compares the engines with it."""

import pytest

pytest.register_assert_rewrite("tests.model.machine")
