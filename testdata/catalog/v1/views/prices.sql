-- base directory: ..
CREATE VIEW prices AS FROM 'prices.csv';
