CREATE TABLE orders (
    "id" INTEGER NOT NULL DEFAULT nextval('public.orders_id_seq'),
    ticket BIGINT NOT NULL DEFAULT nextval('public.orders_ticket_seq'),
    price DECIMAL(9,2),
    n INTEGER,
    total DECIMAL(9,2) GENERATED ALWAYS AS (price * n),
    is_bulk BOOLEAN GENERATED ALWAYS AS (n > 2),
    PRIMARY KEY ("id")
);
-- data: orders-01a2d4f150d172d1bcd45ef9ee80f68a.parquet
