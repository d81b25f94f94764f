//! Spellings of partition keys: `month=01` is the number 1, but a string operation reads `01`.
//!
//! The spellings are known from the directory names, so the operand of each string operation is
//! replaced by a lookup. The key keeps its type everywhere else in the statement.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use datafusion::arrow::datatypes::DataType;
use datafusion::common::tree_node::Transformed;
use datafusion::common::{Result, ScalarValue};
use datafusion::logical_expr::{Case, Expr, LogicalPlan, cast, lit, try_cast};
use swath_common::traverse::{Traverse, TraverseSubqueries};

use super::InferredColumn;
use crate::planner::lineage::{Origin, StringOperand, Usage};

/// The plan in which string operations read keys as they are written. None if there are no
/// such operations, or if any of them cannot be rewritten.
pub(super) fn restore_spellings(
    plan: &LogicalPlan,
    columns: &[InferredColumn],
    usage: &Usage,
) -> Result<Option<LogicalPlan>> {
    let keys = columns.iter().filter(|column| column.has_lookup(usage));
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
        let matching: Vec<_> =
            lookups.iter().filter(|(site, _)| site.operation == operation).collect();
        operation.map_children(|child| {
            match matching.iter().find(|(site, _)| site.operand == child) {
                Some((_, lookup)) => {
                    replaced_count += 1;
                    Ok(Transformed::yes(lookup.clone()))
                }
                None => Ok(Transformed::no(child)),
            }
        })
    };
    let rewritten = plan
        .clone()
        .transform_up_deep(|node| node.map_expressions(|expr| expr.transform_down(&mut replace)))?;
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
) -> Option<HashMap<ScalarValue, String>> {
    let mut spellings: HashMap<ScalarValue, String> = HashMap::new();
    for origin in origins {
        let key = keys.get(origin)?;
        let position = origin.column.checked_sub(key.dataset.columns.len())?;
        for file in &key.dataset.files {
            let mut pairs = key.dataset.partitions.path_keys.keys_in(&file.source.name).into_iter();
            let pair = pairs.rfind(|(name, _)| name.eq_ignore_ascii_case(key.name()));
            let Some(text) = pair.and_then(|(_, text)| text) else { continue };
            let value = file.partition_values.get(position)?.clone();
            if !value.is_null() && *spellings.entry(value).or_insert_with(|| text.clone()) != text {
                return None;
            }
        }
    }
    Some(spellings)
}

/// `CASE month WHEN 1 THEN '01' ... ELSE month::VARCHAR END`.
fn build_lookup(operand: &Expr, spellings: HashMap<ScalarValue, String>) -> Expr {
    let is_standard = |(value, text): &(ScalarValue, String)| {
        value.data_type().is_integer() && value.to_string() == *text
    };
    let mut spellings: Vec<_> = spellings.into_iter().filter(|pair| !is_standard(pair)).collect();
    spellings.sort_by(|(_, one), (_, other)| one.cmp(other));
    let branch = |(value, text): (ScalarValue, String)| (Box::new(lit(value)), Box::new(lit(text)));
    let branches: Vec<_> = spellings.into_iter().map(branch).collect();
    // No statement writes this cast, so it is not taken for another string operation.
    let standard = cast(try_cast(operand.clone(), DataType::LargeUtf8), DataType::Utf8);
    let lookup = match branches.is_empty() {
        true => standard,
        false => {
            let operand = Box::new(operand.clone());
            Expr::Case(Case::new(Some(operand), branches, Some(Box::new(standard))))
        }
    };
    // Plan nodes refer to the expressions below them by name, so the name must not change.
    lookup.alias(operand.schema_name().to_string())
}
