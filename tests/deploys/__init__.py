"""Everyday edits under waiting orders: the table of docs/changing-code.md.

`edits` has the workflow and the table, `shop` the outside world, and `rollout` deploys an edit and judges the outcome.
"""

import pytest

pytest.register_assert_rewrite("tests.deploys.rollout")
