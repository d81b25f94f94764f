-- base directory: ..
CREATE VIEW loaded AS FROM 'lake';
