-- Substring search with grouping.
SELECT search_phrase, min(url), count(*) AS hits
FROM 'testdata/hits'
WHERE url LIKE '%google%' AND search_phrase <> ''
GROUP BY search_phrase
ORDER BY hits DESC, search_phrase LIMIT 10;
