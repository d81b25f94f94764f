-- Sum by one low-cardinality key.
SELECT id1, sum(v1) AS v1
FROM 'testdata/h2o/*.csv' AS t
GROUP BY id1;
