//! Hive partitioning: directories named `key=value` become typed columns.
//!
//! Invariant: the keys and their types are inferred from all paths of a dataset before any file is
//! opened. A file whose path lacks a key has NULL for it, and a note reports that.

use std::collections::BTreeSet;

use datafusion::arrow::datatypes::{DataType, Field};
use datafusion::scalar::ScalarValue;

use crate::common::notes::NoteTag;
use crate::common::notes::{NoteKind, Notes};
use crate::formats::text::parse::{DateOrder, parse_date, parse_integer};
use crate::output::{is_code, key_and_value};

/// The partition columns of a dataset and each file's values.
#[derive(Debug, Clone, Default)]
pub(crate) struct Partitions {
    /// One field for each key, in the order of first sight.
    pub fields: Vec<Field>,
    /// For each file one value for each field.
    pub values: Vec<Vec<ScalarValue>>,
    /// How many different combinations of values there are.
    pub count: usize,
}

/// Finds the partition columns in the paths of a dataset's files.
pub(crate) fn find(paths: &[&str], notes: &Notes) -> Partitions {
    let mut found: Vec<Vec<(String, Option<String>)>> =
        paths.iter().map(|path| keys_in(path)).collect();
    let mut keys: Vec<String> = Vec::new();
    for (key, _) in found.iter_mut().flatten() {
        // Names match without regard to case, as those of columns do.
        match keys.iter().find(|known| known.eq_ignore_ascii_case(key)) {
            Some(known) => key.clone_from(known),
            None => keys.push(key.clone()),
        }
    }
    report_outsiders(paths, &found, &keys, notes);
    let columns: Vec<(DataType, Vec<Option<&str>>)> = keys
        .iter()
        .map(|key| {
            let texts: Vec<Option<&str>> = found
                .iter()
                .map(|pairs| {
                    pairs
                        .iter()
                        .rev()
                        .find(|(name, _)| name == key)
                        .and_then(|(_, text)| text.as_deref())
                })
                .collect();
            let data_type = type_of(&texts);
            match data_type {
                DataType::Utf8View => report_stray(key, &texts, notes),
                DataType::Int64 => report_merged(key, &texts, notes),
                _ => {}
            }
            (data_type, texts)
        })
        .collect();
    let fields = keys
        .iter()
        .zip(&columns)
        .map(|(key, (data_type, _))| Field::new(key, data_type.clone(), true))
        .collect();
    let values: Vec<Vec<ScalarValue>> = (0..paths.len())
        .map(|file| {
            columns.iter().map(|(data_type, texts)| typed(texts[file], data_type)).collect()
        })
        .collect();
    let distinct: BTreeSet<Vec<Option<&str>>> = (0..paths.len())
        .map(|file| columns.iter().map(|(_, texts)| texts[file]).collect())
        .collect();
    Partitions { fields, values, count: if keys.is_empty() { 0 } else { distinct.len() } }
}

/// The `key=value` folders of a path, decoded; the file's own name is no folder.
pub(crate) fn keys_in(path: &str) -> Vec<(String, Option<String>)> {
    let folders = path.rsplit_once('/').map_or("", |(folders, _)| folders);
    folders.split('/').filter_map(key_and_value).filter(|(key, _)| !key.is_empty()).collect()
}

/// Whether a path has a folder `key=value` of this key.
pub(crate) fn has_key(path: &str, key: &str) -> bool {
    keys_in(path).iter().any(|(name, _)| name.eq_ignore_ascii_case(key))
}

fn report_outsiders(
    paths: &[&str],
    found: &[Vec<(String, Option<String>)>],
    keys: &[String],
    notes: &Notes,
) {
    let outside: Vec<&str> = paths
        .iter()
        .zip(found)
        .filter(|(_, pairs)| !keys.iter().all(|key| pairs.iter().any(|(name, _)| name == key)))
        .map(|(path, _)| *path)
        .collect();
    if let Some(first) = outside.first() {
        notes.add(
            NoteKind::Layout,
            format!(
                "{} of {} files are outside the partition directories {}; their missing keys are NULL (first: {first})",
                outside.len(),
                paths.len(),
                keys.iter().map(|key| format!("{key}=")).collect::<Vec<_>>().join("/"),
            ),
        );
    }
}

/// Says which value makes texts of a key whose values are mostly numbers or dates.
fn report_stray(key: &str, texts: &[Option<&str>], notes: &Notes) {
    let values: BTreeSet<&str> = texts.iter().flatten().copied().collect();
    let is_stray = |text: &&&str| {
        !text.bytes().all(|byte| byte.is_ascii_digit())
            && type_of(&[Some(**text)]) == DataType::Utf8View
    };
    let strays: Vec<_> = values.iter().filter(is_stray).collect();
    if let (Some(first), true) = (strays.first(), 3 * strays.len() <= values.len()) {
        let note = format!(
            "directory {key}={first} does not match the type of the others; `{key}` is read as VARCHAR"
        );
        notes.add_tagged(NoteKind::Layout, NoteTag::ReadAsString, note);
    }
}

/// Says where two names of folders are one number.
fn report_merged(key: &str, texts: &[Option<&str>], notes: &Notes) {
    let values: BTreeSet<&str> = texts.iter().flatten().copied().collect();
    if let Some(short) = values.iter().find_map(|text| values.get(text.strip_prefix('0')?)) {
        let note =
            format!("directories {key}=0{short} and {key}={short} are read as the same number");
        notes.add(NoteKind::Layout, note);
    }
}

/// BIGINT if all values are whole numbers (also `01`, not `007`), DATE if all are dates, else text.
fn type_of(texts: &[Option<&str>]) -> DataType {
    let mut values = texts.iter().flatten().peekable();
    if values.peek().is_none() {
        return DataType::Utf8View;
    }
    let is_number = |text: &&str| !is_code(text) && parse_integer(text.as_bytes(), false).is_some();
    if values.clone().all(is_number) {
        DataType::Int64
    } else if values.all(|text| parse_date(text.as_bytes(), DateOrder::Iso).is_some()) {
        DataType::Date32
    } else {
        DataType::Utf8View
    }
}

fn typed(text: Option<&str>, data_type: &DataType) -> ScalarValue {
    let bytes = text.map(str::as_bytes);
    match data_type {
        DataType::Int64 => ScalarValue::Int64(bytes.and_then(|text| parse_integer(text, false))),
        DataType::Date32 => {
            ScalarValue::Date32(bytes.and_then(|text| parse_date(text, DateOrder::Iso)))
        }
        _ => ScalarValue::Utf8View(text.map(str::to_string)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(paths: &[&str], expected: &str) {
        let notes = Notes::default();
        let partitions = find(paths, &notes);
        let fields: Vec<_> = partitions
            .fields
            .iter()
            .map(|field| format!("{} {}", field.name(), field.data_type()))
            .collect();
        let values: Vec<_> = partitions
            .values
            .iter()
            .map(|values| values.iter().map(ToString::to_string).collect::<Vec<_>>().join(" "))
            .collect();
        let notes = notes.list().len();
        assert_eq!(format!("{}: {}; {notes}", fields.join(", "), values.join(", ")), expected);
    }

    #[test]
    fn types_over_all_paths() {
        check(&["t/y=2023/m=01/a", "t/y=2023/m=12/a"], "y Int64, m Int64: 2023 1, 2023 12; 0");
        check(&["d=2024-01-01/a", "d=2024-01-02/a"], "d Date32: 2024-01-01, 2024-01-02; 0");
        check(&["id=007/a", "id=8/a"], "id Utf8View: 007, 8; 0");
        check(&["k=1/a", "k=x/a"], "k Utf8View: 1, x; 0");
        check(&["y=2023/a", "y=2024/a", "y=20x4/a"], "y Utf8View: 2023, 2024, 20x4; 1");
        check(&["k=a%20b/a", "k=__HIVE_DEFAULT_PARTITION__/a"], "k Utf8View: a b, NULL; 0");
        check(&["t/k=1/a", "t/root.csv"], "k Int64: 1, NULL; 1");
        check(&["a/b.csv", "x=1.csv"], ": , ; 0");
    }
}
