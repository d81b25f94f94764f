//! The options that COPY INTO has and COPY ... TO does not.

use swath_common::error::{Error, Result};
use swath_formats::csv::reject::OnError;
use swath_sql::statement::copy::WrittenOptions;

use super::ambiguity::WrittenLoad;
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
    Error,
    Skip,
    Load,
}

/// What to do with a new file whose rows the target may have from another statement.
#[derive(Default, Clone, Copy, PartialEq)]
pub(super) enum OnUnrecorded {
    #[default]
    Error,
    Load,
    Record,
}

#[derive(Default, Clone)]
pub(super) struct LoadOptions {
    pub(super) on_changed: OnChanged,
    pub(super) on_duplicate: OnDuplicate,
    pub(super) on_unrecorded: OnUnrecorded,
    /// Whether a file is recorded although a condition on its path drops rows.
    pub(super) records_filtered: bool,
    /// What becomes of a bad row.
    pub(super) on_error: Option<OnError>,
    /// Whether a file with an error is set aside.
    pub(super) skips_bad_files: bool,
    pub(super) rejects: Option<String>,
    pub(super) allows_new_columns: bool,
    pub(super) is_forced: bool,
    pub(super) is_dry_run: bool,
    /// The statement, for hints that add an option to it.
    pub(super) statement: WrittenLoad,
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
                ("on_duplicate", "error") => options.on_duplicate = OnDuplicate::Error,
                ("on_duplicate", "skip") => options.on_duplicate = OnDuplicate::Skip,
                ("on_duplicate", "load") => options.on_duplicate = OnDuplicate::Load,
                ("on_duplicate", _) => return Err(value.wrong("'error', 'skip' or 'load'")),
                ("on_unrecorded", "error") => options.on_unrecorded = OnUnrecorded::Error,
                ("on_unrecorded", "load") => options.on_unrecorded = OnUnrecorded::Load,
                ("on_unrecorded", "record") => options.on_unrecorded = OnUnrecorded::Record,
                ("on_unrecorded", _) => return Err(value.wrong("'error', 'load' or 'record'")),
                ("record_filtered", _) => options.records_filtered = value.flag()?,
                ("on_error", action @ ("error" | "reject" | "skip_file")) => {
                    options.skips_bad_files = action == "skip_file";
                    options.on_error = match action {
                        "error" => Some(OnError::Error),
                        "reject" => Some(OnError::Reject),
                        // The options of the source may still reject rows.
                        _ => None,
                    };
                }
                ("on_error", _) => return Err(value.wrong("'error', 'reject' or 'skip_file'")),
                ("dry_run", _) => options.is_dry_run = value.flag()?,
                ("rejects", "true" | "") => return Err(value.wrong("a directory")),
                ("rejects", _) => options.rejects = Some(value.text()),
                ("allow_new_columns", _) => options.allows_new_columns = value.flag()?,
                ("force", _) => options.is_forced = value.flag()?,
                (
                    "append"
                    | "batch"
                    | "date_format"
                    | "dateformat"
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

#[cfg(test)]
mod tests {
    use swath_testing::generated_docs::{check_section, table};

    /// Each option of `LoadOptions::take`, with its value and its description.
    const OPTION_DOCS: [(&str, &str); 9] = [
        (
            "ON_CHANGED 'action'",
            "For a loaded file that has changed: `error` (default), `skip`, `reload` to add all its \
             rows, or `replace` to also delete its earlier rows, which needs a column that keeps \
             `filename`",
        ),
        (
            "ON_DUPLICATE 'action'",
            "For a file with the content of another: `error` (default), `skip` to record it as loaded, \
             or `load`. Without the option, a file whose name shows a copy is skipped",
        ),
        (
            "ON_UNRECORDED 'action'",
            "For a new file whose rows another statement may have added: `error` (default), \
             `load`, or `record` to record it without its rows. `load` also accepts a new file in a \
             partition that has lost a loaded one, and a new lookup beside a loaded file",
        ),
        (
            "RECORD_FILTERED",
            "Accept a condition on partition keys or `filename` that paths alone do not \
             decide. The files that may match count as loaded",
        ),
        (
            "ON_ERROR 'action'",
            "For bad data: `error` (default), `skip_file` to set the whole file aside and load the \
             others, or `reject` to do that with single rows, which reads the new files twice",
        ),
        (
            "REJECTS 'directory'",
            "Where rejected rows go. Default: the location or name of the target, plus `_rejects`",
        ),
        ("ALLOW_NEW_COLUMNS", "Add the columns and fields that a directory or a Delta table lacks"),
        ("FORCE", "Load all files, including those that were loaded before"),
        ("DRY_RUN", "Change nothing, and return what would happen to each file"),
    ];

    #[test]
    fn the_manual_lists_the_options() {
        let rows = OPTION_DOCS
            .map(|(option, description)| [format!("`{option}`"), description.to_string()]);
        let expected = table(["Option", "Description"], rows);
        check_section("docs/reference/options.md", "load-options", &expected);
    }
}
