//! The session settings that start with `swath.`, such as `SET swath.reuse = on`.

use std::any::Any;
use std::time::Duration;

use datafusion::arrow::array::timezone::Tz;
use datafusion::common::config::{ConfigEntry, ConfigExtension, ExtensionOptions};
use datafusion::error::Result;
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
    /// The work up to which a plan is [small](swath_optimizer::small_plan).
    pub(crate) small_plan_bytes: usize,
    /// Whether optimized plans are reused.
    pub(crate) plan_cache: bool,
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
            small_plan_bytes: 64 << 20,
            plan_cache: true,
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
        let Some(setting) = DECLARED.iter().find(|it| it.name == key) else {
            return Err(undefined_setting(key).into());
        };
        Ok((setting.set)(self, Given { key, text: &value.to_lowercase() })?)
    }

    fn entries(&self) -> Vec<ConfigEntry> {
        let entries = DECLARED.iter().map(|setting| ConfigEntry {
            key: format!("swath.{}", setting.name),
            value: Some((setting.show)(self)),
            description: setting.description,
        });
        entries.collect()
    }
}

/// A setting as SET and SHOW know it.
struct Declaration {
    /// Without `swath.`.
    name: &'static str,
    description: &'static str,
    show: fn(&Settings) -> String,
    set: fn(&mut Settings, Given<'_>) -> Result<(), Error>,
}

/// The value in a SET, in lower case.
#[derive(Clone, Copy)]
struct Given<'a> {
    key: &'a str,
    text: &'a str,
}

impl Given<'_> {
    fn invalid(self, valid: &str) -> Error {
        invalid_value(self.key, self.text, valid)
    }

    fn to_size(self) -> Result<usize, Error> {
        if self.text == "0" { Ok(0) } else { parse_bytes(self.text) }
    }

    fn to_switch(self) -> Result<bool, Error> {
        parse_switch(self.text).ok_or_else(|| {
            let name = format!("swath.{}", self.key);
            invalid_value(&name, self.text, "on or off").hint(format!("SET {name} = on"))
        })
    }
}

/// Declares a setting that is on or off.
macro_rules! switch {
    ($name:literal, $field:ident, $description:literal) => {
        Declaration {
            name: $name,
            description: $description,
            show: |settings| if settings.$field { "on" } else { "off" }.to_string(),
            set: |settings, given| {
                settings.$field = given.to_switch()?;
                Ok(())
            },
        }
    };
}

/// Declares a setting that is a number of bytes.
macro_rules! size {
    ($name:literal, $field:ident, $description:literal) => {
        Declaration {
            name: $name,
            description: $description,
            show: |settings| settings.$field.to_string(),
            set: |settings, given| {
                settings.$field = given.to_size()?;
                Ok(())
            },
        }
    };
}

const DECLARED: &[Declaration] = &[
    switch!(
        "reuse",
        reuse,
        "Cache the partial aggregates of files, and read only new or changed files"
    ),
    switch!(
        "column_cache",
        column_cache,
        "Keep file metadata, and columns that are read more than once, in memory"
    ),
    switch!(
        "frugal",
        low_memory,
        "Operators spill to disk from the start, instead of when memory runs out"
    ),
    switch!(
        "repeatable",
        repeatable,
        "Make ties and row order independent of the thread count, at some cost in speed"
    ),
    Declaration {
        name: "planning_limit",
        description: "Maximum time for planning a statement",
        show: |settings| match settings.planning_limit {
            Some(limit) => format!("{}ms", limit.as_millis()),
            None => "off".to_string(),
        },
        set: |settings, given| {
            settings.planning_limit = match given.text {
                "off" | "none" => None,
                text => Some(parse_duration(text)?),
            };
            Ok(())
        },
    },
    Declaration {
        name: "max_scan_bytes",
        description: "Maximum number of bytes that a statement may read from files",
        show: |settings| settings.max_scan_bytes.map_or("off".to_string(), |len| len.to_string()),
        set: |settings, given| {
            let limit = parse_scan_limit(given.text)?;
            settings.max_scan_bytes = limit.into_iter().chain(settings.engine_scan_bytes).min();
            Ok(())
        },
    },
    Declaration {
        name: "default_order",
        description: "Direction of a sort key without ASC or DESC",
        show: |settings| {
            if settings.default_order.is_descending { "desc" } else { "asc" }.to_string()
        },
        set: |settings, given| {
            settings.default_order.is_descending = match given.text {
                "asc" | "ascending" => false,
                "desc" | "descending" => true,
                _ => return Err(given.invalid("asc or desc")),
            };
            Ok(())
        },
    },
    Declaration {
        name: "default_null_order",
        description: "Place of NULLs in a sort key without NULLS FIRST or NULLS LAST",
        show: |settings| settings.default_order.nulls.name().to_string(),
        set: |settings, given| {
            let invalid = || given.invalid("nulls_first, nulls_last, postgres, sqlite or mysql");
            settings.default_order.nulls = NullOrder::parse(given.text).ok_or_else(invalid)?;
            Ok(())
        },
    },
    switch!(
        "trace",
        trace,
        "Add notes that name the optimizer rules that changed a plan, and its operators"
    ),
    switch!(
        "duckdb_names",
        duckdb_names,
        "Give DuckDB's names to new columns and tables, and its form to DESCRIBE and the metadata"
    ),
    switch!(
        "immediate_file_writes",
        immediate_file_writes,
        "In a transaction, commit a write that has no rollback at once instead of refusing it"
    ),
    size!(
        "single_task_bytes",
        single_task_bytes,
        "Input size below which a statement whose row order is visible runs as one task"
    ),
    size!(
        "small_plan_bytes",
        small_plan_bytes,
        "Work up to which a plan over tables in memory runs as one task, on the calling thread"
    ),
    switch!(
        "plan_cache",
        plan_cache,
        "Reuse the optimized plans of statements over tables in memory"
    ),
    Declaration {
        name: "threshold_divisor",
        description: "For tests: divide the input sizes at which optimizer rules choose another plan",
        show: |settings| settings.threshold_divisor.to_string(),
        set: |settings, given| {
            let divisor = given.text.parse().ok().filter(|divisor| *divisor > 0);
            settings.threshold_divisor =
                divisor.ok_or_else(|| given.invalid("a positive integer"))?;
            Ok(())
        },
    },
];

fn undefined_setting(key: &str) -> Error {
    let names = DECLARED.iter().map(|setting| setting.name);
    let hint = match nearest(key, names.clone()) {
        Some(name) => format!("did you mean swath.{name}?"),
        None => format!(
            "valid settings: {}",
            Vec::from_iter(names.map(|it| format!("swath.{it}"))).join(", ")
        ),
    };
    let error = Error::sql(format!("setting `swath.{key}` does not exist"));
    error.with_code(ErrorCode::UndefinedObject).hint(hint)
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
