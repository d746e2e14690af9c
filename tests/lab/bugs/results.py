"""Bugs with which a run completes with another result or other effects than plain Python."""

from tests.lab.bugs.shape import Bug, Cases

BUGS = (
    Bug(
        "the digest of an argument reads its iterator",
        "a step gets its generator emptied, and the run completes with the sum 0",
        "_values/identity/content.py",
        "            self.live.append((path, value))\n",
        '            self.live.append((path, value))\n            list(value if kind == "iterator" else ())\n',
        Cases("oracle", 1, 6),
        r"the engine: .*\b(?:generator|list_iterator|zip|filter|islice|DictReader|StringIO|BytesIO)\(b?'*\)",
    ),
    Bug(
        "a call of a method is known without its object",
        "after a retry, one account is never paid and another one twice",
        "_runtime/calls/captured_state.py",
        'self._add_value(owner, (path, "self"), group, depth)',
        "pass",
        Cases("oracle", 1, 12),
        r"(?s)_owner\(held=item\).*\nan effect (?:is missing|happened \d times|of \w+ differs)",
    ),
    Bug(
        "an overdue timer comes before an answer that was in time",
        "after downtime, a paid order completes as unpaid",
        "_runtime/core/outcome_queue.py",
        "return timer if arrived is None else min(arrived, timer)",
        "return timer",
        Cases("oracle", 1, 24),
        r"(?s)ctx\.first\(.*downtime=[1-9].*\nan effect of \w+ differs",
    ),
    Bug(
        "an attempt has the context variables of whoever woke it",
        "a step works for another caller's tenant",
        "_engine/worker/worker.py",
        "self.variables.copy().run(attempt.start, execute_workflow(attempt))",
        "attempt.start(execute_workflow(attempt))",
        Cases("oracle", 1),
        r"plain Python: .* for host.*\nthe engine: .* for [abc]\b",
    ),
)
