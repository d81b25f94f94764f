//! A cast gives the same value alone, in TRY_CAST, and inside a list or a struct.

use swath::Engine;

use crate::rounds::some_of;
use crate::slt::rows;

const VALUES: &[(&str, &str)] = &[
    ("BOOLEAN", "true"),
    ("TINYINT", "7"),
    ("INTEGER", "17000"),
    ("BIGINT", "1700000000"),
    ("UBIGINT", "17000"),
    ("HUGEINT", "17000"),
    ("DECIMAL(9, 2)", "2.55"),
    ("REAL", "2.5"),
    ("DOUBLE", "3.7"),
    ("VARCHAR", "'3.7'"),
    ("BLOB", "'a'"),
    ("DATE", "'2024-03-01'"),
    ("TIME", "'10:00:00.5'"),
    ("TIMESTAMP", "'1969-03-01 10:00:00.5005'"),
    ("TIMESTAMP_NS", "'1969-03-01 10:00:00.5000005'"),
    ("TIMESTAMP_S", "'2024-03-01 10:00:00'"),
    ("TIMESTAMPTZ", "'2024-03-01 23:30:00+00'"),
    ("INTERVAL", "'1 day'"),
];

#[test]
fn every_pair_of_types_in_every_spelling() {
    let session = Engine::builder().build().expect("an engine").session();
    session.query("SET TimeZone = 'Europe/Berlin'").expect("a zone");
    for (source, value) in VALUES {
        let table = format!("(VALUES ({value}::{source}), (NULL)) t(x)");
        let run = |cast: &str| {
            let sql = format!("SELECT ({cast})::VARCHAR FROM {table} ORDER BY x");
            session.query(&sql).map(|answer| rows(&answer)).map_err(|error| error.to_string())
        };
        for (target, _) in some_of(VALUES) {
            let mut casts = vec![
                format!("([x]::{target}[])[1]"),
                format!("({{'a': x}}::STRUCT(a {target})).a"),
            ];
            // A string is parsed as a list instead.
            if *source != "VARCHAR" {
                casts.push(format!("(x::{target}[])[1]"));
                casts.push(format!("([x]::{target}[][])[1][1]"));
            }
            let expected = run(&format!("x::{target}")).ok();
            if expected.is_some() {
                casts.push(format!("TRY_CAST(x AS {target})"));
                casts.push(format!("(TRY_CAST([x] AS {target}[]))[1]"));
            }
            for cast in some_of(casts) {
                let found = run(&cast);
                assert_eq!(found.as_ref().ok(), expected.as_ref(), "{cast} of {source}: {found:?}");
            }
        }
    }
}
