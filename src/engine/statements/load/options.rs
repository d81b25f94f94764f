//! The options that COPY INTO has and COPY ... TO does not.

use swath_common::error::{Error, Result};
use swath_formats::csv::reject::OnError;
use swath_sql::statement::copy::WrittenOptions;

use crate::write::options::OptionValue;

#[derive(Default, Clone, Copy, PartialEq)]
pub(super) enum OnChanged {
    #[default]
    Error,
    Skip,
    Reload,
    Replace,
}

#[derive(Default, Clone, Copy, PartialEq)]
pub(super) enum OnDuplicate {
    #[default]
    Warn,
    Skip,
    Load,
}

/// What to do with a new file whose rows the target may have from another statement.
#[derive(Default, Clone, Copy, PartialEq)]
pub(super) enum OnUnrecorded {
    #[default]
    Warn,
    Load,
    Record,
}

#[derive(Default, Clone)]
pub(super) struct LoadOptions {
    pub(super) on_changed: OnChanged,
    pub(super) on_duplicate: OnDuplicate,
    pub(super) on_unrecorded: OnUnrecorded,
    /// Whether a file is recorded without a warning although a condition on its path drops rows.
    pub(super) records_filtered: bool,
    pub(super) on_error: Option<OnError>,
    pub(super) rejects: Option<String>,
    pub(super) allows_new_columns: bool,
    pub(super) is_forced: bool,
    /// Whether the rows may depend on `filename`. Only the plan of the query shows if they do.
    pub(super) may_use_names: bool,
}

impl LoadOptions {
    /// Removes them from the options of a statement.
    pub(super) fn take(written: &mut WrittenOptions) -> Result<Self> {
        let mut options = LoadOptions::default();
        for (name, given) in std::mem::take(&mut written.values) {
            let value = OptionValue { name: &name, value: &given };
            match (name.trim_start_matches("format."), value.text().to_lowercase().as_str()) {
                ("on_changed", "error") => options.on_changed = OnChanged::Error,
                ("on_changed", "skip") => options.on_changed = OnChanged::Skip,
                ("on_changed", "reload") => options.on_changed = OnChanged::Reload,
                ("on_changed", "replace") => options.on_changed = OnChanged::Replace,
                ("on_changed", _) => {
                    return Err(value.wrong("'error', 'skip', 'reload' or 'replace'"));
                }
                ("on_duplicate", "warn") => options.on_duplicate = OnDuplicate::Warn,
                ("on_duplicate", "skip") => options.on_duplicate = OnDuplicate::Skip,
                ("on_duplicate", "load") => options.on_duplicate = OnDuplicate::Load,
                ("on_duplicate", _) => return Err(value.wrong("'warn', 'skip' or 'load'")),
                ("on_unrecorded", "warn") => options.on_unrecorded = OnUnrecorded::Warn,
                ("on_unrecorded", "load") => options.on_unrecorded = OnUnrecorded::Load,
                ("on_unrecorded", "record") => options.on_unrecorded = OnUnrecorded::Record,
                ("on_unrecorded", _) => return Err(value.wrong("'warn', 'load' or 'record'")),
                ("record_filtered", _) => options.records_filtered = value.flag()?,
                ("on_error", "error") => options.on_error = Some(OnError::Error),
                ("on_error", "reject") => options.on_error = Some(OnError::Reject),
                ("on_error", _) => return Err(value.wrong("'error' or 'reject'")),
                ("rejects", "true" | "") => return Err(value.wrong("a directory")),
                ("rejects", _) => options.rejects = Some(value.text()),
                ("allow_new_columns", _) => options.allows_new_columns = value.flag()?,
                ("force", _) => options.is_forced = value.flag()?,
                (
                    "append"
                    | "batch"
                    | "date_format"
                    | "dateformat"
                    | "embed_json"
                    | "error"
                    | "keep_load_record"
                    | "overwrite"
                    | "overwrite_or_ignore"
                    | "replace_partitions"
                    | "return_stats"
                    | "timestamp_format"
                    | "timestampformat",
                    _,
                ) => {
                    let message = format!("{} does not apply to COPY INTO", name.to_uppercase());
                    return Err(Error::sql(message).hint("remove it, or use COPY ... TO"));
                }
                _ => written.values.push((name.clone(), given.clone())),
            }
        }
        Ok(options)
    }
}
