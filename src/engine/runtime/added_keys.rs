//! The keys that a transaction has added to directories and Delta tables, kept for its commit.

use datafusion::arrow::datatypes::SchemaRef;
use swath_common::error::Result;
use swath_dataset::transaction::reads::KeptFiles;
use swath_exec::spool::SpoolWriter;
use swath_sql::statement::declarations::UniqueKey;

/// The keys that some statements have added to one table.
pub(crate) struct NewKeys {
    pub(crate) table: String,
    pub(crate) schema: SchemaRef,
    pub(crate) keys: Vec<UniqueKey>,
    /// The columns that `added` has.
    pub(crate) spooled: Vec<usize>,
    pub(crate) added: SpoolWriter,
}

/// New keys, each with the files that must not have them.
#[derive(Default)]
pub(crate) struct AddedKeys(pub(crate) Vec<(KeptFiles, NewKeys)>);

/// The number of batches in each of them at a savepoint.
#[derive(Clone, Default)]
pub(crate) struct SavedKeys(Vec<usize>);

impl NewKeys {
    pub(crate) fn copy_to(&self, spool: &mut SpoolWriter) -> Result<()> {
        for batch in self.added.to_table(&self.schema.project(&self.spooled)?).into_batches() {
            spool.push(&batch?)?;
        }
        Ok(())
    }

    fn has_same_columns(&self, other: &NewKeys) -> bool {
        self.schema == other.schema
            && self.spooled == other.spooled
            && self
                .keys
                .iter()
                .map(|key| &key.columns)
                .eq(other.keys.iter().map(|key| &key.columns))
    }
}

impl AddedKeys {
    pub(crate) fn add(&mut self, kept: KeptFiles, new: NewKeys) -> Result<()> {
        match self.0.iter_mut().find(|it| it.0.covers(&kept) && it.1.has_same_columns(&new)) {
            Some((_, known)) => new.copy_to(&mut known.added)?,
            None => self.0.push((kept, new)),
        }
        Ok(())
    }

    pub(crate) fn save(&self) -> SavedKeys {
        SavedKeys(self.0.iter().map(|(_, keys)| keys.added.batch_count()).collect())
    }

    pub(crate) fn restore(&mut self, saved: &SavedKeys) {
        self.0.truncate(saved.0.len());
        for ((_, keys), count) in self.0.iter_mut().zip(&saved.0) {
            keys.added.truncate(*count);
        }
    }
}
