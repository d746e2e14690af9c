"""Bugs in the limits of steps."""

from tests.lab.bugs.shape import Bug, Cases

BUGS = (
    Bug(
        "a try that has waited does not count against the rate",
        "under load, the API gets more calls than its quota, and answers with 429",
        "_engine/runs/step_queue.py",
        "        if call.quota.starts is not None:\n",
        "        if call.quota.starts is not None and wait is None:\n",
        Cases("simulation", 199, 200),  # the stories with limits, and one crossing less than a block
        r"steps began in one period",
    ),
    Bug(
        "the slots of a dead worker are not freed",
        "after a kill, the steps under a limit wait forever",
        "_engine/worker/membership.py",
        "    step_admission.free_slots_of(transaction, key)\n",
        "",
        Cases("simulation", 199, 200),
        r"step_slots still has",
    ),
)
