-- reduceByKey: the sum of `value` for each `id`.
-- Data: queries/classic/pairs.csv, with columns `id,value` and the values 1 to 10.
-- The plan is a partial aggregate per file (map and combine), an exchange by `id`, and a final
-- aggregate (reduce). Prefix the query with EXPLAIN to see it.
SELECT id, sum(value) AS total
FROM 'queries/classic/pairs.csv'
GROUP BY id
ORDER BY id;
