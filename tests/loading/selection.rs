//! Which files a query of COPY INTO records.

use super::Step::{Gives, Notes, Run, Stops, Write};
use super::{LOAD, check_all_kinds, check_kind};
use crate::rounds::some_of;

/// Runs a load of the partitions 1 to 3, and then one of all that it has not recorded.
fn check_second_load(query: &str, row_count: &'static str) {
    let load = format!(
        "COPY INTO '@/lake' FROM ({}) (RECORD_FILTERED, #)",
        query.replace("raw", "'@/raw' r")
    );
    check_all_kinds(
        "id BIGINT, k BIGINT",
        &[
            Write("raw/k=1/a.csv", "id\n1\n"),
            Write("raw/k=2/a.csv", "id\n2\n"),
            Write("raw/k=3/a.csv", "id\n3\n"),
            Run(
                "CREATE TEMP TABLE ready AS SELECT 1 AS d; CREATE TEMP TABLE late AS FROM range(2, 4) t(d)",
            ),
            Gives(load.leak(), "1"),
            Gives(LOAD, row_count),
        ],
    );
}

#[test]
fn every_form_of_a_condition_on_paths_leaves_the_other_files_new() {
    for query in some_of([
        "FROM raw WHERE k IN (FROM ready)",
        "FROM raw WHERE k NOT IN (FROM late)",
        "FROM raw WHERE k = (SELECT max(d) FROM ready)",
        "FROM raw WHERE EXISTS (FROM ready WHERE d = r.k)",
        "FROM raw WHERE EXISTS (FROM ready WHERE d = r.k AND d = r.id)",
        "FROM raw WHERE k IN (SELECT d FROM ready WHERE d = r.id)",
        "FROM raw WHERE (k, id) IN (SELECT d, d FROM ready)",
        "FROM raw WHERE NOT EXISTS (FROM late WHERE d = r.k)",
        "FROM raw WHERE k < (SELECT max(k) - 1 FROM raw)",
        "FROM raw WHERE filename LIKE '%=1%' AND id > 0",
        "FROM raw WHERE (k = 1 AND id > 0) OR (k = 9 AND id < 0)",
        "FROM raw WHERE NOT (k > 1 OR id < 0)",
        "FROM raw WHERE k < year(now()) / year(now()) + 1",
        "SELECT r.* FROM raw JOIN ready ON k = d",
        "SELECT r.* FROM raw JOIN ready ON NOT EXISTS (FROM late l WHERE l.d = r.k)",
        "SELECT r.* FROM raw JOIN ready ON id = d AND k = (SELECT max(d) FROM ready)",
        "SELECT r.* FROM ready, raw WHERE k = d AND id > 0",
        "SELECT r.* FROM ready LEFT JOIN raw ON k = d",
        "SELECT r.* FROM raw LEFT JOIN late ON k = d WHERE d IS NULL",
        "FROM raw SEMI JOIN ready ON k = d",
        "FROM raw ANTI JOIN late ON k = d",
        "FROM (SELECT max(id) AS id, k FROM raw GROUP BY k) WHERE k IN (FROM ready)",
        "FROM (FROM raw QUALIFY row_number() OVER (PARTITION BY k) = 1) WHERE k = 1",
        "WITH t AS (SELECT id, k + 0 AS k FROM raw) FROM (FROM t UNION FROM t) WHERE k = 1",
    ]) {
        check_second_load(query, "2");
    }
}

#[test]
fn a_file_whose_rows_matter_is_recorded() {
    for query in some_of([
        "FROM raw WHERE id = 1",
        "FROM raw WHERE k = 1 OR id < 0",
        "SELECT r.* FROM raw JOIN ready ON id = d",
        "SELECT r.* FROM raw LEFT JOIN late ON id = d AND k > 1 WHERE d IS NULL",
        "FROM raw WHERE id = (SELECT max(d) FROM ready)",
        "FROM raw ANTI JOIN late ON k = d AND id = d",
        "FROM raw WHERE EXISTS (FROM ready WHERE d = r.id)",
        "FROM raw WHERE EXISTS (FROM range(2) t(d) WHERE d = r.id AND r.k // d = 1)",
        "FROM raw WHERE NOT EXISTS (FROM late WHERE d = r.k AND d = r.id)",
        "FROM (FROM raw QUALIFY row_number() OVER (ORDER BY id) = 1) WHERE k = 1",
    ]) {
        check_second_load(query, "0");
    }
}

#[test]
fn a_condition_that_paths_do_not_decide_stops_the_load() {
    let undecided = [
        "FROM raw WHERE k = 1 OR id < 0",
        "FROM raw WHERE CASE WHEN id > 0 THEN filename END LIKE '%=1%'",
        "FROM raw WHERE k + random() < 2",
        "FROM raw WHERE id IN (SELECT id FROM raw WHERE k = 1)",
        "FROM raw WHERE NOT EXISTS (FROM ready WHERE d = r.k AND d <= r.id)",
        "FROM raw QUALIFY rank() OVER (ORDER BY k) = 1",
        "FROM (FROM raw QUALIFY row_number() OVER (PARTITION BY id) = 1) WHERE k = 1",
        "FROM (SELECT DISTINCT ON (id) * FROM raw) WHERE k = 1",
        "SELECT id, max(k) AS k FROM raw GROUP BY id HAVING max(r.k) = 1",
        "SELECT r.* FROM raw, LATERAL (FROM ready WHERE d = r.k)",
        "SELECT r.* FROM raw FULL JOIN ready ON k = d WHERE d IS NOT NULL",
        "SELECT r.* FROM raw LEFT JOIN ready ON k = d AND id >= d WHERE d = 1",
        "SELECT r.* FROM ready LEFT JOIN raw ON k = 1",
        "FROM raw ANTI JOIN ready ON k = d AND id = d",
    ];
    let decided = [
        "FROM raw WHERE id = 1",
        "FROM raw WHERE k = 1 AND id > 0",
        "FROM raw WHERE k = (SELECT max(k) FROM raw)",
        "FROM raw QUALIFY row_number() OVER (PARTITION BY id ORDER BY k DESC) = 1",
        "SELECT r.* FROM raw JOIN ready ON k = d AND id = d",
        "SELECT r.* FROM raw LEFT JOIN ready ON k = d AND id = d",
        "FROM raw WHERE NOT EXISTS (FROM lake l WHERE l.k = r.k AND l.id = r.id)",
        "FROM raw ANTI JOIN lake USING (id, k)",
        "FROM raw EXCEPT FROM lake",
    ];
    let mut steps = vec![
        Write("raw/k=1/a.csv", "id\n1\n"),
        Write("raw/k=2/a.csv", "id\n2\n"),
        Run("CREATE TABLE ready AS SELECT 1 AS d"),
    ];
    for (queries, options, error) in [
        (&undecided[..], "FORCE", "paths alone"),
        (&undecided[..1], "FORCE, RECORD_FILTERED", ""),
        (&decided[..], "FORCE", ""),
    ] {
        for query in queries.iter().map(|it| it.replace("raw", "'@/raw' r")) {
            let load: &str = format!("COPY INTO lake FROM ({query}) ({options})").leak();
            steps.push(if error.is_empty() { Notes(load, "") } else { Stops(load, error) });
        }
    }
    check_kind("memory", "id BIGINT, k BIGINT", &steps);
}
