"""The process that sends a site's tasks, as its web server would. It executes what `Site.evaluate` passes."""

import ast
import importlib
import os
import pickle
import sys
import traceback


def evaluate(code, names):
    names = vars(importlib.import_module("shop")) | names
    module = ast.parse(code)
    last = module.body.pop() if isinstance(module.body[-1], ast.Expr) else None
    exec(compile(module, "<test>", "exec"), names)
    return last and eval(compile(ast.Expression(last.value), "<test>", "eval"), names)


if __name__ == "__main__":
    sys.path.insert(0, os.getcwd())
    replies = os.fdopen(os.dup(1), "wb")
    os.dup2(2, 1)
    while sys.stdin.buffer.peek():
        try:
            reply = pickle.dumps((None, evaluate(*pickle.load(sys.stdin.buffer))))
        except Exception:  # noqa: BLE001 - the test raises it
            reply = pickle.dumps((traceback.format_exc(), None))
        replies.write(reply)
        replies.flush()
