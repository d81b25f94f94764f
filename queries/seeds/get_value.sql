-- Key-value lookup, get_value(key). The key is a bound parameter, not interpolated SQL:
--   swath -P key=2 -f queries/seeds/get_value.sql
SELECT value FROM 'queries/seeds/pairs.csv' WHERE id = $key;
