//! Skips the files of a Delta table that cannot have the keys that a statement writes.
//!
//! MERGE, ON CONFLICT and the key check join their table with spooled rows. Those are known during
//! planning, so the bounds in the log can rule out a file before its footer is requested.

use std::sync::Arc;

use datafusion::arrow::datatypes::DataType;
use datafusion::catalog::TableProvider;
use datafusion::common::tree_node::{Transformed, TransformedResult, TreeNodeRecursion};
use datafusion::common::{DFSchema, NullEquality, Result};
use datafusion::datasource::{DefaultTableSource, provider_as_source};
use datafusion::execution::SessionState;
use datafusion::logical_expr::expr_rewriter::unnormalize_col;
use datafusion::logical_expr::{
    BinaryExpr, Expr, ExprSchemable, Join, JoinType, LogicalPlan, Operator, TableScan, binary_expr,
};
use swath_common::traverse::Traverse;
use swath_dataset::delta::{DeltaTable, KeySearch};
use swath_exec::spool::Spool;

use super::compares_exactly;
use super::keys::trace_to_scans;
use crate::runtime::executor::Executor;

/// For each file, whether it may have a matching row. `None` if that is not known.
type Candidates = Option<Vec<bool>>;

pub(in crate::planner) fn skip_files(
    plan: LogicalPlan,
    state: &SessionState,
    executor: &Executor,
) -> Result<LogicalPlan> {
    let is_spool = |node: &LogicalPlan| matches!(node, LogicalPlan::TableScan(scan) if as_spool(scan).is_some());
    if !plan.exists(|node| Ok(is_spool(node)))? {
        return Ok(plan);
    }
    let _paused = executor.timer.pause();
    plan.transform_up(|node| {
        let LogicalPlan::Join(mut join) = node else { return Ok(Transformed::no(node)) };
        if matches!(join.join_type, JoinType::Inner | JoinType::LeftSemi | JoinType::RightSemi) {
            if let Some(left) =
                (Inputs { table: &join.left, rows: &join.right, state }).prune(&join)
            {
                join.left = Arc::new(left);
            } else if let Some(right) =
                (Inputs { table: &join.right, rows: &join.left, state }).prune(&join)
            {
                join.right = Arc::new(right);
            }
        }
        Ok(Transformed::yes(LogicalPlan::Join(join)))
    })
    .data()
}

/// The inputs of a join.
struct Inputs<'a> {
    table: &'a LogicalPlan,
    rows: &'a LogicalPlan,
    state: &'a SessionState,
}

impl Inputs<'_> {
    /// `table` without the files that match none of the rows.
    fn prune(&self, join: &Join) -> Option<LogicalPlan> {
        let mut scans = Vec::new();
        let visited = self.table.apply(|node| {
            if let LogicalPlan::TableScan(scan) = node
                && as_delta(scan).is_some()
            {
                scans.push(scan);
            }
            Ok(TreeNodeRecursion::Continue)
        });
        let (Ok(_), [scan]) = (visited, &scans[..]) else { return None };
        if scan.fetch.is_some() || self.rows.exists(|node| Ok(node.inputs().len() > 1)).ok()? {
            return None;
        }
        let op = match join.null_equality {
            NullEquality::NullEqualsNull => Operator::IsNotDistinctFrom,
            NullEquality::NullEqualsNothing => Operator::Eq,
        };
        let equalities = join.on.iter().cloned().map(|(left, right)| binary_expr(left, op, right));
        let files =
            self.find_candidates(&equalities.chain(join.filter.clone()).reduce(Expr::and)?)?;
        let source = provider_as_source(DeltaTable::restrict(provider(scan)?, files)?);
        let pruned = self.table.clone().transform_up(|mut node| {
            if let LogicalPlan::TableScan(scan) = &mut node
                && as_delta(scan).is_some()
            {
                scan.source = Arc::clone(&source);
            }
            Ok(Transformed::yes(node))
        });
        pruned.data().ok()
    }

    fn find_candidates(&self, condition: &Expr) -> Candidates {
        let Expr::BinaryExpr(BinaryExpr { left, op, right }) = condition else { return None };
        match op {
            Operator::And => match (self.find_candidates(left), self.find_candidates(right)) {
                (Some(left), Some(right)) => {
                    Some(left.into_iter().zip(right).map(|(a, b)| a && b).collect())
                }
                (left, right) => left.or(right),
            },
            Operator::Or => {
                let (left, right) = (self.find_candidates(left)?, self.find_candidates(right)?);
                Some(left.into_iter().zip(right).map(|(a, b)| a || b).collect())
            }
            Operator::Eq | Operator::IsNotDistinctFrom => {
                self.search(left, *op, right).or_else(|| self.search(right, *op, left))
            }
            _ => None,
        }
    }

    /// The files in which `key` may equal the `value` of one of the rows.
    fn search(&self, key: &Expr, op: Operator, value: &Expr) -> Candidates {
        let mut keys = trace_to_scans(self.table, key).into_iter();
        let (scan, key, _) = keys.find(|(scan, ..)| as_delta(scan).is_some())?;
        let mut search =
            KeySearch::new(as_delta(scan)?, column_name(&key, &scan.projected_schema)?)?;
        let (scan, value, _) = trace_to_scans(self.rows, value).pop()?;
        let spool = as_spool(scan).filter(|_| !value.is_volatile())?;
        // The batches lack the row IDs, which come last.
        let schema = spool.schema();
        let schema = schema.project(&Vec::from_iter(0..schema.fields().len() - 1)).ok()?;
        let schema = DFSchema::try_from(schema).ok()?;
        let value = self.state.create_physical_expr(unnormalize_col(value), &schema).ok()?;
        for batch in spool.clone().into_batches() {
            let batch = batch.ok().filter(|_| search.skips_files())?;
            let values = value.evaluate(&batch).ok()?.into_array(batch.num_rows()).ok()?;
            if op == Operator::IsNotDistinctFrom && values.logical_null_count() > 0 {
                return None;
            }
            search.add_keys(&values).ok()?;
        }
        Some(search.into_candidates())
    }
}

/// The column whose values an expression has, possibly in a wider type.
fn column_name<'a>(key: &'a Expr, schema: &DFSchema) -> Option<&'a str> {
    use DataType::{Decimal128, Timestamp};
    let to = key.get_type(schema).ok().filter(compares_exactly)?;
    let Expr::Cast(cast) = key else { return Some(key.try_as_col()?.name.as_str()) };
    let is_exact = match (&cast.expr.get_type(schema).ok()?, &to) {
        (Decimal128(_, from), Decimal128(_, to)) => from <= to,
        (from, Decimal128(_, 0..)) => from.is_integer(),
        (Timestamp(from, zone), Timestamp(to, other)) => {
            from <= to && zone.is_some() == other.is_some()
        }
        (from, to) => {
            from == to || from.is_integer() && to.is_integer() || from.is_string() && to.is_string()
        }
    };
    column_name(&cast.expr, schema).filter(|_| is_exact)
}

fn provider(scan: &TableScan) -> Option<&Arc<dyn TableProvider>> {
    Some(&scan.source.downcast_ref::<DefaultTableSource>()?.table_provider)
}

fn as_spool(scan: &TableScan) -> Option<&Spool> {
    provider(scan)?.downcast_ref::<Spool>().filter(|spool| !spool.is_pending())
}

fn as_delta(scan: &TableScan) -> Option<&DeltaTable> {
    DeltaTable::from_provider(provider(scan)?)
}
