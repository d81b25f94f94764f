//! ALTER TABLE on a Delta table: its columns and CHECK constraints. No data file is rewritten.

use datafusion::arrow::datatypes::{Field, Schema};
use datafusion::sql::parser::Statement as DfStatement;
use datafusion::sql::sqlparser::ast::{
    AlterTableOperation, CheckConstraint, ColumnDef, ColumnOption, Expr, Statement, TableConstraint,
};

use super::checks::{logical_schema, to_portable};
use super::delta::open_table;
use super::{blocking, location_of, query_value, resolve_location};
use crate::common::error::{Error, ErrorCode, Result};
use crate::engine::planner::{Planner, Request};
use crate::output::delta::storable_schema;
use crate::sql::ast::build;
use crate::sql::binder::identifiers::{sql_of, view_key};
use crate::sql::types::type_names::parse_type;
use crate::storage::delta::write::{Alteration, DeltaTable};

/// Runs a statement if it is an ALTER TABLE of a Delta table, and returns whether it is.
pub(in crate::engine::statements) async fn alter_delta_table(
    planner: &Planner<'_>,
    request: Request<'_>,
) -> Result<bool> {
    let DfStatement::Statement(sql) = &request.statement.parsed else { return Ok(false) };
    let Statement::AlterTable(alter) = sql.as_ref() else { return Ok(false) };
    // This renames the view, and not the table that it stands for.
    if matches!(alter.operations[..], [AlterTableOperation::RenameTable { .. }])
        && planner.catalog.is_view(&view_key(&alter.name))
    {
        return Ok(false);
    }
    let Some(location) = location_of(planner, &alter.name) else { return Ok(false) };
    let path = resolve_location(&planner.executor, &location)?;
    let Some(table) = open_table(planner, &path).await? else { return Ok(false) };
    if alter.location.is_some() || alter.on_cluster.is_some() {
        return Err(Error::unsupported("SET LOCATION or ON CLUSTER").hint("remove it"));
    }
    let mut alteration = table.alter()?;
    if let [AlterTableOperation::AddConstraint { constraint, not_valid: false }] =
        &alter.operations[..]
        && let TableConstraint::Check(CheckConstraint { name: Some(name), expr, enforced }) =
            constraint
        && *enforced != Some(false)
    {
        let condition = to_portable(expr, logical_schema(&table)?.as_ref())?;
        alteration.add_constraint(&name.value, condition.to_string())?;
        validate_rows(planner, &table, &condition, request).await?;
    } else {
        // Replaces named types, and notes length limits.
        let mut expanded = request.statement.parsed.clone();
        planner.resolver().expand(&mut expanded, &planner.executor.notes)?;
        let Some(Statement::AlterTable(alter)) = sql_of(&expanded) else { return Ok(false) };
        alter.operations.iter().try_for_each(|it| apply(planner, &mut alteration, it))?;
    }
    blocking(planner, move |it| alteration.commit(&it.cancellation.gate, &it.notes)).await?;
    Ok(true)
}

fn apply(
    planner: &Planner<'_>,
    alteration: &mut Alteration,
    operation: &AlterTableOperation,
) -> Result<()> {
    match operation {
        AlterTableOperation::AddColumn {
            if_not_exists, column_def, column_position: None, ..
        } => {
            if *if_not_exists && alteration.find_column(&column_def.name.value).is_some() {
                return Ok(());
            }
            alteration.add_column(&plan_column(planner, column_def)?)
        }
        AlterTableOperation::RenameColumn { old_column_name, new_column_name } => {
            alteration.rename_column(&old_column_name.value, &new_column_name.value)
        }
        AlterTableOperation::DropColumn { column_names, if_exists, .. } => {
            column_names.iter().try_for_each(|name| match alteration.find_column(&name.value) {
                None if *if_exists => Ok(()),
                _ => alteration.drop_column(&name.value),
            })
        }
        AlterTableOperation::DropConstraint { if_exists, name, .. } => {
            alteration.drop_constraint(&name.value, *if_exists)
        }
        other => Err(Error::unsupported(format!("`{other}` on a Delta table"))
            .hint("use ADD, RENAME or DROP COLUMN, DROP CONSTRAINT, or SET or UNSET TBLPROPERTIES")
            .hint("ADD CONSTRAINT name CHECK (...) needs a name and a statement of its own")),
    }
}

fn plan_column(planner: &Planner<'_>, column: &ColumnDef) -> Result<Field> {
    if let Some(option) = column.options.iter().find(|it| it.option != ColumnOption::Null) {
        return Err(Error::unsupported(format!("`{option}` on a new column of a Delta table"))
            .hint(
                "add the column without it; then use UPDATE and ADD CONSTRAINT name CHECK (...)",
            ));
    }
    let name = column.data_type.to_string();
    let data_type = parse_type(&name, &planner.catalog.context().state()).ok_or_else(|| {
        Error::sql(format!("type `{name}` does not exist")).with_code(ErrorCode::UndefinedObject)
    })?;
    let schema = Schema::new(vec![Field::new(&column.name.value, data_type, true)]);
    Ok(storable_schema(&schema)?.field(0).clone())
}

/// Reads the latest version. If that is no longer the one of `table`, the commit is a conflict.
async fn validate_rows(
    planner: &Planner<'_>,
    table: &DeltaTable,
    condition: &Expr,
    request: Request<'_>,
) -> Result<()> {
    let args = vec![build::argument(build::text(table.location()))];
    let rows = build::table(build::object_name("delta_scan"), Some(args), None);
    let mut select = build::select([build::item(build::count_star(), build::name("rows"))], [rows]);
    select.selection = Some(Expr::IsNotTrue(Box::new(build::nested(condition.clone()))));
    let count = query_value(planner, select, request).await?.unwrap_or_default();
    if count == "0" {
        return Ok(());
    }
    Err(Error::data(format!(
        "CHECK ({condition}) is false or NULL for {count} of the existing rows"
    ))
    .with_code(ErrorCode::CheckViolation)
    .hint(format!("to find them: WHERE ({condition}) IS NOT TRUE")))
}
