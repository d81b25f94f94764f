//! The text of EXPLAIN STAGES and EXPLAIN ANALYZE: a line for each operator, in the order in which
//! rows flow. The HTML page shows the same [`Entry`]s.
//!
//! ```text
//! Stage 1: 2 tasks                                      rows     time
//!   Scan csv sales/: 3 of 4 files, 1.20 MB in 2 tasks  3,424  13.1 ms ███████▌
//!       columns region, amount
//!   Aggregate (partial): sum(amount) by region             8   5.8 ms ███▎
//!   exchange: hash(region) into 2 tasks
//! ```

use swath_common::units::{format_bytes, format_count, format_counted};
use swath_common::word_wrap::Lines;
use unicode_width::UnicodeWidthStr;

use crate::stage_graph::{Exchange, Measured, Placement, Stage, StageGraph, StageNode};

/// The width where there is no terminal.
const WIDTH_DEFAULT: usize = 120;
const TIME_WIDTH: usize = 8;
/// The width of the bar of an operator that took all the time.
const BAR_WIDTH: usize = 10;
/// A narrower terminal gets no bars.
const WIDTH_FOR_BARS_MIN: usize = 72;
/// Deeper inputs are not indented any further.
const DEPTH_MAX: usize = 6;

/// An operator, an input or the exchange of a stage.
#[derive(Debug, Default)]
pub struct Entry {
    /// 0 on the path of the rows that stream through the stage, and more for the other inputs.
    pub depth: usize,
    pub heading: String,
    pub details: Vec<String>,
    pub row_count: Option<u64>,
    pub seconds: Option<f64>,
}

/// The entries of a stage. Their times add up to that of the stage.
pub fn list_entries(stage: &Stage) -> Vec<Entry> {
    let mut entries = Vec::new();
    add_entries(&stage.source, 0, &mut entries);
    let mut exchange = Entry { heading: show_exchange(&stage.exchange), ..Entry::default() };
    if let Some(measured) = &stage.measured {
        // On a cluster, only the stage as a whole is measured.
        if entries.iter().all(|entry| entry.row_count.is_none()) {
            exchange.row_count = Some(measured.row_count);
        }
        let rest = measured.work_seconds - entries.iter().filter_map(|it| it.seconds).sum::<f64>();
        exchange.seconds = (rest >= 0.000_05).then_some(rest);
        exchange.details.extend(describe_measured(measured));
    }
    entries.push(exchange);
    entries
}

fn add_entries(source: &StageNode, depth: usize, entries: &mut Vec<Entry>) {
    let operator = match source {
        StageNode::Stage(id) => {
            let heading = format!("{}stage {id}", if depth == 0 { "from " } else { "" });
            return entries.push(Entry { depth, heading, ..Entry::default() });
        }
        StageNode::Operator(operator) => operator,
    };
    if let Some(input) = operator.inputs.get(operator.main_input) {
        add_entries(input, depth, entries);
    }
    entries.push(Entry {
        depth,
        heading: format!("{}{}", operator.description.heading, operator.mark),
        details: operator.description.details.clone(),
        row_count: operator.row_count,
        seconds: operator.seconds,
    });
    for (idx, input) in operator.inputs.iter().enumerate() {
        if idx != operator.main_input {
            let start = entries.len();
            add_entries(input, depth + 1, entries);
            entries[start].heading.insert_str(0, "with ");
        }
    }
}

/// Draws the stages so that no line is wider than `width`.
pub fn draw(graph: &StageGraph, width: Option<usize>) -> String {
    let width = width.unwrap_or(WIDTH_DEFAULT);
    let stages = Vec::from_iter(graph.stages.iter().map(|stage| (stage, list_entries(stage))));
    let entries = || stages.iter().flat_map(|(_, entries)| entries);
    let is_measured = graph.stages.iter().any(|stage| stage.measured.is_some());
    let counts = entries().filter_map(|entry| entry.row_count).map(format_count);
    let figures = Figures {
        rows_width: counts.map(|count| count.len()).fold("rows".len(), usize::max),
        total_seconds: entries().filter_map(|entry| entry.seconds).sum(),
        has_bars: width >= WIDTH_FOR_BARS_MIN,
    };
    let text_width = if is_measured { width.saturating_sub(figures.width()) } else { width };

    // Each line, with the figures to its right.
    let mut lines: Vec<(String, String)> = Vec::new();
    let mut add = |text: &str, indent: usize, hanging: usize, mut figures: String| {
        let mut wrapped = Lines::new(&" ".repeat(indent), indent + hanging, text_width);
        wrapped.push_within_width(text);
        lines.extend(wrapped.finish().into_iter().map(|it| (it, std::mem::take(&mut figures))));
    };
    for (idx, (stage, entries)) in stages.iter().enumerate() {
        if idx > 0 {
            add("", 0, 0, String::new());
        }
        let has_titles = idx == 0 && is_measured;
        let titles = if has_titles { figures.align("rows", "time") } else { String::new() };
        add(&show_title(stage), 0, 4, titles);
        for entry in entries {
            let indent = 2 + 2 * entry.depth.min(DEPTH_MAX);
            add(&entry.heading, indent, 4, figures.show(entry));
            entry.details.iter().for_each(|detail| add(detail, indent + 4, 2, String::new()));
        }
    }

    let column = lines.iter().map(|(line, _)| line.width()).max().unwrap_or(0);
    let mut text = String::new();
    for (line, figures) in lines {
        let padding = " ".repeat(column - line.width());
        text += format!("{line}{padding}{figures}").trim_end();
        text.push('\n');
    }
    if let Some(total) = show_total(graph) {
        let mut lines = Lines::new("", 4, width);
        lines.push_within_width(&total);
        text += &format!("\n{}\n", lines.finish().join("\n"));
    }
    text
}

/// The columns of rows, times and bars.
struct Figures {
    rows_width: usize,
    total_seconds: f64,
    has_bars: bool,
}

impl Figures {
    fn width(&self) -> usize {
        self.align("", "").len() + if self.has_bars { 1 + BAR_WIDTH } else { 0 }
    }

    fn align(&self, rows: &str, time: &str) -> String {
        format!("  {rows:>0$} {time:>TIME_WIDTH$}", self.rows_width)
    }

    fn show(&self, entry: &Entry) -> String {
        let rows = entry.row_count.map(format_count).unwrap_or_default();
        let mut text = self.align(&rows, &entry.seconds.map(show_time).unwrap_or_default());
        if self.has_bars
            && let Some(seconds) = entry.seconds
        {
            const PARTS: [&str; 8] = ["", "▏", "▎", "▍", "▌", "▋", "▊", "▉"];
            let eighths = (8.0 * BAR_WIDTH as f64 * seconds / self.total_seconds).round() as usize;
            text += &format!(" {}{}", "█".repeat(eighths / 8), PARTS[eighths % 8]);
        }
        text
    }
}

/// `Stage 1: 2 tasks`, with its estimates until it has run.
pub fn show_title(stage: &Stage) -> String {
    let tasks = format_counted(stage.task_count as u64, "task");
    let mut title = format!("Stage {}: {tasks}", stage.id);
    if let (None, Some(rows)) = (&stage.measured, stage.row_estimate) {
        title += &format!(", about {}", format_counted(rows, "row"));
        title.extend(stage.len_estimate_bytes.map(|len| format!(", {}", format_bytes(len))));
    }
    title + show_placement(stage)
}

/// The totals of a statement that has run.
pub fn show_total(graph: &StageGraph) -> Option<String> {
    let run = graph.run?;
    let measured = graph.stages.iter().filter_map(|stage| stage.measured.as_ref());
    Some(format!(
        "Total: {} elapsed, {} of compute time, peak memory {}",
        show_time(run.seconds),
        show_time(measured.map(|measured| measured.work_seconds).sum()),
        format_bytes(run.memory_bytes)
    ))
}

pub fn show_time(seconds: f64) -> String {
    match seconds {
        // An empty sum is -0.0.
        ..0.1 => format!("{:.1} ms", seconds.abs() * 1e3),
        ..10.0 => format!("{} ms", format_count((seconds * 1e3).round() as u64)),
        ..1000.0 => format!("{seconds:.1} s"),
        _ => format!("{seconds:.0} s"),
    }
}

/// A smaller skew is not shown, nor that of a stage with less work.
const SKEW_MIN: f64 = 1.5;
const SKEWED_SECONDS_MIN: f64 = 0.1;

/// The metrics of a stage other than its rows and its time.
fn describe_measured(measured: &Measured) -> Option<String> {
    let mut parts = Vec::new();
    if measured.read_bytes > 0 {
        parts.push(format!("{} read", format_bytes(measured.read_bytes)));
    }
    parts.extend(measured.shuffled_bytes.map(|len| format!("{} shuffled", format_bytes(len))));
    let time = measured.slowest_task_seconds.map(|it| format!("{:.0} ms", it * 1e3));
    let matters = |skew: &f64| *skew >= SKEW_MIN && measured.work_seconds >= SKEWED_SECONDS_MIN;
    match (time, measured.skew.filter(matters).map(|skew| format!("{skew:.1}x the median"))) {
        (Some(time), Some(skew)) => parts.push(format!("slowest task {time} ({skew})")),
        (time, skew) => parts.extend(time.or(skew).map(|it| format!("slowest task {it}"))),
    }
    if measured.spilled_bytes > 0 {
        parts.push(format!("{} spilled", format_bytes(measured.spilled_bytes)));
    }
    (!parts.is_empty()).then(|| parts.join(", "))
}

/// The mark of a stage that does not use the whole cluster.
fn show_placement(stage: &Stage) -> &'static str {
    match stage.placement {
        Some(Placement::OneTask) => " [not distributed]",
        Some(Placement::Client) => " [on the client]",
        Some(Placement::Executors) | None => "",
    }
}

/// Formats the exchange through which rows leave a stage.
fn show_exchange(exchange: &Exchange) -> String {
    let tasks = |count: &usize| format_counted(*count as u64, "task");
    match exchange {
        Exchange::Answer => "output: query result".into(),
        Exchange::Write { into } => into.clone(),
        Exchange::Hash { keys, into } => {
            format!("exchange: hash({}) into {}", keys.join(", "), tasks(into))
        }
        Exchange::Deal { into } => format!("exchange: repartition into {}", tasks(into)),
        Exchange::Gather => "exchange: gather into 1 task".into(),
        Exchange::Merge { order } => format!("exchange: merge into 1 task, ordered by {order}"),
        Exchange::Broadcast => "exchange: broadcast to every task".into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stage_without_tasks_has_no_negative_time() {
        assert_eq!(show_time(std::iter::empty::<f64>().sum()), "0.0 ms");
    }
}
