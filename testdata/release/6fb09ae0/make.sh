#!/usr/bin/env bash
# Writes the fixtures into a new directory: make.sh BINARY DIRECTORY, with the binary of 6fb09ae0.
set -euo pipefail
binary=$(realpath "$1")
mkdir "$2"
cd "$2"
run() { env -i PATH="$PATH" "$binary" --no-cache --catalog catalog "$@"; }

mkdir -p raw/shop=north raw/shop=south
printf 'id,amount\n1,10\n2,20\n' > raw/shop=north/a.csv
printf 'id,amount\n3,30\n' > raw/shop=south/b.csv
source="(SELECT *, filename AS source FROM 'raw')"
load() {
    run "COPY INTO sales FROM $source (ON_UNRECORDED 'load');
         COPY INTO 'lake' FROM $source (ON_UNRECORDED 'load', PARTITION_BY (shop));
         COPY INTO 'delta' FROM $source (ON_UNRECORDED 'load', FORMAT delta)"
}
run "CREATE TABLE sales (id BIGINT, amount BIGINT, shop VARCHAR, source VARCHAR)"
load
run "ALTER TABLE 'delta' SET TBLPROPERTIES ('delta.checkpointInterval' = '2')"
rm raw/shop=south/b.csv
printf 'id,amount\n4,40\n' | gzip -n > raw/shop=south/c.csv.gz
load

mkdir cities
run "COPY (FROM (VALUES (1, -3), (2, -4)) t(id, degrees)) TO 'cities/oslo.parquet';
     COPY (FROM (VALUES (3, 24), (4, 25)) t(id, degrees)) TO 'cities/lima.parquet';
     COPY (FROM (VALUES (5, 12), (6, 13)) t(id, degrees)) TO 'cities/rome.parquet';
     COPY INTO 'weather' FROM 'cities';
     DELETE FROM 'cities' WHERE id = 4;
     UPDATE 'cities' SET degrees = -5 WHERE id = 2"

run "COPY (SELECT 1 AS id) TO 'appended/';
     COPY (SELECT 2 AS id) TO 'appended' (APPEND);
     COPY (FROM (VALUES (1, 'a'), (2, 'b')) t(id, k)) TO 'partitioned' (PARTITION_BY (k));
     COPY (FROM (VALUES (3, 'b'), (4, 'c')) t(id, k)) TO 'partitioned' (PARTITION_BY (k), APPEND)"
rm -rf catalog/.work catalog/.cache
