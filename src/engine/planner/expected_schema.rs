//! The check of a result against the schema that its statement was described with.

use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, Field, Schema};
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_expr::expressions::{CastExpr, Column};
use datafusion::physical_plan::projection::ProjectionExec;
use swath_common::error::{Error, ErrorCode, Result};
use swath_common::sql_type::sql_type_name;

use super::Planned;

/// Gives a result the expected schema. Only the layout of values is ever converted.
pub(crate) fn conform_result(planned: Planned, expected: &Schema) -> Result<Planned> {
    let changed = |what: String| {
        Error::data(format!("the result does not have the expected schema: {what}"))
            .with_code(ErrorCode::SchemaChanged)
            .hint("describe the statement again, or fix the types of its columns with CAST")
    };
    let names = |schema: &Schema| -> Vec<String> {
        schema.fields().iter().map(|field| field.name().clone()).collect()
    };
    let (found, wanted) = (names(&planned.schema), names(expected));
    if found != wanted {
        let (found, wanted) = (found.join(", "), wanted.join(", "));
        return Err(changed(format!("its columns are ({found}), not ({wanted})")));
    }
    let mut fields: Vec<Field> = Vec::new();
    for (found, wanted) in planned.schema.fields().iter().zip(expected.fields()) {
        let (name, from, to) = (found.name(), found.data_type(), wanted.data_type());
        if !to.is_null() && !converts_exactly(from, to) {
            let (from, to) = match (sql_type_name(from), sql_type_name(to)) {
                (a, b) if a == b => (from.to_string(), to.to_string()),
                names => names,
            };
            return Err(changed(format!("column `{name}` is {from}, not {to}")));
        }
        let data_type = if to.is_null() { from } else { to };
        fields.push(wanted.as_ref().clone().with_data_type(data_type.clone()));
    }
    let Some(input) = planned.plan.clone() else { return Ok(planned) };
    let mut columns: Vec<(Arc<dyn PhysicalExpr>, String)> = Vec::new();
    let mut has_casts = false;
    for (idx, (from, to)) in input.schema().fields().iter().zip(&fields).enumerate() {
        let mut column: Arc<dyn PhysicalExpr> = Arc::new(Column::new(from.name(), idx));
        if from.data_type() != to.data_type() {
            column = Arc::new(CastExpr::new(column, to.data_type().clone(), None));
            has_casts = true;
        }
        columns.push((column, from.name().clone()));
    }
    let mut plan = input;
    if has_casts {
        plan = Arc::new(ProjectionExec::try_new(columns, plan)?);
    }
    Ok(Planned { schema: Arc::new(Schema::new(fields)), plan: Some(plan), ..planned })
}

/// Whether two types are the same in SQL and hold the same values, or the first holds only NULL.
fn converts_exactly(from: &DataType, to: &DataType) -> bool {
    use DataType::{Dictionary, LargeList, List, Null, Struct};
    match (from, to) {
        (Null, _) => true,
        (Dictionary(_, values), _) if from != to => converts_exactly(values, to),
        (_, Dictionary(_, values)) if from != to => converts_exactly(from, values),
        (List(from) | LargeList(from), List(to) | LargeList(to)) => {
            converts_exactly(from.data_type(), to.data_type())
        }
        (Struct(from), Struct(to)) => {
            from.len() == to.len()
                && from.iter().zip(to.iter()).all(|(from, to)| {
                    from.name() == to.name() && converts_exactly(from.data_type(), to.data_type())
                })
        }
        _ => from == to || from.is_string() && to.is_string() || from.is_binary() && to.is_binary(),
    }
}
