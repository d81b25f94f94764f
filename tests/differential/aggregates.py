"""Calls of aggregate functions."""

from .expressions import comparison, order, predicate, value
from .model import NUMBERS, Column, Draw, Relation, of_kinds


def aggregate(draw: Draw, source: Relation, is_final: bool) -> Column:
    argument = value(draw, source)
    x, kind = argument.sql, argument.kind
    calls = [
        ("count(*)", "int"),
        (f"count({draw.pick('', 'DISTINCT ')}{x})", "int"),
        (f"{draw.pick('min', 'max')}({x})", kind),
    ] * 2
    if of_kinds(source.columns, NUMBERS):
        number = value(draw, source, NUMBERS)
        calls += [(f"sum({draw.pick('', '', '', 'DISTINCT ')}{number.sql})", number.kind)] * 4
        if is_final:
            calls += [(f"{draw.pick('avg', 'avg', 'var_pop', 'stddev_samp')}({number.sql})", "inexact")] * 2
            calls.append((draw.pick("median({}::DOUBLE)", "quantile_cont({}::DOUBLE, 0.9)").format(number.sql), "inexact"))
    keys = order(draw, [value(draw, source), argument])
    rare = [
        (f"bool_or({comparison(draw, source)})", "bool"),
        (f"quantile_disc({x}, 0.5)", kind),
        (f"{draw.pick('first', 'last')}({x} ORDER BY {keys})", kind),
        (f"list({x} ORDER BY {keys})[2]", kind),
    ]
    if len(source.key) == 1:
        rare.append((f"arg_max({x}, {source.key[0].sql})", kind))
    if kind == "text":
        rare.append((f"md5(string_agg({x}, ',' ORDER BY {keys}))", "text"))
    sql, kind = draw.pick(*calls, *draw.some(rare, 2, 0))
    if draw.chance(0.15) and sql.endswith(")") and not sql.startswith("md5"):
        sql += f" FILTER (WHERE {predicate(draw, source)})"
    return Column(sql, kind, min(argument.distinct, 10), argument.domain if sql.startswith(("min", "max")) else None)
