CREATE MACRO lab.twice(x) AS 2 * x;
