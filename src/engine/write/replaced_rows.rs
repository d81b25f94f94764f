//! Checks the plain files that OVERWRITE or REPLACE_PARTITIONS is about to remove, and counts their
//! rows.
//!
//! Parquet files give their count in the footer; other formats are read. Counting is bounded,
//! because other writers wait for it, and it never fails the write.

use std::collections::HashSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use datafusion::arrow::datatypes::Schema;
use parking_lot::Mutex;
use swath_common::commit_point::CommitPoint;
use swath_common::error::{ErrorCode, Result};
use swath_common::notes::Notes;
use swath_common::parallel::in_parallel;
use swath_common::platform::paths::path_text;
use swath_common::replaced::Replaced;
use swath_dataset::REQUESTS_MAX;
use swath_dataset::listing;
use swath_formats::csv::Depth;
use swath_formats::csv::reject::Rejects;
use swath_formats::source_file::SourceFile;
use swath_formats::{FilePart, FormatOptions, InputFormat, ReadRequest};
use swath_output::RemovalObserver;
use swath_output::commit::IfExists;

use super::Target;
use super::overwrite_check::OverwriteCheck;

/// The most that is read of files that have no row count, on a disk and in an object store.
const READ_LEN_MAX_BYTES: [u64; 2] = [64_000_000, 8_000_000];
/// The most files that are opened, in the same places.
const FILES_MAX: [usize; 2] = [10_000, 256];
/// Compressed data takes about this much longer to read than its size suggests.
const COMPRESSED_COST: u64 = 8;
const BATCH_ROWS: usize = 8192;

/// Counts for one write, and keeps the result until that has committed.
#[derive(Debug)]
pub(super) struct ReplacedRows {
    check: OverwriteCheck,
    /// Whether the write replaces a whole directory with rows that it reads there.
    rewrites: bool,
    thread_count: usize,
    commit_point: CommitPoint,
    replaced: Mutex<Replaced>,
}

impl ReplacedRows {
    pub(super) fn new(target: &Target, check: OverwriteCheck, commit_point: &CommitPoint) -> Self {
        let rewrites = target.directory.as_ref().is_some_and(|directory| {
            let options = &directory.options;
            options.moves_rows && options.if_exists == IfExists::Overwrite
        });
        ReplacedRows {
            check,
            rewrites,
            thread_count: target.file.thread_count,
            commit_point: commit_point.clone(),
            replaced: Mutex::default(),
        }
    }

    /// Counts the rows of the one file or object that is about to be replaced, if it exists.
    pub(super) fn observe_file(&self, path: &Path) {
        if let Ok(listing) = listing::list(&[path_text(path)], &self.check.storage) {
            self.count(&listing.files);
        }
    }

    pub(super) fn report(&self, written_row_count: u64, notes: &Notes) {
        self.replaced.lock().report(written_row_count, notes);
    }

    fn count(&self, files: &[Arc<SourceFile>]) {
        let is_remote = files.iter().any(|file| file.outermost().as_object().is_some());
        let read_len: u64 = files.iter().map(|file| estimate_read_len(file)).sum();
        let is_quick = files.len() <= FILES_MAX[usize::from(is_remote)]
            && read_len <= READ_LEN_MAX_BYTES[usize::from(is_remote)];
        let thread_count = if is_remote { REQUESTS_MAX } else { self.thread_count };
        let count_all = || {
            let count =
                |idx: usize| self.commit_point.check().ok().and_then(|()| count_rows(&files[idx]));
            let counts = in_parallel(files.len(), thread_count, count);
            counts.into_iter().try_fold(0_u64, |total, count| total.checked_add(count??))
        };
        *self.replaced.lock() = Replaced {
            file_count: files.len() as u64,
            len_bytes: Some(files.iter().map(|file| file.identity.len).sum()),
            row_count: is_quick.then(count_all).flatten(),
        };
    }
}

impl RemovalObserver for ReplacedRows {
    fn observe(&self, directory: &Path, removed: &[PathBuf]) -> Result<()> {
        let holds_all = |above: &&Path| removed.iter().all(|path| path.starts_with(above));
        let Some(above) = removed.first().and_then(|it| it.ancestors().skip(1).find(holds_all))
        else {
            return Ok(());
        };
        // The listing decides which files hold data, as it does for a query.
        let location = format!("{}/", path_text(&directory.join(above)).trim_end_matches('/'));
        let (mut files, is_listed) = match listing::list(&[location], &self.check.storage) {
            Ok(listing) => (listing.files, true),
            Err(error) => (Vec::new(), error.code() == ErrorCode::UndefinedFile),
        };
        let paths: HashSet<PathBuf> = removed.iter().map(|file| directory.join(file)).collect();
        files.retain(|file| paths.contains(Path::new(&file.outermost().name)));
        self.check.check_removed(directory, removed, &files, self.rewrites)?;
        if is_listed {
            self.count(&files);
        } else {
            let file_count = removed.len() as u64;
            *self.replaced.lock() = Replaced { file_count, ..Replaced::default() };
        }
        Ok(())
    }
}

/// How many bytes of plain text take as long to count as a file.
fn estimate_read_len(file: &SourceFile) -> u64 {
    let has_extension = |format: InputFormat| format.reader().has_extension(&file.name);
    match file.identity.len {
        len if file.archive_entry().is_some() => len,
        _ if has_extension(InputFormat::Parquet) => 0,
        len if [InputFormat::Csv, InputFormat::Json, InputFormat::Arrow]
            .into_iter()
            .any(has_extension) =>
        {
            len
        }
        len => len.saturating_mul(COMPRESSED_COST),
    }
}

fn count_rows(file: &Arc<SourceFile>) -> Option<u64> {
    let layout = swath_formats::inspect(file, &FormatOptions::default(), Depth::Deep).ok()?;
    if let Some(footer) = layout.parquet() {
        return footer.row_count(file).ok();
    }
    let request = Arc::new(ReadRequest {
        dataset: 0,
        schema: Arc::new(Schema::empty()),
        columns: Vec::new(),
        batch_rows: BATCH_ROWS,
        predicate: None,
        checked: Vec::new(),
        rejects: Arc::new(Rejects::counted(None)),
        notes: Notes::default(),
    });
    let batches = layout.open(file, FilePart::default(), &request).ok()?;
    batches.map(|batch| batch.ok().map(|batch| batch.num_rows() as u64)).sum()
}
