CREATE TABLE customers (
    "id" INTEGER NOT NULL,
    "name" VARCHAR,
    credit DECIMAL(10,2) DEFAULT 0,
    since DATE
);
-- data: customers-01a2b435f89771238337eab0fd9d311f.parquet
-- data: customers-01a2b435f8c471ddae55a7cbe33e16fe.parquet
