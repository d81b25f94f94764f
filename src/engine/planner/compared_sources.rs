//! Reads the two sides of a `diff` alike: with all their sheets, and with types inferred from both.

use std::sync::Arc;

use swath_formats::excel::{SHEET_COLUMN, SheetChoice};
use swath_sql::locations::compared::{Comparison, extend_key};
use swath_sql::locations::sources::Source;
use swath_sql::statement::Statement as SqlStatement;

use super::open::OpenTable;

/// Changes the options of the sources, given the tables that they were opened as. Returns whether
/// they must be opened again. Each option is set only once.
pub(super) fn align(
    comparison: &Comparison,
    sources: &mut [Source],
    tables: &[OpenTable],
    statement: &mut SqlStatement,
) -> bool {
    let find = |table: &String| {
        let position = sources.iter().position(|source| source.table == *table)?;
        Some((position, tables[position].as_dataset()?.dataset()))
    };
    let [Some((old_at, old)), Some((new_at, new))] = comparison.tables.each_ref().map(find) else {
        return false;
    };
    if comparison.has_all_columns
        && old.reads_default_sheets()
        && new.reads_default_sheets()
        && (old.omits_sheets() || new.omits_sheets())
    {
        for position in [old_at, new_at] {
            sources[position].options.format.excel.sheet = Some(SheetChoice::All);
        }
        extend_key(statement, comparison, SHEET_COLUMN);
        return true;
    }
    let mut has_changed = false;
    for (position, own, other) in [(old_at, old, new), (new_at, new, old)] {
        let files = &mut sources[position].options.compared_files;
        if old_at != new_at && files.is_none() {
            *files = other.as_compared_with(own).map(Arc::new);
            has_changed |= files.is_some();
        }
    }
    has_changed
}
