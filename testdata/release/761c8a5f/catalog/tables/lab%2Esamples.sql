CREATE TABLE lab.samples (
    a SMALLINT NOT NULL DEFAULT nextval('lab.samples_a_seq'),
    b BIGINT NOT NULL DEFAULT nextval('lab.samples_b_seq'),
    c INTEGER NOT NULL DEFAULT nextval('lab.samples_c_seq'),
    "value" DOUBLE
);
-- data: labsamples-01a2d4f150f5742bbf0c054b9d7fee1b.parquet
