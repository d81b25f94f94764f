//! Decides whether a statement depends on columns that a sample may lack: those of other files,
//! or of later JSON objects.
//!
//! The statement is bound again with one more column in each sampled table. A column with a new name
//! reaches the result through `*` or a whole row. One that is named like an alias or an outer column
//! may take its place.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

use datafusion::logical_expr::{Expr, LogicalPlan};
use swath_common::error::{ErrorCode, Result};
use swath_dataset::Dataset;
use swath_dataset::provider::DatasetTable;
use swath_formats::json::Samples;
use swath_plan::inspect::{any_expr, any_node};
use swath_sql::binder::identifiers::is_same_name;
use swath_sql::binder::{self, Binding, Environment, FoundTable};
use swath_sql::locations::scan_hints::picks_unnamed_columns;
use swath_sql::survey::Surveyed;

use super::lineage::{Origin, Usage};

/// The name of a column that no statement mentions.
const UNMENTIONED: &str = "column outside the sample";
/// With more names to try, all files are inspected, so that planning time stays linear.
const NAMES_MAX: usize = 32;

/// Whether the sample is not enough to bind a statement, whose plan is `plan`.
pub(super) fn needs_all_files(
    statement: &Surveyed,
    plan: &LogicalPlan,
    environment: Environment<'_>,
) -> Result<bool> {
    let tables = environment.tables.values().flatten();
    let sampled: Vec<&Arc<Dataset>> = tables.filter_map(sampled_dataset).collect();
    if sampled.is_empty() {
        return Ok(false);
    }
    let mut names = find_shadowable_names(statement, plan)?;
    names.retain(|name| sampled.iter().any(|dataset| lacks(dataset, name)));
    if matches!(plan, LogicalPlan::DescribeTable(_)) || names.len() > NAMES_MAX {
        return Ok(true);
    }
    let find_users = |name: &str| -> Vec<&Arc<Dataset>> {
        let used = bind_with_column(statement, (&sampled, name), environment);
        let is_used = |dataset: &&Arc<Dataset>| {
            used.as_ref().is_none_or(|used| used.contains(&added_column(dataset)))
        };
        sampled.iter().copied().filter(is_used).collect()
    };
    let expanded =
        if picks_unnamed_columns(statement) { sampled.clone() } else { find_users(UNMENTIONED) };
    // The columns that `*` would gain are all NULL, which is not worth a request for each object.
    if expanded.iter().any(|dataset| !dataset.is_remote())
        || names.iter().any(|name| !find_users(name).is_empty())
    {
        return Ok(true);
    }
    expanded.iter().for_each(|dataset| dataset.report_sampling());
    Ok(false)
}

/// Whether the result would have a key that appears after the sampled objects of a JSON file.
pub(super) fn needs_late_keys(
    statement: &Surveyed,
    samples: &Samples,
    environment: Environment<'_>,
) -> bool {
    let has_sample = |dataset: &&Arc<Dataset>| {
        dataset.files.iter().any(|file| samples.contains(&file.source.name))
    };
    let datasets = environment.tables.values().flatten().filter_map(dataset_of);
    let sampled = Vec::from_iter(datasets.filter(has_sample));
    picks_unnamed_columns(statement)
        || bind_with_column(statement, (&sampled, UNMENTIONED), environment)
            .is_none_or(|used| sampled.iter().any(|dataset| used.contains(&added_column(dataset))))
}

fn dataset_of(table: &FoundTable) -> Option<&Arc<Dataset>> {
    Some(table.provider.downcast_ref::<DatasetTable>()?.dataset())
}

/// The column that [`bind_with_column`] adds.
fn added_column(dataset: &Dataset) -> Origin {
    Origin { dataset: dataset.id, column: dataset.schema.fields().len() }
}

fn sampled_dataset(table: &FoundTable) -> Option<&Arc<Dataset>> {
    dataset_of(table).filter(|dataset| dataset.files.iter().any(|file| !file.is_seen))
}

fn lacks(dataset: &Dataset, name: &str) -> bool {
    !dataset.schema.fields().iter().any(|field| is_same_name(field.name(), name))
}

/// The mentioned names that are aliases or outer columns, over which a column takes precedence.
fn find_shadowable_names(statement: &Surveyed, plan: &LogicalPlan) -> Result<BTreeSet<String>> {
    let mentioned = statement.survey().mentioned_parts();
    let mut names = BTreeSet::new();
    any_node(plan, |node| {
        any_expr(node, |expr| {
            let name = match expr {
                Expr::Alias(alias) => Some(alias.name.to_lowercase()),
                Expr::OuterReferenceColumn(_, column) => Some(column.name.to_lowercase()),
                _ => None,
            };
            names.extend(name.filter(|name| mentioned.contains(name)));
            Ok(false)
        })
    })?;
    Ok(names)
}

/// The columns that the result depends on if each sampled table has a column with this name.
/// `None` if that is not known.
fn bind_with_column(
    statement: &Surveyed,
    (sampled, name): (&[&Arc<Dataset>], &str),
    environment: Environment<'_>,
) -> Option<BTreeSet<Origin>> {
    let is_extended = |dataset: &&Arc<Dataset>| {
        sampled.iter().any(|other| Arc::ptr_eq(other, dataset)) && lacks(dataset, name)
    };
    let extend = |table: &FoundTable| FoundTable {
        name: table.name.clone(),
        provider: match dataset_of(table).filter(is_extended) {
            Some(dataset) => Arc::new(DatasetTable::with_assumed_column(dataset, name)),
            None => Arc::clone(&table.provider),
        },
        logical_types: table.logical_types.clone(),
        needs_conversion: table.needs_conversion,
    };
    let mut tables = HashMap::new();
    for (reference, table) in environment.tables {
        tables.insert(reference.clone(), table.as_ref().map(extend).map_err(Clone::clone));
    }
    match binder::bind(statement, Environment { tables: &tables, ..environment }) {
        Ok(Binding::Bound(bound)) => Some(Usage::find_used(bound.first_plan())),
        Ok(_) => None,
        // As with an alias in GROUP BY, the statement has no other valid meaning.
        Err(error) => matches!(error.code(), ErrorCode::AmbiguousColumn | ErrorCode::GroupingError)
            .then(BTreeSet::new),
    }
}
