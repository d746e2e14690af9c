"""Runs a command in this process's console, and presses the keys that `desktop.Window` sends to standard input.

At the end of that input, it kills itself and all processes that the command has started.
"""

import ctypes
import json
import os
import signal
import struct
import subprocess
import sys
import threading
import time
from concurrent.futures import Future, ThreadPoolExecutor

KEY_EVENT = 1


def call(name, file, *arguments):
    import msvcrt

    handle = ctypes.c_void_p(msvcrt.get_osfhandle(file.fileno()))
    if not getattr(ctypes.windll.kernel32, name)(handle, *arguments, ctypes.byref(ctypes.c_uint32())):
        raise ctypes.WinError()


def text_on(screen):
    text = ctypes.create_unicode_buffer(20_000)
    call("ReadConsoleOutputCharacterW", screen, text, len(text) - 1, 0)
    return " ".join(text.value.split())


def press(keys, keyboard):
    for (unit,) in struct.iter_unpack("H", keys.encode("utf-16-le")):
        for is_down in (True, False):
            call("WriteConsoleInputW", keyboard, struct.pack("HiHHHHI", KEY_EVENT, is_down, 1, 0, 0, unit, 0), 1)


def obey(after, keys, keyboard, screen):
    while after not in text_on(screen):
        time.sleep(0.02)  # a screen tells nobody that it has changed
    if keys == "\x03":
        ctypes.windll.kernel32.GenerateConsoleCtrlEvent(signal.CTRL_C_EVENT, 0)
    else:
        press(keys, keyboard)


def main():
    command, is_interactive = json.loads(sys.argv[1])
    kernel, this_process = ctypes.windll.kernel32, ctypes.c_void_p(-1)
    job = kernel.CreateJobObjectW(None, None)
    assert kernel.AssignProcessToJobObject(job, this_process)
    kernel.SetConsoleCtrlHandler(None, False)  # who started the tests may have Ctrl-C ignored
    signal.signal(signal.SIGINT, lambda *_: None)

    def read_orders():
        typist = ThreadPoolExecutor(1)
        for line in sys.stdin:
            typist.submit(obey, *json.loads(line), keyboard, screen).add_done_callback(Future.result)
        kernel.TerminateJobObject(job, 1)

    with open("CONIN$", "rb", buffering=0) as keyboard, open("CONOUT$", "wb", buffering=0) as screen:
        errors = screen if is_interactive else sys.stdout
        process = subprocess.Popen(command, stdin=keyboard, stdout=sys.stdout, stderr=errors)
        threading.Thread(target=read_orders, daemon=True).start()
        code = process.wait()
        os.write(1, f"{text_on(screen)!a}\n[exit code {code}]\n".encode())
        kernel.TerminateJobObject(job, 0)


if __name__ == "__main__":
    main()
