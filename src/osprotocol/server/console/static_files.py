"""Serves the console's stylesheets, scripts and icons, its web app manifest and its service worker.

The files in ``static/`` are read once, on import, and served as ``/static/HASH/NAME``. The hash covers all of them, so
browsers may cache them forever: any change gives every file a new URL. Because they share one directory, a JavaScript
module can import another by its plain name, without a build step.
"""

import hashlib
from pathlib import Path

from fastapi import APIRouter, Request, Response
from fastapi.responses import JSONResponse

from osprotocol.server.auth.permissions import Permission, allow
from osprotocol.server.http.prefix import url

_MEDIA_TYPE_BY_SUFFIX = {".css": "text/css", ".js": "text/javascript", ".svg": "image/svg+xml", ".png": "image/png"}
_CONTENT_BY_NAME = {
    path.name: path.read_bytes()
    for path in sorted((Path(__file__).parent / "static").iterdir())
    if path.suffix in _MEDIA_TYPE_BY_SUFFIX
}
_CONTENT_HASH = hashlib.sha256(repr(_CONTENT_BY_NAME).encode()).hexdigest()[:16]
_HEADERS = {"ETag": f'"{_CONTENT_HASH}"', "Cache-Control": "public, max-age=31536000, immutable"}

_CANVAS_COLOR = "#f7f8f9"
"""The color ``--canvas`` of ``static/tokens.css``, repeated because a web app manifest cannot read stylesheets."""

router = APIRouter(include_in_schema=False)
RESPONSE_BY_PATH = {
    f"{_CONTENT_HASH}/{name}": Response(content, headers=_HEADERS, media_type=_MEDIA_TYPE_BY_SUFFIX[Path(name).suffix])
    for name, content in _CONTENT_BY_NAME.items()
}
"""The response for each static file, by the path after ``/static/``. Requests never reach the file system."""


def static_url(name: str) -> str:
    """Return the URL of a file in ``static/``.

    Raises:
        KeyError: there is no such file.
    """
    if name not in _CONTENT_BY_NAME:
        raise KeyError(name)
    return url(f"/static/{_CONTENT_HASH}/{name}")


@router.get("/static/{mark}/{name}", dependencies=[allow(Permission.PUBLIC)])
async def static_file(mark: str, name: str, asked: Request) -> Response:
    """Serve a static file, or a 304 if the browser has it. `mark` is the hash; an outdated hash gets a 404."""
    response = RESPONSE_BY_PATH.get(f"{mark}/{name}")
    if response is None:
        return Response("no such file\n", 404, media_type="text/plain")
    is_cached = asked.headers.get("if-none-match") == response.headers["etag"]
    return Response(status_code=304, headers=response.headers) if is_cached else response


@router.get("/app.webmanifest", dependencies=[allow(Permission.PUBLIC)])
async def manifest() -> Response:
    """Serve the web app manifest, with which a phone installs the console as an app that opens at the inbox."""
    icons = [
        {"src": static_url(f"icon-{size}.png"), "sizes": f"{size}x{size}", "type": "image/png", "purpose": purpose}
        for size in (192, 512)
        for purpose in ("any", "maskable")
    ]
    web_manifest = {
        "id": url("/"),
        "name": "osprotocol",
        "short_name": "osprotocol",
        "start_url": url("/inbox"),
        "scope": url("/"),
        "display": "standalone",
        "background_color": _CANVAS_COLOR,
        "theme_color": _CANVAS_COLOR,
        "icons": icons,
    }
    return JSONResponse(web_manifest, media_type="application/manifest+json")


@router.get("/worker.js", dependencies=[allow(Permission.PUBLIC)])
async def worker() -> Response:
    """Serve the service worker, which shows push notifications while no page is open.

    It is not under ``/static/``, because a browser limits a service worker to the pages below its own directory.
    """
    return Response(_CONTENT_BY_NAME["worker.js"], media_type=_MEDIA_TYPE_BY_SUFFIX[".js"])
