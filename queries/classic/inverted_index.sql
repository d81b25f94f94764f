-- Inverted index: for each word, the documents that contain it.
-- The virtual column `filename` is available whenever a statement refers to it.
SELECT word, string_agg(DISTINCT text, ', ' ORDER BY text) AS texts
FROM (
    SELECT
        unnest(string_to_array(line, ' ')) AS word,
        regexp_replace(filename, '.*/(.*)\.txt', '\1') AS text
    FROM read_csv('queries/classic/library', delim => '|', header => true) AS texts
) AS words
GROUP BY word
ORDER BY word;
