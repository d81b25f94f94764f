//! Reads the load record of a table without opening it for a write, and lists it for `loads()`.

use std::collections::HashSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use datafusion::catalog::TableProvider;
use datafusion::common::TableReference;
use datafusion::error::DataFusionError;
use swath_common::error::{Error, Result};
use swath_common::loaded_file::loaded_files_table;
use swath_dataset::listing::{self, StorageContext, list};
use swath_sql::ast::ObjectName;
use swath_sql::binder::identifiers::table_reference;
use swath_sql::locations::view_location::find_location;
use swath_storage::load_record::LoadRecord;
use swath_storage::object_store::is_url;

use super::Planner;
use super::opener::memory_table;
use crate::runtime::shared::blocking;

impl Planner<'_> {
    /// The parts of the record of a table in memory or in the catalog.
    pub(super) fn record_of(
        &self,
        name: &TableReference,
        provider: &Arc<dyn TableProvider>,
    ) -> Result<HashSet<String>> {
        Ok(match self.catalog.stored_table(name)? {
            Some(table) => table.load_record(),
            None => self.catalog.default_schema().details.get(provider).load_record,
        })
    }

    /// The same for any resolved name, which may be a location or a view of one.
    pub(crate) async fn read_load_record(&self, name: &ObjectName) -> Result<HashSet<String>> {
        if let Some(location) = find_location(name, &|view| self.resolver().view(view)) {
            return self.read_record_of_location(location).await;
        }
        let name = table_reference(name)?;
        let provider = self.catalog.context().table_provider(name.clone()).await;
        self.record_of(&name, &provider.map_err(|_| Error::undefined_table(name.table()))?)
    }

    async fn read_record_of_location(&self, location: String) -> Result<HashSet<String>> {
        let storage = self.executor.storage.clone();
        let _paused = self.executor.timer.pause();
        blocking(move || read_record_at(&path_of(&location, &storage), &storage)).await
    }

    /// The result of `loads()`. A string that is both a location with a record and the name of a
    /// table means the location.
    pub(super) async fn list_loads(&self, arguments: &[String]) -> Result<Arc<dyn TableProvider>> {
        let [argument] = arguments else {
            return Err(Error::sql("loads takes one table").hint("for example: loads('lake')"));
        };
        let mut parts = self.read_record_of_location(argument.clone()).await?;
        if parts.is_empty() {
            match self.catalog.find_relation(argument) {
                Some(name) => parts = self.read_load_record(&name).await?,
                // A location that does not exist is more likely misspelled than without loads.
                None => _ = list(arguments, &self.executor.storage)?,
            }
        }
        let files = LoadRecord::decode(&parts)?.list_files()?;
        memory_table(loaded_files_table(&files).map_err(DataFusionError::from)?)
    }
}

/// The path or URL that a location means.
pub(crate) fn path_of(location: &str, storage: &StorageContext) -> PathBuf {
    listing::resolve(location, storage).unwrap_or_else(|_| location.to_string()).into()
}

/// The parts of the record of a table that is only read. Other locations have none.
pub(crate) fn read_record_at(path: &Path, storage: &StorageContext) -> Result<HashSet<String>> {
    let location = path.to_string_lossy();
    let is_local = !is_url(&location);
    if is_local && !(storage.sandbox.allows(path) && path.is_dir()) {
        return Ok(HashSet::new());
    }
    #[cfg(feature = "delta")]
    if let Ok(Some(_)) =
        swath_storage::delta::DeltaLog::find(&location, &storage.objects, &storage.sandbox)
    {
        return storage.open_delta_table(&location)?.load_record();
    }
    match is_local {
        true => storage
            .directory_changes()
            .read_load_record(path)
            .map_err(|error| Error::io("read", &location, &error)),
        false => Ok(HashSet::new()),
    }
}
