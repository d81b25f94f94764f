CREATE TABLE "source" (
    "id" BIGINT,
    "part" BIGINT
);
-- data: source-01a2e1327495729b95ff9b55ea0a4214.parquet
