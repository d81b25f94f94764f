"""SQLAlchemy's dialect suite. requirements.py names what is excluded."""

import re

import pytest
from requirements import EXCLUDED_TESTS
from sqlalchemy import event
from sqlalchemy.testing import config, provision
from sqlalchemy.testing.suite import *  # noqa: F403
from swath._sqlalchemy.connection import Connection as Handle

pytestmark = pytest.mark.filterwarnings("ignore::swath.Note")


@provision.temp_table_keyword_args.for_db("swath")
def temporary_table_arguments(cfg, engine):
    return {"prefixes": ["TEMPORARY"]}


with config.db.begin() as first:
    first.exec_driver_sql("CREATE SCHEMA test_schema")
    NATIVE = first.connection.driver_connection


# The suite creates several engines and expects them to have the same tables.
@event.listens_for(type(config.db.dialect), "do_connect")
def share_tables(dialect, *_):
    return Handle(NATIVE)


@pytest.fixture(autouse=True)
def skip_excluded(request):
    for pattern, reason in EXCLUDED_TESTS.items():
        if re.search(pattern, request.node.nodeid):
            pytest.skip(reason)
