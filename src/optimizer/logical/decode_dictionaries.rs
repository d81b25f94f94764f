//! Dictionary decoding: the categorical columns of files have the type of their values within a
//! plan, and become dictionaries again in its result.
//!
//! ```text
//! Aggregate: sum(n) by k              Project: CAST(k AS Dictionary), sum(n)
//! └─ Scan: k Dictionary, n     ->     └─ Aggregate: sum(n) by k
//!                                        └─ Scan: k Utf8View, n
//! ```
//!
//! Our operators and statistics know only the types of values, and get the codes of a scan through
//! [`swath_common::values::dictionary_codes`]. The pass decodes all dictionaries of a plan or none,
//! so the new type of an expression follows from its old one.

use std::collections::HashMap;
use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, FieldRef};
use datafusion::catalog::TableProvider;
use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::common::{DFSchema, Result};
use datafusion::datasource::{provider_as_source, source_as_provider};
use datafusion::logical_expr::{
    Expr, ExprSchemable, LogicalPlan, TableScanBuilder, TableSource, Union,
};
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_expr::expressions::{Column, cast};
use datafusion::physical_expr::projection::ProjectionExpr;
use datafusion::physical_plan::empty::EmptyExec;
use datafusion::physical_plan::projection::ProjectionExec;
use swath_common::nested_types::list_item;
use swath_common::traverse::Traverse;
use swath_formats::parquet::categorical_values;
use swath_functions::registry::sees_encoding;
use swath_plan::cte_marker::Marker;
use swath_plan::inspect::{any_expr, any_node, schema_within};

use crate::trace;
use crate::tree::{Plan, recurse, with_expressions};

/// The same table with the [`categorical_values`] of its columns, if it can be read in that way.
pub type DecodeTable = fn(&dyn TableProvider) -> Option<Arc<dyn TableProvider>>;

/// The bound plan without dictionaries, whose physical plan needs [`restore`]; `None` if it stays.
///
/// # Errors
/// When the plan cannot be rebuilt.
pub fn rewrite(plan: &LogicalPlan, decode_table: DecodeTable) -> Result<Option<LogicalPlan>> {
    let is_encoded_scan = |node: &LogicalPlan| {
        Ok(matches!(node, LogicalPlan::TableScan(_)) && has_categoricals(node.schema()))
    };
    let mut decoder = Decoder { decode_table, tables: HashMap::new(), ctes: HashMap::new() };
    if !any_node(plan, is_encoded_scan)?
        || !any_node(plan, |node| Ok(!only_passes_columns(node)))?
        || has_categoricals(plan.schema()) && any_node(plan, has_categorical_case)?
        || any_node(plan, |node| decoder.needs_dictionaries(node))?
    {
        return Ok(None);
    }
    trace::record_rule("decode_dictionaries");
    decoder.decode(plan.clone()).map(Some)
}

/// Gives a finished plan the dictionaries of its `bound` schema. Below such a projection, the
/// optimizer would add an exchange that loses the order of the rows.
///
/// # Errors
/// When the columns cannot be cast.
pub fn restore(plan: Plan, bound: &DFSchema) -> Result<Plan> {
    if !has_categoricals(bound) {
        return Ok(plan);
    }
    let (schema, mut columns) = (plan.schema(), Vec::new());
    for (idx, (field, bound)) in schema.fields().iter().zip(bound.fields()).enumerate() {
        let mut expr: Arc<dyn PhysicalExpr> = Arc::new(Column::new(field.name(), idx));
        if categorical_values(bound.data_type()).is_some() {
            expr = cast(expr, &schema, bound.data_type().clone())?;
        }
        columns.push(ProjectionExpr { expr, alias: field.name().clone() });
    }
    let is_empty = plan.is::<EmptyExec>();
    let restored: Plan = Arc::new(ProjectionExec::try_new(columns, plan)?);
    Ok(if is_empty { Arc::new(EmptyExec::new(restored.schema())) } else { restored })
}

/// Whether such a CASE returns a dictionary is decided only by the analyzer.
fn has_categorical_case(node: &LogicalPlan) -> Result<bool> {
    any_expr(node, |expr| {
        let Expr::Case(_) = expr else { return Ok(false) };
        let data_type = expr.get_type(schema_within(node)?.as_ref());
        Ok(data_type.is_ok_and(|data_type| categorical_values(&data_type).is_some()))
    })
}

fn has_categoricals(schema: &DFSchema) -> bool {
    schema.fields().iter().any(|field| categorical_values(field.data_type()).is_some())
}

fn has_nested_dictionary(field: &FieldRef) -> bool {
    let has_any = |child: &FieldRef| {
        matches!(child.data_type(), DataType::Dictionary(..)) || has_nested_dictionary(child)
    };
    match field.data_type() {
        DataType::Struct(fields) => fields.iter().any(has_any),
        DataType::Map(entries, _) => has_any(entries),
        other => list_item(other).is_some_and(has_any),
    }
}

fn only_passes_columns(node: &LogicalPlan) -> bool {
    use LogicalPlan::{Limit, SubqueryAlias, TableScan};
    match node {
        LogicalPlan::Projection(it) => it.expr.iter().all(|expr| expr.try_as_col().is_some()),
        other => matches!(other, Limit(_) | SubqueryAlias(_) | TableScan(_)),
    }
}

struct Decoder {
    decode_table: DecodeTable,
    /// The decoded tables, by the address of their originals.
    tables: HashMap<usize, Option<Arc<dyn TableSource>>>,
    /// The decoded plan of each CTE, whose copies must not be visited again.
    ctes: HashMap<usize, LogicalPlan>,
}

impl Decoder {
    fn decode_source(&mut self, source: &Arc<dyn TableSource>) -> Option<Arc<dyn TableSource>> {
        let (table, decode) = (source_as_provider(source).ok()?, self.decode_table);
        let known = self.tables.entry(Arc::as_ptr(&table).addr());
        known.or_insert_with(|| decode(table.as_ref()).map(provider_as_source)).clone()
    }

    /// Whether a node has dictionaries that are not those of files, or may depend on the encoding.
    fn needs_dictionaries(&mut self, node: &LogicalPlan) -> Result<bool> {
        use LogicalPlan::{Analyze, Copy, Ddl, Dml, Explain, Statement};
        let needs_them = match node {
            Analyze(_) | Copy(_) | Ddl(_) | Dml(_) | Explain(_) | Statement(_) => true,
            _ if node.schema().fields().iter().any(has_nested_dictionary) => true,
            _ if !has_categoricals(node.schema()) => false,
            LogicalPlan::TableScan(scan) => self.decode_source(&scan.source).is_none(),
            _ => node.inputs().is_empty(),
        };
        let is_dictionary = |data_type: &DataType| matches!(data_type, DataType::Dictionary(..));
        let uses_them = |expr: &Expr| {
            Ok(match expr {
                Expr::ScalarFunction(call) => sees_encoding(call.name()),
                Expr::AggregateFunction(call) => sees_encoding(call.func.name()),
                Expr::WindowFunction(call) => sees_encoding(call.fun.name()),
                Expr::Literal(value, _) => is_dictionary(&value.data_type()),
                Expr::Cast(cast) => is_dictionary(cast.field.data_type()),
                _ => false,
            })
        };
        Ok(needs_them || any_expr(node, uses_them)?)
    }

    fn decode(&mut self, plan: LogicalPlan) -> Result<LogicalPlan> {
        let id = Marker::from_plan(&plan).map(|marker| marker.id);
        if let Some(known) = id.and_then(|id| self.ctes.get(&id)) {
            return Ok(known.clone());
        }
        let decoded = recurse(|| self.decode_node(plan))?;
        self.ctes.extend(id.map(|id| (id, decoded.clone())));
        Ok(decoded)
    }

    fn decode_node(&mut self, plan: LogicalPlan) -> Result<LogicalPlan> {
        let (is_encoded, old_inputs) = (has_categoricals(plan.schema()), schema_within(&plan)?);
        let plan = plan.map_subqueries(|it| self.decode(it).map(Transformed::yes)).data()?;
        let plan = plan.map_children(|it| self.decode(it).map(Transformed::yes)).data()?;
        match with_expressions(plan, |expr| Ok(decode_expr(expr, &old_inputs))).data()? {
            LogicalPlan::Subquery(mut subquery) => {
                for column in &mut subquery.outer_ref_columns {
                    *column = decode_expr(std::mem::take(column), &old_inputs).data;
                }
                Ok(LogicalPlan::Subquery(subquery))
            }
            other if !is_encoded => Ok(other),
            LogicalPlan::TableScan(mut scan) => {
                if let Some(source) = self.decode_source(&scan.source) {
                    scan.source = source;
                }
                TableScanBuilder::from(scan).build().map(LogicalPlan::TableScan)
            }
            LogicalPlan::Union(union) => {
                Union::try_new_with_loose_types(union.inputs).map(LogicalPlan::Union)
            }
            other => other.recompute_schema(),
        }
    }
}

/// Updates the type of an outer reference, and removes a cast that only decoded a column.
fn decode_expr(expr: Expr, old_inputs: &DFSchema) -> Transformed<Expr> {
    let decoded_type = |value: &Expr| {
        value.try_as_col()?;
        categorical_values(&value.get_type(old_inputs).ok()?)
    };
    match expr {
        Expr::Cast(it) if decoded_type(&it.expr).as_ref() == Some(it.field.data_type()) => {
            Transformed::yes(*it.expr)
        }
        Expr::OuterReferenceColumn(mut field, column) => {
            if let Some(values) = categorical_values(field.data_type()) {
                Arc::make_mut(&mut field).set_data_type(values);
            }
            Transformed::yes(Expr::OuterReferenceColumn(field, column))
        }
        other => Transformed::no(other),
    }
}
