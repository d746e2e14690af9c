"""Measure one shape and print its rows as JSON: python -m shapes NAME PLACE SCALE ROUNDS."""

import asyncio
import importlib
import json
import sys

from shapes.shape import Setting

name, place, scale, rounds = sys.argv[1:]
shape = importlib.import_module(f"shapes.{name}")
print(json.dumps(asyncio.run(shape.measure(Setting(place, scale == "quick", int(rounds))))))
