CREATE SCHEMA shop;
CREATE SEQUENCE customer_ids INCREMENT BY 1 MINVALUE 1 MAXVALUE 9223372036854775807 START 3 NO CYCLE;
CREATE TYPE tier AS ENUM ( 'basic', 'gold' );
CREATE TYPE shop.state AS ENUM ( 'open', 'paid' );
CREATE TABLE customers(id INTEGER DEFAULT(nextval('customer_ids')) PRIMARY KEY, "name" VARCHAR NOT NULL, tier ENUM('basic', 'gold') DEFAULT('basic'));
CREATE TABLE "Odd 'name'"("a b" INTEGER);
CREATE TABLE shop.orders(id INTEGER PRIMARY KEY, customer INTEGER, amount INTEGER, doubled INTEGER GENERATED ALWAYS AS((amount * 2)), tags VARCHAR[], CHECK((amount > 0)));
CREATE MACRO is_big (n) AS ((n > 20));
CREATE VIEW big_orders AS SELECT * FROM totals WHERE is_big(total);
CREATE VIEW totals AS SELECT o.id, "name", doubled AS total FROM (shop.orders AS o INNER JOIN customers AS c ON ((c.id = customer)));
CREATE UNIQUE INDEX customer_names ON customers("name");

