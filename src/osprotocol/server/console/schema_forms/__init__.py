"""Builds HTML forms from JSON Schemas, and parses submitted forms into JSON values.

Read the modules in this order:

- ``shapes.py`` chooses a control for each part of a schema.
- ``prefill.py`` adapts that choice to the form's initial value.
- ``entries.py`` names the inputs, and converts the initial value to their text.
- ``fields.py`` combines these into the `Form` that ``_form.html`` renders.
- ``parsing.py`` turns a submitted `Form` back into a value.
- ``start.py`` and ``earlier_input.py`` serve the form that starts a run.
"""
