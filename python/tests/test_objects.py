"""Columns of Python objects and of Arrow extension types keep every value, or fail."""

import itertools
import uuid
from datetime import date, datetime, time, timedelta, timezone
from decimal import Decimal

import numpy as np
import pandas as pd
import pyarrow as pa
import pyarrow.dataset
import pytest

import swath

KEY = uuid.UUID(int=2**127 + 10)
NOON = datetime(2024, 1, 1, 12, 30)
# Values that have a common type, each with the value that is read back.
GROUPS = [
    [True, (np.True_, True)],
    [7, 1.5, (np.int8(3), 3), (np.float32(0.25), 0.25)],
    [2**53 + 1, Decimal("0.1")],
    ["a", (KEY, str(KEY)), (pd.Period("2024-01"), "2024-01")],
    [b"a"],
    [date(2024, 1, 2), NOON, (np.datetime64("2024-01-03T01:02"), datetime(2024, 1, 3, 1, 2))],
    [NOON.replace(tzinfo=timezone(timedelta(hours=hours))) for hours in (0, 2)],
    [time(1, 2, 3, 4)],
    [timedelta(1, 2, 3), swath.Interval(1, 2, 3)],
    [[1], ((2, 3), [2, 3]), (np.array([0.5]), [0.5])],
    [{"a": 1, "b": 2}, {"b": 3, "a": 4}],
]
VALUES = [
    (group, *(value if type(value) is tuple else (value, value)))
    for group, values in enumerate(GROUPS)
    for value in values
]
# How a value is placed in a row, and its key there.
NESTINGS = {"plain": (lambda v: v, None), "list": (lambda v: [v], 0), "struct": (lambda v: {"k": v}, "k")}


def objects(values):
    return pd.DataFrame({"x": pd.Series(np.fromiter(values, object))}, dtype=object)


def normal(value):
    return datetime.combine(value, time()) if type(value) is date else value


def read(con, frame, key=None):
    con.register("frame", frame)
    return [normal(x if key is None else x and x[key]) for (x,) in con.sql("FROM frame").fetchall()]


@pytest.mark.parametrize("nesting", NESTINGS)
def test_each_pair_is_kept_or_refused(con, nesting):
    wrap, key = NESTINGS[nesting]
    for (group, a, read_a), (other_group, b, read_b) in itertools.product(VALUES, repeat=2):
        try:
            found = read(con, objects([wrap(a), None, wrap(b)]), key)
        except swath.DataError:
            assert group != other_group, (a, b)
        else:
            assert found == [normal(read_a), None, normal(read_b)], (a, b)


@pytest.mark.parametrize("missing", [None, float("nan"), pd.NA, pd.NaT], ids=repr)
def test_missing_values_in_each_position(con, missing):
    for (_, value, expected), position in itertools.product(VALUES, range(2)):
        order = slice(None, None, 1 if position else -1)
        assert read(con, objects([value, missing][order])) == [normal(expected), None][order], value


def test_categories_are_read_as_their_values(con):
    for _, value, expected in VALUES:
        if not isinstance(expected, (list, dict, tuple)):
            column = pd.Categorical.from_codes([-1, 0], pd.Index([value]))
            assert read(con, pd.DataFrame({"x": column})) == [None, normal(expected)], value


def test_nanoseconds_and_narrow_types_are_kept(con):
    exact = pd.Timestamp("2024-01-01 00:00:00.000000001")
    con.register("frame", objects([NOON, exact]))
    assert con.sql("FROM frame").df()["x"].tolist() == [NOON, exact]
    assert read(con, objects([timedelta(1), pd.Timedelta(1)])) == [timedelta(1), swath.Interval(0, 0, 1)]
    for value, name in [(date(2024, 1, 1), "DATE"), (np.int8(1), "TINYINT"), (1, "BIGINT")]:
        con.register("frame", objects([None, value]))
        assert con.sql("FROM frame").types == [name]
    with pytest.raises(swath.DataError, match="time zone"):
        read(con, objects([time(1, tzinfo=timezone.utc)]))


class Stream:
    def __init__(self, table):
        self.table = table

    def __arrow_c_stream__(self, requested_schema=None):
        return self.table.__arrow_c_stream__()


@pytest.mark.parametrize(
    "make",
    [
        pa.table,
        pa.Table.to_reader,
        pyarrow.dataset.dataset,
        Stream,
        lambda table: table.to_pandas(types_mapper=pd.ArrowDtype),
    ],
)
def test_arrow_uuids_are_strings_at_any_depth(con, make):
    raw = pa.array([KEY.bytes, None, KEY.bytes], pa.binary(16))
    keys, offsets = raw.cast(pa.uuid()), [0, 1, 2, 3]
    columns = {
        "x": keys,
        "l": pa.ListArray.from_arrays(offsets, keys),
        "s": pa.StructArray.from_arrays([keys], ["k"]),
        "m": pa.MapArray.from_arrays(offsets, ["k"] * 3, keys),
        "raw": raw,
    }
    con.register("frame", make(pa.table(columns).slice(1)))
    expected = [(key, [key], {"k": key}, {"k": key}, key and KEY.bytes) for key in (None, str(KEY))]
    assert con.sql("FROM frame").fetchall() == expected


@pytest.mark.parametrize("kind", ["native", "arrow"])
@pytest.mark.parametrize(
    ("name", "good", "bad"),
    [
        ("TIMESTAMP", [date(2024, 1, 1), NOON], [NOON, 1]),
        ("DOUBLE", [1, 1.5], [1.5, True]),
        ("DECIMAL(38, 20)", [1, Decimal("0.1")], [0.5, Decimal("0.50000000000000000001")]),
        ("MAP(VARCHAR, BIGINT)", [{}, {"a": 1, "b": None}], [{"a": 1.5}, {}]),
        ("MAP(INTEGER, VARCHAR[])", [{1: ["a"]}, {2: None}], [{"1": []}, {}]),
        ("MAP(INTEGER, INTEGER)[]", [[{}], [None]], [[{None: 1}], []]),
        ("STRUCT(a INTEGER, b INTEGER)", [{"b": 1, "a": 2}, {"a": 3, "b": 4}], [{"a": 1}, {"a": 1}]),
        ("STRUCT(a VARCHAR, m MAP(VARCHAR, DATE))[]", [[{"m": {"k": date.min}, "a": None}], []], ["ab", []]),
    ],
)
def test_results_of_functions(con, kind, name, good, bad):
    def call(values):
        function = values.__getitem__ if kind == "native" else lambda array: [values[i] for i in array.to_pylist()]
        con.create_function("f", function, [int], name, type=kind)
        return [value for (value,) in con.sql("SELECT f(i) FROM (VALUES (0), (NULL), (1)) t(i)").fetchall()]

    assert call(good) == [normal(good[0]), None, good[1]]
    with pytest.raises(swath.DatabaseError):
        call(bad)
