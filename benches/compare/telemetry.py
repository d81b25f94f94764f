"""The telemetry suite: time series of hosts, traced requests and log lines."""

from typing import Any

from generate import pick, write_table
from jobs import SAME, query
from question import Question

HOSTS = 1000
DAYS = 14
READINGS = ["ts", "region", "cpu", "memory", "disk", "state"]
SEARCH_TERMS = ["timed out", "refused", "out of memory", "deadlock"]
ACCESS_LINE = r'^(\S+) - (\S+) "(\S+) (.*?) HTTP/1\.1" (\d+) (\d+) (\d+)ms$'
ACCESS_FIELDS = ["address", "login", "method", "path", "status", "bytes", "millis"]


def timestamp(rows: int) -> str:
    """Timestamps are distinct and rise with the row number, so no order by time has ties."""
    step = DAYS * 86_400_000_000 // rows
    return f"TIMESTAMP '2025-03-01' + to_microseconds(i * {step} + {pick(0, step)}) AS ts"


def make(folder: str, rows: int, form: str) -> dict[str, str]:
    """Writes all tables as Parquet, so `form` is not used."""
    metrics = f"""{timestamp(rows)}, 'host-' || {pick(1, HOSTS)} AS host, 'region-' || {pick(1, HOSTS)} % 8 AS region,
        {pick(2, 10_000)} / 100 AS cpu, {pick(3, 64_000)} AS memory, {pick(4, 1000)} / 10 AS disk,
        ['ok', 'ok', 'ok', 'degraded', 'draining'][1 + {pick(5, 5)}] AS state,
        i % {rows // 3} * 100 + {pick(6, 100)} AS bytes_sent"""
    requests = f"""{timestamp(rows)}, {pick(1, rows // 100)} AS user_id,
        '/api/v1/resource' || {pick(2, 40)} AS endpoint,
        CASE WHEN {pick(3, 50)} = 0 THEN 500 + {pick(4, 4)} ELSE 200 END AS status,
        exp({pick(5, 1_000_000)} / 125_000) AS latency"""
    logs = f"""{timestamp(rows // 3)}, 'service-' || {pick(1, 30)} AS service,
        CASE WHEN {pick(2, 20)} = 0
            THEN ['Request Timed Out', 'connection REFUSED by peer', 'Out of memory in worker', 'Deadlock detected',
                  'Certificate expired', 'Permission denied'][1 + {pick(3, 6)}]
            ELSE ['Request completed', 'Cache entry refreshed', 'Connection returned to the pool',
                  'Checkpoint written'][1 + {pick(3, 4)}] END
        || ' after ' || {pick(4, 5000)} || ' ms, tenant ' || {pick(5, 900)}
        || ', trace ' || md5(i::VARCHAR) AS message"""
    access = f"""printf('10.%d.%d.%d - user%d "%s /shop/item/%d?page=%d HTTP/1.1" %d %d %dms',
        {pick(0, 4)}, {pick(1, 256)}, {pick(2, 256)}, {pick(3, 5000)}, ['GET', 'GET', 'POST', 'PUT'][1 + {pick(4, 4)}],
        {pick(5, 20_000)}, {pick(6, 9)}, [200, 200, 200, 304, 404, 500][1 + {pick(7, 6)}], {pick(8, 90_000)},
        {pick(9, 2000)}) AS line"""
    deploys = f"{timestamp(50_000)}, 'host-' || {pick(1, HOSTS)} AS host, 'v' || i // 1000 AS release"
    return {
        "metrics": write_table(folder, "metrics", metrics, rows),
        "requests": write_table(folder, "requests", requests, rows),
        "logs": write_table(folder, "logs", logs, rows // 3),
        "access": write_table(folder, "access", access, rows // 10),
        "deploys": write_table(folder, "deploys", deploys, 50_000, parts=1),
    }


def latest_rows() -> list[Question]:
    """Two spellings of one query. Polars and chDB run their usual form of it for both."""

    def latest(pl: Any, metrics: Any) -> Any:
        return metrics.group_by("host").agg(pl.col(name).max_by("ts") for name in READINGS)

    arg_max = f"SELECT host, {', '.join(f'arg_max({name}, ts)' for name in READINGS)} FROM {{metrics}} GROUP BY host"
    distinct_on = f"SELECT DISTINCT ON (host) host, {', '.join(READINGS)} FROM {{metrics}} ORDER BY host, ts DESC"
    chdb = arg_max.replace("arg_max", "argMax")
    return [
        query("latest row by DISTINCT ON", distinct_on, latest, chdb),
        query("latest row by arg_max", arg_max, latest, chdb),
    ]


def logs() -> list[Question]:
    def parse(pl: Any, access: Any) -> Any:
        fields = pl.col("line").str.extract_groups(ACCESS_LINE).struct.rename_fields(ACCESS_FIELDS)
        return (
            access.select(fields)
            .unnest("line")
            .filter(pl.col("status") != "304")
            .group_by("method", "status")
            .agg(pl.n_unique("login"), pl.max("path"), pl.col("bytes", "millis").cast(pl.Int64).sum())
        )

    search = " OR ".join(f"message ILIKE '%{term}%'" for term in SEARCH_TERMS)
    return [
        query(
            "ILIKE of four terms",
            f"SELECT service, count(*), max(ts) FROM {{logs}} WHERE {search} GROUP BY service",
            lambda pl, logs: logs.filter(pl.col("message").str.contains_any(SEARCH_TERMS, ascii_case_insensitive=True))
            .group_by("service")
            .agg(pl.len(), pl.max("ts")),
            SAME,
        ),
        query(
            "regex groups",
            f"""SELECT f.method, f.status, count(DISTINCT f.login), max(f.path), sum(f.bytes::BIGINT),
                       sum(f.millis::BIGINT)
                FROM (SELECT regexp_extract(line, '{ACCESS_LINE}', {ACCESS_FIELDS}) AS f FROM {{access}})
                WHERE f.status <> '304' GROUP BY 1, 2""",
            parse,
            f"""SELECT f[3], f[5], uniqExact(f[2]), max(f[4]), sum(toInt64(f[6])), sum(toInt64(f[7]))
                FROM (SELECT extractGroups(line, $re${ACCESS_LINE}$re$) AS f FROM {{access}})
                WHERE f[5] <> '304' GROUP BY 1, 2""",
        ),
    ]


def series() -> list[Question]:
    def sessions(pl: Any, requests: Any) -> Any:
        starts = (pl.col("ts").diff() > pl.duration(hours=2)) | (pl.col("user_id") != pl.col("user_id").shift())
        return (
            requests.sort("user_id", "ts")
            .group_by(visit=starts.fill_null(True).cum_sum())
            .agg(hits=pl.len(), waited=pl.sum("latency"))
            .group_by("hits")
            .agg(pl.len(), pl.max("waited"))
        )

    fractions = [0.5, 0.95, 0.99]
    percentiles = ", ".join(f"quantile_cont(latency, {q}) AS p{n}" for n, q in enumerate(fractions))
    return [
        query(
            "percentiles by time bucket",
            f"""SELECT endpoint, count(*), max(p0), max(p1), max(p2) FROM (
                    SELECT endpoint, {percentiles}
                    FROM {{requests}} GROUP BY endpoint, time_bucket(INTERVAL 1 HOUR, ts))
                GROUP BY endpoint""",
            lambda pl, requests: requests.group_by("endpoint", pl.col("ts").dt.truncate("1h"))
            .agg(pl.quantile("latency", q, "linear").alias(f"p{n}") for n, q in enumerate(fractions))
            .group_by("endpoint")
            .agg(pl.len(), pl.max("p0", "p1", "p2")),
            """SELECT endpoint, count(*), max(p[1]), max(p[2]), max(p[3]) FROM (
                   SELECT endpoint, quantilesExactInclusive(0.5, 0.95, 0.99)(latency) AS p
                   FROM {requests} GROUP BY endpoint, toStartOfHour(ts))
               GROUP BY endpoint""",
        ),
        query(
            "sessions",
            """WITH marked AS (
                   SELECT *, CASE WHEN ts - lag(ts) OVER (PARTITION BY user_id ORDER BY ts) <= INTERVAL 2 HOURS
                                  THEN 0 ELSE 1 END AS is_start FROM {requests}),
               numbered AS (SELECT *, sum(is_start) OVER (PARTITION BY user_id ORDER BY ts) AS visit FROM marked),
               visits AS (SELECT count(*) AS hits, sum(latency) AS waited FROM numbered GROUP BY user_id, visit)
               SELECT hits, count(*), max(waited) FROM visits GROUP BY hits""",
            sessions,
        ),
        query(
            "gaps",
            """SELECT host, count(*), min(ts) FROM (
                   SELECT host, ts, lead(ts) OVER (PARTITION BY host ORDER BY ts) AS next_ts FROM {metrics})
               WHERE next_ts > ts + INTERVAL 20 MINUTE GROUP BY host""",
            lambda pl, metrics: metrics.filter(
                pl.col("ts").shift(-1).over("host", order_by="ts") > pl.col("ts") + pl.duration(minutes=20)
            )
            .group_by("host")
            .agg(pl.len(), pl.min("ts")),
            SAME,
        ),
        query(
            "load by release with ASOF",
            """SELECT d.release, count(*), avg(m.cpu), max(m.memory)
               FROM {metrics} m ASOF JOIN {deploys} d ON m.host = d.host AND m.ts >= d.ts GROUP BY d.release""",
            lambda pl, metrics, deploys: metrics.sort("ts")
            .join_asof(deploys.sort("ts"), on="ts", by="host", check_sortedness=False)
            .drop_nulls("release")
            .group_by("release")
            .agg(pl.len(), pl.mean("cpu"), pl.max("memory")),
            SAME,
        ),
    ]


def questions() -> list[Question]:
    return [*latest_rows(), *logs(), *series()]
