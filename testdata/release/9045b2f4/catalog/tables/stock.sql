CREATE TABLE stock (
    "id" BIGINT NOT NULL DEFAULT nextval('public.ids'),
    item VARCHAR NOT NULL,
    n INTEGER DEFAULT 0 COMMENT 'Boxes',
    shelf INTEGER,
    PRIMARY KEY ("id"),
    UNIQUE (item),
    CONSTRAINT one_per_shelf UNIQUE (shelf),
    CONSTRAINT in_stock CHECK (n >= 0)
) COMMENT 'What''s in stock';
-- data: stock-01a2c2cff87b7564ae0a451c07b38265.parquet
