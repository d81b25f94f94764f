-- Word count, the classic MapReduce example: map lines to words, then reduce by word.
-- Data: two short documents, one line per row. EXPLAIN STAGES shows the map and reduce stages.
SELECT word, count(*) AS times
FROM (
    SELECT unnest(string_to_array(line, ' ')) AS word
    FROM read_csv('queries/classic/library', delim => '|', header => true) AS texts
) AS words
GROUP BY word
ORDER BY times DESC, word;
