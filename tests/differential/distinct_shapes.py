"""Shapes for distinct counts, frequencies and statistical aggregates."""

from .model import LARGE, Shape

SHAPES = {
    # Each task has more groups than it aggregates alone. The keys are unique, skewed or clustered.
    "partitioned_groups": Shape("SELECT n, count(*), count(k), min(k), max(k), sum(v) FROM (SELECT «j|j * 7919 % 400009|nullif(j // 2, 9)|CASE WHEN qty > 0 THEN j END|code, j|concat(tag, j)|wide, day, j // 2» AS k, count(*) AS n, «sum(qty)|max(price)|count(DISTINCT store)|length(min(code))» AS v FROM (SELECT *, id * 4 + unnest([0, 1, 2, 3]) AS j FROM $sales) GROUP BY ALL) GROUP BY n", LARGE, "small-batches"),
    "distinct_counts": Shape("SELECT «flag|store|cust», count(DISTINCT «id|wide|store|day|total|odd»), count(DISTINCT «code|note|tag») «|FILTER (WHERE qty > 0)» FROM $sales GROUP BY 1", LARGE),
    "few_groups": Shape("SELECT «flag|store|id % 3|id // 9000», count(DISTINCT «wide|day|price»), count(DISTINCT «code|note»), «median(qty)|quantile_disc(price, 0.3)|sum(DISTINCT qty)», «sum(qty)|min(note)» «|FILTER (WHERE id % 5000 = 7)» FROM $sales GROUP BY 1", LARGE),
    "ungrouped_distinct": Shape("SELECT count(DISTINCT «id|wide|odd|ts»), count(DISTINCT «code|note|parts») «|FILTER (WHERE qty > 0)» FROM $sales", LARGE),
    "spread_distinct": Shape("SELECT count(DISTINCT «id|wide|odd|ts»), «count|max»(DISTINCT «code|note|tag») «|FILTER (WHERE qty > 0)» «|, count(*), sum(qty)|, min(day), sum(DISTINCT price)» FROM $sales «|WHERE qty < -100» «|GROUP BY flag|GROUP BY store»", LARGE, setting="cluster"),
    "frequencies": Shape("SELECT round(entropy(«item|code|price|ts»), 5), map_values(histogram(«tag|qty|flag»))[2]::BIGINT FROM $sales «|GROUP BY store»"),
    "moment_runs": Shape("SELECT round(«corr|regr_slope»(weight, qty), 6), round(«skewness|kurtosis|stddev»(weight), 6) FROM $sales «|GROUP BY store»", LARGE),
}  # fmt: skip
