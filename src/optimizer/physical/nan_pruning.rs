//! Pruning by floats: Parquet scans get their filters without the function that canonicalizes NaN.
//!
//! The min/max statistics of files ignore NaN, so evaluating `x < 5` on the column as stored drops
//! no row that it should keep. It may keep extra rows with a negative NaN, which the filter above
//! the scan removes.

use std::sync::Arc;

use datafusion::common::config::ConfigOptions;
use datafusion::common::{Result, ScalarValue};
use datafusion::datasource::physical_plan::parquet::source::ParquetSource;
use datafusion::datasource::physical_plan::{FileScanConfigBuilder, FileSource};
use datafusion::datasource::source::DataSourceExec;
use datafusion::logical_expr::Operator;
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_expr::expressions::{
    BinaryExpr as PhysicalBinaryExpr, Column as PhysicalColumn, Literal,
};
use datafusion::physical_plan::ExecutionPlan;
use swath_common::values::canonical_nan;

use crate::rule::OperatorRule;

/// The rule.
pub(crate) const RULE: OperatorRule = OperatorRule { name: "nan_pruning", replacement };

fn replacement(
    plan: &Arc<dyn ExecutionPlan>,
    _: &ConfigOptions,
) -> Result<Option<Arc<dyn ExecutionPlan>>> {
    Ok(plan.downcast_ref::<DataSourceExec>().and_then(relax_scan))
}

fn relax_scan(scan: &DataSourceExec) -> Option<Arc<dyn ExecutionPlan>> {
    let (config, source) = scan.downcast_to_file_source::<ParquetSource>()?;
    let relaxed = relax_filter(&source.filter()?)?;
    let source = Arc::new(source.with_predicate(relaxed));
    let config = FileScanConfigBuilder::from(config.clone()).with_source(source).build();
    Some(DataSourceExec::from_data_source(config))
}

/// A filter that holds wherever `filter` does, and compares stored columns directly; `None` if
/// there is nothing to change.
fn relax_filter(filter: &Arc<dyn PhysicalExpr>) -> Option<Arc<dyn PhysicalExpr>> {
    let binary = filter.downcast_ref::<PhysicalBinaryExpr>()?;
    let (left, right, op) = (binary.left(), binary.right(), *binary.op());
    let with = |left: &Arc<dyn PhysicalExpr>, right: &Arc<dyn PhysicalExpr>| {
        Arc::new(PhysicalBinaryExpr::new(Arc::clone(left), op, Arc::clone(right)))
    };
    match op {
        Operator::And | Operator::Or => match (relax_filter(left), relax_filter(right)) {
            (None, None) => None,
            (new_left, new_right) => {
                Some(with(new_left.as_ref().unwrap_or(left), new_right.as_ref().unwrap_or(right)))
            }
        },
        Operator::Lt | Operator::LtEq | Operator::Eq if is_number(right) => {
            Some(with(unwrap_column(left)?, right))
        }
        Operator::Gt | Operator::GtEq | Operator::Eq if is_number(left) => {
            Some(with(left, unwrap_column(right)?))
        }
        _ => None,
    }
}

/// The argument of a NaN canonicalization, if it is a column.
fn unwrap_column(expr: &Arc<dyn PhysicalExpr>) -> Option<&Arc<dyn PhysicalExpr>> {
    canonical_nan::argument(expr).filter(|inner| inner.is::<PhysicalColumn>())
}

/// Whether an expression is a float literal other than NaN.
fn is_number(expr: &Arc<dyn PhysicalExpr>) -> bool {
    expr.downcast_ref::<Literal>().is_some_and(|literal| match literal.value() {
        ScalarValue::Float64(Some(value)) => !value.is_nan(),
        ScalarValue::Float32(Some(value)) => !value.is_nan(),
        _ => false,
    })
}
