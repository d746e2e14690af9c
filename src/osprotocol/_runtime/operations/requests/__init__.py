"""The operations that open a *request*, and wait until a person or a message answers it.

- `ask.py`: the stages that all requests of workflow code share. Start here.
- `approvals.py`, `inputs.py`: approvals; inputs, messages and calls.
- `wait.py`: opens any request, and suspends a branch until that request closes.
- `outcome_requests.py`, `uncertain_calls.py`: the runtime's own requests about a call that may already have happened.
- `denials.py`: raises in code that tests or discards a denied approval.
"""
