CREATE TABLE "Prices" (
    "Ticker" VARCHAR
);
