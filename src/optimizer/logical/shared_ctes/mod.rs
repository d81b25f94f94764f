//! Shared CTEs: a common table expression with several references is computed once, if its rows
//! could vary, if it is declared `AS MATERIALIZED`, or if that is cheaper.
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
mod pushdown;

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use datafusion::common::tree_node::{Transformed, TransformedResult, TreeNodeRecursion};
use datafusion::common::{Result, TableReference};
use datafusion::execution::SessionState;
use datafusion::logical_expr::{Expr, LogicalPlan, TableScan};
use swath_common::traverse::{Traverse, TraverseSubqueries};
use swath_exec::shared_subplan::SharedTable;
use swath_plan::cte_marker::{self, Marker, Sharing};
use swath_plan::inspect::{any_expr, any_node};

use crate::synthetic_scan::{ScanId, scan_in_place_of};
use crate::{cardinality, trace};

type Optimize<'a> = &'a dyn Fn(LogicalPlan) -> Result<LogicalPlan>;

/// How the parts of a statement are optimized.
pub struct Optimizers<'a> {
    pub statement: Optimize<'a>,
    /// Only analyzes. A shared CTE runs in this process, even if the statement does not.
    pub analyze_cte: Optimize<'a>,
    pub cte_state: &'a SessionState,
    /// Otherwise only the CTEs whose rows could vary are shared.
    pub shares_for_speed: bool,
}

/// A CTE that is computed once.
pub struct SharedCte {
    marker: Marker,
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

/// Whether [`optimize`] could share anything.
pub fn has_markers(plan: &LogicalPlan) -> Result<bool> {
    any_node(plan, |node| Ok(Marker::from_plan(node).is_some()))
}

/// The optimized statement and its shared CTEs, each of which scans only earlier ones.
///
/// # Errors
/// When an optimizer rule fails.
pub fn optimize(
    plan: &LogicalPlan,
    optimizers: &Optimizers<'_>,
) -> Result<(LogicalPlan, Vec<SharedCte>)> {
    let (references, mut rejected) = (References::count(plan)?, HashSet::new());
    loop {
        let mut extractor = Extractor {
            optimizers,
            references: &references,
            rejected: &rejected,
            replacements: HashMap::new(),
            shared: Vec::new(),
        };
        let statement = (optimizers.statement)(extractor.replace_copies(plan.clone(), false)?)?;
        let (mut scans, mut shared, rejected_count) = (Vec::new(), Vec::new(), rejected.len());
        collect_scans(&statement, &mut scans)?;
        for mut cte in extractor.shared.into_iter().rev() {
            let reads_cte =
                |scan: &&TableScan| scan.table_name == cte.name && cost::is_shared(scan);
            let cte_scans: Vec<_> = scans.iter().filter(reads_cte).collect();
            if cte_scans.is_empty() {
                continue;
            }
            let keeps_copies = match cte.marker.sharing {
                Sharing::Required => false,
                _ if pushdown::may_lose_guard(&cte, &cte_scans)? => true,
                Sharing::Requested => false,
                Sharing::Optional => {
                    cost::are_copies_cheaper(&cte, &cte_scans, optimizers.cte_state)?
                }
            };
            if keeps_copies {
                rejected.insert(cte.marker.id);
            }
            pushdown::restrict(&mut cte, &cte_scans, optimizers.cte_state)?;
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

fn collect_scans(plan: &LogicalPlan, scans: &mut Vec<TableScan>) -> Result<()> {
    plan.apply_deep(|node| {
        if let LogicalPlan::TableScan(scan) = node {
            scans.push(scan.clone());
        }
        Ok(TreeNodeRecursion::Continue)
    })
    .map(drop)
}

/// The references to marked plans as they are written, not as they are copied.
struct References {
    counts: HashMap<usize, usize>,
    /// Recursion, decorrelation and IN also evaluate a single reference repeatedly.
    has_loop: bool,
}

impl References {
    fn count(plan: &LogicalPlan) -> Result<Self> {
        let (mut counts, mut has_loop) = (HashMap::new(), false);
        plan.apply_deep(|node| {
            has_loop |= matches!(node, LogicalPlan::RecursiveQuery(_))
                || node.contains_outer_reference()
                || any_expr(node, |expr| {
                    Ok(matches!(expr, Expr::InSubquery(_) | Expr::SetComparison(_)))
                })?;
            let Some(marker) = Marker::from_plan(node) else {
                return Ok(TreeNodeRecursion::Continue);
            };
            let count = counts.entry(marker.id).or_insert(0);
            *count += 1;
            Ok(if *count > 1 { TreeNodeRecursion::Jump } else { TreeNodeRecursion::Continue })
        })?;
        Ok(References { counts, has_loop })
    }

    fn are_several(&self, marker: Marker) -> bool {
        self.counts.get(&marker.id).is_some_and(|count| *count > 1)
    }
}

struct Extractor<'a> {
    optimizers: &'a Optimizers<'a>,
    references: &'a References,
    /// The CTEs for which an earlier round found that copies are safer or cheaper.
    rejected: &'a HashSet<usize>,
    /// The replacement of each marked plan: a scan, or the plan itself.
    replacements: HashMap<usize, LogicalPlan>,
    shared: Vec<SharedCte>,
}

impl Extractor<'_> {
    /// `may_be_copied` is set within a CTE that has several references and need not be shared.
    fn replace_copies(&mut self, plan: LogicalPlan, may_be_copied: bool) -> Result<LogicalPlan> {
        plan.transform_down_deep(|node| {
            let Some(marker) = Marker::from_plan(&node) else { return Ok(Transformed::no(node)) };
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
        let is_certain = marker.sharing == Sharing::Required
            && (is_repeated || self.references.has_loop && cte_marker::is_volatile(&marked));
        let plan = marked
            .map_children(|input| {
                self.replace_copies(input, is_repeated && !is_certain).map(Transformed::yes)
            })
            .data()?;
        let is_candidate = match marker.sharing {
            Sharing::Required => is_certain,
            _ if !self.optimizers.shares_for_speed || self.rejected.contains(&marker.id) => false,
            Sharing::Requested => is_repeated,
            Sharing::Optional => has_several && cost::has_expensive_operator(&plan)?,
        };
        if !is_candidate {
            return Ok(plan);
        }
        let (analyzed, state) =
            ((self.optimizers.analyze_cte)(plan.clone())?, self.optimizers.cte_state);
        let optimized = state.optimizer().optimize(analyzed.clone(), state, |_, _| {})?;
        let is_shared = match marker.sharing {
            Sharing::Required => true,
            Sharing::Requested => !cost::may_be_endless(&optimized)?,
            Sharing::Optional => cost::is_worth_keeping(&optimized)?,
        };
        if !is_shared {
            return Ok(plan);
        }
        let estimate = cardinality::statistics(&optimized);
        let table = Arc::new(SharedTable::unplanned(optimized.schema().as_arrow(), estimate));
        let id = ScanId::Cte(marker.id);
        let name = id.table_name();
        let scan = scan_in_place_of(&plan, id, Arc::clone(&table) as _)?;
        let columns = (0..optimized.schema().fields().len()).collect();
        self.shared.push(SharedCte { marker, analyzed, name, table, plan: optimized, columns });
        Ok(scan)
    }
}
