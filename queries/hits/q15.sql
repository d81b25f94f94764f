-- Top 10 of many groups, with two keys.
SELECT user_id, search_phrase, count(*) AS hits
FROM 'testdata/hits'
GROUP BY user_id, search_phrase
ORDER BY hits DESC, user_id, search_phrase LIMIT 10;
