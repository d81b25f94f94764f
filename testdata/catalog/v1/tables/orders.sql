CREATE TABLE orders (
    "id" INTEGER NOT NULL,
    item VARCHAR DEFAULT 'tea',
    tags VARCHAR[],
    placed TIMESTAMP
);
-- data: orders-01a2b234adc777268bc6b2e5f1ad3d3b.parquet
-- data: orders-01a2b234ae74714eaa06c8b771cd112c.parquet
