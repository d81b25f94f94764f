"""SQLAlchemy's dialect suite. requirements.py names what is excluded."""

import re

import pytest
from requirements import EXCLUDED_TESTS
from sqlalchemy.testing import config, provision
from sqlalchemy.testing.suite import *  # noqa: F403

pytestmark = pytest.mark.filterwarnings("ignore::swath.Note")


@provision.temp_table_keyword_args.for_db("swath")
def temporary_table_arguments(cfg, engine):
    return {"prefixes": ["TEMPORARY"]}


@pytest.fixture(scope="session", autouse=True)
def create_schema():
    with config.db.begin() as connection:
        connection.exec_driver_sql("CREATE SCHEMA test_schema")


@pytest.fixture(autouse=True)
def skip_excluded(request):
    for pattern, reason in EXCLUDED_TESTS.items():
        if re.search(pattern, request.node.nodeid):
            pytest.skip(reason)
