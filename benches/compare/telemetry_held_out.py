"""Jobs on the data of `telemetry` that show whether tuning carries over. Do not read or tune for them."""

from typing import Any

from jobs import SAME, query
from question import Question


def questions() -> list[Question]:
    def rates(pl: Any, metrics: Any) -> Any:
        change = pl.col("bytes_sent").diff().over("host", order_by="ts")
        return (
            metrics.with_columns(sent=pl.when(change < 0).then("bytes_sent").otherwise(change))
            .group_by("region", pl.col("ts").dt.truncate("6h"))
            .agg(pl.sum("sent"))
        )

    excluded = ["completed", "refreshed", "returned", "checkpoint"]
    return [
        query(
            "held-out 1",
            """SELECT status, count(*), max(latency), min(ts), max(endpoint) FROM (
                   SELECT DISTINCT ON (user_id, ts::DATE) * FROM {requests}
                   ORDER BY user_id, ts::DATE, latency DESC, ts)
               GROUP BY status""",
            lambda pl, requests: requests.sort("latency", "ts", descending=[True, False])
            .group_by("user_id", day=pl.col("ts").dt.date())
            .first()
            .group_by("status")
            .agg(pl.len(), pl.max("latency"), pl.min("ts"), pl.max("endpoint")),
        ),
        query(
            "held-out 2",
            f"""SELECT regexp_replace(message, ' after [0-9]+ ms.*', ''), count(*), count(DISTINCT service)
                FROM {{logs}} WHERE {" AND ".join(f"message NOT ILIKE '%{term}%'" for term in excluded)} GROUP BY 1""",
            lambda pl, logs: logs.filter(~pl.col("message").str.contains_any(excluded, ascii_case_insensitive=True))
            .group_by(pl.col("message").str.replace(" after [0-9]+ ms.*", ""))
            .agg(pl.len(), pl.n_unique("service")),
            SAME,
        ),
        query(
            "held-out 3",
            """SELECT region, time_bucket(INTERVAL 6 HOURS, ts), sum(CASE WHEN step < 0 THEN bytes_sent ELSE step END)
               FROM (SELECT *, bytes_sent - lag(bytes_sent) OVER (PARTITION BY host ORDER BY ts) AS step FROM {metrics})
               GROUP BY 1, 2""",
            rates,
        ),
        query(
            "held-out 4",
            """SELECT ts::DATE, count(DISTINCT (user_id, endpoint)), median(latency)
               FROM {requests} GROUP BY 1""",
            lambda pl, requests: requests.group_by(pl.col("ts").dt.date()).agg(
                pl.struct("user_id", "endpoint").n_unique(), pl.median("latency")
            ),
            """SELECT toDate(ts), uniqExact(user_id, endpoint), quantileExactInclusive(0.5)(latency)
               FROM {requests} GROUP BY 1""",
        ),
    ]
