CREATE TABLE "empty" (
    "id" BIGINT
);
