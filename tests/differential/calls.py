"""Typed expression trees over the table `samples`, and the queries that compare them.

DuckDB decides which calls exist: arguments of random types are tried until it binds the call. It also
finds the rows in which the call fails or is known to differ, and the query skips those.
"""

import dataclasses
import re
from collections.abc import Sequence

import duckdb

from . import exclusions, samples, signatures
from .model import Draw
from .registry import Function
from .samples import Expression
from .signatures import ANY, LIST, Parameter

ATTEMPTS_MAX = 2_000
INNER_ATTEMPTS_MAX = 12
PLACEHOLDER = re.compile(r"<([a-z_]+)>")
ARGUMENT = re.compile(r"\$(\d)")
# The result of a call is an argument of another only in the rows where it meets the condition for its type.
# Rounding errors would grow, a zero may have either sign, and the engines have different ranges for times.
USABLE = {
    "FLOAT|DOUBLE": "NOT isfinite({0}) OR abs({0}) BETWEEN 1e-6 AND 1e6 AND {0} * 64 = round({0} * 64)",
    signatures.DATE: "year({0}) BETWEEN 1950 AND 2090",
    r"DOUBLE\[.*": "false",
}
# For a constant NULL, DuckDB does not notice that these types lack a date part.
TYPES_WITHOUT_CONSTANT_NULL = ("INTERVAL", "TIME")
# The widths of these types differ between the engines, so a result is cast before it is passed on.
CAST = rf"({signatures.NUMBER}|{signatures.DATE})(\[\])?"


def rows(skipped: frozenset[int]) -> str:
    return f"{samples.NAME} WHERE id NOT IN ({', '.join(map(str, sorted(skipped)))})" if skipped else samples.NAME


def is_query(sql: str) -> bool:
    return sql.startswith(("SELECT", "WITH"))


class Builder:
    def __init__(self, draw: Draw, duck: duckdb.DuckDBPyConnection, functions: Sequence[Function]) -> None:
        self._draw, self._duck, self._functions = draw, duck, functions

    def query(self, function: Function) -> Expression | None:
        """A query that calls the function and for which DuckDB has one result, if one is found."""
        inner = self._inner_calls(self._draw.pick(0, 0, 2, 2, 4))
        for _ in range(ATTEMPTS_MAX):
            try:
                call, is_scalar = self._call(function, inner)
                if len(call.skipped) < samples.ROWS and (sql := self._query(function, call, is_scalar)):
                    return dataclasses.replace(call, sql=sql)
            except duckdb.Error:
                continue
        return None

    def _inner_calls(self, count: int) -> list[Expression]:
        """Calls of random scalar functions, as candidates for arguments. Each may use those before it."""
        found: list[Expression] = []
        for _ in range(count):
            function = self._draw.pick(*self._functions)
            for _ in range(0 if function.is_window or is_query(function.forms[0]) else INNER_ATTEMPTS_MAX):
                try:
                    call, is_scalar = self._call(function, found)
                    # The outer call would magnify a difference in the last digits.
                    is_inexact = exclusions.is_inexact(function.names, call.type)
                    found += self._as_argument(call) if is_scalar and not is_inexact else []
                    break
                except duckdb.Error:
                    continue
        return found

    def _as_argument(self, call: Expression) -> list[Expression]:
        if call.type not in samples.TYPES and not re.fullmatch(r"DECIMAL.*\)", call.type):
            return []
        unusable = [f"NOT ({it.format(call.sql)})" for types, it in USABLE.items() if re.fullmatch(types, call.type)]
        sql = f"{call.sql}::{call.type}" if re.fullmatch(CAST, call.type) else call.sql
        skipped = self._skip(call.skipped, unusable)
        if call.type in TYPES_WITHOUT_CONSTANT_NULL and len(self._skip(skipped, [f"({call.sql}) IS NULL"])) == samples.ROWS:
            return []
        return [dataclasses.replace(call, sql=sql, skipped=skipped)] if len(skipped) < samples.ROWS else []

    def _call(self, function: Function, inner: list[Expression]) -> tuple[Expression, bool]:
        """A call with random arguments, and whether it is scalar. Raises DuckDB's error if it does not bind."""
        name, form = self._draw.pick(*function.names_in_duckdb), self._draw.pick(*function.forms)
        parameters = [signatures.parameter(function.names, it) for it in PLACEHOLDER.findall(form)]
        arguments: list[Expression] = []
        # Arguments that may have any type, and the elements of lists, take types that have a common type.
        related: str | None = None
        for parameter in parameters:
            arguments.append(self._argument(parameter, inner, related))
            if parameter.types in (ANY, LIST):
                related = re.sub(r"\[\d*\]$", "", arguments[-1].type) if parameter.types == LIST else arguments[-1].type
        form = form.replace("@", name)
        sql = exclusions.normalized(name, fill(form, [it.sql for it in arguments]))

        conditions = [f"NOT ({it.condition.format(value.sql)})" for it, value in zip(parameters, arguments) if it.condition != "true"]
        skipped = self._skip(frozenset().union(*(it.skipped for it in arguments)), conditions)
        if len(skipped) == samples.ROWS:
            # DuckDB would evaluate constants even without rows, and the result may be huge.
            raise duckdb.BinderException("no row has valid arguments")

        type_name, is_scalar = "", False
        window = " OVER (ORDER BY id)" * function.is_window
        if is_query(sql):
            self._duck.sql(sql.replace("$rows", samples.NAME))
        else:
            empty = self._duck.sql(f"SELECT {sql}{window} FROM {samples.NAME} WHERE false")
            type_name = str(empty.types[0]).replace("TIMESTAMP WITH TIME ZONE", "TIMESTAMPTZ")
            # An aggregate returns a row.
            is_scalar = not function.is_window and not empty.fetchall()

        # A list is NULL only if its element fails.
        conditions = [f"TRY([{sql}]) IS NULL"] if is_scalar else []
        for known in exclusions.conditions(function.names):
            if is_scalar or "$0" not in known:
                conditions.append(substitute(known, sql, arguments))
        probes = (*(query for it in arguments for query in it.probes), probe(form + window, arguments))
        return Expression(sql, type_name, self._skip(skipped, conditions), probes), is_scalar

    def _argument(self, parameter: Parameter, inner: list[Expression], related: str | None) -> Expression:
        draw = self._draw
        if parameter.constants:
            return Expression(draw.pick(*parameter.constants), "", is_constant=True)
        types = [it for it in [*samples.TYPES, *(call.type for call in inner)] if re.fullmatch(parameter.types, it)]
        if related and parameter.types in (ANY, LIST):
            types = related_types(types, related + "[]" * (parameter.types == LIST), is_exact=draw.chance(0.5))
        if not types:
            raise duckdb.BinderException(f"no column is a list of {related}")
        calls = [it for it in inner if it.type in types]
        if calls and draw.chance(0.5):
            return draw.pick(*calls)
        type_name = draw.pick(*[it for it in types if it in samples.TYPES] or ["BIGINT"])
        if draw.chance(0.75):
            return samples.column(type_name, draw.pick(1, 2))
        null = [] if type_name in TYPES_WITHOUT_CONSTANT_NULL else [None]
        return Expression(samples.literal(draw.pick(*samples.TYPES[type_name][1], *null), type_name), type_name, is_constant=True)

    def _skip(self, skipped: frozenset[int], conditions: list[str]) -> frozenset[int]:
        """Adds the rows that meet one of the conditions."""
        if not conditions:
            return skipped
        tests = ", ".join(it if " OVER " in it else f"TRY({it})" for it in conditions)
        found = self._duck.execute(f"SELECT id, {tests} FROM {rows(skipped)}").fetchall()
        return skipped | {number for number, *results in found if any(results)}

    def _query(self, function: Function, call: Expression, is_scalar: bool) -> str | None:
        draw, source = self._draw, rows(call.skipped)
        if is_query(call.sql) or is_scalar:
            sql = call.sql.replace("$rows", source) if is_query(call.sql) else f"SELECT id, {call.sql} AS v FROM {source}"
            # DuckDB may fail even on rows that are filtered out.
            self._duck.sql(sql).to_arrow_table()
            return sql
        if function.is_window or ("ORDER BY" not in call.sql and draw.chance(0.2)):
            frame = draw.pick("", " ROWS BETWEEN 3 PRECEDING AND 1 FOLLOWING")
            sql = f"SELECT id, {call.sql} OVER (PARTITION BY id % 3 ORDER BY id{frame}) AS v FROM {source}"
        else:
            aggregate = re.sub(r" ORDER BY .*", lambda found: f"{found[0][:-1]}, id)", call.sql)
            groups = draw.pick(0, 4, 20)
            sql = f"SELECT id % {groups} AS g, {aggregate} AS v FROM {source} GROUP BY g" if groups else f"SELECT {aggregate} AS v FROM {source}"
        known = [substitute(it, "v", []) for it in exclusions.conditions(function.names) if "$0" in it]
        differs = self._duck.execute(f"SELECT count(v), bool_or({' OR '.join(known) or 'false'}) FROM ({sql})").fetchall()[0][1]
        return None if differs else sql


def fill(form: str, arguments: list[str]) -> str:
    remaining = iter(arguments)
    return PLACEHOLDER.sub(lambda _: next(remaining), form)


def probe(form: str, arguments: list[Expression]) -> str:
    columns = "".join(f", NULL::{it.type} AS p{number}" for number, it in enumerate(arguments) if not it.is_constant)
    sql = fill(form, [it.sql if it.is_constant else f"p{number}" for number, it in enumerate(arguments)])
    return (sql if is_query(sql) else f"SELECT {sql} FROM $rows").replace("$rows", f"(SELECT id{columns} FROM range(0) r(id))")


def related_types(types: list[str], other: str, is_exact: bool) -> list[str]:
    groups = [it for it in signatures.GROUPS if re.fullmatch(it, other) and not is_exact]
    return [it for it in types if it == other or any(re.fullmatch(group, it) for group in groups)]


def substitute(condition: str, result: str, arguments: list[Expression]) -> str:
    """A condition on an argument that the call does not have is false."""
    if "$*" in condition:
        return " OR ".join(["false", *(f"({substitute(condition.replace('$*', f'({it.sql})'), result, arguments)})" for it in arguments)])
    values = [result, *(it.sql for it in arguments)]
    if any(int(number) >= len(values) for number in ARGUMENT.findall(condition)):
        return "false"
    return ARGUMENT.sub(lambda found: f"({values[int(found[1])]})", condition)
