CREATE TABLE sales (
    "id" BIGINT,
    "day" DATE,
    amount DOUBLE,
    fee BIGINT,
    shop VARCHAR
);
-- loaded: 2c~Jt9gFaAAAAAAAAAA9j5ZvQAgAgAAAAAAeQHCFqIBAAAAAAAApLQfIKAAAACatX9k
-- loaded: 2~D52eBruiCevcq49ZP9gVFhqzMcaQfLm_5XJZCrsaKO7lLSl6arUOv-PkBz-8RnfMuCyR8JnpzO6Z6Znp
-- loaded: 2~avBmAhhi02D-ekmQWUW3EfQi0SKhLV_fdBH_L5-ybTjxN7PVg_yYrUeyQca8RnfMuCyR8JnpyeqZ6Znp
-- data: sales-01a2d4f15504755b9348923887b3eacc.parquet
-- data: sales-01a2d4f155bf7593904d5405eee40e84.parquet
