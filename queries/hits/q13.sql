-- Group by an integer and a string.
SELECT search_engine_id, search_phrase, count(*) AS hits
FROM 'testdata/hits'
WHERE search_phrase <> ''
GROUP BY search_engine_id, search_phrase
ORDER BY hits DESC, search_engine_id, search_phrase LIMIT 10;
