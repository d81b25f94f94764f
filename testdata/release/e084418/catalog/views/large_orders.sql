-- base directory: ..
CREATE VIEW large_orders AS FROM 'orders' WHERE id > 10;
