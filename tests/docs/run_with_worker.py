"""Runs a block of the manual under the test client, which stands in for the reader's worker and lets time jump."""

import runpy
import sys
from pathlib import Path

from osprotocol import testing

if __name__ == "__main__":
    script = Path(sys.argv[1]).resolve()
    sys.path[0] = str(script.parent)  # as for any script: it may import the files of earlier blocks
    with testing.blocking():
        runpy.run_path(str(script), run_name="__main__")
