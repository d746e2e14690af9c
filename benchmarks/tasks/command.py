"""The time of `osp SUBJECT`, from the start of its process to its end."""

import subprocess
import sys

from workload.turns import Samples, serve

from tasks.harness import FOLDER, OSP, SUBJECT, ms_since, now


def command() -> Samples:
    began = now()
    subprocess.run([sys.executable, OSP, SUBJECT], cwd=FOLDER, stdout=subprocess.DEVNULL, check=True)
    return {"command": [ms_since(began)]}


command()  # fills the file cache
serve([command], {})
