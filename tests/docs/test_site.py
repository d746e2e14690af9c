"""The parts of `make site` that are ours. CI builds the whole site too."""

import ast

import pytest

from docgen.site import python_pages
from docgen.site.checks import empty_blocks, problems_in
from docgen.site.http_pages import with_shapes
from docgen.site.pages import ROOT, Page, with_linked_files
from docgen.site.search import KEYWORDS, with_search


def problems_of(folder, html):
    (folder / "other.html").write_text('<h1 id="top">Other</h1>')
    (folder / "index.html").write_text(html)
    return problems_in(folder)


def test_links_to_pages_anchors_and_other_sites_are_no_problem(tmp_path):
    html = '<a href="other.html#top"></a><a href="https://example.org/x"></a><code>a[0](b)</code>'
    assert problems_of(tmp_path, html) == []


@pytest.mark.parametrize("link", ["gone.html", "other.html#gone", "#gone"])
def test_a_broken_link_is_found(tmp_path, link):
    assert problems_of(tmp_path, f'<a href="{link}"></a>') == [f"index.html: broken link to {link}"]


@pytest.mark.parametrize("text", ["a |\n|---|", "It does:\n- this", "[a](b.md)"])
def test_markdown_that_was_not_rendered_is_found(tmp_path, text):
    assert len(problems_of(tmp_path, f"<p>{text}</p>")) == 1


@pytest.mark.parametrize(("content", "found"), [("", ["measured: a"]), ("\n \n", ["measured: a"]), ("| 1 |\n", [])])
def test_a_block_without_content_is_found(content, found):
    assert empty_blocks(f"<!-- measured: a -->\n{content}<!-- end of a -->\n") == found


def test_a_block_that_is_a_file_has_its_name_as_its_title():
    texts = with_linked_files({"a.md": Page("<!-- file: shop.py -->\n```python\npass\n```\n", "docs/a.md")})
    assert '```python title="shop.py"\n' in texts["a.md"]


def test_a_linked_file_of_the_repository_becomes_a_page_with_its_exact_text():
    texts = with_linked_files({"agents/a.md": Page("[it](../../deploy/nginx.conf)", "docs/agents/a.md")})
    assert texts["agents/a.md"] == "[it](../repository/deploy/nginx-conf.md)"
    assert (ROOT / "deploy" / "nginx.conf").read_text() in texts["repository/deploy/nginx-conf.md"]


def test_a_route_links_to_the_fields_of_its_response():
    pages = with_shapes({"http/runs.md": Page("Responses: 200 RunDetail.", "docs/http/runs.md")})
    assert pages["http/runs.md"].text == "Responses: 200 [RunDetail](shapes.md#rundetail)."
    assert "## RunDetail\n" in pages["http/shapes.md"].text


THEMED = '<head></head><div class="md-header__source"></div><article class="md-content__inner"></article>'


@pytest.mark.parametrize(("page", "is_indexed"), [("tasks.md", True), ("repository/tests/README-md.md", False)])
def test_the_search_covers_the_manual_but_not_the_files_for_contributors(page, is_indexed):
    assert ("data-pagefind-body" in with_search(THEMED, page)) == is_indexed


def test_a_page_in_a_folder_loads_the_search_from_the_root_of_the_site():
    assert 'src="../pagefind/' in with_search(THEMED, "agents/overview.md")


def test_a_theme_without_room_for_the_search_fails_the_build():
    with pytest.raises(ValueError, match="md-header__source"):
        with_search("<head></head>", "tasks.md")


def test_keywords_belong_to_pages_that_exist():
    assert [page for page in KEYWORDS if not (ROOT / "docs" / page).is_file()] == []


@pytest.mark.parametrize("module", ["claude", "langchain", "langgraph", "openai", "pydantic_ai"])
def test_the_reference_has_what_each_adapter_defines(module):
    tree = ast.parse((ROOT / "src" / "osprotocol" / "agents" / f"{module}.py").read_text())
    names = {node.name for node in tree.body if hasattr(node, "decorator_list") and not node.name.startswith("_")}
    assert {f"osprotocol.agents.{module}.{name}" for name in names} <= set(python_pages.ADAPTERS)
