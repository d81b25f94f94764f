//! The catalog of a session: views, macros and tables that other sessions share, and that outlive
//! the process if the catalog is a directory.
//!
//! Each statement begins by reading the committed definitions, and holds a lease on their data
//! files until it ends. The objects of the session itself hide stored ones of the same name.
//! `store` has the files and the commit protocol.

use std::collections::BTreeSet;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use datafusion::arrow::datatypes::SchemaRef;
use datafusion::catalog::{SchemaProvider, TableProvider};
use datafusion::common::TableReference;
use datafusion::datasource::empty::EmptyTable;
use parking_lot::Mutex;
use swath_common::commit_point::CommitPoint;
use swath_common::error::{Error, Result};
use swath_common::notes::NoteKind;
use swath_dataset::provider::DatasetTable;
use swath_dataset::{Dataset, LayoutCache};
use swath_formats::database_error;
use swath_sql::macros::Macros;
use swath_sql::statement::Statement as SqlStatement;
use swath_storage::catalog::{self as disk, Change, Files, Kind};
use swath_storage::sandbox::Sandbox;

use super::decoded_tables::DecodedTables;
use super::definitions::{Definitions, Object};
use super::names::relation_key;
use super::pending::Pending;
use super::schema::Snapshot;
use super::session_catalog::{SessionCatalog, View};
use super::shared::SharedRegistry;
use super::store::{CommitLock, Lease, StagedFile, Store, TableLocks};
use super::table::StoredTable;
use crate::runtime::executor::Executor;

/// How often a writer checks whether the one before it has finished.
const LOCK_POLL_INTERVAL: Duration = Duration::from_millis(2);

/// An open catalog. The sessions of an engine share it, and each transaction has a copy.
#[derive(Debug)]
pub(crate) struct Catalog {
    pub(crate) store: Arc<Store>,
    latest: Mutex<Arc<Definitions>>,
    layouts: Arc<LayoutCache>,
    pub(crate) decoded: Arc<DecodedTables>,
    pub(crate) shared: Arc<SharedRegistry>,
    pub(super) pending: Option<Pending>,
}

impl Catalog {
    pub(crate) fn open(directory: &Path, is_confined: bool) -> Result<Arc<Self>> {
        check_not_database(directory, &Sandbox::default()).map_err(|error| {
            let usage = Error::usage(format!("{}: {}", directory.display(), error.message()));
            error.hints().iter().fold(usage.with_code(error.code()), Error::hint)
        })?;
        let catalog = Catalog::new(Store::Directory(disk::Store::open(directory, is_confined)?));
        catalog.read_latest()?;
        Ok(catalog)
    }

    pub(crate) fn in_memory() -> Arc<Self> {
        Catalog::new(Store::in_memory())
    }

    fn new(store: Store) -> Arc<Self> {
        Arc::new(Catalog {
            store: Arc::new(store),
            latest: Mutex::default(),
            layouts: Arc::default(),
            decoded: Arc::default(),
            shared: Arc::default(),
            pending: None,
        })
    }

    /// The catalog of a transaction that reads the latest version.
    pub(super) fn begin(self: &Arc<Self>) -> Result<Arc<Self>> {
        let mut base = Arc::default();
        let lease = self.store.read(|files| base = self.definitions(files))?;
        Ok(Arc::new(Catalog {
            store: Arc::clone(&self.store),
            latest: Mutex::new(Arc::clone(&base)),
            layouts: Arc::clone(&self.layouts),
            decoded: Arc::clone(&self.decoded),
            shared: Arc::clone(&self.shared),
            pending: Some(Pending::new(Arc::clone(self), base, lease)),
        }))
    }

    pub(super) fn read_latest(&self) -> Result<Arc<Definitions>> {
        let mut latest = Arc::default();
        self.store.read(|files| latest = self.definitions(files))?;
        Ok(latest)
    }

    /// Whether a write may merge this data file with others. If a transaction did that to committed
    /// files, its appends would conflict with those of others.
    pub(crate) fn may_merge(&self, name: &str) -> bool {
        self.pending.as_ref().is_none_or(|pending| pending.has_staged(name))
    }

    fn definitions(&self, files: &Files) -> Arc<Definitions> {
        let mut latest = self.latest.lock();
        if latest.files != *files {
            *latest = Arc::new(latest.updated(files, &self.store));
        }
        Arc::clone(&latest)
    }

    /// A table over data files.
    pub(crate) fn scan(
        &self,
        schema: &SchemaRef,
        files: &[String],
    ) -> Result<Arc<dyn TableProvider>> {
        let dataset = self.open_dataset(schema, files)?;
        Ok(match files.is_empty() {
            true => Arc::new(EmptyTable::new(dataset.schema)),
            false => Arc::new(DatasetTable::new(Arc::new(dataset))),
        })
    }

    pub(crate) fn open_dataset(&self, schema: &SchemaRef, files: &[String]) -> Result<Dataset> {
        let sources = files.iter().map(|name| self.store.open_data_file(name));
        let sources = sources.collect::<Result<Vec<_>>>()?;
        // The datasets of locations are numbered from 1.
        Dataset::from_declared(0, schema, &sources, &self.layouts)
    }

    /// Commits the changes that `decide` derives from the latest definitions.
    pub(crate) fn commit(
        &self,
        staged: impl IntoIterator<Item = StagedFile>,
        executor: &Executor,
        decide: impl FnOnce(&Definitions) -> Result<Vec<Change>>,
    ) -> Result<()> {
        let staged = Vec::from_iter(staged);
        executor.files.check_confirmed()?;
        executor.runtime.check_catalog_access()?;
        if let Some(pending) = &self.pending {
            return pending
                .apply(staged, |now| decide(now).and_then(|it| executor.commit().map(|()| it)));
        }
        let mut lock = self.store.lock_commits(&executor.cancellation.commit_point)?;
        self.commit_files(&mut lock, staged, executor, decide)
    }

    pub(super) fn commit_files(
        &self,
        lock: &mut CommitLock,
        staged: Vec<StagedFile>,
        executor: &Executor,
        decide: impl FnOnce(&Definitions) -> Result<Vec<Change>>,
    ) -> Result<()> {
        if let Some(lease) = &executor.catalog_lease {
            lease.release();
        }
        self.store.commit(lock, staged, |files| {
            let changes = decide(&self.definitions(files))?;
            executor.commit()?;
            if let Some(directory) = self.store.as_directory()
                && !changes.is_empty()
            {
                directory.upgrade_format()?;
            }
            Ok(changes)
        })
    }

    /// Commits the position of a sequence, also in a transaction, unless only that has the
    /// sequence.
    pub(super) fn commit_position(
        &self,
        key: &str,
        decide: impl FnOnce(&Definitions) -> Result<Vec<Change>>,
    ) -> Result<()> {
        let committed = match &self.pending {
            Some(pending) if pending.has_sequence(key)? => {
                return pending.apply(Vec::new(), decide);
            }
            Some(pending) => &pending.committed,
            None => self,
        };
        let mut lock = committed.store.lock_commits(&CommitPoint::default())?;
        committed.store.commit(&mut lock, Vec::new(), |files| decide(&committed.definitions(files)))
    }
}

impl SessionCatalog {
    pub(crate) fn catalog_directory(&self) -> Option<PathBuf> {
        Some(self.snapshot()?.catalog.store.as_directory()?.directory().to_path_buf())
    }

    pub(crate) fn catalog_cache_directory(&self) -> Option<PathBuf> {
        Some(self.snapshot()?.catalog.store.as_directory()?.cache_directory())
    }

    pub(crate) fn use_catalog(&self, catalog: &Arc<Catalog>) {
        let definitions = Arc::clone(&catalog.latest.lock());
        self.use_definitions(catalog, definitions, true);
    }

    fn use_definitions(&self, catalog: &Arc<Catalog>, now: Arc<Definitions>, may_switch: bool) {
        if let Some(before) =
            self.default_schema().set_snapshot(catalog, Arc::clone(&now), may_switch)
        {
            self.sync_schemas(before.as_ref().map(|before| &*before.definitions), &now);
            self.sync_shared(&catalog.shared);
        }
    }

    pub(crate) fn snapshot(&self) -> Option<Arc<Snapshot>> {
        self.default_schema().snapshot()
    }

    /// The open catalog, without the changes of a transaction.
    pub(crate) fn committed_catalog(&self) -> Option<Arc<Catalog>> {
        let catalog = &self.snapshot()?.catalog;
        Some(Arc::clone(catalog.pending.as_ref().map_or(catalog, |it| &it.committed)))
    }

    pub(crate) fn has_catalog(&self) -> bool {
        self.snapshot().is_some()
    }

    /// Reads the latest committed definitions, or those of the transaction.
    pub(crate) fn refresh_catalog(&self) -> Result<Option<Lease>> {
        let Some(snapshot) = self.snapshot() else { return Ok(None) };
        let catalog = &snapshot.catalog;
        if let Some(pending) = &catalog.pending {
            pending.rebase()?;
            let version = pending.version()?;
            self.use_definitions(catalog, Arc::clone(&version.definitions), false);
            return Ok(Some(version.into_lease()));
        }
        let load = |files: &Files| self.use_definitions(catalog, catalog.definitions(files), false);
        catalog.store.read(load).map(Some)
    }

    /// Whether the session has its own table or view with this lower-case name.
    pub(crate) fn has_session_relation(&self, key: &str) -> bool {
        self.has_temporary_view(key) || self.find_session_table(key).is_some()
    }

    /// What this lower-case name refers to in the catalog, even if its definition is invalid.
    pub(crate) fn stored_kind(&self, key: &str) -> Option<Kind> {
        let kind = self.snapshot()?.definitions.relations.get(key)?.file.kind;
        (!self.has_session_relation(key)).then_some(kind)
    }

    /// Whether a name refers to an object of the catalog.
    pub(crate) fn is_stored(&self, name: &TableReference) -> bool {
        self.stored_kind(&relation_key(name)).is_some()
    }

    /// Whether this key names a table of the catalog whose decoded rows are kept.
    pub(crate) fn has_decoded_table(&self, key: &str) -> bool {
        let Some(snapshot) = self.snapshot() else { return false };
        let object = snapshot.definitions.relations.get(key).map(|entry| &entry.object);
        matches!(object, Some(Ok(Object::Table(it))) if snapshot.catalog.decoded.has_rows(&it.files))
            && !self.has_session_relation(key)
    }

    /// The table of the catalog that a name refers to.
    pub(crate) fn stored_table(&self, name: &TableReference) -> Result<Option<Arc<StoredTable>>> {
        let key = relation_key(name);
        let Some(snapshot) = self.snapshot() else { return Ok(None) };
        if self.has_session_relation(&key) {
            return Ok(None);
        }
        let entry = snapshot.definitions.relations.get(&key);
        Ok(match entry.map(|entry| entry.object.clone()).transpose()? {
            Some(Object::Table(table)) => Some(table),
            _ => None,
        })
    }

    /// The view with this lower-case name, before it is expanded.
    pub(crate) fn find_view(&self, key: &str) -> Option<View> {
        if self.stored_kind(key) != Some(Kind::View) {
            return self.temporary_view(key).or_else(|| self.directory_table(key));
        }
        let object = self.snapshot()?.definitions.relations.get(key)?.object.clone();
        let Ok(Object::View(stored)) = object else { return None };
        let SqlStatement::CreateView(view) = &stored.statement else { return None };
        let base = Some(stored.base.clone());
        let is_external = stored.is_external;
        Some(View { base, is_external, ..View::new(view.renamed_query(), view.is_materialized) })
    }

    /// The kind that a statement about a `wanted` kind of object finds under a lower-case name. An
    /// external table is both a table and a view.
    pub(crate) fn kind_for(&self, wanted: Kind, key: &str) -> Option<Kind> {
        let kind = self.relation_kind(key)?;
        let is_external =
            kind == Kind::View && self.find_view(key).is_some_and(|it| it.is_external);
        Some(if is_external { wanted } else { kind })
    }

    pub(crate) fn is_relation(&self, name: &str) -> bool {
        self.relation_kind(&name.to_lowercase()).is_some()
    }

    /// The macros and variables of the session, and the macros of its catalog.
    pub(crate) fn macros(&self) -> Macros {
        let stored = self.snapshot().map(|snapshot| snapshot.definitions.macros.clone());
        let mut macros = stored.unwrap_or_default();
        macros.extend(self.temporary_macros());
        macros
    }

    pub(crate) fn has_macro(&self, name: &str) -> bool {
        self.has_temporary_macro(name) || self.has_stored_macro(name)
    }

    /// Whether the catalog has a macro of this lower-case name, even if its definition is invalid.
    pub(crate) fn has_stored_macro(&self, name: &str) -> bool {
        self.snapshot().is_some_and(|now| now.definitions.files_of(name, true).next().is_some())
    }

    /// Why the catalog's macro of this name cannot be used.
    pub(crate) fn macro_failure(&self, name: &str) -> Option<Error> {
        let snapshot = self.snapshot()?;
        let mut broken = snapshot.definitions.broken_macros.iter();
        broken.find(|entry| entry.name.eq_ignore_ascii_case(name))?.object.clone().err()
    }

    /// Removes the session's own table or view, which another one replaces.
    pub(crate) fn drop_session_relation(&self, key: &str) -> Result<()> {
        self.remove_view(key);
        if let Some((schema, name)) = self.find_session_table(key) {
            schema.session_tables.deregister_table(&name)?;
        }
        Ok(())
    }
}

/// Reads the latest definitions, and gives a statement the lease on their data files.
pub(crate) fn renew_lease(catalog: &SessionCatalog, executor: &mut Executor) -> Result<()> {
    executor.catalog_lease = catalog.refresh_catalog()?.map(|lease| Arc::new(lease) as _);
    Ok(())
}

/// The same after recovery. An interrupted commit whose decision is in an object store needs the
/// credentials of a session.
fn read_and_recover(catalog: &SessionCatalog, executor: &mut Executor) -> Result<()> {
    renew_lease(catalog, executor)?;
    if let Some(snapshot) = catalog.snapshot()
        && snapshot.catalog.store.recover_with(&executor.storage.objects)?
    {
        renew_lease(catalog, executor)?;
    }
    Ok(())
}

/// Fails if the database file of another program is given in place of a directory.
pub(crate) fn check_not_database(path: &Path, sandbox: &Sandbox) -> Result<()> {
    let mut head = [0; 16];
    let is_read = sandbox.allows(path)
        && path.is_file()
        && sandbox.open(path).and_then(|mut file| file.read_exact(&mut head)).is_ok();
    if is_read && let Some(error) = database_error(&head, &path.display().to_string()) {
        return Err(error);
    }
    Ok(())
}

/// Brings the catalog up to date for a statement.
pub(crate) fn enter_catalog(catalog: &SessionCatalog, executor: &mut Executor) -> Result<()> {
    read_and_recover(catalog, executor)?;
    let Some(snapshot) = catalog.snapshot() else { return Ok(()) };
    // A built-in function of the same name would be called in its place.
    for entry in &snapshot.definitions.broken_macros {
        if let Err(error) = &entry.object {
            let path = snapshot.catalog.store.definition_path(&entry.file);
            let message = format!("skipped {}: {}", path.display(), error.message());
            executor.notes.add(NoteKind::Skipped, message);
        }
    }
    Ok(())
}

/// Waits for the other writers of the stored table with this key, and rereads the definitions.
pub(crate) async fn lock_table(
    catalog: &SessionCatalog,
    executor: &mut Executor,
    key: &str,
) -> Result<TableLocks> {
    let snapshot = catalog.open_snapshot()?;
    let keys = BTreeSet::from([key.to_string()]);
    let timer = executor.timer.clone();
    let _paused = timer.pause();
    let started = std::time::Instant::now();
    loop {
        if let Some(lock) = snapshot.catalog.store.try_lock_tables(&keys)? {
            read_and_recover(catalog, executor)?;
            return Ok(lock);
        }
        executor.cancellation.commit_point.check_lock_wait(started)?;
        tokio::time::sleep(LOCK_POLL_INTERVAL).await;
    }
}

/// Takes the locks of several tables, and blocks until then. It holds none while it waits, so that
/// two writers cannot wait for each other.
pub(crate) fn lock_tables(
    catalog: &Catalog,
    executor: &Executor,
    keys: &BTreeSet<String>,
) -> Result<TableLocks> {
    let _paused = executor.timer.pause();
    let started = std::time::Instant::now();
    loop {
        if let Some(locks) = catalog.store.try_lock_tables(keys)? {
            return Ok(locks);
        }
        executor.cancellation.commit_point.check_lock_wait(started)?;
        std::thread::sleep(LOCK_POLL_INTERVAL);
    }
}
