-- Mean of large integers.
SELECT avg(user_id) FROM 'testdata/hits';
