-- Group by two integers.
SELECT search_engine_id, client_ip, count(*) AS hits, sum(is_refresh), avg(resolution_width)
FROM 'testdata/hits'
WHERE search_phrase <> ''
GROUP BY search_engine_id, client_ip
ORDER BY hits DESC, search_engine_id, client_ip LIMIT 10;
