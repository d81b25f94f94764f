CREATE TABLE parcels (
    "id" UUID NOT NULL,
    "size" ENUM('small', 'medium', 'large'),
    label JSON,
    "history" ENUM('small', 'medium', 'large')[],
    sender STRUCT("name" VARCHAR, "extra" JSON),
    PRIMARY KEY ("id")
);
-- data: parcels-01a2c2cffc1c72daa8b9fb1a825dc0fe.parquet
