-- Count visits that came from an advertisement.
SELECT count(*) FROM 'testdata/hits' WHERE adv_engine_id <> 0;
