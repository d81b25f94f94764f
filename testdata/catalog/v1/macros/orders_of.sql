CREATE MACRO orders_of(wanted) AS TABLE FROM orders WHERE item = wanted;
