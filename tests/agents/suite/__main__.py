"""Writes the generated part of a framework's guide: ``python -m tests.agents.suite openai``."""

import sys
from importlib import import_module

for name in sys.argv[1:]:
    suite = import_module(f"tests.agents.suite.{name}_programs").suite
    suite.page.write_text(suite.current_page(), encoding="utf-8")
