//! The limit on the bytes that a plan reads from files, `--max-scan-bytes`.
//!
//! The scans of datasets know their files when they are planned, and are charged before the plan
//! runs. Other readers find the budget in their task context, and charge it before they open a
//! file.

use parking_lot::Mutex;

use super::error::{Error, ErrorKind, Result};
use super::units::{format_bytes, format_counted};

#[derive(Debug, Default)]
pub struct ScanBudget(Mutex<Option<Balance>>);

#[derive(Debug)]
struct Balance {
    max_bytes: u64,
    len_bytes: u64,
    file_count: usize,
}

impl ScanBudget {
    /// Starts the count for a plan. `None` is no limit.
    pub fn start(&self, max_bytes: Option<u64>) {
        *self.0.lock() =
            max_bytes.map(|max_bytes| Balance { max_bytes, len_bytes: 0, file_count: 0 });
    }

    /// Counts files that are about to be read.
    ///
    /// # Errors
    /// When they exceed the limit together with the earlier ones.
    pub fn charge(&self, len_bytes: u64, file_count: usize) -> Result<()> {
        let mut balance = self.0.lock();
        let Some(balance) = balance.as_mut() else { return Ok(()) };
        balance.len_bytes = balance.len_bytes.saturating_add(len_bytes);
        balance.file_count += file_count;
        if balance.len_bytes <= balance.max_bytes {
            return Ok(());
        }
        let (len, max) = (format_bytes(balance.len_bytes), format_bytes(balance.max_bytes));
        let files = format_counted(balance.file_count as u64, "file");
        let message =
            format!("the statement would read {len} in {files}, which exceeds the limit of {max}");
        Err(Error::new(ErrorKind::Limit, message)
            .hint("filter on a partition key, or raise the limit with --max-scan-bytes 10GB"))
    }
}
