"""The commands of `osp`. Importing a module registers its commands.

`cli/app.py` imports only the modules of the command that is run, so a new command also needs an entry in
`cli/overview.py`. Imports inside functions keep slow or optional packages out of ``osp --help``, which loads every
command.

A command is a function with the decorator `command` from `cli/registry.py`. Its docstring is its help text. Its first
parameter is the `Session`, and Typer makes arguments and options of the others. It returns an exit code, or None for
success. `write` prints data on standard output, `say` prints remarks on standard error, and `clean` escapes the control
characters in untrusted text.
"""
