//! Remembers the expressions that simplification has left unchanged, so that it sees them once.
//!
//! Its result depends on the kind of a node, on its expressions, and on the types and nullability
//! of their columns. Other rules move nodes and prune their inputs, but seldom change those.

use std::collections::HashSet;
use std::mem::{Discriminant, discriminant};
use std::sync::Arc;

use datafusion::arrow::datatypes::FieldRef;
use datafusion::common::hash_utils::RandomState;
use datafusion::common::tree_node::{Transformed, TreeNodeRecursion};
use datafusion::common::{Column, Result};
use datafusion::logical_expr::{Expr, LogicalPlan};
use swath_common::traverse::Traverse;
use swath_plan::inspect::is_subquery;

/// Larger expressions are not remembered: each of their columns is searched in a schema, and they
/// are copied and compared by recursion.
const PARTS_MAX: usize = 500;

#[derive(Default)]
pub(crate) struct UnchangedExprs(HashSet<Key, RandomState>);

#[derive(PartialEq, Eq, Hash)]
struct Key {
    kind: Discriminant<LogicalPlan>,
    exprs: Vec<Expr>,
    fields: Vec<FieldRef>,
}

impl UnchangedExprs {
    /// Rewrites a node, unless it computes nothing or an equivalent one was left unchanged.
    pub(crate) fn rewrite_if_new(
        &mut self,
        node: LogicalPlan,
        rewrite: impl FnOnce(LogicalPlan) -> Result<Transformed<LogicalPlan>>,
    ) -> Result<Transformed<LogicalPlan>> {
        let Some(key) = Key::new(&node)? else { return rewrite(node) };
        if key.exprs.is_empty() || self.0.contains(&key) {
            return Ok(Transformed::no(node));
        }
        let rewritten = rewrite(node)?;
        let mut before = key.exprs.iter();
        if all_computed(&rewritten.data, |expr| Ok(before.next() == Some(expr)))?
            && before.next().is_none()
        {
            self.0.insert(key);
        }
        Ok(rewritten)
    }
}

impl Key {
    /// `None` for a node that is not remembered.
    fn new(node: &LogicalPlan) -> Result<Option<Self>> {
        let (mut exprs, mut fields, mut part_count) = (Vec::new(), Vec::new(), 0);
        let is_complete = all_computed(node, |expr| {
            let is_unsuitable = expr.exists(|part| {
                if let Expr::Column(column) = part {
                    let Some(field) = find_field(node, column) else { return Ok(true) };
                    fields.push(field);
                }
                part_count += 1;
                Ok(part_count > PARTS_MAX || is_subquery(part))
            })?;
            if !is_unsuitable {
                exprs.push(expr.clone());
            }
            Ok(!is_unsuitable)
        })?;
        Ok(is_complete.then_some(Key { kind: discriminant(node), exprs, fields }))
    }
}

/// Whether all expressions of a node match, apart from columns and literals.
fn all_computed(
    node: &LogicalPlan,
    mut is_match: impl FnMut(&Expr) -> Result<bool>,
) -> Result<bool> {
    let visited = node.apply_expressions(|expr| {
        let value = if let Expr::Alias(alias) = expr { alias.expr.as_ref() } else { expr };
        // Constant folding may remove the alias of a literal.
        let is_plain = matches!(value, Expr::Column(_)) || matches!(expr, Expr::Literal(..));
        Ok(match is_plain || is_match(expr)? {
            true => TreeNodeRecursion::Continue,
            false => TreeNodeRecursion::Stop,
        })
    })?;
    Ok(visited == TreeNodeRecursion::Continue)
}

fn find_field(node: &LogicalPlan, column: &Column) -> Option<FieldRef> {
    if let LogicalPlan::TableScan(scan) = node {
        return scan.source.schema().fields().find(&column.name).map(|(_, it)| Arc::clone(it));
    }
    let mut schemas = node.inputs().into_iter().map(LogicalPlan::schema);
    schemas.find_map(|it| Some(Arc::clone(it.field(it.maybe_index_of_column(column)?))))
}

#[cfg(test)]
mod tests {
    use datafusion::arrow::datatypes::{DataType, Field, Schema};
    use datafusion::logical_expr::{col, table_scan};

    use super::*;

    #[test]
    fn a_node_is_rewritten_again_if_an_expression_or_a_column_differs() -> Result<()> {
        let mut unchanged = UnchangedExprs::default();
        for (expr, data_type, is_nullable, is_new) in [
            (col("a").alias("b"), DataType::Int64, true, false),
            (col("a").is_null(), DataType::Int64, true, true),
            (col("a").is_null(), DataType::Int64, true, false),
            (col("a").is_null(), DataType::Int64, false, true),
            (col("a").is_null(), DataType::Int32, true, true),
            (col("a").is_not_null(), DataType::Int64, true, true),
        ] {
            let schema = Schema::new(vec![Field::new("a", data_type, is_nullable)]);
            let node = table_scan(Some("t"), &schema, None)?.project([expr])?.build()?;
            let result = unchanged.rewrite_if_new(node, |node| Ok(Transformed::yes(node)))?;
            assert_eq!(result.transformed, is_new, "{}", result.data);
        }
        Ok(())
    }
}
