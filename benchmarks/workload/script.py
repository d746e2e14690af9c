"""The command line of a contender's script: one phase in one process.

    python osp_bench.py PHASE DIRECTORY SCALE VARIANT

The phase `turns` serves `suite.turns`; the others print one JSON object.
`first_result` imports nothing that a plain program would not need, because its process start is timed.
"""

import asyncio
import json
import os
import sys
import time
import traceback
from collections.abc import Callable
from pathlib import Path
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from workload.contender import Contender

CLOSE_LIMIT_S = 5.0
IDS_FILE = "fleet-ids.txt"


def main(make: Callable[[str], Contender], environment: Callable[[], dict[str, str]]) -> None:
    """Run the phase that the command line names.

    Args:
        make: Builds the contender in the named variant.
        environment: Names the versions that were used.
    """
    phase, directory, scale, variant = sys.argv[1:5]
    exit_code = 1
    try:
        asyncio.run(_run(make(variant), phase, Path(directory), scale, environment))
        exit_code = 0
    except BaseException:
        traceback.print_exc()
    finally:
        sys.stderr.flush()
        os._exit(exit_code)  # Some engines keep threads that outlive their closing.


async def _run(
    contender: Contender, phase: str, directory: Path, scale: str, environment: Callable[[], dict[str, str]]
) -> None:
    opened_at = time.perf_counter()
    await contender.open(directory)
    figures = {}
    if phase == "first_result":
        await contender.run(1)
    elif phase == "turns":
        await _take_turns(contender, scale, environment())
    else:
        figures = await _measure_fleet(contender, phase, directory, scale, opened_at)
    print(json.dumps(figures), flush=True)
    await asyncio.wait_for(contender.close(), CLOSE_LIMIT_S)


async def _take_turns(contender: Contender, scale_name: str, versions: dict[str, str]) -> None:
    from workload import measure, turns
    from workload.scale import BY_NAME

    scale = BY_NAME[scale_name]
    await measure.warm_up(contender, scale)
    await turns.serve_async(measure.Turns(contender, scale).actions, versions)


async def _measure_fleet(
    contender: Contender, phase: str, directory: Path, scale_name: str, opened_at: float
) -> dict[str, float]:
    from workload import measure
    from workload.scale import BY_NAME

    scale = BY_NAME[scale_name]
    if phase == "fill_fleet":
        return await measure.fill_fleet(contender, scale, directory / IDS_FILE)
    return await measure.restart_fleet(contender, scale, directory / IDS_FILE, opened_at)
