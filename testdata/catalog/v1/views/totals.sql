CREATE VIEW totals AS SELECT item, sum(twice(price)) AS total FROM orders JOIN prices USING (item) GROUP BY ALL;
