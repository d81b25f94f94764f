//! The log of a Spark streaming job, which lists the parts of each committed batch.
//!
//! The log has a file for each batch, named by its number. `N.compact` has all batches up to `N`.
//! A file has a version in its first line, and then a JSON object for each part.

use std::collections::HashSet;
use std::io::{BufRead, BufReader};

use serde::Deserialize;

use super::skip::file_name;
use super::{StorageContext, list_all};

pub(super) const STREAMING_LOG: &str = "_spark_metadata";
const COMPACTED: &str = ".compact";

#[derive(Deserialize)]
struct Entry {
    path: String,
}

/// Whether a file is named as Spark names a part: `part-00000-UUID-c000.snappy.parquet`.
pub(super) fn is_spark_part(path: &str) -> bool {
    let name = file_name(path);
    let is_counter = |word: &str| {
        word.strip_prefix('c')
            .is_some_and(|number| number.len() == 3 && number.parse::<u16>().is_ok())
    };
    name.starts_with("part-")
        && name.rsplit_once('-').is_some_and(|(_, end)| end.split('.').any(is_counter))
}

/// The names of the committed parts below `root`, which is empty or ends with `/`. Each name has a
/// UUID, so it still identifies its part after a move. `None` if the log is damaged or has gaps.
pub(super) fn read_committed_names(
    root: &str,
    storage: &StorageContext,
) -> Option<HashSet<String>> {
    let mut batches = Vec::new();
    for file in list_all(&[format!("{root}{STREAMING_LOG}/")], storage).ok()?.files {
        if let Ok(number) = file_name(&file.name).trim_end_matches(COMPACTED).parse::<u64>() {
            batches.push((number, file));
        }
    }
    batches.sort_by_key(|(number, _)| *number);
    let compacted = batches.iter().rposition(|(_, file)| file.name.ends_with(COMPACTED));
    let batches = &batches[compacted.unwrap_or(0)..];
    let (first, _) = batches.first()?;
    let (last, _) = batches.last()?;
    if (compacted.is_none() && *first > 0) || last - first >= batches.len() as u64 {
        return None;
    }
    let mut names = HashSet::new();
    for (_, file) in batches {
        let mut lines = BufReader::new(file.read_all().ok()?).lines();
        if lines.next()?.ok()? != "v1" {
            return None;
        }
        for line in lines {
            let entry: Entry = serde_json::from_str(&line.ok()?).ok()?;
            names.insert(file_name(&entry.path).to_string());
        }
    }
    Some(names)
}
