CREATE MACRO doubled(x) AS x + x;
