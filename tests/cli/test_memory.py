"""A server that runs for months does not take more and more memory."""

import platform
import subprocess
import sys

import pytest

_PROGRAM = """
import ctypes, os, threading
from osprotocol.cli.memory import use_single_malloc_arena
use_single_malloc_arena()
libc = ctypes.CDLL(None)
libc.malloc.restype, libc.free.argtypes = ctypes.c_void_p, [ctypes.c_void_p]
inside = threading.Barrier(8)
def work():
    inside.wait()
    libc.free(libc.malloc(50_000))
threads = [threading.Thread(target=work) for _ in range(8)]
for one in threads: one.start()
for one in threads: one.join()
libc.fdopen.restype = ctypes.c_void_p
out = libc.fdopen(1, b"w")
libc.malloc_info(0, ctypes.c_void_p(out))
libc.fflush(ctypes.c_void_p(out))
"""


@pytest.mark.skipif(platform.libc_ver()[0] != "glibc", reason="only glibc gives each thread a heap of its own")
def test_threads_of_a_server_share_one_heap() -> None:
    told = subprocess.run([sys.executable, "-c", _PROGRAM], capture_output=True, text=True, check=True).stdout
    assert told.count("<heap nr=") == 1
