"""How long a test waits for something before it calls it hung.

It is no measure of anything: a machine that is busy with other work may take a minute for what else takes a second.
"""

PATIENCE_S = 200.0
TEST_LIMIT_S = 2.1 * PATIENCE_S
"""For a whole test. Later than whatever the test itself waits for, which says more about it."""
