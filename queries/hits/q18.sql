-- Substring search.
SELECT count(*) FROM 'testdata/hits' WHERE url LIKE '%google%';
