"""The files that browsers load. Their address holds a hash of all of them, so that a browser may keep them for ever.

They are in one folder there, as here: a module imports another by its plain name.
"""

from __future__ import annotations

import hashlib
from pathlib import Path

from fastapi import APIRouter, Request, Response
from fastapi.responses import JSONResponse

from osprotocol.server.auth.permissions import Permission, allow
from osprotocol.server.http.prefix import url

_TYPES = {".css": "text/css", ".js": "text/javascript", ".svg": "image/svg+xml", ".png": "image/png"}
_FILES = {
    path.name: path.read_bytes()
    for path in sorted((Path(__file__).parent / "static").iterdir())
    if path.suffix in _TYPES
}
_MARK = hashlib.sha256(repr(_FILES).encode()).hexdigest()[:16]
_HEADERS = {"ETag": f'"{_MARK}"', "Cache-Control": "public, max-age=31536000, immutable"}

_CANVAS = "#f7f8f9"
"""The token of that name: a manifest cannot read stylesheets."""

router = APIRouter(include_in_schema=False)
MANIFEST = {
    f"{_MARK}/{name}": Response(content, headers=_HEADERS, media_type=_TYPES[Path(name).suffix])
    for name, content in _FILES.items()
}
"""Every file that ``/static/`` gives, by the rest of its address. There is no other."""


def static_url(name: str) -> str:
    """The address of a file.

    Raises:
        KeyError: there is none of that name.
    """
    if name not in _FILES:
        raise KeyError(name)
    return url(f"/static/{_MARK}/{name}")


@router.get("/static/{mark}/{name}", dependencies=[allow(Permission.PUBLIC)])
async def static_file(mark: str, name: str, asked: Request) -> Response:
    """One of the files that pages load."""
    file = MANIFEST.get(f"{mark}/{name}")
    if file is None:
        return Response("no such file\n", 404, media_type="text/plain")
    is_known = asked.headers.get("if-none-match") == file.headers["etag"]
    return Response(status_code=304, headers=file.headers) if is_known else file


@router.get("/app.webmanifest", dependencies=[allow(Permission.PUBLIC)])
async def manifest() -> Response:
    """What a phone needs to know to install the console as an app. It opens with the inbox."""
    icons = [
        {"src": static_url(f"icon-{size}.png"), "sizes": f"{size}x{size}", "type": "image/png", "purpose": purpose}
        for size in (192, 512)
        for purpose in ("any", "maskable")
    ]
    told = {
        "id": url("/"),
        "name": "osprotocol",
        "short_name": "osprotocol",
        "start_url": url("/inbox"),
        "scope": url("/"),
        "display": "standalone",
        "background_color": _CANVAS,
        "theme_color": _CANVAS,
        "icons": icons,
    }
    return JSONResponse(told, media_type="application/manifest+json")


@router.get("/worker.js", dependencies=[allow(Permission.PUBLIC)])
async def worker() -> Response:
    """What shows notifications while no page is open. A browser lets it serve only what is below its address."""
    return Response(_FILES["worker.js"], media_type=_TYPES[".js"])
