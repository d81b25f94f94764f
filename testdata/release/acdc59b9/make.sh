#!/usr/bin/env bash
# Writes the fixtures into a new directory: make.sh BINARY DIRECTORY, with the binary of acdc59b9 and
# a checkout of that commit as the working directory.
set -euo pipefail
binary=$(realpath "$1")
checkout=$PWD
mkdir "$2"
cd "$2"
run() { env -i PATH="$PATH" "$binary" --no-cache --catalog catalog "$@"; }

mkdir -p raw/shop=north raw/shop=south
printf 'id,amount\n1,10\n2,20\n' > raw/shop=north/a.csv
printf 'id,amount\n3,30\n' | gzip -n > raw/shop=south/b.csv.gz
source="(SELECT *, filename AS source FROM 'raw')"
load() {
    run "COPY INTO sales FROM $source (ON_CHANGED 'replace');
         COPY INTO 'lake' FROM $source (ON_CHANGED 'replace', PARTITION_BY (shop));
         COPY INTO 'delta' FROM $source (ON_CHANGED 'replace', FORMAT delta)"
}
run "CREATE TABLE sales (id BIGINT, amount BIGINT, shop VARCHAR, source VARCHAR)"
load
run "ALTER TABLE 'delta' SET TBLPROPERTIES ('delta.checkpointInterval' = '2')"
printf 'id,amount\n1,11\n' > raw/shop=north/a.csv
load
run "COPY INTO 'unnamed' FROM 'raw'"

mkdir -p readings/oslo readings/lima
printf 'degrees\n-3\n' > readings/oslo/2024-01-31.csv
printf 'degrees\n24\n' > readings/lima/2024-02-01.csv
run "CREATE VIEW readings AS FROM read_csv('readings', path_keys => '{site}/{day}.csv');
     CREATE VIEW changes AS FROM diff(sales, (FROM sales WHERE id = 1), key => 'id');
     COPY (SELECT 'a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11'::UUID AS u, '[1]'::JSON AS j) TO 'typed.parquet';
     COPY (FROM (VALUES (1, 'NULL'), (2, NULL)) t(id, k)) TO 'nulls' (FORMAT csv, PARTITION_BY (k))"
run --duckdb-names "CREATE TABLE Prices (Ticker VARCHAR)"
rm -rf catalog/.work catalog/.cache

# Kills a commit at each storage call in turn, and keeps the states on both sides of the decision.
cc -shared -fPIC -o storage_calls.so "$checkout/tests/changes/storage_calls.c" -ldl
PYTHONPATH=$checkout python3 - "$binary" <<'PYTHON'
import itertools, pathlib, random, shutil, sys
from tests.changes.faults import Pair, Trial

here = pathlib.Path.cwd()
for kinds in [("delta", "delta"), ("directory", "delta"), ("catalog", "directory")]:
    pair = Pair(sys.argv[1], here, "http://127.0.0.1:9", *kinds)
    for position in itertools.count(1):
        shutil.copytree(pair.template, pair.work)
        trial = Trial(pair, "kill", position, random.Random(0))
        trial.is_concurrent = False
        trial.move()
        shutil.copytree(pair.work, "left", ignore=shutil.ignore_patterns(".cache", ".gitignore"))
        is_decided = trial.check_rows([]) == "committed"
        kept = here / ("decided" if is_decided else "prepared") / "-".join(kinds)
        shutil.rmtree(kept, ignore_errors=True)
        kept.parent.mkdir(exist_ok=True)
        shutil.move("left", kept)
        shutil.rmtree(pair.work)
        if is_decided:
            break
    shutil.rmtree(pair.template)
PYTHON
rm storage_calls.so
