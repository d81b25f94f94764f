"""Shapes for distinct counts, frequencies and statistical aggregates."""

from .model import LARGE, Shape

SHAPES = {
    "distinct_counts": Shape("SELECT «flag|store|cust», count(DISTINCT «id|wide|store|day|total|odd»), count(DISTINCT «code|note|tag») «|FILTER (WHERE qty > 0)» FROM $sales GROUP BY 1", LARGE),
    "ungrouped_distinct": Shape("SELECT count(DISTINCT «id|wide|odd|ts»), count(DISTINCT «code|note|parts») «|FILTER (WHERE qty > 0)» FROM $sales", LARGE),
    "frequencies": Shape("SELECT round(entropy(«item|code|price|ts»), 5), map_values(histogram(«tag|qty|flag»))[2]::BIGINT FROM $sales «|GROUP BY store»"),
    "moment_runs": Shape("SELECT round(«corr|regr_slope»(weight, qty), 6), round(«skewness|kurtosis|stddev»(weight), 6) FROM $sales «|GROUP BY store»", LARGE),
}  # fmt: skip
