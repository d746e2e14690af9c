#!/bin/sh
# Runs the chat's web server and a worker until Ctrl-C: start.sh PYTHON PORT
set -eu
python=$1 port=$2 folder=$(dirname "$0")
export OSP_URL="${OSP_URL:-.osp/chat/runs.db}"

"$python" -m osprotocol worker "$folder/chat.py" &
worker=$!
"$python" -m uvicorn chat:app --app-dir "$folder" --port "$port" --log-level warning --timeout-graceful-shutdown 1 &
web=$!
trap 'kill $worker $web 2>/dev/null || true; wait' EXIT
trap 'exit 0' INT TERM HUP

echo "Open http://127.0.0.1:$port"
echo "To crash the worker and start another: kill -9 $worker; $python -m osprotocol worker $folder/chat.py --db $OSP_URL"
wait $web
