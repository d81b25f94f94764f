CREATE MACRO customer(wanted) AS TABLE FROM customers WHERE id = wanted;
