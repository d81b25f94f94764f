-- Distinct count of large integers.
SELECT count(DISTINCT user_id) FROM 'testdata/hits';
