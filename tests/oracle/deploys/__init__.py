"""The oracle of control flow: a generated program is edited under its run, which then continues or is retried.

A program is a tree (`trees`), so that it can be changed (`edits`) and written as a module (`source`). A story adds when
things happen (`stories`). `plain` plays it as plain Python, `driver` on an engine, and `verdict` judges the outcome.
"""
