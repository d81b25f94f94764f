CREATE MACRO twice(x) AS 2 * x;
