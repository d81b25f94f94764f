-- Key-value lookup, get_value(key). The key is a bound parameter, not interpolated SQL:
--   swath -P key=2 -f queries/classic/get_value.sql
SELECT value FROM 'queries/classic/pairs.csv' WHERE id = $key;
