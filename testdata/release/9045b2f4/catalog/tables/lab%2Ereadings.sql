CREATE TABLE lab.readings (
    "value" REAL,
    series REAL[],
    amount DECIMAL(38,10),
    taken TIMESTAMPTZ DEFAULT TIMESTAMPTZ '2024-01-01 12:00:00+00'
);
-- data: labreadings-01a2c2cffdcc775f82046c2c5848c38f.parquet
