//! EXPLAIN as HTML: renders the stage graph of a statement as one self-contained page.

use std::collections::HashMap;
use std::fmt::Write;

use swath_common::secrets::mask_secrets;
use swath_common::units::format_counted;
use swath_exec::explain::stage_text::{Entry, list_entries, show_time, show_title, show_total};
use swath_exec::stage_graph::{Stage, StageGraph};
use swath_output::escape;

const STYLE: &str = "
body { font: 15px/1.45 system-ui, sans-serif; margin: 2rem; color: #1c2330; background: #f7f8fa; }
pre { background: #fff; border: 1px solid #d8dde6; padding: .8rem; overflow: auto; }
.column { display: flex; gap: 1.5rem; justify-content: center; flex-wrap: wrap; }
.stage { background: #fff; border: 1px solid #b9c2d0; border-radius: 8px; padding: .8rem 1rem;
  min-width: 18rem; max-width: 44rem; box-shadow: 0 1px 3px #0001; }
.stage h2 { font-size: 1rem; margin: 0 0 .4rem; }
.stage table { border-collapse: collapse; width: 100%; }
.stage td { padding: .15rem .4rem; vertical-align: baseline; overflow-wrap: anywhere; }
.stage .figure { text-align: right; white-space: nowrap; font-variant-numeric: tabular-nums; }
.detail { margin-left: 1rem; opacity: .7; }
.share { width: 5rem; }
.bar { height: 8px; background: #3f7fd9; border-radius: 4px; }
.exchange { text-align: center; color: #57627a; margin: .6rem; }
@media (prefers-color-scheme: dark) {
  body { background: #14171c; color: #e4e8ef; } pre, .stage { background: #1d2229; border-color: #39424f; }
}";

/// Renders the statement and then its stages, each above the stages that read it.
pub(super) fn render_stage_page(sql: &str, graph: &StageGraph) -> String {
    let mut page = format!(
        "<!doctype html>\n<html lang=\"en\"><meta charset=\"utf-8\"><title>swath: query stages</title>\n\
         <style>{STYLE}</style>\n<h1>Query stages</h1>\n<pre>{}</pre>\n",
        escape(&mask_secrets(sql.trim()))
    );
    let depths = depths(graph);
    let measured = graph.stages.iter().filter_map(|stage| stage.measured.as_ref());
    let total_seconds: f64 = measured.map(|measured| measured.work_seconds).sum();
    for depth in (0..=depths.values().copied().max().unwrap_or(0)).rev() {
        let row = || graph.stages.iter().filter(|stage| depths[&stage.id] == depth);
        page.push_str("<div class=\"column\">\n");
        row().for_each(|stage| write_stage(&mut page, stage, total_seconds));
        page.push_str("</div>\n");
        for stage in row() {
            let readers: Vec<String> = graph
                .stages
                .iter()
                .filter(|reader| reader.inputs.contains(&stage.id))
                .map(|reader| format!("stage {}", reader.id))
                .collect();
            if !readers.is_empty() {
                let arrow = format!("▼ stage {} to {}", stage.id, readers.join(", "));
                let _ = writeln!(page, "<div class=\"exchange\">{arrow}</div>");
            }
        }
    }
    page.extend(show_total(graph).map(|total| format!("<p>{total}</p>\n")));
    page.push_str("</html>\n");
    page
}

/// The length of the longest path of exchanges from each stage to the result.
fn depths(graph: &StageGraph) -> HashMap<usize, usize> {
    let mut depths: HashMap<usize, usize> = HashMap::new();
    // A stage is listed after its inputs, so the reverse order visits readers first.
    for stage in graph.stages.iter().rev() {
        let stage_depth = *depths.entry(stage.id).or_default();
        for input in &stage.inputs {
            let depth = depths.entry(*input).or_default();
            *depth = (*depth).max(stage_depth + 1);
        }
    }
    depths
}

fn write_stage(page: &mut String, stage: &Stage, total_seconds: f64) {
    let _ = writeln!(page, "<div class=\"stage\"><h2>{}</h2><table>", show_title(stage));
    list_entries(stage).iter().for_each(|entry| write_entry(page, entry, total_seconds));
    page.push_str("</table></div>\n");
}

fn write_entry(page: &mut String, entry: &Entry, total_seconds: f64) {
    let indent = entry.depth;
    let _ = write!(page, "<tr><td style=\"padding-left:{indent}rem\">{}", escape(&entry.heading));
    for detail in &entry.details {
        let _ = write!(page, "<div class=\"detail\">{}</div>", escape(detail));
    }
    let rows = entry.row_count.map(|count| format_counted(count, "row")).unwrap_or_default();
    let time = entry.seconds.map(show_time).unwrap_or_default();
    let percent = 100.0 * entry.seconds.unwrap_or(0.0) / total_seconds.max(f64::MIN_POSITIVE);
    let _ = writeln!(
        page,
        "</td><td class=\"figure\">{rows}</td><td class=\"figure\">{time}</td>\
         <td class=\"share\"><div class=\"bar\" style=\"width:{percent:.1}%\"></div></td></tr>"
    );
}

#[cfg(test)]
mod tests {
    use swath_exec::explain::Description;
    use swath_exec::stage_graph::{Exchange, Operator, StageNode};

    use super::*;

    #[test]
    fn inputs_come_first_and_text_is_escaped() {
        let stage = |id, inputs: &[usize], exchange| {
            let heading = format!("a < b in stage {id}");
            let operator = Operator {
                description: Description { heading, details: Vec::new() },
                inputs: inputs.iter().copied().map(StageNode::Stage).collect(),
                ..Operator::default()
            };
            Stage::new(id, StageNode::Operator(Box::new(operator)), exchange)
        };
        let graph = StageGraph {
            stages: vec![
                stage(1, &[], Exchange::Broadcast),
                stage(2, &[1], Exchange::Gather),
                stage(3, &[2, 1], Exchange::Answer),
            ],
            run: None,
        };
        let page = render_stage_page("SELECT 1 < 2", &graph);
        let at = |text: &str| page.find(text).unwrap_or_else(|| panic!("{text} in {page}"));
        assert!(at("<h2>Stage 1:") < at("<h2>Stage 2:"));
        assert!(at("<h2>Stage 2:") < at("<h2>Stage 3:"));
        assert!(page.contains("SELECT 1 &lt; 2") && page.contains("a &lt; b"));
        assert!(page.contains("stage 2, stage 3"), "{page}");
    }
}
