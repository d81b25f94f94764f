CREATE VIEW changes AS FROM diff(sales, (FROM sales WHERE id = 1), key => 'id');
