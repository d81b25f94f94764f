"""Sequelize 6, which `NODE_PATH` must lead to."""

import json
import shutil
import subprocess
from pathlib import Path

import pytest


def test_sequelize_connects_and_queries(writable):
    if not shutil.which("node") or subprocess.call(["node", "-e", "require('sequelize')"]):
        pytest.skip("Node.js or its module sequelize is not installed")
    script = Path(__file__).with_name("sequelize_client.js")
    output = subprocess.check_output(["node", script, writable.url])
    assert json.loads(output) == [2, [{"id": 2, "price": "7.25", "tags": ["c"]}]]
