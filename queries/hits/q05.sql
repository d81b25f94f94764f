-- Distinct count of strings.
SELECT count(DISTINCT search_phrase) FROM 'testdata/hits';
