import re

from conftest import ROOT


def test_the_examples_of_the_manual(server, monkeypatch):
    monkeypatch.chdir(server.directory)
    page = (ROOT / "docs/guide/serve-clients.md").read_text()
    page = page.replace(":5433", f":{server.port}").replace("grpc://127.0.0.1:5434", server.flight_url)
    blocks = re.findall(r"```python\n(.*?)```", page, re.DOTALL)
    assert len(blocks) == 2
    exec("\n".join(blocks), {})
