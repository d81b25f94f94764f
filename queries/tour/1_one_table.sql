-- How many tests and cases did each region report?
-- Data: testdata/regions, one file per day, as health authorities publish them.
-- Columns were added on January 15 and are NULL for older files. Codes with leading zeros are read
-- as strings. The `latest` file duplicates the last day, so swath skips it with a note.
SELECT region_code, region, sum(tests) AS tests, sum(cases) AS cases
FROM 'testdata/regions'
GROUP BY ALL
ORDER BY region_code;
