CREATE VIEW large_orders AS SELECT id FROM orders WHERE n >= $minimum;
