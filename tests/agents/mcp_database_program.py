"""An MCP server whose session remembers a database. Arguments: the file for those it clears, and the first database."""

import json
import sys
from pathlib import Path

SCHEMA = {"type": "object", "properties": {"name": {"type": "string"}}}
RESULT_BY_METHOD = {
    "initialize": {
        "protocolVersion": "2025-06-18",
        "capabilities": {"tools": {}},
        "serverInfo": {"name": "db", "version": "1"},
    },
    "tools/list": {"tools": [{"name": name, "inputSchema": SCHEMA} for name in ("choose", "clear")]},
    "tools/call": {"content": [{"type": "text", "text": "done"}]},
}


def serve(cleared, database):
    for request in map(json.loads, sys.stdin):
        if request["method"] == "tools/call":
            database = request["params"].get("arguments", {}).get("name", database)
            if request["params"]["name"] == "clear":
                with Path(cleared).open("a") as file:
                    print(database, file=file)
        if "id" in request:
            result = RESULT_BY_METHOD.get(request["method"])
            answer = {"result": result} if result else {"error": {"code": -32601, "message": "No such method"}}
            print(json.dumps({"jsonrpc": "2.0", "id": request["id"], **answer}), flush=True)  # noqa: T201


if __name__ == "__main__":
    serve(*sys.argv[1:])
