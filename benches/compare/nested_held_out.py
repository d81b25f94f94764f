"""Jobs on the data of `nested` that are written only after tuning on that suite.

They show whether the tuning carries over, so they are reported separately. Do not tune for them.
"""

from typing import Any

from everyday import job
from nested import field, unnest
from question import Question


def questions() -> list[Question]:
    def path(pl: Any, steps: str) -> Any:
        return pl.col("payload").str.json_path_match(steps)

    return [
        job(
            "grid of coordinates",
            "SELECT max(payment.total) AS v FROM {orders}"
            " GROUP BY floor(customer.address.geo.lat), floor(customer.address.geo.lon)",
            lambda pl, orders: orders.group_by(
                field(pl, "customer.address.geo.lat").floor(), field(pl, "customer.address.geo.lon").floor()
            ).agg(v=field(pl, "payment.total").max()),
        ),
        job(
            "buyers of each category",
            "SELECT count(DISTINCT customer.id) AS v FROM {orders}, unnest(items) AS u(item)"
            " WHERE customer.tier = 'plus' GROUP BY item.category",
            lambda pl, orders: unnest(
                orders.filter(field(pl, "customer.tier") == "plus").select("items", field(pl, "customer.id")), "items"
            )
            .group_by(field(pl, "items.category"))
            .agg(v=pl.col("id").n_unique()),
        ),
        job(
            "most expensive item",
            "SELECT avg(list_max([x.price FOR x IN items])) AS v FROM {orders} GROUP BY customer.address.country",
            lambda pl, orders: orders.group_by(field(pl, "customer.address.country")).agg(
                v=pl.col("items").list.eval(pl.element().struct.field("price")).list.max().mean()
            ),
        ),
        Question(
            "histogram of elements",
            "SELECT score // 10, count(*) FROM (SELECT unnest(scores) AS score FROM {orders}) GROUP BY 1",
            polars=lambda pl, orders: unnest(orders.select("scores"), "scores").group_by(pl.col("scores") // 10).len(),
        ),
        job(
            "filter on map values",
            "SELECT payment.total AS v FROM {orders}"
            " WHERE attributes['device'] LIKE 'v1%' AND attributes['coupon'] IS NULL",
            lambda pl, orders: orders.filter(
                pl.col("attributes").map.get("device").str.starts_with("v1"),
                pl.col("attributes").map.get("coupon").is_null(),
            ).select(v=field(pl, "payment.total")),
        ),
        job(
            "frequent customers",
            "SELECT sum(payment.total) AS v FROM {orders} GROUP BY customer.name HAVING count(*) >= 15",
            lambda pl, orders: orders.group_by(field(pl, "customer.name"))
            .agg(pl.len(), v=field(pl, "payment.total").sum())
            .filter(pl.col("len") >= 15),
        ),
        job(
            "search in a JSON value",
            "SELECT id AS v FROM {logs} WHERE contains(payload ->> 'message', '/item/77')",
            lambda pl, logs: logs.filter(path(pl, "$.message").str.contains("/item/77", literal=True)).select(v="id"),
        ),
        job(
            "percentile of a JSON value",
            "SELECT quantile_cont((payload ->> 'latency')::DOUBLE, 0.99) AS v FROM {logs}"
            " GROUP BY payload ->> 'status'",
            lambda pl, logs: logs.select(
                pl.col("payload").str.json_decode(pl.Struct({"latency": pl.Float64, "status": pl.Int64}))
            )
            .unnest("payload")
            .group_by("status")
            .agg(v=pl.quantile("latency", 0.99, "linear")),
        ),
    ]
