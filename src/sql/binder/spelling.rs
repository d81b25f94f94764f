//! One spelling for columns that the tables of a statement write in different cases, such as `Id`
//! and `id`. It decides the names of result columns. Datasets get theirs when they are opened.

use std::collections::{BTreeMap, HashMap, HashSet};

use datafusion::logical_expr::LogicalPlan;
use datafusion::sql::sqlparser::ast::{self, Ident};

use super::set_operation::cast_and_rename;
use super::{Environment, Result};
use crate::ast::visit::has;
use crate::statement::Statement;

/// The columns that take another spelling: the lower-case one if a table has it, or else the first.
/// There are none if the statement tells them apart with quotes.
pub(super) fn common_spellings(
    statement: &Statement,
    environment: Environment<'_>,
) -> HashMap<String, String> {
    let tables: BTreeMap<_, _> = environment
        .tables
        .values()
        .flatten()
        .filter(|table| !environment.virtual_columns.contains_key(table.name.table()))
        .map(|table| (&table.name, table.provider.schema()))
        .collect();
    if tables.len() < 2 {
        return HashMap::new();
    }
    let names = || tables.values().flat_map(|schema| schema.fields()).map(|field| field.name());
    let mut common = HashMap::new();
    for name in names().filter(|name| name.to_lowercase() == **name).chain(names()) {
        common.entry(name.to_lowercase()).or_insert(name);
    }
    let changed: HashMap<String, String> = names()
        .map(|name| (name.clone(), common[&name.to_lowercase()].clone()))
        .filter(|(old, new)| old != new)
        .collect();
    let is_quoted = |name: &Ident| name.quote_style.is_some() && changed.contains_key(&name.value);
    let tells_apart = |expr: &ast::Expr| match expr {
        ast::Expr::Identifier(name) => is_quoted(name),
        ast::Expr::CompoundIdentifier(parts) => parts.iter().any(is_quoted),
        _ => false,
    };
    if changed.is_empty() || has(statement, tells_apart) { HashMap::new() } else { changed }
}

/// Applies the spellings to a scan, unless two of its columns would get one name.
pub(super) fn respell(
    scan: LogicalPlan,
    spellings: &HashMap<String, String>,
) -> Result<LogicalPlan> {
    if spellings.is_empty() {
        return Ok(scan);
    }
    let names: Vec<String> = scan
        .schema()
        .fields()
        .iter()
        .map(|field| spellings.get(field.name()).unwrap_or(field.name()).clone())
        .collect();
    let are_distinct = names.iter().collect::<HashSet<_>>().len() == names.len();
    if are_distinct { cast_and_rename(scan, &[], &names) } else { Ok(scan) }
}
