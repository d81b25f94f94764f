//! The tables that the queries of a write scan, from which its target inherits load records.
//!
//! They are taken from the bound plans, so views, macros and other spellings make no difference.

use std::collections::HashSet;
use std::sync::Arc;

use datafusion::catalog::TableProvider;
use datafusion::common::TableReference;
use datafusion::datasource::source_as_provider;
use datafusion::logical_expr::{JoinType, LogicalPlan};
use parking_lot::Mutex;
use swath_common::error::Result;
use swath_plan::inspect::any_node;
use swath_sql::locations::sources::{Purpose, Source};

use super::Planner;

/// All clones share the list, including those of nested statements.
pub(crate) type ReadTables = Arc<Mutex<Vec<ReadTable>>>;

pub(crate) struct ReadTable {
    pub(crate) name: TableReference,
    pub(crate) provider: Arc<dyn TableProvider>,
    /// Empty for a table in memory or in the catalog.
    pub(crate) locations: Vec<String>,
    /// The parts of the load record of such a table.
    pub(crate) parts: HashSet<String>,
    /// Whether each of its rows, or a duplicate of it, is written.
    pub(crate) is_whole: bool,
}

impl Planner<'_> {
    /// The location whose rows a scan with this name reads.
    pub(crate) fn find_scanned_source(&self, name: &TableReference) -> Option<&Source> {
        let is_scanned = |it: &&Source| it.purpose == Purpose::Read && it.table == name.table();
        self.inputs.sources.iter().find(is_scanned)
    }

    /// Adds the scans of a plan. The last plan is that of the written rows.
    pub(super) fn add_read_tables(&self, plan: &LogicalPlan) -> Result<()> {
        let Some(tables) = &self.inherited.read_tables else { return Ok(()) };
        let (mut scans, mut found) = (Vec::new(), Vec::new());
        any_node(plan, |node| {
            if let LogicalPlan::TableScan(scan) = node
                && let Ok(provider) = source_as_provider(&scan.source)
            {
                scans.push((scan.table_name.clone(), provider));
            }
            Ok(false)
        })?;
        // In the order in which the statement names its locations.
        scans.sort_by_cached_key(|(name, _)| {
            (self.find_scanned_source(name).map_or(u64::MAX, |it| it.id), name.clone())
        });
        scans.dedup_by(|one, other| one.0 == other.0);
        let whole = find_whole_scans(plan);
        for (name, provider) in scans {
            let source = self.find_scanned_source(&name);
            let locations = source.map(|it| it.locations.clone()).unwrap_or_default();
            let parts = self.record_of(&name, &provider)?;
            if source.is_some() || !parts.is_empty() {
                let is_whole = whole.contains(&name);
                found.push(ReadTable { name, provider, locations, parts, is_whole });
            }
        }
        // A statement that is bound again has opened its locations under new names.
        let is_same = |old: &ReadTable, new: &ReadTable| {
            old.name == new.name || !old.locations.is_empty() && old.locations == new.locations
        };
        let mut tables = tables.lock();
        tables.retain(|old| !found.iter().any(|new| is_same(old, new)));
        tables.iter_mut().for_each(|table| table.is_whole = false);
        tables.extend(found);
        Ok(())
    }
}

/// The scans of which a plan drops no row other than a duplicate.
fn find_whole_scans(plan: &LogicalPlan) -> HashSet<TableReference> {
    let (mut names, mut visited, mut pending) = (HashSet::new(), HashSet::new(), vec![plan]);
    while let Some(node) = pending.pop() {
        match node {
            _ if !visited.insert(std::ptr::from_ref(node)) => {}
            LogicalPlan::TableScan(scan) => {
                names.insert(scan.table_name.clone());
            }
            LogicalPlan::Join(join) => match join.join_type {
                JoinType::Left => pending.push(&join.left),
                JoinType::Right => pending.push(&join.right),
                JoinType::Full => pending.extend(node.inputs()),
                _ => {}
            },
            LogicalPlan::Sort(sort) if sort.fetch.is_none() => pending.push(&sort.input),
            LogicalPlan::Ddl(_)
            | LogicalPlan::Distinct(_)
            | LogicalPlan::Projection(_)
            | LogicalPlan::SubqueryAlias(_)
            | LogicalPlan::Union(_)
            | LogicalPlan::Window(_) => pending.extend(node.inputs()),
            _ => {}
        }
    }
    names
}
