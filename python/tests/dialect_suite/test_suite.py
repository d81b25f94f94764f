"""SQLAlchemy's dialect suite. requirements.py names what is excluded."""

import re

import pytest
from requirements import EXCLUDED_TESTS
from sqlalchemy import Pool, event
from sqlalchemy.testing import config, provision
from sqlalchemy.testing.suite import *  # noqa: F403

pytestmark = pytest.mark.filterwarnings("ignore::swath.Note")


@provision.temp_table_keyword_args.for_db("swath")
def temporary_table_arguments(cfg, engine):
    return {"prefixes": ["TEMPORARY"]}


# The suite creates several engines, and each has its own schemas in memory.
@event.listens_for(Pool, "connect")
def create_schema(connection, _):
    connection.native.sql("CREATE SCHEMA IF NOT EXISTS test_schema")


config.db.dispose()


@pytest.fixture(autouse=True)
def skip_excluded(request):
    for pattern, reason in EXCLUDED_TESTS.items():
        if re.search(pattern, request.node.nodeid):
            pytest.skip(reason)
