-- Tests per region, excluding the duplicate file by its name.
-- A filter on the virtual column `filename` prunes files before they are read.
SELECT region_code, sum(tests) AS tests, count(DISTINCT filename) AS days
FROM 'testdata/regions'
WHERE filename NOT LIKE '%latest%'
GROUP BY ALL
ORDER BY region_code;
