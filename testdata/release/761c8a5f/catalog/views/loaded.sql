-- base directory: ..
CREATE VIEW loaded AS FROM query_table('lake/');
