"""Types the keywords of docgen/site/questions.yml into the search of the built site: `make test-search`."""

import argparse
import sys
import threading
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from urllib.parse import quote_plus, urlsplit

import yaml
from playwright.async_api import expect

from tests.browser.desk import PATIENCE_MS
from tests.browser.house import House, find_browser

ROOT = Path(__file__).resolve().parents[2]
QUESTIONS = yaml.safe_load((ROOT / "docgen" / "site" / "questions.yml").read_text(encoding="utf-8"))
HITS, REQUIRED = 5, 29


class QuietHandler(SimpleHTTPRequestHandler):
    def log_message(self, *_):
        pass


async def first_hits(page, keywords):
    """Return the first hits, such as `tasks.md#debounce`."""
    box, hits = page.get_by_role("combobox"), page.get_by_role("option")
    for query in ("osprotocol", keywords):  # the first always has hits, so an empty list belongs to the second
        await box.fill(query)
        await expect(hits.and_(page.locator(f':not([href*="?h={quote_plus(query)}"])'))).to_have_count(0)
        if query != keywords:
            await hits.first.wait_for()
    links = map(urlsplit, await hits.evaluate_all("hits => hits.map(hit => hit.href)"))
    return [f"{link.path[1:].removesuffix('.html')}.md#{link.fragment}".rstrip("#") for link in links][:HITS]


async def count_answered(browser, url):
    page = await browser.new_page()
    page.set_default_timeout(PATIENCE_MS)
    await page.goto(url)
    await page.get_by_role("combobox", include_hidden=True).wait_for(state="attached")
    await page.locator(".md-search__button").click()
    answered = 0
    for question in QUESTIONS:
        hits = await first_hits(page, question["keywords"])
        if set(hits) & set(question["answers"]):
            answered += 1
        else:
            print(f"{question['keywords']!r} finds only {hits}")  # noqa: T201
    return answered


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("site", type=Path, help="the folder of the built site")
    handler = partial(QuietHandler, directory=parser.parse_args().site)
    expect.set_options(timeout=PATIENCE_MS)
    house = House(find_browser() or sys.exit("the search needs a browser: install chromium")).open()
    with ThreadingHTTPServer(("127.0.0.1", 0), handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            answered = house.run(count_answered(house.browser, f"http://127.0.0.1:{server.server_port}/"))
        finally:
            house.close()
            server.shutdown()
    print(f"{answered} of {len(QUESTIONS)} questions are answered in the first {HITS} hits; {REQUIRED} are required")  # noqa: T201
    sys.exit(int(answered < REQUIRED))


if __name__ == "__main__":
    main()
