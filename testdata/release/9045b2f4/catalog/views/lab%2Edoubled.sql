CREATE VIEW lab.doubled AS SELECT 2 * value AS value FROM lab.readings;
