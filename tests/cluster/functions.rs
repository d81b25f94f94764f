//! Every built-in function runs on executors, with its local result.

use swath::parts::shell::function_examples;
use swath::{Engine, NoteKind, Session};

use crate::rounds::some_of;
use crate::support::with_slashes;

/// The example as queries that read a table with the column `k`. Each makes another literal depend on
/// that column, so that the client cannot fold the call. The last only joins the table.
fn over_a_column(name: &str, example: &str, table: &str) -> Vec<String> {
    let mut queries = Vec::new();
    if !example.contains(" FROM ") {
        let literals = regex::Regex::new(r"([A-Z]+ )?'[^']*'|\b\d+(\.\d+)?\b").expect("a pattern");
        let call = example.find(&format!("{name}(")).expect("a call") + name.len();
        for literal in literals.find_iter(example).filter(|literal| literal.start() > call) {
            let (before, after) = (&example[..literal.start()], &example[literal.end()..]);
            let literal = literal.as_str();
            queries
                .push(format!("{before}(CASE WHEN k > 0 THEN {literal} END){after} FROM {table}"));
        }
    }
    let (setup, query) = example.split_at(example.rfind("; ").map_or(0, |end| end + 1));
    queries.push(format!("{setup} FROM ({query}), {table}"));
    queries
}

fn sorted_rows(answer: &swath::Answer) -> Vec<Vec<String>> {
    let mut rows = crate::slt::rows(answer);
    rows.sort();
    rows
}

/// Says how a query differs on the cluster, if it does. Results that vary locally are not compared.
fn find_difference(
    sql: &str,
    local: &Session,
    cluster: &Session,
    may_run_here: bool,
) -> Option<String> {
    let run_locally = || sorted_rows(&local.query(sql).expect(sql));
    let expected = run_locally();
    let found = match cluster.query(sql) {
        Ok(found) => found,
        Err(error) => return Some(format!("{sql}: {error}")),
    };
    if let Some(note) = found.notes().iter().find(|note| note.kind == NoteKind::RanHere)
        && !may_run_here
    {
        return Some(format!("{sql}: {note}"));
    }
    let found = sorted_rows(&found);
    (found != expected && run_locally() == expected)
        .then(|| format!("{sql}: {found:?} instead of {expected:?}"))
}

struct Fixture {
    local: Session,
    cluster: Session,
    table: String,
    _directory: tempfile::TempDir,
}

impl Fixture {
    fn new() -> Self {
        let directory = tempfile::tempdir().expect("a directory");
        let table = format!("'{}'", with_slashes(directory.path().join("one.parquet")));
        let cluster = super::statements::on_cluster(Engine::builder()).expect("an address");
        let cluster = cluster.build().expect("an engine").session();
        let local = Engine::open().expect("an engine").session();
        local.query(&format!("COPY (SELECT 1 AS k) TO {table}")).expect("a file");
        for session in [&local, &cluster] {
            session.query("SET TimeZone = 'Asia/Tokyo'").expect("a time zone");
        }
        Fixture { local, cluster, table, _directory: directory }
    }
}

#[test]
fn the_example_of_every_function_gives_the_local_result() {
    let Fixture { local, cluster, table, _directory } = Fixture::new();
    let mut differences = Vec::new();
    let reference = std::fs::read_to_string("docs/reference/cluster.md").expect("the reference");
    let (_, listed) = reference.split_once("- Those that call").expect("a list");
    let (listed, _) = listed.split_once("\n- ").expect("its end");
    for (name, example) in some_of(function_examples(&local)) {
        let queries = over_a_column(&name, &example, &table);
        match queries.iter().find(|sql| local.query(sql).is_ok()) {
            Some(sql) => {
                let mut names = listed.split('`').skip(1).step_by(2);
                let may_run_here = names.any(|name| sql.contains(&format!("{name}(")));
                differences.extend(find_difference(sql, &local, &cluster, may_run_here));
            }
            None => differences.push(format!("{example}: cannot be joined with a table")),
        }
    }
    assert!(differences.is_empty(), "{}", differences.join("\n"));
}

#[test]
fn rewritten_and_zoned_functions_are_keys_of_an_exchange() {
    let Fixture { local, cluster, table, _directory } = Fixture::new();
    for key in ["floor(amount / 50)", "to_timestamp(amount::INT)::DATE", "repeat(region, 2)"] {
        let sql =
            format!("SELECT count(*) OVER (PARTITION BY {key}) FROM 'testdata/sales', {table}");
        assert_eq!(find_difference(&sql, &local, &cluster, false), None);
    }
    assert_eq!(find_difference(&format!("SUMMARIZE {table}"), &local, &cluster, false), None);
}
