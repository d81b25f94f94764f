//! Zero-padded partition keys: `month=01` is the number 1, but a string operation reads `01`.
//!
//! The spellings are known from the directory names, so the operand of each string operation is
//! replaced by a lookup. The key stays a number everywhere else in the statement.

use std::collections::{BTreeMap, BTreeSet};

use datafusion::arrow::datatypes::DataType;
use datafusion::common::Result;
use datafusion::common::tree_node::{Transformed, TreeNode};
use datafusion::logical_expr::{Case, Expr, LogicalPlan, cast, lit, try_cast};

use super::InferredColumn;
use crate::dataset::hive_partitions::keys_in;
use crate::engine::planner::lineage::{Origin, StringOperand, Usage};

/// The plan in which string operations read padded keys as they are written. None if there are no
/// such operations, or if any of them cannot be rewritten.
pub(super) fn restore_padding(
    plan: &LogicalPlan,
    columns: &[InferredColumn],
    usage: &Usage,
) -> Result<Option<LogicalPlan>> {
    let keys = columns.iter().filter(|column| column.is_padded_key());
    let keys: BTreeMap<Origin, &InferredColumn> = keys.map(|key| (key.origin, key)).collect();
    let mut lookups: Vec<(&StringOperand, Expr)> = Vec::new();
    for site in &usage.string_operands {
        if !site.origins.iter().any(|origin| keys.contains_key(origin)) {
            continue;
        }
        let Some(spellings) = spellings_of(&site.origins, &keys) else { return Ok(None) };
        lookups.push((site, build_lookup(&site.operand, spellings)));
    }
    if lookups.is_empty() {
        return Ok(None);
    }
    let mut replaced_count = 0;
    let mut replace = |operation: Expr| {
        let own: Vec<_> = lookups.iter().filter(|(site, _)| site.operation == operation).collect();
        operation.map_children(|child| match own.iter().find(|(site, _)| site.operand == child) {
            Some((_, lookup)) => {
                replaced_count += 1;
                Ok(Transformed::yes(lookup.clone()))
            }
            None => Ok(Transformed::no(child)),
        })
    };
    let rewritten = plan.clone().transform_up_with_subqueries(|node| {
        node.map_expressions(|expr| expr.transform_down(&mut replace))
    })?;
    // An equal expression in another part of the statement may refer to another column.
    let is_unambiguous = |(site, lookup): &(&StringOperand, Expr)| {
        lookups.iter().all(|(other, its_lookup)| {
            other.operation != site.operation
                || other.operand != site.operand
                || its_lookup == lookup
        })
    };
    let is_exact = replaced_count == lookups.len() && lookups.iter().all(is_unambiguous);
    Ok(is_exact.then_some(rewritten.data))
}

/// The spelling of each value of some keys. None if a value has two, or a column is not a key.
fn spellings_of(
    origins: &BTreeSet<Origin>,
    keys: &BTreeMap<Origin, &InferredColumn>,
) -> Option<BTreeMap<i64, String>> {
    let mut spellings: BTreeMap<i64, String> = BTreeMap::new();
    for origin in origins {
        let key = keys.get(origin)?;
        for file in &key.dataset.files {
            let mut pairs = keys_in(&file.source.name).into_iter();
            let pair = pairs.rfind(|(name, _)| name.eq_ignore_ascii_case(key.name()));
            let Some(text) = pair.and_then(|(_, text)| text) else { continue };
            if *spellings.entry(text.parse().ok()?).or_insert_with(|| text.clone()) != text {
                return None;
            }
        }
    }
    Some(spellings)
}

/// `CASE month WHEN 1 THEN '01' ... ELSE month::VARCHAR END`.
fn build_lookup(operand: &Expr, spellings: BTreeMap<i64, String>) -> Expr {
    let padded = spellings.into_iter().filter(|(value, text)| value.to_string() != *text);
    let branches: Vec<_> =
        padded.map(|(value, text)| (Box::new(lit(value)), Box::new(lit(text)))).collect();
    // No statement writes this cast, so it is not taken for another string operation.
    let unpadded = cast(try_cast(operand.clone(), DataType::LargeUtf8), DataType::Utf8);
    let lookup = match branches.is_empty() {
        true => unpadded,
        false => {
            let operand = Box::new(operand.clone());
            Expr::Case(Case::new(Some(operand), branches, Some(Box::new(unpadded))))
        }
    };
    // Plan nodes refer to the expressions below them by name, so the name must not change.
    lookup.alias(operand.schema_name().to_string())
}
