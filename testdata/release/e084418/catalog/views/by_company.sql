-- base directory: ..
CREATE MATERIALIZED VIEW by_company AS SELECT company, sum(id) AS total FROM 'orders' GROUP BY company;
