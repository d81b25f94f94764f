//! The `USING KEY` clause of a recursive CTE, which the parser appends to the column list.

use datafusion::sql::sqlparser::ast;
use swath_common::error::{Error, ErrorCode};
use swath_plan::using_key::ColumnRole;

use super::identifiers::{is_same_name, normalize};
use super::relation::Relation;
use super::set_operation::field_names;
use super::{Result, error_at};
use crate::parser::markers::using_key::{KEY, MAX, MIN, OTHER};

/// An item of the clause.
pub(super) type KeyItem = (ColumnRole, ast::Ident);

/// The name and column list of a CTE as they were written, and the items of its clause, if any.
pub(super) fn split_clause(alias: &ast::TableAlias) -> Result<(ast::TableAlias, Vec<KeyItem>)> {
    let mut written = ast::TableAlias { columns: Vec::new(), ..alias.clone() };
    let (mut columns, mut items) = (alias.columns.iter(), Vec::<KeyItem>::new());
    while let Some(column) = columns.next() {
        let role = match column.name.value.as_str() {
            KEY => ColumnRole::Key,
            MIN => ColumnRole::Min,
            MAX => ColumnRole::Max,
            OTHER => {
                let error = Error::unsupported(
                    "an item of USING KEY other than a column, min(column) or max(column)",
                );
                let hint = format!(
                    "compute the value in the query; recurring.{} has the current row of each key",
                    alias.name
                );
                return Err(error_at(error.hint(hint), &alias.name));
            }
            _ => {
                written.columns.push(column.clone());
                continue;
            }
        };
        items.extend(columns.next().map(|column| (role, column.name.clone())));
    }
    if !items.is_empty() && items.iter().all(|(role, _)| *role != ColumnRole::Key) {
        let error = Error::sql("USING KEY requires at least one key column");
        return Err(error_at(error.hint("example: USING KEY (id, min(cost))"), &alias.name));
    }
    Ok((written, items))
}

/// The column names that tell the operator about the clause.
pub(super) fn operator_names(items: &[KeyItem], anchor: &Relation) -> Result<Vec<String>> {
    let names = field_names(&anchor.plan);
    let mut marked = names.clone();
    for (role, ident) in items {
        let name = normalize(ident);
        let exact = names.iter().position(|column_name| *column_name == name);
        let Some(at) =
            exact.or_else(|| names.iter().position(|column_name| is_same_name(column_name, &name)))
        else {
            let error = Error::sql(format!("column `{name}` in USING KEY does not exist"))
                .with_code(ErrorCode::UndefinedColumn)
                .hint(format!("the columns are {}", names.join(", ")));
            return Err(error_at(error, ident));
        };
        // The operator compares stored values, not the positions of labels.
        if *role != ColumnRole::Key && anchor.columns[at].logical_type.is_some() {
            let error = Error::unsupported(format!("the type of `{name}` in this USING KEY item"));
            return Err(error_at(error.hint("convert the column to a number or a string"), ident));
        }
        let column_name = role.column_name(&names[at]);
        if marked[at] != names[at] && marked[at] != column_name {
            let error = Error::sql(format!("column `{name}` has conflicting uses in USING KEY"));
            return Err(error_at(error, ident));
        }
        marked[at] = column_name;
    }
    Ok(marked)
}

/// Rejects the clause of a CTE that does not refer to itself.
pub(super) fn check_absent(items: &[KeyItem]) -> Result<()> {
    let Some((_, first)) = items.first() else { return Ok(()) };
    let error = Error::sql("USING KEY requires WITH RECURSIVE and a UNION that reads the CTE")
        .hint("to keep one row for each key without recursion, use SELECT DISTINCT ON (key)");
    Err(error_at(error, first))
}
