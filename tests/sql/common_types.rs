//! Values that a common type could lose: far dates, nanoseconds, and the parts of a string.

use swath::parts::shell::function_examples;
use swath::{Engine, ErrorCode, Session};

use crate::rounds::some_of;
use crate::slt::rows;
use crate::support::with_slashes;

/// The places that compare `@` with `#` for equality. Both may be columns of the one row of `t`.
const EQUALITIES: &[&str] = &[
    "@ = #",
    "@ IS NOT DISTINCT FROM #",
    "@ IN (#, #, #, #)",
    "@ BETWEEN # AND #",
    "CASE @ WHEN # THEN true ELSE false END",
    "@ IN (SELECT # FROM t)",
    "@ = (SELECT max(#) FROM t)",
    "list_contains([@], #)",
    "EXISTS (SELECT @ FROM t INTERSECT SELECT # FROM t)",
    "EXISTS (FROM (SELECT @ AS k FROM t) a JOIN (SELECT # AS k FROM t) b USING (k))",
];

/// The places that return `@` in the type that it has in common with `#`.
const RESULTS: &[&str] = &[
    "coalesce(@, #)",
    "nvl(@, #)",
    "ifnull(@, #)",
    "nullif(@, #)",
    "greatest(@, #)",
    "CASE WHEN yes THEN @ ELSE # END",
    "[@, #][1]",
    "list_prepend(@, [#])[1]",
    "lag(#, 1, @) OVER ()",
];

const ZONES: [&str; 2] = ["UTC", "America/New_York"];

fn open(zone: &str, columns: &str) -> Session {
    let session = Engine::open().expect("an engine").session();
    run(&session, &format!("SET TimeZone = '{zone}'"));
    run(&session, &format!("CREATE TABLE t AS SELECT true AS yes, {columns}"));
    session
}

fn run(session: &Session, sql: &str) -> String {
    rows(&session.query(sql).unwrap_or_else(|error| panic!("{sql}: {error}"))).concat().join(" ")
}

fn select(place: &str, [first, second]: [&str; 2]) -> String {
    format!("SELECT ({})::VARCHAR FROM t", place.replace('@', first).replace('#', second))
}

fn check(session: &Session, places: &[&str], values: [&str; 2], start: &str) {
    for sql in places.iter().map(|place| select(place, values)) {
        let found = run(session, &sql);
        assert!(found.starts_with(start), "{sql}: {found}");
    }
}

#[test]
fn a_string_keeps_its_time_and_its_digits() {
    let session = open(
        "UTC",
        "DATE '2024-01-05' AS d, '2024-01-05 10:30' AS later, '2024-01-05 00:00' AS midnight, \
         1.25 AS m, '1.2500000000000000001' AS more, '1.2500000000000000000' AS same",
    );
    for (typed, other, equal) in [("d", "later", "midnight"), ("m", "more", "same")] {
        check(&session, EQUALITIES, [typed, other], "false");
        check(&session, EQUALITIES, [equal, typed], "true");
        for sql in RESULTS.iter().map(|place| select(place, [other, typed])) {
            match session.query(&sql) {
                Ok(answer) => assert_eq!(
                    rows(&answer)[0][0],
                    run(&session, &select("@", [other, ""])),
                    "{sql}"
                ),
                Err(error) if error.code() == ErrorCode::DatatypeMismatch => {}
                Err(error) => assert!(error.to_string().contains("without"), "{sql}: {error}"),
            }
        }
    }
}

#[test]
fn branches_never_turn_numbers_into_strings() {
    let session = open("UTC", "9 AS n, '10' AS s");
    for place in ["nvl(@, #)", "if(yes, @, #)", "CASE WHEN yes THEN @ ELSE # END"] {
        for values in [["n", "s"], ["s", "0"], ["n", "'none'"], ["[n]", "[s]"]] {
            let sql = select(place, values);
            let error = session.query(&sql).expect_err(&sql);
            assert_eq!(error.code(), ErrorCode::DatatypeMismatch, "{sql}: {error}");
        }
        let is_less = format!("{place} < #");
        check(&session, &[&is_less], ["n", "'10'"], "true");
        check(&session, &[&is_less], ["n", "s::DOUBLE"], "true");
        check(&session, &[&is_less], ["n::VARCHAR", "s"], "false");
    }
}

#[test]
fn far_dates_meet_instants() {
    for zone in ZONES {
        let session =
            open(zone, "DATE '9999-12-31' AS d, TIMESTAMP '9999-12-31' AS ts, now() AS z");
        for values in
            some_of([["d", "(SELECT now())"], ["ts", "now()"], ["TIMESTAMP '9999-12-31'", "z"]])
        {
            check(&session, EQUALITIES, values, "false");
            check(&session, RESULTS, values, "9999-12-31 00:00:00");
            check(&session, &["@ BETWEEN # AND DATE '3000-01-01'"], values, "false");
        }
        check(&session, &EQUALITIES[..9], ["d", "z"], "false");
        let sql = "WITH p AS (SELECT now() AS n) SELECT year(max(coalesce(d, n))) FROM t, p";
        assert_eq!(run(&session, sql), "9999");
    }
}

#[test]
fn intermediate_results_take_far_dates() {
    let columns =
        "DATE '9999-12-31' AS d, d::TIMESTAMP AS ts, d::TIMESTAMPTZ(6) AS far, now() AS z";
    let parts = ["(@)::DATE", "(@)::TIMESTAMP", "year(@)", "last_day(@)"];
    for zone in ZONES {
        let session = open(zone, columns);
        for value in [
            "time_bucket(INTERVAL 1 DAY, d)",
            "time_bucket('1 hour', ts)",
            "d + TIME '10:00:00'",
            "far AT TIME ZONE 'UTC'",
        ] {
            check(&session, &parts, [value, ""], "9999");
            check(&session, &["@", "strftime(@, '%F')"], [value, ""], "9999-12-31");
            for other in some_of(["now()", "z", "'9999-01-01'", "d - 1"]) {
                check(&session, &["(@) > #", "(@) NOT IN (#, #)"], [value, other], "true");
            }
        }
        check(&session, &["@ > #", "# BETWEEN z AND @"], ["coalesce(d, z)", "now()"], "true");
        check(&session, &["@ = #"], ["coalesce(d, z)", "d - 1"], "false");
        for value in ["coalesce(d, z)", "greatest(ts, z)", "if(yes, d, z)", "d + z::TIME"] {
            check(&session, &parts, [value, ""], "9999");
        }
    }
    let session = open("UTC", "DATE '1960-01-01' AS d, TIME '00:00:00.000000999' AS fine");
    let places = ["@ > #", "(@)::TIMESTAMP = #", "nanosecond(@) = 999"];
    check(&session, &places, ["d + fine", "d"], "true");
}

#[test]
fn every_date_function_takes_far_dates() {
    let literal = regex::Regex::new("(DATE|TIMESTAMP|TIMESTAMPTZ) '[^']*'").expect("a pattern");
    for (zone, day) in ZONES.into_iter().zip(["0001-01-01", "9999-12-31"]) {
        let session = open(zone, &format!("DATE '{day}' AS d, TIMESTAMPTZ '{day}' AS z"));
        let mut examples = Vec::from_iter(function_examples(&session).into_iter().map(|it| it.1));
        let is_plain =
            |sql: &str| !["FROM", "epoch_ns", "range", "series"].iter().any(|it| sql.contains(it));
        examples.retain(|sql| literal.is_match(sql) && is_plain(sql));
        assert!(examples.len() > 40);
        for example in examples {
            for value in some_of(["d", "d::TIMESTAMP", "z", &format!("TIMESTAMP '{day}'")]) {
                let sql = format!("{} FROM t", literal.replace(&example, value));
                let Ok(answer) = session.query(&sql) else {
                    // Only a TIMESTAMP_NS, and a call that takes no such type, may fail.
                    let near = "(SELECT current_date AS d, now()::TIMESTAMPTZ(6) AS z)";
                    let near = session.query(&format!("DESCRIBE WITH t AS {near} {sql}"));
                    let types = near.map(|it| rows(&it).concat().concat()).ok();
                    assert!(types.is_none_or(|it| it.contains("TIMESTAMP_NS")), "{sql}");
                    continue;
                };
                assert_ne!(rows(&answer)[0][0], "NULL", "{sql}");
            }
        }
    }
}

#[test]
fn nanoseconds_are_kept() {
    let literal = "TIMESTAMP '2024-01-01 10:00:00.123456789'";
    let columns = format!(
        "{literal} AS ns, ns::TIMESTAMP AS ts, ns::TIMESTAMPTZ AS z, ns::DATE AS d, ns::VARCHAR AS s"
    );
    let session = open("UTC", &columns);
    check(&session, EQUALITIES, [literal, "ns"], "true");
    check(&session, EQUALITIES, [literal, "ts"], "true");
    check(&session, EQUALITIES, ["ts", literal], "true");
    for other in some_of(["ts", "d", "ts::TIMESTAMPTZ", "ts::TIMESTAMPTZ(6)", "DATE '2024-01-01'"])
    {
        let union = "SELECT max(x) FROM (SELECT @ AS x FROM t UNION SELECT # FROM t)";
        let places = [RESULTS, &[union, "#::TIMESTAMPTZ(9) + (@ - #)"]].concat();
        check(&session, &places, ["z", other], "2024-01-01 10:00:00.123456789");
        check(&session, EQUALITIES, ["z", other], "false");
    }
    check(&session, &["coalesce(@, #)"], ["z", "'9999-12-31'"], "2024-01-01 10:00:00.123456+");
    check(
        &session,
        &["coalesce(@, #)"],
        ["s", "now()::TIMESTAMPTZ(9)"],
        "2024-01-01 10:00:00.123456789",
    );
    for other in ["d", "DATE '9999-12-31'"] {
        check(&session, &["ts IN (@, #)", "ts BETWEEN @ AND #"], ["z", other], "false");
    }
    check(&session, &["ts BETWEEN # AND @", "ts IN (@, #, ts::TIMESTAMPTZ)"], ["z", "d"], "true");
}

#[test]
fn local_times_beside_instants_follow_the_session() {
    let root = tempfile::tempdir().expect("a directory");
    let root = with_slashes(root.path());
    let session = open("UTC", "TIMESTAMP '2024-01-01 10:00' AS ts");
    for format in ["csv", "json", "parquet", "arrow"] {
        let dir = format!("{root}/{format}");
        std::fs::create_dir(&dir).expect("a directory");
        run(&session, "SET TimeZone = 'UTC'");
        for (id, value) in ["ts", "ts::TIMESTAMPTZ"].into_iter().enumerate() {
            let query = format!("SELECT {id} * 2 + i AS id, {value} AS x FROM t, range(2) r(i)");
            run(&session, &format!("COPY ({query}) TO '{dir}/{id}.{format}'"));
        }
        let hours = format!("SELECT hour(x) FROM '{dir}' ORDER BY id");
        assert_eq!(run(&session, &hours), "10 10 10 10", "{format}");
        run(&session, "SET TimeZone = 'Europe/Berlin'");
        assert_eq!(run(&session, &hours), "10 10 11 11", "{format}");
        if format == "parquet" {
            run(&session, &format!("UPDATE '{dir}' SET x = x + INTERVAL 2 HOUR WHERE id = 0"));
            assert_eq!(run(&session, &hours), "12 10 11 11");
        }
    }
}
