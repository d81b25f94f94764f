//! USE, and SET and RESET of the settings that have standard names, such as `threads`.
//!
//! One that stands for a DataFusion setting has the restrictions of that setting.

use std::num::NonZeroUsize;
use std::path::Path;

use datafusion::logical_expr::{LogicalPlan, SetVariable, Statement as LogicalStatement};
use swath_common::error::Result;
use swath_common::time_zone::UTC;
use swath_common::units::parse_bytes;
use swath_common::zone::canonical_name;
use swath_dataset::listing;
use swath_sql::binder::identifiers::name_parts;
use swath_sql::statement::setting::{StandardSetting, parse_schema_names};
use swath_sql::statement::transaction::IsolationLevel;

use crate::catalog::names::{DEFAULT_SCHEMA, undefined_schema};
use crate::catalog::session_catalog::SessionCatalog;
use crate::catalog::transaction::Modes;
use crate::planner::Planned;
use crate::runtime::executor::Executor;
use crate::runtime::settings::{TIME_ZONE, check_value, invalid_value, parse_switch};

const TARGET_PARTITIONS: &str = "datafusion.execution.target_partitions";

pub(super) async fn change_setting(
    catalog: &SessionCatalog,
    executor: &Executor,
    setting: StandardSetting,
    value: Option<&str>,
) -> Result<Planned> {
    match setting {
        StandardSetting::DefaultTransactionIsolation => {
            let level = parse_level("default_transaction_isolation", value)?;
            executor.commit()?;
            *catalog.default_level.lock() = level.unwrap_or_default();
        }
        StandardSetting::TransactionIsolation => {
            let level = parse_level("transaction_isolation", value)?;
            let level = level.unwrap_or_else(|| *catalog.default_level.lock());
            executor.commit()?;
            catalog.set_modes(Modes { level, ..catalog.modes()? })?;
        }
        StandardSetting::FileSearchPath => {
            executor.commit()?;
            *executor.runtime.file_search_path.lock() = value.unwrap_or_default().to_string();
        }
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
        StandardSetting::Schema | StandardSetting::SearchPath => {
            let path = parse_search_path(catalog, value.unwrap_or_default())?;
            executor.commit()?;
            catalog.set_search_path(path);
        }
        StandardSetting::TempDirectory => {
            if value == Some("") {
                return Err(invalid_value("temp_directory", "", "the path of a directory"));
            }
            let path = value.map(|it| listing::resolve(it, &executor.storage)).transpose()?;
            executor
                .runtime
                .set_temp_directory(path.as_deref().map(Path::new), || executor.commit())?;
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
            set_option(executor, TIME_ZONE, value.map_or(UTC, canonical_name)).await?;
        }
    }
    Ok(Planned::done())
}

async fn set_option(executor: &Executor, name: &str, value: &str) -> Result<()> {
    executor.runtime.check_setting_access(name)?;
    check_value(name, value)?;
    let set = SetVariable { variable: name.to_string(), value: value.to_string() };
    let plan = LogicalPlan::Statement(LogicalStatement::SetVariable(set));
    executor.commit()?;
    drop(executor.runtime.context().execute_logical_plan(plan).await?);
    Ok(())
}

fn parse_level(name: &str, value: Option<&str>) -> Result<Option<IsolationLevel>> {
    let expected = "'read committed', 'repeatable read' or 'serializable'";
    let parse =
        |value| IsolationLevel::named(value).ok_or_else(|| invalid_value(name, value, expected));
    value.map(parse).transpose()
}

fn parse_search_path(catalog: &SessionCatalog, text: &str) -> Result<Vec<String>> {
    let names = parse_schema_names(text)?;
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
