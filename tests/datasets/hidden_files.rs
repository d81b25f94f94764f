//! A sandbox that conceals hidden files and directories.

use std::fs;
use std::os::unix::fs::symlink;

use swath::Engine;

/// A served directory with hidden entries, which is itself in a hidden directory.
struct Served {
    dir: tempfile::TempDir,
    engine: Engine,
}

impl Served {
    fn new() -> Self {
        let dir = tempfile::Builder::new().prefix(".served").tempdir().expect("a directory");
        let path = |name: &str| dir.path().join(name);
        for name in [".env", ".git/secret.csv", "t/.secret.csv", "t/_old/.secret.csv", "t/a.csv"] {
            fs::create_dir_all(path(name).parent().expect("a parent")).expect("created");
            let text = if name == "t/a.csv" { "id\n1\n" } else { "id\nsecret\n" };
            fs::write(path(name), text).expect("written");
        }
        symlink(".env", path("link.csv")).expect("linked");
        symlink(".git", path("linked")).expect("linked");
        let builder = Engine::builder().catalog(path(".catalog"));
        let builder = builder.roots_without_hidden(&[dir.path().into()]).expect("a root");
        Served { engine: builder.build().expect("an engine"), dir }
    }

    /// The rows and warnings of a statement in which `$` represents the directory, or its error.
    fn run(&self, sql: &str) -> Result<String, String> {
        let sql = sql.replace('$', &self.dir.path().to_string_lossy());
        let answer = self.engine.query(&sql).map_err(|error| format!("{sql}: {error}"))?;
        Ok(format!("{:?} {:?}", crate::slt::rows_of(answer.batches()), answer.notes()))
    }
}

#[test]
fn hidden_paths_cannot_be_named() {
    let served = Served::new();
    for path in
        [".env", ".new", ".git/secret.csv", "link.csv", "linked/x", ".git/../t/a.csv", "t/.swath/x"]
    {
        for sql in ["FROM read_text('@')", "FROM '@'", "COPY (SELECT 1) TO '@' (FORMAT csv)"] {
            let error = served.run(&sql.replace('@', &format!("$/{path}"))).expect_err(path);
            assert!(error.contains("outside the allowed directories"), "{error}");
        }
    }
    let error = served.run("COPY (SELECT 1) TO '$/t' (OVERWRITE)").expect_err("refused");
    assert!(error.contains("would delete hidden files"), "{error}");
}

#[test]
fn hidden_paths_are_not_listed() {
    let served = Served::new();
    for pattern in ["t", ".*", "**", "*/*", ".*/*", "t/.*.csv", "**/*.csv"] {
        for function in ["glob", "read_text", "read_csv", "files"] {
            let (Ok(text) | Err(text)) = served.run(&format!("FROM {function}('$/{pattern}')"));
            assert!(![".env", ".git", "secret"].iter().any(|word| text.contains(word)), "{text}");
        }
    }
}

#[test]
fn tables_with_metadata_work() {
    let served = Served::new();
    for (table, create) in [
        ("'$/p'", "COPY (SELECT 1 k, 1 v) TO '$/p' (PARTITION_BY k)"),
        ("'$/p'", "COPY (SELECT 1 k, 1 v) TO '$/p' (PARTITION_BY k, OVERWRITE)"),
        ("'$/d'", "COPY (SELECT 1 k, 1 v) TO '$/d' (FORMAT delta)"),
        ("stored", "CREATE TABLE stored AS SELECT 1 k, 1 v"),
    ] {
        for sql in [create, "INSERT INTO @ (k, v) VALUES (1, 2)", "UPDATE @ SET v = v * 10"] {
            served.run(&sql.replace('@', table)).expect("written");
        }
        let sum = served.run(&format!("SELECT sum(v) FROM {table}")).expect("read");
        assert!(sum.starts_with(r#"[["30"]]"#), "{sum}");
    }
}

#[test]
fn an_ordinary_sandbox_allows_hidden_files() {
    let mut served = Served::new();
    let builder = Engine::builder().roots(&[served.dir.path().into()]).expect("a root");
    served.engine = builder.build().expect("an engine");
    assert!(served.run("FROM read_text('$/.env')").expect("read").contains("secret"));
}
