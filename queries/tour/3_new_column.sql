-- When were antigen tests first reported, and in how many rows?
-- A column that exists only in the newer files is still a column of the whole table.
SELECT min(date)::DATE AS since, count(antigen_tests) AS rows_with, count(*) AS all_rows
FROM 'testdata/regions/regions-2021*.csv'
WHERE antigen_tests IS NOT NULL OR date < TIMESTAMP '2021-01-15';
