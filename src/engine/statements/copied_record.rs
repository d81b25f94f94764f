//! The load record of a table that is copied. Without it, the next load into the copy would add the
//! rows of every file again, including those that were deleted.

use std::collections::HashSet;
use std::path::{Path, PathBuf};

use swath_common::error::{Error, Result};
use swath_common::notes::NoteKind;
use swath_dataset::listing::canonical_address;
use swath_sql::ast::Query;
use swath_sql::ast::inspect::has_wildcard;
use swath_sql::locations::sources::Purpose;
use swath_sql::locations::view_location::{find_location, only_table};
use swath_storage::load_record::{Load, LoadRecord, concurrent_load};
use swath_storage::object_store::is_url;

use crate::planner::Planner;
use crate::write::Target;
use crate::write::load::{path_of, read_record_at};

/// The record of the table that a query copies.
pub(super) struct CopiedRecord {
    path: PathBuf,
    parts: HashSet<String>,
    /// If not, the copy gets an empty record, so that its first load has a warning.
    is_kept: bool,
}

impl CopiedRecord {
    /// Call it before the query is planned. `keeps_record` is the option KEEP_LOAD_RECORD.
    pub(super) fn find(
        planner: &Planner<'_>,
        query: &Query,
        target: &Target,
        keeps_record: Option<bool>,
    ) -> Result<Option<Self>> {
        let is_asked = keeps_record == Some(true);
        let storage = &planner.executor.storage;
        let is_target = |path: &Path| canonical_address(path) == canonical_address(target.path());
        if keeps_record == Some(false)
            && first_location(planner, query).is_some_and(|it| is_target(&path_of(&it, storage)))
        {
            return Err(Error::sql(
                "a table that is overwritten from itself keeps its load record",
            )
            .hint("to load all files again, use the option FORCE of COPY INTO"));
        }
        let is_wanted = keeps_record.unwrap_or_else(|| has_wildcard(query));
        let path =
            (is_wanted && target.can_replace_record()).then(|| first_location(planner, query));
        let path = path.flatten().map(|location| path_of(&location, storage));
        // Asking a store costs requests, and a plain directory is rarely loaded from one.
        let is_cheap = |path: &PathBuf| !is_url(&path.to_string_lossy()) || target.is_delta();
        let parts = match &path {
            Some(path) if is_asked || is_cheap(path) => read_record_at(path, storage)?,
            _ => HashSet::new(),
        };
        let Some(path) = path.filter(|_| !parts.is_empty()) else {
            let error = Error::sql("KEEP_LOAD_RECORD does not apply to this statement").hint(
                "it needs a query of one table that COPY INTO has loaded, and a target that is a new or overwritten Delta table or local Parquet directory",
            );
            return if is_asked { Err(error) } else { Ok(None) };
        };
        if is_asked {
            warn_of_other_records(planner, query, &[&path, target.path()]);
        }
        if is_target(&path) {
            return Ok(None);
        }
        let view = |key: &str| planner.resolver().view(key);
        let is_whole =
            matches!(only_table(query), Some((name, None)) if find_location(name, &view).is_some());
        Ok(Some(CopiedRecord { path, parts, is_kept: is_asked || is_whole }))
    }

    pub(super) fn is_kept(&self) -> bool {
        self.is_kept
    }

    /// Call it once the query is planned, and so has its rows.
    pub(super) fn into_load(self, planner: &Planner<'_>) -> Result<Load> {
        if !self.is_kept {
            return Ok(Load { base: None, added: LoadRecord::default(), is_inherited: true });
        }
        if read_record_at(&self.path, &planner.executor.storage)? != self.parts {
            return Err(concurrent_load());
        }
        Ok(Load { base: None, added: LoadRecord::decode(&self.parts)?, is_inherited: true })
    }
}

/// Warns of each loaded table that a query reads besides those at `kept`. Its record is not copied,
/// because the query may only look values up in it.
fn warn_of_other_records(planner: &Planner<'_>, query: &Query, kept: &[&Path]) {
    let storage = &planner.executor.storage;
    let sources = planner.resolver().bind(&mut query.clone().into()).unwrap_or_default();
    let read = sources.iter().filter(|source| source.purpose == Purpose::Read);
    for location in read.flat_map(|source| &source.locations) {
        let path = path_of(location, storage);
        if !kept.iter().any(|kept| canonical_address(kept) == canonical_address(&path))
            && read_record_at(&path, storage).is_ok_and(|parts| !parts.is_empty())
        {
            let message = format!(
                "KEEP_LOAD_RECORD keeps the record of the first table, but not that of {location}; COPY INTO would load its files again"
            );
            planner.executor.notes.add(NoteKind::Duplicate, message);
        }
    }
}

/// The first location that a query reads, if it reads its latest version.
fn first_location(planner: &Planner<'_>, query: &Query) -> Option<String> {
    let sources = planner.resolver().bind(&mut query.clone().into()).ok()?;
    let source = sources.first().filter(|it| it.purpose == Purpose::Read)?;
    let [location] = &source.locations[..] else { return None };
    source.options.as_of.is_none().then(|| location.clone())
}
