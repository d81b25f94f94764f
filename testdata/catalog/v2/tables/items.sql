CREATE TABLE items (
    "id" INTEGER NOT NULL DEFAULT nextval('public.ids'),
    code VARCHAR COMMENT 'As on the label',
    n INTEGER,
    PRIMARY KEY ("id"),
    CONSTRAINT by_code UNIQUE (code),
    CHECK (n > 0)
) COMMENT 'In stock';
-- data: items-01a2bc0ef89c73e49b798ccec9aeaf23.parquet
