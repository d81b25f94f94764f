//! USE, and SET, RESET and SHOW of the settings that have standard names, such as `threads`.
//!
//! One that stands for a DataFusion setting has the restrictions of that setting.

use std::num::NonZeroUsize;

use datafusion::arrow::array::timezone::Tz;
use datafusion::logical_expr::{LogicalPlan, SetVariable, Statement as LogicalStatement};
use datafusion::sql::parser::{ResetStatement, Statement as DfStatement};
use datafusion::sql::sqlparser::ast::{
    ContextModifier, Expr, ObjectName, Set, Statement as SqlStatement, Use,
};
use datafusion::sql::sqlparser::tokenizer::Token;

use crate::common::error::Result;
use crate::common::time_zone::UTC;
use crate::common::units::{format_bytes, parse_bytes};
use crate::common::zone::canonical_name;
use crate::engine::executor::Executor;
use crate::engine::names::{DEFAULT_SCHEMA, undefined_schema};
use crate::engine::planner::Planned;
use crate::engine::session_catalog::SessionCatalog;
use crate::engine::session_runtime::SessionRuntime;
use crate::engine::settings::{check_size, invalid_value, parse_switch};
use crate::engine::stored::quote_name;
use crate::sql::binder::identifiers::{name_parts, sql_of, written_name};
use crate::sql::parser::parse_with;

const TARGET_PARTITIONS: &str = "datafusion.execution.target_partitions";
pub(super) const TIME_ZONE: &str = "datafusion.execution.time_zone";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::engine) enum StandardSetting {
    MemoryLimit,
    PreserveInsertionOrder,
    SearchPath,
    Threads,
    TimeZone,
}

impl StandardSetting {
    pub(in crate::engine) const ALL: [(&'static str, Self); 5] = [
        ("memory_limit", Self::MemoryLimit),
        ("preserve_insertion_order", Self::PreserveInsertionOrder),
        ("search_path", Self::SearchPath),
        ("threads", Self::Threads),
        ("TimeZone", Self::TimeZone),
    ];

    pub(in crate::engine) fn named(name: &str) -> Option<Self> {
        Some(match name.to_lowercase().as_str() {
            "memory_limit" | "max_memory" => Self::MemoryLimit,
            "preserve_insertion_order" => Self::PreserveInsertionOrder,
            "search_path" => Self::SearchPath,
            "threads" | "worker_threads" => Self::Threads,
            "timezone" | "time.zone" => Self::TimeZone,
            _ => return None,
        })
    }
}

/// The standard setting that a statement changes, and its new value or `None` for the default.
pub(super) fn changed_setting(
    statement: &DfStatement,
) -> Option<(StandardSetting, Option<String>)> {
    if let DfStatement::Reset(ResetStatement::Variable(name)) = statement {
        return Some((StandardSetting::named(&written_name(name))?, None));
    }
    let (setting, values) = match sql_of(statement)? {
        SqlStatement::Use(Use::Object(name) | Use::Schema(name) | Use::Database(name)) => {
            return Some((StandardSetting::SearchPath, Some(name.to_string())));
        }
        SqlStatement::Set(Set::SetTimeZone { local: false, value }) => {
            (StandardSetting::TimeZone, std::slice::from_ref(value))
        }
        SqlStatement::Set(Set::SingleAssignment {
            scope: None | Some(ContextModifier::Session),
            hivevar: false,
            variable,
            values,
        }) => (StandardSetting::named(&written_name(variable))?, &values[..]),
        _ => return None,
    };
    let is_word = |wanted: &str| {
        matches!(values, [Expr::Identifier(word)]
            if word.quote_style.is_none() && word.value.eq_ignore_ascii_case(wanted))
    };
    if is_word("default") || setting == StandardSetting::TimeZone && is_word("local") {
        return Some((setting, None));
    }
    let is_assignment =
        matches!(sql_of(statement)?, SqlStatement::Set(Set::SingleAssignment { scope: None, .. }));
    if setting == StandardSetting::TimeZone && is_assignment {
        // DataFusion knows this form, in which the value may be a parameter or a variable.
        return None;
    }
    let strings = values.iter().map(|value| match value {
        Expr::Identifier(word) if setting != StandardSetting::SearchPath => word.value.clone(),
        Expr::Value(literal) => {
            literal.value.clone().into_string().unwrap_or_else(|| value.to_string())
        }
        other => other.to_string(),
    });
    Some((setting, Some(strings.collect::<Vec<_>>().join(","))))
}

pub(super) async fn change_setting(
    catalog: &SessionCatalog,
    executor: &Executor,
    setting: StandardSetting,
    value: Option<&str>,
) -> Result<Planned> {
    match setting {
        StandardSetting::MemoryLimit => {
            executor
                .runtime
                .set_memory_limit(value.map(parse_bytes).transpose()?, || executor.commit())?;
        }
        StandardSetting::PreserveInsertionOrder => {
            let value = value.unwrap_or("true");
            let invalid = || invalid_value("preserve_insertion_order", value, "true or false");
            let is_on = parse_switch(value).ok_or_else(invalid)?;
            executor.commit()?;
            executor.runtime.set_preserves_insertion_order(is_on);
        }
        StandardSetting::SearchPath => {
            let path = parse_search_path(catalog, value.unwrap_or_default())?;
            executor.commit()?;
            catalog.set_search_path(path);
        }
        StandardSetting::Threads => {
            let count =
                value.map_or_else(|| executor.runtime.thread_count().to_string(), String::from);
            if count.parse::<NonZeroUsize>().is_err() {
                return Err(invalid_value("threads", &count, "a positive integer"));
            }
            set_option(executor, TARGET_PARTITIONS, &count).await?;
        }
        StandardSetting::TimeZone => {
            let zone = value.map_or(UTC, canonical_name);
            if zone.parse::<Tz>().is_err() {
                let valid = "a name such as 'Asia/Tokyo' or an offset such as '+09:00'";
                return Err(invalid_value("the time zone", zone, valid));
            }
            set_option(executor, TIME_ZONE, zone).await?;
        }
    }
    Ok(Planned::done())
}

async fn set_option(executor: &Executor, name: &str, value: &str) -> Result<()> {
    executor.runtime.check_setting_access(name)?;
    check_size(name, value)?;
    let set = SetVariable { variable: name.to_string(), value: value.to_string() };
    let plan = LogicalPlan::Statement(LogicalStatement::SetVariable(set));
    executor.commit()?;
    drop(executor.runtime.context().execute_logical_plan(plan).await?);
    Ok(())
}

fn parse_search_path(catalog: &SessionCatalog, text: &str) -> Result<Vec<String>> {
    if text.trim().is_empty() {
        return Ok(Vec::new());
    }
    let names: Vec<ObjectName> = parse_with(text, |parser| {
        let names = parser.parse_comma_separated(|parser| parser.parse_object_name(false))?;
        parser.expect_token(&Token::EOF).map(|_| names)
    })?;
    let mut path = Vec::new();
    for name in names.iter().map(name_parts) {
        let schema = catalog.find_schema(&name).filter(|it| catalog.schema_provider(it).is_some());
        let schema = schema.ok_or_else(|| undefined_schema(&name))?;
        if !path.contains(&schema) {
            path.push(schema);
        }
    }
    Ok(if path == [DEFAULT_SCHEMA] { Vec::new() } else { path })
}

/// The value of a setting in a form that SET accepts.
pub(in crate::engine) fn standard_setting(
    catalog: &SessionCatalog,
    runtime: &SessionRuntime,
    setting: StandardSetting,
) -> String {
    match setting {
        StandardSetting::MemoryLimit => format_bytes(runtime.memory_limit_bytes() as u64),
        StandardSetting::PreserveInsertionOrder => runtime.preserves_insertion_order().to_string(),
        StandardSetting::SearchPath => {
            let path = catalog.search_path().into_iter();
            let names = path.map(|it| if it == DEFAULT_SCHEMA { it } else { quote_name(&it) });
            names.collect::<Vec<_>>().join(",")
        }
        StandardSetting::Threads => {
            catalog.context().copied_config().target_partitions().to_string()
        }
        StandardSetting::TimeZone => {
            let zone = catalog.time_zone();
            if zone == UTC { "UTC".to_string() } else { zone }
        }
    }
}
