//! How a plan consumes each of its files. That decides how much of a stream is spooled, and how
//! much of a sampled JSON file is inspected after a restart.

use std::sync::Arc;

use datafusion::datasource::physical_plan::FileScanConfig;
use datafusion::datasource::source::DataSourceExec;
use datafusion::physical_plan::execution_plan::EmissionType;
use datafusion::physical_plan::{ExecutionPlan, ExecutionPlanProperties};
use swath_formats::file_source::FilePlan;

/// What the operators above a scan do with its rows.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Consumption {
    /// They are passed on as they come.
    Pipelined,
    /// The same until a limit is reached.
    Limited,
    /// An operator takes all of them before it returns any.
    Blocking,
}

/// The streams and the sampled files of a plan, once for each of their scans.
pub(super) fn find_unfinished_inputs(
    plan: &Arc<dyn ExecutionPlan>,
) -> Vec<(&FilePlan, Consumption)> {
    let files = find_scans(plan)
        .into_iter()
        .flat_map(|(scan, consumption)| files_of(scan).map(move |file| (file, consumption)));
    files.filter(|(file, _)| file.file.is_stream() || is_sampled(file)).collect()
}

/// Whether the plan may return rows before it has read a value that does not fit an inferred type.
pub(super) fn has_unproven_types(plan: &Arc<dyn ExecutionPlan>) -> bool {
    let is_typed = |file: &FilePlan| file.layout.format.capabilities().is_typed;
    let mut nodes = list_nodes(plan);
    nodes.retain(|(_, consumption)| *consumption != Consumption::Blocking);
    #[cfg(feature = "databases")]
    if nodes.iter().any(|(node, _)| swath_postgres::has_open_scales(node)) {
        return true;
    }
    nodes.iter().filter_map(|(node, _)| as_scan(node)).any(|scan| !files_of(scan).all(is_typed))
}

fn find_scans(plan: &Arc<dyn ExecutionPlan>) -> Vec<(&FileScanConfig, Consumption)> {
    let nodes = list_nodes(plan).into_iter();
    nodes.filter_map(|(node, consumption)| Some((as_scan(node)?, consumption))).collect()
}

fn list_nodes(plan: &Arc<dyn ExecutionPlan>) -> Vec<(&Arc<dyn ExecutionPlan>, Consumption)> {
    let mut found = Vec::new();
    let mut pending = vec![(plan, Consumption::Pipelined)];
    while let Some((node, above)) = pending.pop() {
        let consumption = match node.pipeline_behavior() {
            EmissionType::Final => Consumption::Blocking,
            _ if node.fetch().is_some() => Consumption::Limited,
            _ => above,
        };
        pending.extend(node.children().into_iter().map(|child| (child, consumption)));
        found.push((node, consumption));
    }
    found
}

fn as_scan(node: &Arc<dyn ExecutionPlan>) -> Option<&FileScanConfig> {
    node.downcast_ref::<DataSourceExec>()?.data_source().downcast_ref()
}

fn files_of(scan: &FileScanConfig) -> impl Iterator<Item = &FilePlan> {
    let files = scan.file_groups.iter().flat_map(|group| group.files());
    files.filter_map(|file| file.extension::<FilePlan>())
}

pub(super) fn is_sampled(file: &FilePlan) -> bool {
    file.layout.json().is_some_and(|json| json.samples.is_some())
}
