-- Top 10 rows with all columns.
SELECT * FROM 'testdata/hits' WHERE url LIKE '%google%' ORDER BY event_time, watch_id LIMIT 10;
