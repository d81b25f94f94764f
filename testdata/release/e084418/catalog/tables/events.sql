CREATE TABLE events (
    happened ARROW('Timestamp(ms)'),
    tags VARCHAR[],
    place ARROW('Struct("x": Int64)')
);
-- data: events-01a2b435f90570999c64a5d12810b747.parquet
