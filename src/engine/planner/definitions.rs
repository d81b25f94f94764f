//! Tables, views and settings as the SQL that defines them.

use swath_common::error::Result;
use swath_common::logical_type::LogicalType;
use swath_common::units::format_bytes;
use swath_sql::ast::build;
use swath_sql::parser;
use swath_sql::parser::markers::as_written;
use swath_sql::statement::setting::StandardSetting;
use swath_sql::statement::table_names::quote_name;
use swath_sql::types::type_names::UTC;

use crate::catalog::memory_tables::table_declarations;
use crate::catalog::names::DEFAULT_SCHEMA;
use crate::catalog::session_catalog::SessionCatalog;
use crate::catalog::temporary_tables::HIDING_SCHEMA;
use crate::runtime::session_runtime::SessionRuntime;

/// The statement that creates a view or a table like the one with this lower-case name.
pub(crate) async fn create_statement(
    catalog: &SessionCatalog,
    key: &str,
) -> Result<Option<String>> {
    if let Some(definition) = catalog.stored_definition(key)? {
        return Ok(Some(definition));
    }
    let quoted = |name: &str| match parser::is_plain_name(name) {
        true => name.to_string(),
        false => build::name(name).to_string(),
    };
    if let Some(view) = catalog.find_view(key) {
        let printed = || format!("CREATE VIEW {} AS {}", quoted(key), view.query);
        return Ok(Some(view.source.clone().unwrap_or_else(printed)));
    }
    let Some(table) = catalog.relation_names().into_iter().find(|table| table.key() == key) else {
        return Ok(None);
    };
    let declared = table_declarations(catalog, &table.reference()).await?;
    let rows = catalog.context().table_provider(table.reference()).await?;
    let (schema, types) = (rows.schema(), catalog.default_schema().logical_types.get(&rows));
    let columns = schema.fields().iter().enumerate().map(|(idx, it)| {
        let logical = types.get(idx).and_then(Option::as_ref);
        format!("{} {}", quoted(it.name()), LogicalType::column_type_name(logical, it.data_type()))
    });
    let name = match table.schema.as_str() {
        DEFAULT_SCHEMA | HIDING_SCHEMA => quoted(&table.name),
        other => format!("{}.{}", quoted(other), quoted(&table.name)),
    };
    let items = as_written(&declared.format_items(columns.collect(), &schema).join(", "));
    Ok(Some(format!("CREATE TABLE {name} ({items}){}", declared.format_options())))
}

/// The value of a setting in a form that SET accepts.
pub(crate) fn standard_setting(
    catalog: &SessionCatalog,
    runtime: &SessionRuntime,
    setting: StandardSetting,
) -> String {
    match setting {
        StandardSetting::DefaultTransactionIsolation => catalog.default_level.lock().to_string(),
        StandardSetting::TransactionIsolation => {
            catalog.isolation_level().unwrap_or_else(|| *catalog.default_level.lock()).to_string()
        }
        StandardSetting::FileSearchPath => runtime.file_search_path.lock().clone(),
        StandardSetting::MemoryLimit => format_bytes(runtime.memory_limit_bytes() as u64),
        StandardSetting::PreserveInsertionOrder => runtime.preserves_insertion_order().to_string(),
        StandardSetting::Schema => catalog.current_schema(),
        StandardSetting::SearchPath => {
            let path = catalog.search_path().into_iter();
            let names = path.map(|it| if it == DEFAULT_SCHEMA { it } else { quote_name(&it) });
            names.collect::<Vec<_>>().join(",")
        }
        // The clients of a server must not learn its paths.
        StandardSetting::TempDirectory if runtime.options().is_restricted => String::new(),
        StandardSetting::TempDirectory => runtime.temp_directory().display().to_string(),
        StandardSetting::Threads => {
            catalog.context().copied_config().target_partitions().to_string()
        }
        StandardSetting::TimeZone => {
            let zone = catalog.time_zone();
            if zone == UTC { "UTC".to_string() } else { zone }
        }
    }
}
