//! Shared CTEs: a common table expression with several references is computed once, if it is
//! declared `AS MATERIALIZED` or if that is cheaper. Otherwise its copies share the parts that are
//! not [repeatable](swath_plan::repeatable), as do the copies that the analyzer makes of any plan.
//!
//! ```text
//! 1. innermost first   optimize each CTE, and replace its copies by scans of a table
//! 2.                   optimize the statement, which pushes columns and filters to those scans
//! 3. outermost first   restrict each CTE to the columns and rows that any of its scans needs
//! ```
//!
//! Each marked plan is visited once, so a chain in which every step reads the previous one twice
//! takes linear time. [`swath_exec::shared_subplan`] computes and keeps the rows.

mod cost;
mod guards;
mod pushdown;

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use datafusion::common::tree_node::{Transformed, TransformedResult, TreeNodeRecursion};
use datafusion::common::{Result, TableReference};
use datafusion::execution::SessionState;
use datafusion::logical_expr::utils::split_conjunction;
use datafusion::logical_expr::{Expr, LogicalPlan, TableScan};
use swath_common::traverse::{Traverse, TraverseSubqueries};
use swath_exec::shared_subplan::SharedTable;
use swath_plan::cte_marker::{Marker, Sharing};
use swath_plan::inspect::any_node;
use swath_plan::outer_refs::outer_columns;
use swath_plan::repeatable::{is_repeatable, make_repeatable};

use crate::passes::Passes;
use crate::synthetic_scan::{ScanId, scan_in_place_of};
use crate::{cardinality, trace};

/// A CTE that is computed once.
pub struct SharedCte {
    marker: Marker,
    /// Whether a recursion may run one scan of it repeatedly, and must get the same rows each time.
    may_be_rescanned: bool,
    /// The plan before the optimizer, whose join order depends on the filters that are added to it.
    analyzed: LogicalPlan,
    /// The name of its scans.
    name: TableReference,
    /// It still needs the physical form of `plan`.
    pub table: Arc<SharedTable>,
    pub plan: LogicalPlan,
    /// The position in `table` of each column of `plan`.
    pub columns: Vec<usize>,
}

impl SharedCte {
    /// Whether its copies could disagree.
    fn varies(&self) -> bool {
        self.marker.sharing == Sharing::Required || !is_repeatable(&self.plan)
    }

    fn is_read_by(&self, scan: &TableScan) -> bool {
        scan.table_name == self.name && cost::is_shared(scan)
    }
}

/// A scan in an optimized plan.
struct Reader {
    scan: TableScan,
    /// DataFusion leaves filters with scalar subqueries above a scan.
    subquery_filters: Vec<Expr>,
}

/// Whether [`optimize`] could share anything.
fn may_share(plan: &LogicalPlan) -> Result<bool> {
    any_node(plan, |node| {
        Ok(matches!(node, LogicalPlan::Subquery(_)) || Marker::from_plan(node).is_some())
    })
}

/// The optimized statement and its shared CTEs, each of which scans only earlier ones.
///
/// # Errors
/// When an optimizer rule fails.
pub fn optimize(
    plan: LogicalPlan,
    passes: &Passes,
    state: &SessionState,
) -> Result<(LogicalPlan, Vec<SharedCte>)> {
    if !may_share(&plan)? {
        return Ok((passes.optimize(state, plan)?, Vec::new()));
    }
    let (references, mut rejected) = (References::count(&plan)?, HashSet::new());
    loop {
        let mut extractor = Extractor {
            passes,
            state,
            references: &references,
            rejected: &rejected,
            replacements: HashMap::new(),
            shared: Vec::new(),
            last_id: references.counts.keys().copied().max().unwrap_or(0),
        };
        let statement = extractor.replace_copies(plan.clone(), false)?;
        let statement = extractor.analyze(statement)?;
        let mut statement = match statement {
            // Only this records the plans that EXPLAIN VERBOSE shows.
            LogicalPlan::Explain(_) => crate::analyze_and_optimize(state, statement)?,
            _ => crate::driver::optimize(state, statement)?,
        };
        let (mut scans, mut shared) = (Vec::new(), Vec::<SharedCte>::new());
        let rejected_count = rejected.len();
        collect_scans(&statement, &mut scans)?;
        let mut earlier = extractor.shared;
        while let Some(mut cte) = earlier.pop() {
            let readers = Vec::from_iter(scans.iter().filter(|it| cte.is_read_by(&it.scan)));
            let cte_scans = Vec::from_iter(readers.iter().map(|it| &it.scan));
            if cte_scans.is_empty() {
                continue;
            }
            if cte.marker.sharing == Sharing::Required
                && !cte.may_be_rescanned
                && let Some(copies) = pushdown::consistent_copies(&cte, &cte_scans, state)?
            {
                scans.clear();
                for reader in shared.iter_mut().map(|it| &mut it.plan).chain([&mut statement]) {
                    *reader = replace_scans(std::mem::take(reader), &copies, state)?;
                    collect_scans(reader, &mut scans)?;
                }
                continue;
            }
            let keeps_copies = match cte.marker.sharing {
                Sharing::Required | Sharing::Dependent => false,
                _ if pushdown::may_lose_guard(&cte, &cte_scans)? => true,
                Sharing::Requested => false,
                Sharing::Optional => cost::are_copies_cheaper(&cte, &cte_scans, state)?,
            };
            if keeps_copies {
                rejected.insert(cte.marker.id);
            }
            // The next round starts anew, so a plan would only serve the decisions on earlier CTEs.
            if earlier.is_empty() && rejected.len() > rejected_count {
                break;
            }
            if cte.varies() && any_node(&cte.plan, guards::needs_guard)? {
                let others = Vec::from_iter(shared.iter().chain([&cte]));
                let complete = readers
                    .iter()
                    .map(|it| pushdown::with_subquery_filters(it, &earlier, &others, state));
                let complete = complete.collect::<Result<Vec<_>>>()?;
                pushdown::restrict(&mut cte, &Vec::from_iter(&complete), state)?;
            } else {
                pushdown::restrict(&mut cte, &cte_scans, state)?;
            }
            collect_scans(&cte.plan, &mut scans)?;
            shared.push(cte);
        }
        if rejected.len() == rejected_count {
            shared.reverse();
            if !shared.is_empty() {
                trace::record_rule("shared_ctes");
            }
            return Ok((statement, shared));
        }
    }
}

fn collect_scans(plan: &LogicalPlan, scans: &mut Vec<Reader>) -> Result<()> {
    plan.apply_deep(|node| {
        let (source, conditions) = match node {
            LogicalPlan::Filter(it) => (it.input.as_ref(), split_conjunction(&it.predicate)),
            other => (other, Vec::new()),
        };
        let LogicalPlan::TableScan(scan) = source else { return Ok(TreeNodeRecursion::Continue) };
        let filters = conditions.into_iter().filter(|it| it.contains_scalar_subquery());
        scans.push(Reader { scan: scan.clone(), subquery_filters: filters.cloned().collect() });
        node.apply_subqueries(|it| collect_scans(it, scans).map(|()| TreeNodeRecursion::Continue))?;
        Ok(TreeNodeRecursion::Jump)
    })
    .map(drop)
}

fn replace_scans(
    plan: LogicalPlan,
    copies: &[(TableScan, LogicalPlan)],
    state: &SessionState,
) -> Result<LogicalPlan> {
    plan.transform_up_deep(|node| {
        // A copy has only the filters of its scan so far.
        if let LogicalPlan::Filter(filter) = &node
            && filter.predicate.contains_scalar_subquery()
            && copies.iter().any(|(_, copy)| *copy == *filter.input)
        {
            return crate::driver::optimize(state, node).map(Transformed::yes);
        }
        let LogicalPlan::TableScan(scan) = &node else { return Ok(Transformed::no(node)) };
        Ok(match copies.iter().find(|(known, _)| known == scan) {
            Some((_, copy)) => Transformed::yes(copy.clone()),
            None => Transformed::no(node),
        })
    })
    .data()
}

/// The references to marked plans as they are written, not as they are copied.
struct References {
    counts: HashMap<usize, usize>,
    has_recursion: bool,
}

impl References {
    fn count(plan: &LogicalPlan) -> Result<Self> {
        let (mut counts, mut has_recursion) = (HashMap::new(), false);
        plan.apply_deep(|node| {
            has_recursion |= matches!(node, LogicalPlan::RecursiveQuery(_));
            let Some(marker) = Marker::from_plan(node) else {
                return Ok(TreeNodeRecursion::Continue);
            };
            let count = counts.entry(marker.id).or_insert(0);
            *count += 1;
            Ok(if *count > 1 { TreeNodeRecursion::Jump } else { TreeNodeRecursion::Continue })
        })?;
        Ok(References { counts, has_recursion })
    }

    fn are_several(&self, marker: Marker) -> bool {
        self.counts.get(&marker.id).is_some_and(|count| *count > 1)
    }
}

struct Extractor<'a> {
    passes: &'a Passes,
    state: &'a SessionState,
    references: &'a References,
    /// The CTEs for which an earlier round found that copies are safer or cheaper.
    rejected: &'a HashSet<usize>,
    /// The replacement of each marked plan: a scan, or the plan itself.
    replacements: HashMap<usize, LogicalPlan>,
    shared: Vec<SharedCte>,
    last_id: usize,
}

impl Extractor<'_> {
    /// `may_be_copied` is set within a CTE that has several references and need not be shared.
    fn replace_copies(&mut self, plan: LogicalPlan, may_be_copied: bool) -> Result<LogicalPlan> {
        plan.transform_down_deep(|node| {
            let marker = Marker::from_plan(&node).filter(|it| it.sharing != Sharing::Dependent);
            let Some(marker) = marker else { return Ok(Transformed::no(node)) };
            if !self.replacements.contains_key(&marker.id) {
                let replace = || self.replacement(node, marker, may_be_copied);
                let replacement = stacker::maybe_grow(1 << 20, 8 << 20, replace)?;
                self.replacements.insert(marker.id, replacement);
            }
            let replacement = self.replacements[&marker.id].clone();
            Ok(Transformed::new(replacement, true, TreeNodeRecursion::Jump))
        })
        .data()
    }

    fn replacement(
        &mut self,
        marked: LogicalPlan,
        marker: Marker,
        may_be_copied: bool,
    ) -> Result<LogicalPlan> {
        let has_several = self.references.are_several(marker);
        let is_repeated = has_several || may_be_copied;
        let is_required = marker.sharing == Sharing::Required;
        let plan = marked
            .map_children(|input| {
                self.replace_copies(input, is_repeated && !is_required).map(Transformed::yes)
            })
            .data()?;
        let is_candidate = match marker.sharing {
            Sharing::Required | Sharing::Dependent => true,
            _ if !self.passes.shares_for_speed() || self.rejected.contains(&marker.id) => false,
            Sharing::Requested => is_repeated,
            Sharing::Optional => has_several && cost::has_expensive_operator(&plan)?,
        };
        if is_candidate {
            // Its own marker would make a required plan count as repeatable.
            let rows = if is_required { plan.inputs()[0] } else { &plan };
            let analyzed = self.analyze(rows.clone())?;
            if let Some(scan) =
                self.share(&plan, analyzed, marker, self.references.has_recursion)?
            {
                return Ok(scan);
            }
        }
        if !has_several {
            return Ok(plan);
        }
        plan.map_children(|input| {
            let input = make_repeatable(input, &mut self.last_id)?;
            self.replace_copies(input, false).map(Transformed::yes)
        })
        .data()
    }

    /// Analyzes a plan, and replaces the copies that decorrelation has made or freed of their outer
    /// references.
    fn analyze(&mut self, plan: LogicalPlan) -> Result<LogicalPlan> {
        let is_required =
            |it: &Marker| matches!(it.sharing, Sharing::Required | Sharing::Dependent);
        let required = |node: &LogicalPlan| Marker::from_plan(node).filter(is_required);
        let plan = self.passes.analyze(self.state, plan)?;
        if !any_node(&plan, |node| Ok(required(node).is_some()))? {
            return Ok(plan);
        }
        // The ids of the analyzer are unique only within this plan.
        let mut scans: HashMap<usize, LogicalPlan> = HashMap::new();
        plan.transform_up_deep(|node| {
            let id = match required(&node) {
                Some(marker) if outer_columns(&node)?.is_empty() => marker.id,
                _ => return Ok(Transformed::no(node)),
            };
            if let Some(scan) = scans.get(&id) {
                return Ok(Transformed::yes(scan.clone()));
            }
            self.last_id += 1;
            let marker = Marker { id: self.last_id, sharing: Sharing::Required };
            let scan = self.share(&node, node.inputs()[0].clone(), marker, false)?.unwrap_or(node);
            scans.insert(id, scan.clone());
            Ok(Transformed::yes(scan))
        })
        .data()
    }

    /// Makes a table of the analyzed rows of a marked plan, if they are worth keeping, and returns
    /// its scan.
    fn share(
        &mut self,
        marked: &LogicalPlan,
        analyzed: LogicalPlan,
        marker: Marker,
        may_be_rescanned: bool,
    ) -> Result<Option<LogicalPlan>> {
        let state = self.state;
        let plan = crate::driver::optimize(state, analyzed.clone())?;
        let is_shared = match marker.sharing {
            Sharing::Required | Sharing::Dependent => true,
            Sharing::Requested => !cost::may_be_endless(&plan)?,
            Sharing::Optional => cost::is_worth_keeping(&plan)?,
        };
        if !is_shared {
            return Ok(None);
        }
        let estimate = cardinality::statistics(&plan);
        let table = Arc::new(SharedTable::unplanned(plan.schema().as_arrow(), estimate));
        let id = ScanId::Cte(marker.id);
        let name = id.table_name();
        let scan = scan_in_place_of(marked, id, Arc::clone(&table) as _)?;
        let columns = (0..plan.schema().fields().len()).collect();
        self.shared.push(SharedCte {
            marker,
            may_be_rescanned,
            analyzed,
            name,
            table,
            plan,
            columns,
        });
        Ok(Some(scan))
    }
}

#[cfg(test)]
mod tests;
