"""A contender's turns at starting fresh interpreters.

python -m workload.startup MODULES SCRIPT VARIANT DIRECTORY
"""

import subprocess
import sys
import tempfile
import time

from workload.turns import Samples, serve

MODULES, SCRIPT, VARIANT, DIRECTORY = sys.argv[1:5]


def import_s() -> float:
    code = f"import time; b = time.perf_counter(); import {MODULES}; print(time.perf_counter() - b)"
    return float(subprocess.check_output([sys.executable, "-c", code]))


def first_result_s() -> float:
    command = [sys.executable, SCRIPT, "first_result", tempfile.mkdtemp(dir=DIRECTORY), "full", VARIANT]
    began = time.perf_counter()
    with subprocess.Popen(command, stdout=subprocess.PIPE) as process:
        if not process.stdout.readline():
            raise RuntimeError("no first result")
        return time.perf_counter() - began


def startup() -> Samples:
    return {"import_s": [import_s()], "process_to_first_result_s": [first_result_s()]}


first_result_s()  # compiles, and fills the file cache
serve([startup], {})
