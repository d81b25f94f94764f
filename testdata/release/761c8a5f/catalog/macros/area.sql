CREATE MACRO area(side DOUBLE) AS side * side;
