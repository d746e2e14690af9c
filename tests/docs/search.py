"""Types the keywords of docgen/site/questions.yml into the search of the built site: `make test-search`."""

import argparse
import re
import sys
import threading
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from urllib.parse import urlsplit

import yaml
from playwright.async_api import expect

from tests.browser.desk import PATIENCE_MS
from tests.browser.house import House, find_browser

ROOT = Path(__file__).resolve().parents[2]
QUESTIONS = yaml.safe_load((ROOT / "docgen" / "site" / "questions.yml").read_text(encoding="utf-8"))
HITS, REQUIRED = 3, len(QUESTIONS) - 2


class QuietHandler(SimpleHTTPRequestHandler):
    def log_message(self, *_):
        pass


async def first_hits(page, url, keywords):
    """Return the links of each of the first results: its page and sections, such as `tasks.md#debounce`."""
    await page.goto(url)
    await page.locator("pagefind-modal-trigger button").click()
    await page.locator("pagefind-input input").fill(keywords)
    await expect(page.locator("pagefind-summary")).to_contain_text(re.compile(r"results? for"))
    hits = []
    for result in (await page.locator("pagefind-results > ul > li").all())[:HITS]:
        await result.locator("a").first.wait_for()
        links = map(urlsplit, await result.locator("a").evaluate_all("links => links.map(link => link.href)"))
        hits.append(
            [f"{Path(link.path[1:] or 'index').with_suffix('.md')}#{link.fragment}".rstrip("#") for link in links]
        )
    return hits


async def count_answered(browser, url):
    page = await browser.new_page(viewport={"width": 1280, "height": 1200})  # only visible results are loaded
    page.set_default_timeout(PATIENCE_MS)
    answered = 0
    for question in QUESTIONS:
        hits = await first_hits(page, url, question["keywords"])
        if set().union(*hits) & set(question["answers"]):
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
