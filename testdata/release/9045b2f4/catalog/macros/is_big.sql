CREATE MACRO is_big(s) AS s > 'small'::size;
