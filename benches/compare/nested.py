"""The nested suite: structs, lists and maps in Parquet files, and JSON in string columns."""

from typing import Any

from everyday import job
from question import Question


def field(pl: Any, path: str) -> Any:
    """The Polars expression for a dotted path into a struct column."""
    column, *names = path.split(".")
    value = pl.col(column)
    for name in names:
        value = value.struct.field(name)
    return value


def unnest(frame: Any, column: str) -> Any:
    """As in SQL, a NULL or empty list gives no row."""
    return frame.explode(column, empty_as_null=False, keep_nulls=False)


def structs() -> list[Question]:
    return [
        job(
            "group by struct fields",
            "SELECT avg(payment.total) AS v FROM {orders} GROUP BY customer.address.city, customer.tier",
            lambda pl, orders: orders.group_by(field(pl, "customer.address.city"), field(pl, "customer.tier")).agg(
                v=field(pl, "payment.total").mean()
            ),
        ),
        job(
            "filter on struct fields",
            "SELECT payment.total AS v FROM {orders} WHERE customer.tier = 'gold' AND customer.address.geo.lat > 60",
            lambda pl, orders: orders.filter(
                field(pl, "customer.tier") == "gold", field(pl, "customer.address.geo.lat") > 60
            ).select(v=field(pl, "payment.total")),
        ),
        Question(
            "top-N by a struct field",
            "SELECT id, customer.name, customer.address.city FROM {orders}"
            " ORDER BY payment.total DESC, id DESC LIMIT 20",
            polars=lambda pl, orders: orders.top_k(20, by=[field(pl, "payment.total"), "id"]).select(
                "id", field(pl, "customer.name"), field(pl, "customer.address.city")
            ),
        ),
    ]


def lists() -> list[Question]:
    return [
        job(
            "unnest structs",
            "SELECT avg(item.price * item.quantity) AS v FROM (SELECT unnest(items) AS item FROM {orders})"
            " GROUP BY item.category",
            lambda pl, orders: unnest(orders, "items")
            .group_by(field(pl, "items.category"))
            .agg(v=(field(pl, "items.price") * field(pl, "items.quantity")).mean()),
        ),
        job(
            "unnest with parent fields",
            "SELECT avg(item.price) AS v FROM {orders}, unnest(items) AS u(item)"
            " WHERE item.quantity > 5 GROUP BY payment.method",
            lambda pl, orders: unnest(orders.select("items", field(pl, "payment.method")), "items")
            .filter(field(pl, "items.quantity") > 5)
            .group_by("method")
            .agg(v=field(pl, "items.price").mean()),
        ),
        job(
            "first list element",
            "SELECT avg(len(items)) AS v FROM {orders} GROUP BY items[1].sku",
            lambda pl, orders: orders.group_by(pl.col("items").list.first().struct.field("sku")).agg(
                v=pl.col("items").list.len().mean()
            ),
        ),
        job(
            "sort and slice lists",
            "SELECT list_avg(list_sort(scores)[1:3]) AS v FROM {orders}",
            lambda pl, orders: orders.select(v=pl.col("scores").list.sort().list.head(3).list.mean()),
        ),
        job(
            "lambda over structs",
            "SELECT list_sum(list_transform(items, lambda x: x.price * x.quantity)) AS v FROM {orders}",
            lambda pl, orders: orders.select(
                v=pl.col("items")
                .list.eval(pl.element().struct.field("price") * pl.element().struct.field("quantity"))
                .list.sum()
            ),
        ),
        job(
            "lambda filter",
            "SELECT len(list_filter(scores, lambda x: x >= 70)) AS v FROM {orders}",
            lambda pl, orders: orders.select(v=pl.col("scores").list.filter(pl.element() >= 70).list.len()),
        ),
    ]


def maps() -> list[Question]:
    return [
        job(
            "map lookup",
            "SELECT avg(payment.total) AS v FROM {orders} GROUP BY attributes['campaign']",
            lambda pl, orders: orders.group_by(pl.col("attributes").map.get("campaign")).agg(
                v=field(pl, "payment.total").mean()
            ),
        ),
        Question(
            "map keys",
            "SELECT k, count(*) FROM (SELECT unnest(map_keys(attributes)) AS k FROM {orders}) GROUP BY k",
            polars=lambda pl, orders: unnest(orders.select(k=pl.col("attributes").map.keys()), "k").group_by("k").len(),
        ),
    ]


def json_strings() -> list[Question]:
    def decode(pl: Any, logs: Any, **fields: Any) -> Any:
        return logs.select(pl.col("payload").str.json_decode(pl.Struct(fields))).unnest("payload")

    return [
        Question(
            "one JSON path",
            "SELECT payload ->> '$.account.plan', count(*) FROM {logs} GROUP BY 1",
            polars=lambda pl, logs: logs.group_by(pl.col("payload").str.json_path_match("$.account.plan")).len(),
        ),
        job(
            "several JSON paths",
            "SELECT avg((payload ->> 'latency')::DOUBLE) AS v FROM {logs}"
            " WHERE (payload ->> 'status')::INT < 500 GROUP BY payload ->> 'level'",
            lambda pl, logs: decode(pl, logs, latency=pl.Float64, status=pl.Int32, level=pl.String)
            .filter(pl.col("status") < 500)
            .group_by("level")
            .agg(v=pl.col("latency").mean()),
        ),
        job(
            "from_json",
            "SELECT max(entry.latency) AS v FROM (SELECT from_json(payload,"
            """ '{{"account": {{"id": "BIGINT"}}, "latency": "DOUBLE"}}') AS entry FROM {logs})"""
            " GROUP BY entry.account.id",
            lambda pl, logs: decode(pl, logs, account=pl.Struct({"id": pl.Int64}), latency=pl.Float64)
            .group_by(field(pl, "account.id"))
            .agg(v=pl.col("latency").max()),
        ),
        job(
            "unnest a JSON array",
            "SELECT avg(span.ms) AS v FROM (SELECT unnest(from_json(payload -> 'spans',"
            """ '[{{"name": "VARCHAR", "ms": "BIGINT"}}]')) AS span FROM {logs}) GROUP BY span.name""",
            lambda pl, logs: decode(pl, logs, spans=pl.List(pl.Struct({"name": pl.String, "ms": pl.Int64})))
            .pipe(unnest, "spans")
            .group_by(field(pl, "spans.name"))
            .agg(v=field(pl, "spans.ms").mean()),
        ),
    ]


def questions() -> list[Question]:
    return [*structs(), *lists(), *maps(), *json_strings()]
