"""Reflection. An inspector reads each metadata function once and keeps its rows."""

from __future__ import annotations

from typing import Any

from sqlalchemy import Connection, Integer, exc
from sqlalchemy.engine.default import DefaultDialect
from sqlalchemy.engine.reflection import cache

from .definition import Definition, parse_definition
from .types import reflect_type

Schema = str | None
Records = list[dict[str, Any]]


class ReflectingDialect(DefaultDialect):
    def _get_default_schema_name(self, connection: Connection) -> str:
        return connection.exec_driver_sql("SELECT current_schema()").scalar_one()

    def get_schema_names(self, connection: Connection, **kw: Any) -> list[str]:
        return sorted(row.schema_name for row in self._list(connection, "schemas", info_cache=kw.get("info_cache")))

    def get_table_names(self, connection: Connection, schema: Schema = None, **kw: Any) -> list[str]:
        return sorted(row.table_name for row in self._rows(connection, "tables", schema, kw))

    def get_view_names(self, connection: Connection, schema: Schema = None, **kw: Any) -> list[str]:
        return sorted(row.view_name for row in self._rows(connection, "views", schema, kw))

    def get_sequence_names(self, connection: Connection, schema: Schema = None, **kw: Any) -> list[str]:
        return sorted(row.sequence_name for row in self._rows(connection, "sequences", schema, kw))

    def has_sequence(self, connection: Connection, sequence_name: str, schema: Schema = None, **kw: Any) -> bool:
        return bool(_named(self._rows(connection, "sequences", schema, kw), "sequence_name", sequence_name))

    def has_table(self, connection: Connection, table_name: str, schema: Schema = None, **kw: Any) -> bool:
        self._ensure_has_table_connection(connection)
        try:
            self._relation(connection, table_name, schema, kw)
        except exc.NoSuchTableError:
            return False
        return True

    def get_columns(self, connection: Connection, table_name: str, schema: Schema = None, **kw: Any) -> Records:
        defaults = self._definition(connection, table_name, schema, kw).defaults
        rows = _named(self._rows(connection, "columns", schema, kw), "table_name", table_name)
        if not rows:
            raise exc.UnreflectableTableError(f"cannot determine the columns of `{table_name}`; query it to see why")
        return [
            {
                "name": row.column_name,
                "type": (kind := reflect_type(row.data_type)),
                "nullable": row.is_nullable,
                "default": defaults.get(row.column_name),
                "autoincrement": isinstance(kind, Integer) and defaults.get(row.column_name, "").startswith("nextval("),
                "comment": row.comment,
            }
            for row in sorted(rows, key=lambda row: row.column_index)
        ]

    def get_pk_constraint(self, connection: Connection, table_name: str, schema: Schema = None, **kw: Any) -> Any:
        return self._definition(connection, table_name, schema, kw).primary_key

    def get_unique_constraints(self, connection: Connection, table_name: str, schema: Schema = None, **kw: Any) -> Any:
        return self._definition(connection, table_name, schema, kw).unique

    def get_check_constraints(self, connection: Connection, table_name: str, schema: Schema = None, **kw: Any) -> Any:
        return self._definition(connection, table_name, schema, kw).checks

    def get_foreign_keys(self, connection: Connection, table_name: str, schema: Schema = None, **kw: Any) -> Records:
        self._relation(connection, table_name, schema, kw)
        return []

    def get_indexes(self, connection: Connection, table_name: str, schema: Schema = None, **kw: Any) -> Records:
        """Only unique indexes are kept, as named constraints."""
        keys = self._definition(connection, table_name, schema, kw).unique
        return [{**key, "unique": True, "duplicates_constraint": key["name"]} for key in keys if key["name"]]

    def get_table_comment(self, connection: Connection, table_name: str, schema: Schema = None, **kw: Any) -> Any:
        return {"text": self._relation(connection, table_name, schema, kw).comment}

    def get_view_definition(self, connection: Connection, view_name: str, schema: Schema = None, **kw: Any) -> str:
        return self._relation(connection, view_name, schema, kw, kinds=("view",)).sql

    def _definition(self, connection: Connection, name: str, schema: Schema, kw: Any) -> Definition:
        return parse_definition(self._relation(connection, name, schema, kw).sql or "")

    def _relation(
        self, connection: Connection, name: str, schema: Schema, kw: Any, kinds: tuple[str, ...] = ("table", "view")
    ) -> Any:
        for kind in kinds:
            if rows := _named(self._rows(connection, f"{kind}s", schema, kw), f"{kind}_name", name):
                return rows[0]
        raise exc.NoSuchTableError(f"{schema}.{name}" if schema else name)

    def _rows(self, connection: Connection, kind: str, schema: Schema, kw: Any) -> list[Any]:
        rows = self._list(connection, kind, info_cache=kw.get("info_cache"))
        return rows and _named(rows, "schema_name", schema or rows[0].default_schema)

    @cache
    def _list(self, connection: Connection, kind: str, **kw: Any) -> list[Any]:
        return list(connection.exec_driver_sql(f"SELECT *, current_schema() AS default_schema FROM duckdb_{kind}()"))


def _named(rows: list[Any], column: str, name: str) -> list[Any]:
    """The rows with this name. As in SQL, case matters only to tell two names apart."""
    # `str.lower` is called directly because a quoted name of SQLAlchemy overrides it.
    similar = [row for row in rows if getattr(row, column).lower() == str.lower(name)]
    return [row for row in similar if getattr(row, column) == name] or similar
