-- Count all rows.
SELECT count(*) FROM 'testdata/hits';
