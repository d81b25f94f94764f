CREATE MACRO at_least(minimum) AS TABLE SELECT item FROM stock WHERE n >= minimum;
