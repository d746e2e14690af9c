"""The serious violations that axe-core finds on a page."""

from typing import Any

from playwright.async_api import Page

SERIOUS = ("serious", "critical")


async def violations(page: Page, only: dict[str, Any] | None = None) -> list[str]:
    """What is serious, with the elements that it is about."""
    report: dict[str, Any] = await page.evaluate(
        "options => axe.run(options)", {"resultTypes": ["violations"], **({"runOnly": only} if only else {})}
    )
    return [
        f"{page.url}: {found['id']} ({found['help']}): {node['html'][:160]} {node.get('failureSummary', '')[:200]}"
        for found in report["violations"]
        if found["impact"] in SERIOUS
        for node in found["nodes"][:5]
    ]
