"""Receipts, which ensure that a step with ``transaction=`` commits its rows only once.

A receipt is a row with the step's result, written to the application's own database in the step's transaction.
`table.py` has the logic, and the other modules run it with Django and SQLAlchemy.
`_runtime/operations/steps/transactional.py` is the caller.
"""
