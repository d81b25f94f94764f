//! The rows of the small tables of a catalog that queries read repeatedly. With those in memory, a
//! lookup takes the same shortcuts as one in a table of the session.
//!
//! Invariant: a data file never changes, and its name is never used again. So the files and the
//! columns of an entry determine its rows, and no commit has to announce itself.

use std::sync::Arc;

use datafusion::arrow::datatypes::SchemaRef;
use datafusion::catalog::MemTable;
use datafusion::common::TableReference;
use parking_lot::Mutex;
use swath_common::lru_list::LruList;

const ENTRIES_MAX: usize = 256;

/// One version of a table, with its instants in one time zone.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Version {
    pub(crate) table: TableReference,
    pub(crate) files: Vec<String>,
    pub(crate) schema: SchemaRef,
}

#[derive(Debug, Clone)]
pub(crate) struct Rows {
    pub(crate) table: Arc<MemTable>,
    pub(crate) len_bytes: usize,
}

/// What a query does with a version.
#[derive(Debug, Clone)]
pub(crate) enum Use {
    ReadFiles,
    /// It was read before, and should be passed to [`DecodedTables::keep`].
    Decode,
    ReadRows(Rows),
}

#[derive(Debug)]
struct Entry {
    version: Version,
    next_use: Use,
}

impl Entry {
    fn len_bytes(&self) -> usize {
        if let Use::ReadRows(rows) = &self.next_use { rows.len_bytes } else { 0 }
    }
}

#[derive(Debug, Default)]
pub(crate) struct DecodedTables(Mutex<LruList<Entry, ENTRIES_MAX>>);

impl DecodedTables {
    /// Records a read. The first one of a version drops the other versions of its table.
    pub(crate) fn begin_use(&self, version: &Version) -> Use {
        let mut entries = self.0.lock();
        if let Some(entry) = entries.find(|entry| entry.version == *version) {
            return entry.next_use.clone();
        }
        entries.retain(|it| it.version.table != version.table || it.version.files == version.files);
        entries.push(Entry { version: version.clone(), next_use: Use::Decode });
        Use::ReadFiles
    }

    /// Keeps the rows of a version, and as many of the others as fit `total_max_bytes` with them.
    /// Without rows that fit, the version is not decoded again.
    pub(crate) fn keep(&self, version: &Version, rows: Option<&Rows>, total_max_bytes: usize) {
        let mut entries = self.0.lock();
        let Some(entry) = entries.find(|it| it.version == *version) else { return };
        entry.next_use = match rows {
            Some(rows) if rows.len_bytes <= total_max_bytes => Use::ReadRows(rows.clone()),
            _ => Use::ReadFiles,
        };
        while entries.entries().iter().map(Entry::len_bytes).sum::<usize>() > total_max_bytes {
            entries.evict();
        }
    }

    /// Whether the rows of these files are kept.
    pub(crate) fn has_rows(&self, files: &[String]) -> bool {
        let has_rows = |entry: &Entry| matches!(entry.next_use, Use::ReadRows(_));
        self.0
            .lock()
            .entries()
            .iter()
            .rev()
            .any(|entry| entry.version.files == files && has_rows(entry))
    }
}

#[cfg(test)]
mod tests {
    use datafusion::arrow::datatypes::Schema;

    use super::*;

    #[test]
    fn rows_are_kept_from_the_second_read_for_as_long_as_they_fit() {
        let tables = DecodedTables::default();
        let schema = Arc::new(Schema::empty());
        let table =
            Arc::new(MemTable::try_new(Arc::clone(&schema), vec![vec![]]).expect("a table"));
        let read = |file: &str, len_bytes: usize| {
            let version = Version {
                table: file[..1].into(),
                files: vec![file.to_string()],
                schema: Arc::clone(&schema),
            };
            match tables.begin_use(&version) {
                Use::ReadFiles => "files",
                Use::ReadRows(_) => "rows",
                Use::Decode => {
                    tables.keep(
                        &version,
                        Some(&Rows { table: Arc::clone(&table), len_bytes }),
                        100,
                    );
                    "decoded"
                }
            }
        };
        assert_eq!([60; 3].map(|len| read("a", len)), ["files", "decoded", "rows"]);
        assert_eq!([101; 3].map(|len| read("large", len)), ["files", "decoded", "files"]);
        assert!(tables.has_rows(&["a".to_string()]));
        assert_eq!([60; 3].map(|len| read("b", len)), ["files", "decoded", "rows"]);
        assert!(!tables.has_rows(&["a".to_string()]));
        assert_eq!(read("b, changed", 1), "files");
        assert!(!tables.has_rows(&["b".to_string()]));
    }
}
