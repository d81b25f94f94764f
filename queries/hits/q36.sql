-- Group by the partition key, which needs no exchange.
SELECT event_date, count(*) AS hits, count(DISTINCT user_id) AS visitors
FROM 'testdata/hits'
GROUP BY event_date
ORDER BY event_date;
