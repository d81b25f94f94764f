//! Detects a location whose files are different tables rather than versions of one.
//!
//! A schema evolves in steps that keep most columns, so its versions are connected by a chain of
//! similar schemas even if the first and the last have nothing in common.

use std::collections::BTreeSet;

use super::names::{Files, have_same_names};

/// The comparison is quadratic. So many schemas come from sparse records, not from tables.
const SCHEMAS_MAX: usize = 256;

type Names = BTreeSet<String>;

/// A sentence that names two files whose schemas no chain connects, if there are any.
pub(super) fn describe_unrelated(files: &Files<'_>) -> Option<String> {
    let runs = || files.chunk_by(|(_, one), (_, other)| have_same_names(one, other));
    runs().nth(1)?;
    let mut schemas: Vec<(&str, Names)> = Vec::new();
    for (file, layout) in runs().map(|run| run[0]) {
        let names: Names = layout.columns.iter().map(|column| column.name.to_lowercase()).collect();
        if !names.is_empty() && schemas.iter().all(|(_, known)| *known != names) {
            schemas.push((file, names));
        }
        if schemas.len() > SCHEMAS_MAX {
            return None;
        }
    }
    let first = schemas.first()?.0;
    let mut reached = vec![schemas.remove(0)];
    while let Some((_, names)) = reached.pop() {
        reached.extend(schemas.extract_if(.., |(_, other)| are_similar(&names, other)));
    }
    let other = schemas.first()?.0;
    Some(format!(
        "the files seem to be unrelated tables, but are read as one: {first} and {other} share few \
         or no columns; to read one table, name its file or directory"
    ))
}

/// Whether they share most columns of one, or half of the columns of both.
fn are_similar(one: &Names, other: &Names) -> bool {
    let shared = one.intersection(other).count();
    2 * shared > one.len().min(other.len()) || 2 * shared >= one.len().max(other.len())
}
