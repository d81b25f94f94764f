CREATE MACRO area(width, height) AS width * height;
