//! The rows of `check` as sentences for a terminal. Equal findings are one sentence.

use std::collections::{HashMap, HashSet};
use std::io;

use datafusion::arrow::array::RecordBatch;
use swath_common::terminal::escape_control;
use swath_common::units::{format_count, format_counted};
use swath_common::values::display::Values;
use swath_common::word_wrap::Lines;
use swath_output::{RowWriter, TableOptions};

/// What follows this in a finding is a value, in which equal findings may differ.
const BEFORE_VALUE: &str = ": found ";

#[derive(Default)]
pub(super) struct Findings {
    groups: Vec<Group>,
    positions: HashMap<String, usize>,
}

struct Group {
    /// The first finding, after its file and line.
    first: String,
    count: u64,
    files: HashSet<String>,
}

impl RowWriter for &mut Findings {
    fn write(&mut self, batch: &RecordBatch) -> io::Result<()> {
        let columns = Values::for_columns(batch)?;
        let positions = ["file", "line", "finding"].map(|name| batch.schema().index_of(name));
        let [Ok(file), Ok(line), Ok(finding)] = positions else {
            return Err(io::Error::other("expected the columns of check"));
        };
        for row in 0..batch.num_rows() {
            let file = columns[file].get(row)?;
            let line = columns[line].get(row)?;
            let finding = columns[finding].get(row)?.unwrap_or_default();
            let kind = finding.split_once(BEFORE_VALUE).map_or(&*finding, |(kind, _)| kind);
            let position = *self.positions.entry(kind.to_string()).or_insert(self.groups.len());
            if position == self.groups.len() {
                let first = match (&file, line) {
                    (Some(file), Some(line)) => format!("{file}, line {line}: {finding}"),
                    (Some(file), None) => format!("{file}: {finding}"),
                    (None, _) => finding.to_string(),
                };
                self.groups.push(Group { first, count: 0, files: HashSet::new() });
            }
            self.groups[position].count += 1;
            self.groups[position].files.extend(file);
        }
        Ok(())
    }

    fn finish(self: Box<Self>) -> io::Result<()> {
        Ok(())
    }
}

impl Findings {
    /// As many sentences as fit, and a line that counts all findings.
    pub(super) fn format(&self, options: &TableOptions) -> String {
        let width = options.width.unwrap_or(usize::MAX);
        let wrap = |text: &str, indent: usize| {
            let mut lines = Lines::new("", indent, width);
            lines.push_within_width(&escape_control(text, &[]));
            lines.finish()
        };
        let room = options.height.unwrap_or(usize::MAX).saturating_sub(2);
        let mut lines = Vec::new();
        let mut shown_count = 0;
        for group in &self.groups {
            let sentence = wrap(&group.describe(), 2);
            if shown_count > 0 && lines.len() + sentence.len() > room {
                break;
            }
            lines.extend(sentence);
            shown_count += 1;
        }
        let total: u64 = self.groups.iter().map(|group| group.count).sum();
        let mut footer =
            if total == 0 { "no findings".into() } else { format_counted(total, "finding") };
        if shown_count < self.groups.len() {
            let kinds = format_counted(self.groups.len() as u64, "kind");
            footer += &format!(" of {kinds} ({shown_count} shown)");
        }
        if let Some(hint) = options.hint
            && (shown_count as u64) < total
        {
            footer += &format!(". {hint}");
        }
        lines.extend(wrap(&footer, 0));
        lines.join("\n") + "\n"
    }
}

impl Group {
    fn describe(&self) -> String {
        let Group { first, count, files } = self;
        match (count, files.len() as u64) {
            (1, _) => first.clone(),
            (_, 0 | 1) => format!("{first} ({} times)", format_count(*count)),
            (_, file_count) => {
                format!(
                    "{first} ({} times in {})",
                    format_count(*count),
                    format_counted(file_count, "file")
                )
            }
        }
    }
}
