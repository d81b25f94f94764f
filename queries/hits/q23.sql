-- The first search phrases in alphabetical order.
SELECT search_phrase FROM 'testdata/hits' WHERE search_phrase <> '' ORDER BY search_phrase LIMIT 10;
