"""Output for people hides the passwords in URLs; output for programs is exact."""

import pytest

from osprotocol.cli import output

URL = "postgresql://ann:canary@db/shop"


@pytest.mark.parametrize("is_terminal", [False, True])
@pytest.mark.parametrize("url", [URL, "redis://:canary@cache", "smtps://ann@example.org:a@canary@mail"])
def test_people_see_no_password(url, is_terminal, capsys, monkeypatch):
    monkeypatch.setattr(output, "is_stdout_terminal", lambda: is_terminal)
    for show in (output.say, output.write, output.write_piece):
        show(f"cannot reach {url}")
    output.write_table(["DETAIL"], [[output.to_json(url)]], "")
    output.write(output.short(output.to_json(url), url.index("canary") + 6))
    text = "".join(capsys.readouterr())
    assert ("cana" in text, text.count(":[redacted]@")) == (False, 4)


def test_programs_get_the_password(capsys):
    output.write(output.to_json(URL))
    output.write_value(URL)
    assert capsys.readouterr().out == f'"{URL}"\n{URL}\n'


@pytest.mark.parametrize("text", ["http://host:80/@ann", "http://host:80?to=a@b", "use smtps://USER:PASSWORD@HOST"])
def test_other_addresses_stay(text):
    assert output.for_terminal(text) == text
