//! The directory of an export.
//!
//! Invariant: an export replaces or deletes only what the `load.sql` of an earlier one lists.

use std::io::{ErrorKind, Write};
use std::path::PathBuf;

use swath_common::error::{Error, ErrorCode, Result};
use swath_common::units::quote_literal;
use swath_dataset::listing::{self, StorageContext};
use swath_output::OutputFile;
use swath_output::commit::contains_files;
use swath_sql::locations::export::{ExportFormat, LOAD_SCRIPT, SCHEMA_SCRIPT, parse_load};
use swath_sql::locations::import::split_script;
use swath_sql::statement::copy::ExportDatabase;
use swath_storage::object_store::is_url;

use crate::planner::Planner;

pub(super) struct Target {
    path: PathBuf,
    /// As the statement has it, in quotes.
    shown: String,
    pub(super) format: ExportFormat,
    /// The directories of the earlier export.
    earlier: Vec<String>,
    storage: StorageContext,
}

impl Target {
    /// Without a FORMAT, an export keeps that of the earlier one.
    pub(super) fn inspect(planner: &Planner<'_>, export: &ExportDatabase) -> Result<Self> {
        if is_url(&export.target) {
            return Err(Error::unsupported("EXPORT DATABASE to an object store")
                .hint("a store cannot replace several tables together; export to a local directory, and upload that"));
        }
        if export.target.is_empty() {
            return Err(Error::sql("EXPORT DATABASE needs the name of a directory"));
        }
        let storage = planner.executor.storage.clone();
        let path = PathBuf::from(listing::resolve(&export.target, &storage)?);
        storage.sandbox.check_target(&path.join(LOAD_SCRIPT))?;
        let shown = quote_literal(&export.target);
        let format = ExportFormat::Parquet;
        let mut target = Target { path, shown, format, earlier: Vec::new(), storage };
        let (earlier, formats): (_, Vec<_>) = target.read_earlier_loads()?.into_iter().unzip();
        target.earlier = earlier;
        target.format = match (export.format()?, formats.first()) {
            (Some(named), Some(earlier)) if named != *earlier => {
                let name = earlier.name();
                return Err(target.taken(&format!("has an export in the format {name}")));
            }
            (named, earlier) => named.or(earlier.copied()).unwrap_or(format),
        };
        Ok(target)
    }

    fn read_earlier_loads(&self) -> Result<Vec<(String, ExportFormat)>> {
        let path = self.path.join(LOAD_SCRIPT);
        let foreign = |name: &str| self.taken(&format!("has a {name} that swath has not written"));
        let text = match self.storage.sandbox.open(&path).and_then(std::io::read_to_string) {
            Ok(text) => text,
            Err(_) if self.path.is_file() => return Err(self.taken("is a file")),
            Err(error) if error.kind() != ErrorKind::NotFound => {
                return Err(Error::io("read", &path.to_string_lossy(), &error));
            }
            Err(_) if self.path.join(SCHEMA_SCRIPT).exists() => return Err(foreign(SCHEMA_SCRIPT)),
            Err(_) => return Ok(Vec::new()),
        };
        let statements = split_script(&text).map_err(|_| foreign(LOAD_SCRIPT))?;
        let loads: Option<_> = statements.into_iter().map(|(_, sql)| parse_load(sql)).collect();
        loads.ok_or_else(|| foreign(LOAD_SCRIPT))
    }

    fn taken(&self, problem: &str) -> Error {
        Error::usage(format!("cannot export to {}: it {problem}", self.shown))
            .with_code(ErrorCode::DuplicateFile)
            .hint("export to another directory")
    }

    pub(super) fn check_replaceable(&self, directories: &[String]) -> Result<()> {
        let is_taken = |name: &&String| {
            let path = self.path.join(name);
            !self.earlier.contains(name) && path.exists() && contains_files(&path).unwrap_or(true)
        };
        match directories.iter().find(is_taken) {
            Some(name) => Err(self.taken(&format!("has `{name}`, which no export has written"))),
            None => Ok(()),
        }
    }

    /// The directories of the tables that the database no longer has.
    pub(super) fn list_dropped(&self, directories: &[String]) -> Vec<String> {
        let is_dropped = |name: &&String| {
            !directories.contains(name)
                && self.path.join(name).symlink_metadata().is_ok_and(|found| found.is_dir())
        };
        self.earlier.iter().filter(is_dropped).cloned().collect()
    }

    /// Writes the scripts out of sight, so that a full disk fails before the commit.
    pub(super) fn stage_scripts(
        &self,
        definitions: &[String],
        loads: &[String],
    ) -> Result<Vec<OutputFile>> {
        let StorageContext { objects, sandbox, .. } = &self.storage;
        let stage = |(name, statements): (&str, &[String])| {
            let path = self.path.join(name);
            let file = OutputFile::create_with_parents(&path, objects, sandbox)?;
            let text = String::from_iter(statements.iter().map(|sql| format!("{sql};\n")));
            let written = file.handle().write_all(text.as_bytes());
            written.map_err(|error| Error::cannot_write(&path, &error))?;
            file.check(swath_output::OutputFormat::Csv, 0)?;
            Ok(file)
        };
        [(LOAD_SCRIPT, loads), (SCHEMA_SCRIPT, definitions)].into_iter().map(stage).collect()
    }

    /// The steps after the commit. A dropped table stays listed until its directory is gone.
    pub(super) fn finish(&self, scripts: Vec<OutputFile>, dropped: &[String]) -> Result<()> {
        for name in dropped {
            // The commit has emptied the table, so a leftover has no rows.
            let _ =
                self.storage.sandbox.pin(&self.path.join(name)).and_then(std::fs::remove_dir_all);
        }
        let published = scripts.into_iter().try_for_each(OutputFile::publish);
        published.map_err(|error| error.permanent().hint("the tables were replaced; export again"))
    }
}
