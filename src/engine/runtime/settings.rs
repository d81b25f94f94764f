//! The session settings that start with `swath.`, such as `SET swath.reuse = on`.

use std::any::Any;
use std::time::Duration;

use datafusion::arrow::array::timezone::Tz;
use datafusion::common::config::{ConfigEntry, ConfigExtension, ExtensionOptions};
use datafusion::error::{DataFusionError, Result};
use datafusion::logical_expr::SetVariable;
use swath_common::error::{Error, ErrorCode, nearest};
use swath_common::units::{parse_bytes, parse_duration};
use swath_common::zone::canonical_name;
use swath_sql::macros::{DefaultOrder, NullOrder};

use super::shared::Inner;

pub(crate) const TIME_ZONE: &str = "datafusion.execution.time_zone";

/// The settings whose names begin with `swath.`.
#[derive(Debug, Clone)]
pub(crate) struct Settings {
    /// Whether partial aggregates of files are cached and reused.
    pub(crate) reuse: bool,
    /// Whether file layouts, and columns that are read more than once, stay in memory.
    pub(crate) column_cache: bool,
    /// Whether operators spill without waiting for memory to run out.
    pub(crate) low_memory: bool,
    /// Whether the rows of a statement and their order are independent of the number of tasks, at
    /// some cost in speed.
    pub(crate) repeatable: bool,
    /// How long planning a statement may take.
    pub(crate) planning_limit: Option<Duration>,
    /// How many bytes a statement may read from files.
    pub(crate) max_scan_bytes: Option<u64>,
    /// The limit of the engine, which a session can lower but not raise.
    engine_scan_bytes: Option<u64>,
    /// The order of sort keys that specify none.
    pub(crate) default_order: DefaultOrder,
    /// Whether notes name the rules and the operators of each plan.
    pub(crate) trace: bool,
    /// See `swath_sql::duckdb_names`.
    pub(crate) duckdb_names: bool,
    /// Whether a transaction may change directories and Delta tables, which it cannot roll back.
    pub(crate) immediate_file_writes: bool,
    /// The size below which one task runs a statement whose row order is visible.
    pub(crate) single_task_bytes: usize,
    /// Divides the size thresholds of the optimizer.
    pub(crate) threshold_divisor: u32,
}

impl Default for Settings {
    fn default() -> Self {
        Settings {
            reuse: false,
            column_cache: true,
            low_memory: false,
            repeatable: false,
            planning_limit: None,
            max_scan_bytes: None,
            engine_scan_bytes: None,
            default_order: DefaultOrder::default(),
            trace: false,
            duckdb_names: false,
            immediate_file_writes: false,
            single_task_bytes: 32 << 20,
            threshold_divisor: 1,
        }
    }
}

impl Settings {
    /// The settings of a new session.
    pub(crate) fn new(engine: &Inner) -> Self {
        let (reuse, limit) = (engine.options.reuse, engine.options.max_scan_bytes);
        Settings {
            reuse,
            duckdb_names: engine.options.has_duckdb_names,
            max_scan_bytes: limit,
            engine_scan_bytes: limit,
            ..Settings::default()
        }
    }
}

/// The SET that resets a setting with this lower-case name. DataFusion resets only its own.
pub(crate) fn reset(name: &str, engine: &Inner) -> Option<SetVariable> {
    let entry = Settings::new(engine).entries().into_iter().find(|entry| entry.key == name)?;
    Some(SetVariable { variable: entry.key, value: entry.value? })
}

/// Parses a value of `swath.max_scan_bytes`. `None` is no limit.
pub(crate) fn parse_scan_limit(value: &str) -> Result<Option<u64>, Error> {
    match value.to_lowercase().as_str() {
        "off" | "none" => Ok(None),
        size => Ok(Some(parse_bytes(size)? as u64)),
    }
}

impl ConfigExtension for Settings {
    const PREFIX: &'static str = "swath";
}

impl ExtensionOptions for Settings {
    fn as_any(&self) -> &dyn Any {
        self
    }

    fn as_any_mut(&mut self) -> &mut dyn Any {
        self
    }

    fn cloned(&self) -> Box<dyn ExtensionOptions> {
        Box::new(self.clone())
    }

    fn set(&mut self, key: &str, value: &str) -> Result<()> {
        let fail = |error: Error| Err(DataFusionError::from(error));
        let switch = || {
            let invalid = || invalid_value(&format!("swath.{key}"), value, "on or off");
            parse_switch(value).ok_or_else(|| invalid().hint(format!("SET swath.{key} = on")))
        };
        match (key, value.to_lowercase().as_str()) {
            ("reuse", _) => self.reuse = switch()?,
            ("column_cache", _) => self.column_cache = switch()?,
            ("frugal", _) => self.low_memory = switch()?,
            ("repeatable", _) => self.repeatable = switch()?,
            ("trace", _) => self.trace = switch()?,
            ("duckdb_names", _) => self.duckdb_names = switch()?,
            ("immediate_file_writes", _) => self.immediate_file_writes = switch()?,
            ("planning_limit", "off" | "none") => self.planning_limit = None,
            ("planning_limit", text) => self.planning_limit = Some(parse_duration(text)?),
            ("max_scan_bytes", text) => {
                let limit = parse_scan_limit(text)?;
                self.max_scan_bytes = limit.into_iter().chain(self.engine_scan_bytes).min();
            }
            ("threshold_divisor", text) => match text.parse::<u32>() {
                Ok(divisor @ 1..) => self.threshold_divisor = divisor,
                _ => return fail(invalid_value(key, value, "a positive integer")),
            },
            ("single_task_bytes", "0") => self.single_task_bytes = 0,
            ("single_task_bytes", text) => self.single_task_bytes = parse_bytes(text)?,
            ("default_order", "asc" | "ascending") => self.default_order.is_descending = false,
            ("default_order", "desc" | "descending") => self.default_order.is_descending = true,
            ("default_order", _) => return fail(invalid_value(key, value, "asc or desc")),
            ("default_null_order", text) => match NullOrder::parse(text) {
                Some(nulls) => self.default_order.nulls = nulls,
                None => {
                    let valid = "nulls_first, nulls_last, postgres, sqlite or mysql";
                    return fail(invalid_value(key, value, valid));
                }
            },
            _ => {
                let names = Vec::from_iter(self.entries().into_iter().map(|entry| entry.key));
                let keys = names.iter().map(|name| name.trim_start_matches("swath."));
                let hint = match nearest(key, keys) {
                    Some(key) => format!("did you mean swath.{key}?"),
                    None => format!("valid settings: {}", names.join(", ")),
                };
                let error = Error::sql(format!("setting `swath.{key}` does not exist"));
                return fail(error.with_code(ErrorCode::UndefinedObject).hint(hint));
            }
        }
        Ok(())
    }

    fn entries(&self) -> Vec<ConfigEntry> {
        let switch = |is_on| if is_on { "on" } else { "off" }.to_string();
        let limit = |value: Option<String>| value.unwrap_or_else(|| switch(false));
        let direction = if self.default_order.is_descending { "desc" } else { "asc" };
        let values = [
            ("reuse", switch(self.reuse)),
            ("column_cache", switch(self.column_cache)),
            ("frugal", switch(self.low_memory)),
            ("repeatable", switch(self.repeatable)),
            ("planning_limit", limit(self.planning_limit.map(|t| format!("{}ms", t.as_millis())))),
            ("max_scan_bytes", limit(self.max_scan_bytes.map(|len| len.to_string()))),
            ("default_order", direction.to_string()),
            ("default_null_order", self.default_order.nulls.name().to_string()),
            ("trace", switch(self.trace)),
            ("duckdb_names", switch(self.duckdb_names)),
            ("immediate_file_writes", switch(self.immediate_file_writes)),
            ("single_task_bytes", self.single_task_bytes.to_string()),
            ("threshold_divisor", self.threshold_divisor.to_string()),
        ];
        let descriptions = [
            "Cache the partial aggregates of files, and read only new or changed files",
            "Keep file metadata, and columns that are read more than once, in memory",
            "Operators spill to disk from the start, instead of when memory runs out",
            "Make ties and row order independent of the thread count, at some cost in speed",
            "Maximum time for planning a statement",
            "Maximum number of bytes that a statement may read from files",
            "Direction of a sort key without ASC or DESC",
            "Place of NULLs in a sort key without NULLS FIRST or NULLS LAST",
            "Add notes that name the optimizer rules that changed a plan, and its operators",
            "Give DuckDB's names to new columns and tables, and its form to DESCRIBE and the metadata",
            "In a transaction, commit a write that has no rollback at once instead of refusing it",
            "Input size below which a statement whose row order is visible runs as one task",
            "For tests: divide the input sizes at which optimizer rules choose another plan",
        ];
        let entries = values.into_iter().zip(descriptions).map(|((name, value), description)| {
            ConfigEntry { key: format!("swath.{name}"), value: Some(value), description }
        });
        entries.collect()
    }
}

pub(crate) fn parse_switch(value: &str) -> Option<bool> {
    match value.to_lowercase().as_str() {
        "on" | "true" | "1" => Some(true),
        "off" | "false" | "0" => Some(false),
        _ => None,
    }
}

pub(crate) fn invalid_value(key: &str, value: &str, valid: &str) -> Error {
    Error::sql(format!("{key} must be {valid}, got {value}"))
        .with_code(ErrorCode::InvalidParameterValue)
}

/// Rejects the invalid values that DataFusion would accept: an unknown time zone, and too large a
/// value for a setting by which it sizes allocations up front, which could end the process.
pub(crate) fn check_value(name: &str, value: &str) -> Result<(), Error> {
    let most: u64 = match name {
        TIME_ZONE if canonical_name(value).parse::<Tz>().is_err() => {
            let valid = "a name such as 'Asia/Tokyo' or an offset such as '+09:00'";
            return Err(invalid_value("the time zone", value, valid));
        }
        "datafusion.execution.target_partitions" => 1 << 10,
        "datafusion.execution.batch_size" => 1 << 20,
        _ => return Ok(()),
    };
    match value.parse::<u64>() {
        Ok(size) if size > most => Err(Error::sql(format!("{name} must be at most {most}"))
            .with_code(ErrorCode::InvalidParameterValue)
            .hint(format!("SHOW {name} gives the current value"))),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use swath_testing::generated_docs::check_section;
    use swath_testing::generated_docs::table;

    use super::*;

    #[test]
    fn the_manual_lists_the_settings() {
        let rows = Settings::default().entries().into_iter().map(|entry| {
            [
                format!("`{}`", entry.key),
                entry.value.unwrap_or_default(),
                entry.description.to_string(),
            ]
        });
        check_section(
            "docs/reference/options.md",
            "settings",
            &table(["Setting", "Default", "Description"], rows),
        );
    }
}
