//! A table of any kind with its source, for the tests that enumerate loads. Warnings are fatal.

use std::fs;
use std::path::PathBuf;

use swath::Engine;

use crate::support::with_slashes;

pub(super) const KINDS: &[&str] = match cfg!(feature = "delta") {
    true => &["parquet", "delta", "memory", "catalog"],
    false => &["parquet", "memory", "catalog"],
};

pub(super) struct Target {
    directory: tempfile::TempDir,
    engine: Engine,
    kind: &'static str,
}

impl Target {
    /// A table of files is created by its first load, and the others get these columns.
    pub(super) fn new(kind: &'static str, columns: &str) -> Self {
        let directory = tempfile::tempdir().expect("a directory");
        let mut builder = match kind {
            "catalog" => Engine::builder().catalog(directory.path().join("catalog")),
            _ => Engine::builder(),
        };
        builder.has_fatal_notes = true;
        let target = Target { directory, engine: builder.build().expect("an engine"), kind };
        if !target.has_files() {
            target.run(&format!("CREATE TABLE lake ({columns})")).expect("a table");
        }
        target
    }

    pub(super) fn has_files(&self) -> bool {
        matches!(self.kind, "parquet" | "delta")
    }

    pub(super) fn path(&self, name: &str) -> PathBuf {
        let path = self.directory.path().join(name);
        fs::create_dir_all(path.parent().expect("a parent")).expect("created");
        path
    }

    pub(super) fn write(&self, name: &str, content: impl AsRef<[u8]>) {
        fs::write(self.path(name), content).expect("written");
    }

    /// In SQL, `@` is the scratch directory and `$lake` the table. Rows are joined by commas.
    pub(super) fn run(&self, sql: &str) -> swath::Result<String> {
        let sql = sql.replace("$lake", if self.has_files() { "'@/lake'" } else { "lake" });
        let answer = self.engine.query(&sql.replace('@', &with_slashes(self.directory.path())))?;
        let rows = crate::slt::rows(&answer);
        Ok(Vec::from_iter(rows.iter().map(|row| row.join(" "))).join(", "))
    }

    pub(super) fn load(&self, source: &str, options: &[&str]) -> swath::Result<String> {
        let format = self.has_files().then(|| format!("FORMAT {}", self.kind));
        let options = Vec::from_iter(format.as_deref().into_iter().chain(options.iter().copied()));
        let options =
            if options.is_empty() { String::new() } else { format!("({})", options.join(", ")) };
        self.run(&format!("COPY INTO $lake FROM {source} {options}"))
    }
}
