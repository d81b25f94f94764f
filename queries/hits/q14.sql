-- Top 10 of many groups.
SELECT user_id, count(*) AS hits
FROM 'testdata/hits'
GROUP BY user_id
ORDER BY hits DESC, user_id LIMIT 10;
