//! The statement log.
//!
//! A line never holds a literal, a comment or a parameter value. Error messages can quote those, so
//! only SQLSTATE is logged.

use std::fmt;
use std::sync::Arc;
use std::time::{Instant, SystemTime};

use chrono::{DateTime, SecondsFormat, Utc};
use swath_engine::binding::{mask_literals, mask_secrets};

use super::error::Result;

/// Longer statements are cut.
const SQL_CHARS_MAX: usize = 1000;

/// Only this much of a statement is tokenized, because that takes no slot of the queue.
const TOKENIZED_CHARS_MAX: usize = 10 * SQL_CHARS_MAX;

/// The text of a statement as others than its user may see it.
#[derive(Debug, Clone, Default)]
pub(super) struct MaskedSql(String);

impl MaskedSql {
    /// For a statement that was parsed.
    pub(super) fn new(sql: &str) -> Self {
        let masked = match sql.char_indices().nth(TOKENIZED_CHARS_MAX) {
            Some((end, _)) => format!("{}...", mask_literals(&sql[..end])),
            None => mask_literals(sql),
        };
        // A secret can also be written as a name.
        MaskedSql(shorten(&masked))
    }

    /// For a text that was not. Any part of it could be meant as a value.
    pub(super) fn unparsed() -> Self {
        MaskedSql("?".to_string())
    }

    pub(super) fn as_str(&self) -> &str {
        &self.0
    }
}

type Writer = dyn Fn(&str) + Send + Sync;

#[derive(Clone, Default)]
pub(super) struct Log(Option<Arc<Writer>>);

impl fmt::Debug for Log {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Log")
    }
}

impl Log {
    pub(super) fn new(write: impl Fn(&str) + Send + Sync + 'static) -> Self {
        Log(Some(Arc::new(write)))
    }

    pub(super) fn write(&self, fields: fmt::Arguments<'_>) {
        if let Some(write) = &self.0 {
            let now = DateTime::<Utc>::from(SystemTime::now());
            write(&format!("{} {fields}", now.to_rfc3339_opts(SecondsFormat::Millis, true)));
        }
    }
}

/// The line of one statement, which is written when this is dropped.
#[derive(Debug)]
pub(super) struct LogEntry {
    log: Log,
    client: Arc<str>,
    sql: MaskedSql,
    started: Instant,
    status: &'static str,
    pub row_count: u64,
}

impl LogEntry {
    pub(super) fn new(log: Log, client: Arc<str>, sql: MaskedSql) -> Self {
        LogEntry { log, client, sql, started: Instant::now(), status: "unfinished", row_count: 0 }
    }

    /// Records how the statement ended.
    pub(super) fn finish<T>(mut self, result: Result<T>) -> Result<T> {
        self.status = result.as_ref().map_or_else(|error| error.sqlstate, |_| "ok");
        result
    }

    /// Drops the entry without a line.
    pub(super) fn discard(mut self) {
        self.log = Log::default();
    }
}

impl Drop for LogEntry {
    fn drop(&mut self) {
        let LogEntry { log, client, sql, started, status, row_count } = self;
        let sql = sql.as_str();
        let ms = started.elapsed().as_secs_f64() * 1000.0;
        log.write(format_args!("{client} status={status} rows={row_count} ms={ms:.1} sql={sql:?}"));
    }
}

pub(super) fn shorten(text: &str) -> String {
    let text = mask_secrets(text);
    match text.char_indices().nth(SQL_CHARS_MAX) {
        Some((end, _)) => format!("{}...", &text[..end]),
        None => text.to_string(),
    }
}
