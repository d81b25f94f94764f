//! The stage graph: a physical plan split at its exchanges, as plain data.
//!
//! The same graph serves EXPLAIN, EXPLAIN ANALYZE, progress reporting and cluster execution.

use serde::{Deserialize, Serialize};
use swath_common::units::format_counted;

use crate::explain::{Columns, Description};

/// The stages of a plan in topological order: each comes after the stages that it reads.
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
pub struct StageGraph {
    /// The stages; the last one produces the result.
    pub stages: Vec<Stage>,
    /// Totals for the statement, once it has run in this process.
    pub run: Option<Run>,
}

/// The time and memory that a statement used.
#[derive(Debug, Clone, Copy, PartialEq, Serialize)]
pub struct Run {
    /// Wall-clock time from the start of the first task to the last row.
    pub seconds: f64,
    /// Peak memory reserved by its operators.
    pub memory_bytes: u64,
}

/// The part of a plan between exchanges. Each of its tasks processes one partition of the rows.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct Stage {
    /// The stage number, starting at 1.
    pub id: usize,
    /// The number of tasks.
    pub task_count: usize,
    /// The numbers of the stages that it reads.
    pub inputs: Vec<usize>,
    /// Its file scans.
    pub scans: Vec<Scan>,
    /// Descriptions of its operators, in the order in which rows flow through them. Every pipeline
    /// but the last ends as an input of a join or a union.
    pub pipelines: Vec<Vec<String>>,
    /// How its output is distributed.
    pub exchange: Exchange,
    /// The estimated number of output rows.
    pub row_estimate: Option<u64>,
    /// The estimated size of the output.
    pub len_estimate_bytes: Option<u64>,
    /// Its runtime metrics, once it has run.
    pub measured: Option<Measured>,
    /// Where it runs, if the session has a cluster.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub placement: Option<Placement>,
    /// Its last operator, with all others below it.
    #[doc(hidden)]
    #[serde(skip)]
    pub source: StageNode,
    /// Its output columns, for the descriptions of the stages that read them.
    #[doc(hidden)]
    #[serde(skip)]
    pub columns: Columns,
}

/// Where rows within a stage come from.
#[doc(hidden)]
#[derive(Debug, Clone, PartialEq)]
pub enum StageNode {
    /// The stage with this number.
    Stage(usize),
    Operator(Box<Operator>),
}

/// An operator of a stage.
#[doc(hidden)]
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Operator {
    pub description: Description,
    /// What follows the description if the operator has left some work to DataFusion.
    pub mark: String,
    pub row_count: Option<u64>,
    pub seconds: Option<f64>,
    pub inputs: Vec<StageNode>,
    /// The position of the input whose rows stream through it: for a join, the probe side.
    pub main_input: usize,
}

/// Where a stage of a statement on a cluster runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Placement {
    /// In several tasks on the executors.
    Executors,
    /// In one task on an executor.
    OneTask,
    /// In the process that runs the statement.
    Client,
}

/// A file scan within a stage.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct Scan {
    /// The format, as EXPLAIN names it.
    pub format: String,
    /// The file, or the directory that contains all the files.
    pub location: String,
    /// The number of files to read, after pruning.
    pub file_count: usize,
    /// The number of files in the location.
    pub file_total: usize,
    /// An upper bound on the bytes to read, as stored on disk.
    pub len_bytes: u64,
    /// The columns that are read.
    pub columns: Vec<String>,
}

/// How the rows of a stage reach the tasks of the next one.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub enum Exchange {
    /// The rows are the result of the statement.
    Answer,
    /// The rows are written to a file or a table, or modify a table.
    Write {
        /// A one-line description of the write.
        into: String,
    },
    /// Hash partitioning: rows with equal keys go to the same task.
    Hash {
        /// The partitioning expressions.
        keys: Vec<String>,
        /// The number of tasks in the next stage.
        into: usize,
    },
    /// Round-robin partitioning: rows are distributed evenly.
    Deal {
        /// The number of tasks in the next stage.
        into: usize,
    },
    /// All rows go to one task.
    Gather,
    /// All rows go to one task, which preserves their sort order.
    Merge {
        /// The sort order, as in ORDER BY.
        order: String,
    },
    /// All rows go to every task.
    Broadcast,
}

/// The runtime metrics of a stage.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Measured {
    /// The number of finished tasks.
    pub task_done_count: usize,
    /// The number of output rows.
    pub row_count: u64,
    /// The compute time of the operators, summed over all tasks, in seconds.
    pub work_seconds: f64,
    /// The time of the slowest task divided by the median; see [`Measured::skew_of`].
    pub skew: Option<f64>,
    /// Bytes read from files.
    pub read_bytes: u64,
    /// The number of files that were not read because their partial aggregates were cached.
    pub reused_file_count: u64,
    /// Bytes spilled to disk.
    pub spilled_bytes: u64,
    /// On a cluster, the bytes of its output.
    pub shuffled_bytes: Option<u64>,
    /// On a cluster, the wall-clock time of its slowest task.
    pub slowest_task_seconds: Option<f64>,
}

impl StageGraph {
    /// The number of tasks in all stages.
    pub fn task_count(&self) -> usize {
        self.stages.iter().map(|stage| stage.task_count).sum()
    }
}

impl Stage {
    /// A stage of one task, without scans, estimates and metrics.
    #[doc(hidden)]
    pub fn new(id: usize, source: StageNode, exchange: Exchange) -> Self {
        let mut inputs = Vec::new();
        let mut pipelines = Vec::new();
        source.flatten(&mut inputs, &mut pipelines);
        Stage {
            id,
            task_count: 1,
            inputs,
            scans: Vec::new(),
            pipelines,
            exchange,
            row_estimate: None,
            len_estimate_bytes: None,
            measured: None,
            placement: None,
            source,
            columns: Columns::default(),
        }
    }
}

impl StageNode {
    /// Adds to [`Stage::inputs`] and [`Stage::pipelines`].
    fn flatten(&self, stages: &mut Vec<usize>, pipelines: &mut Vec<Vec<String>>) {
        let operator = match self {
            StageNode::Stage(id) => {
                stages.push(*id);
                return pipelines.push(vec![format!("stage {id}")]);
            }
            StageNode::Operator(operator) => operator,
        };
        operator.inputs.iter().for_each(|input| input.flatten(stages, pipelines));
        let rows = operator.row_count.map(|count| format!(" [{}]", format_counted(count, "row")));
        let text = format!("{}{}{}", operator.description, rows.unwrap_or_default(), operator.mark);
        match pipelines.last_mut() {
            Some(pipeline) if !operator.inputs.is_empty() => pipeline.push(text),
            _ => pipelines.push(vec![text]),
        }
    }
}

impl Measured {
    /// The time of the slowest task divided by the median, given the time of each task. `None` if
    /// there are fewer than two tasks or the times are too short to be meaningful.
    pub fn skew_of(mut seconds: Vec<f64>) -> Option<f64> {
        seconds.sort_by(f64::total_cmp);
        let slowest = *seconds.last()?;
        let median = f64::midpoint(seconds[(seconds.len() - 1) / 2], seconds[seconds.len() / 2]);
        // Shorter times are mostly noise.
        const SIGNIFICANT_SECONDS: f64 = 0.01;
        (seconds.len() > 1 && median > 0.0 && slowest > SIGNIFICANT_SECONDS)
            .then(|| slowest / median)
    }
}
