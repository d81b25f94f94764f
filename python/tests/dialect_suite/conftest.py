import pytest
from sqlalchemy.dialects import registry

for name in ("swath", "swath.swath"):
    registry.register(name, "swath._sqlalchemy.dialect", "SwathDialect")
pytest.register_assert_rewrite("sqlalchemy.testing.assertions")

from sqlalchemy.testing.plugin.pytestplugin import *  # noqa: E402, F403
