"""Files and links on the page of a request, and who can open them."""

import pytest

from osprotocol import Context, File, Link, workflow
from tests.server.console.visits import link_to, stranger, text_of
from tests.server.security.world import world

PICTURE = File(b"\x89PNG\r\n\x1a\n and so on", "scan.png")
FILES = {
    "scan": PICTURE,
    "drawing": File(b"<svg xmlns='http://www.w3.org/2000/svg'><script/></svg>", "drawing.svg", "image/svg+xml"),
    "disguised": File(b"<html><script></script>", "page.png", "image/png"),
    "pdf": File(b"%PDF-1.7 Bearer " + b"a" * 40 + b"\xff", 'Rechnung "März"\r\n.pdf'),
}


@workflow(name="page-documents")
async def documents(ctx: Context) -> None:
    links = {"order": Link("https://bänk.example/17", "bank.example"), "plain": "https://plain.example/"}
    await ctx.wait_for_approval("Pay?", payload=FILES | links)


async def asked(made):
    return await made.question(await made.start("operator", "page-documents", {}))


def path_of(request, file):
    return f"/requests/{request.id}/files/{file.sha256}"


async def test_a_picture_is_shown():
    async with world() as made:
        browser = await made.browser("approver")
        request = await asked(made)
        page = await browser.get(f"/requests/{request.id}")
        picture = await browser.get(path_of(request, PICTURE))
    assert f'<img src="{path_of(request, PICTURE)}"' in page.text
    assert (picture.headers["content-type"], picture.content) == ("image/png", PICTURE.data)


@pytest.mark.parametrize("name", ["drawing", "disguised", "pdf"])
async def test_anything_else_is_downloaded_unchanged(name):
    async with world() as made:
        browser = await made.browser("approver")
        answer = await browser.get(path_of(await asked(made), FILES[name]))
    assert answer.headers["content-disposition"].startswith("attachment; filename*=UTF-8''")
    assert (answer.headers["content-type"], answer.content) == ("application/octet-stream", FILES[name].data)


async def test_a_link_shows_its_real_host_and_a_string_is_no_link():
    async with world() as made:
        browser = await made.browser("approver")
        page = await browser.get(f"/requests/{(await asked(made)).id}")
    assert "bank.example (xn--bnk-qla.example)" in text_of(page.text)
    assert 'href="https://xn--bnk-qla.example/17"' in page.text
    assert 'href="https://plain.example' not in page.text


async def test_the_link_in_a_message_opens_the_files_of_its_own_request_only():
    async with world() as made, stranger(made) as browser:
        request, other = await asked(made), await asked(made)
        link = await link_to(made, request)
        query = link[link.index("?") :]
        assert f'<img src="{path_of(request, PICTURE)}{query}"' in (await browser.get(link)).text
        assert (await browser.get(path_of(request, PICTURE) + query)).content == PICTURE.data
        assert (await browser.get(path_of(other, PICTURE) + query)).content != PICTURE.data


async def test_a_viewer_cannot_open_files():
    async with world() as made:
        browser = await made.browser("viewer")
        request = await asked(made)
        assert "viewers cannot open files" in (await browser.get(f"/requests/{request.id}")).text
        assert (await browser.get(path_of(request, PICTURE))).status_code == 403


async def test_a_token_for_other_workflows_finds_no_file():
    async with world() as made:
        request = await asked(made)
        await made.add_token("elsewhere", "approver", "approver", workflows=["page-paying"])
        async with made.http("elsewhere") as http:
            assert (await http.get(f"/api/v1{path_of(request, PICTURE)}")).status_code == 404


async def test_the_route_for_json_values_does_not_fail_on_a_file():
    async with world() as made, made.http("approver") as http:
        request = await asked(made)
        assert (await http.get(f"/api/v1/runs/{request.run_id}/values/{FILES['pdf'].sha256}")).status_code == 404
