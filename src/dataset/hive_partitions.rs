//! Hive partitioning: directories named `key=value` become typed columns.
//!
//! Invariant: the keys and their types are inferred from all paths of a dataset, not only from
//! those that a statement reads. A file whose path lacks a key has NULL for it, and a note reports
//! that.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, Field};
use datafusion::scalar::ScalarValue;
use swath_common::error::{Error, ErrorCode, Place, Result};
use swath_common::notes::{FileNote, NoteKind, Notes};
use swath_common::sql_type::sql_type_name;
use swath_common::units::quote_literal;
use swath_common::values::display::Values;
use swath_common::values::parse::{LeadingZeros, has_leading_zero};
use swath_output::{is_code, is_null_partition_word, key_and_value, null_word_key};

use super::options::ReadOptions;
use super::partition_types::{self, TypedKey};

/// The partition columns of a dataset and each file's values.
#[derive(Debug, Clone, Default)]
pub struct Partitions {
    /// One field for each key, in order of first appearance.
    pub fields: Vec<Field>,
    /// For each file one value for each field.
    pub values: Vec<Arc<[ScalarValue]>>,
    /// The number of distinct combinations of values.
    pub count: usize,
    /// The keys for which [`Partitions::is_converted`] holds.
    pub converted: Vec<String>,
    /// The keys that the files record as VARCHAR although their values look like integers or dates,
    /// each with that type. An operation that rejects strings can have it.
    pub alternatives: Vec<Field>,
}

/// What decides the types of partition keys, besides their values.
pub(super) struct KeyTyping<'a> {
    pub options: &'a ReadOptions,
    /// The session time zone, unless it is UTC.
    pub zone: Option<&'a Arc<str>>,
    /// Whether the files record that a key was written from a VARCHAR column.
    pub was_varchar: &'a dyn Fn(&str) -> bool,
}

impl Partitions {
    /// Whether a key has an inferred type although statements may mean its strings: a cast to
    /// VARCHAR does not restore the directory names (`month=01`), or the first release read such
    /// values as VARCHAR.
    pub fn is_converted(&self, name: &str) -> bool {
        self.converted.iter().any(|key| key.eq_ignore_ascii_case(name))
    }

    /// Converts the VARCHAR keys that [`find`] returned for `paths` to their types.
    ///
    /// # Errors
    /// When a value does not fit the type that the options give to its key.
    pub(super) fn assign_types(
        &mut self,
        paths: &[&str],
        typing: &KeyTyping<'_>,
        notes: &Notes,
    ) -> Result<()> {
        for idx in 0..self.fields.len() {
            let name = self.fields[idx].name().clone();
            let strings: Vec<Option<&str>> =
                self.values.iter().map(|values| values[idx].try_as_str().flatten()).collect();
            let distinct: HashSet<&str> = strings.iter().flatten().copied().collect();
            let mut distinct: Vec<&str> = distinct.into_iter().collect();
            distinct.sort_unstable();
            let (key, note) = type_key(&name, &distinct, paths, typing)?;
            let Some(key) = key else {
                note.iter().for_each(|note| notes.add_file_note(note));
                continue;
            };
            let data_type = key.values.data_type().clone();
            if !typing.options.types.contains_key(&name.to_lowercase())
                && !key.is_date_part(&name, &distinct)
                && (typing.was_varchar)(&name)
            {
                self.alternatives
                    .extend((!key.is_converted).then(|| Field::new(name, data_type, true)));
                continue;
            }
            note.iter().for_each(|note| notes.add_file_note(note));
            let positions: HashMap<&str, usize> = distinct.iter().copied().zip(0..).collect();
            let typed = strings.iter().map(|string| match string {
                Some(string) => ScalarValue::try_from_array(&key.values, positions[string]),
                None => ScalarValue::try_from(&data_type),
            });
            let typed = typed.collect::<Result<Vec<_>, _>>().map_err(|error| {
                Error::internal(format!("cannot convert partition key `{name}`: {error}"))
            })?;
            for (values, value) in self.values.iter_mut().zip(typed) {
                Arc::make_mut(values)[idx] = value;
            }
            self.fields[idx] = Field::new(&name, data_type, true);
            self.converted.extend(key.is_converted.then_some(name));
        }
        Ok(())
    }
}

/// Converts the distinct values of a key; `None` if it stays VARCHAR. Also returns the note on an
/// inferred type.
fn type_key(
    name: &str,
    values: &[&str],
    paths: &[&str],
    typing: &KeyTyping<'_>,
) -> Result<(Option<TypedKey>, Option<FileNote>)> {
    let KeyTyping { options, zone, .. } = typing;
    let (csv, mut note) = (&options.format.csv, None);
    let key = match options.types.get(&name.to_lowercase()) {
        Some(data_type) if data_type.is_string() => {
            // Using a key as a string must not change which of its values are missing.
            let is_inferred = options.types_from_use.contains(&name.to_lowercase())
                && !has_null_string(name, values, paths, typing);
            is_inferred.then(|| partition_types::strings_with_nulls(values)).flatten()
        }
        Some(data_type) => {
            let invalid = |value| invalid_value(name, value, data_type, paths);
            let rule = options.earlier_loads.as_ref().filter(|_| data_type.is_numeric());
            let code = values.iter().find(|it| is_code(it) && has_leading_zero(it.as_bytes()));
            match (rule.map(|earlier| earlier.leading_zeros(name)), code) {
                (Some(LeadingZeros::Reject), Some(code)) => return Err(invalid(code)),
                (Some(LeadingZeros::Report), Some(code)) => {
                    let message = format!(
                        "directory {name}={code} is read as a number, without its leading zeros"
                    );
                    note = Some(FileNote::new(NoteKind::Rounded, message).about([name]));
                }
                _ => {}
            }
            Some(partition_types::declared(values, data_type, &csv.notation).map_err(invalid)?)
        }
        None if csv.all_varchar || options.string_partitions => None,
        None if has_null_string(name, values, paths, typing) => None,
        None => {
            let key = partition_types::infer(values);
            note = partition_types::describe(name, values, key.as_ref());
            key
        }
    };
    Ok((key.map(|key| key.in_zone(*zone)), note))
}

/// Whether a key has a value such as `NULL` that is known to be a string: the files record the type
/// of the key, or the directory name is escaped, as COPY writes it.
fn has_null_string(key: &str, values: &[&str], paths: &[&str], typing: &KeyTyping<'_>) -> bool {
    let is_escaped = |name: &str| {
        null_word_key(name).is_none()
            && key_and_value(name).is_some_and(|(found_key, value)| {
                found_key.eq_ignore_ascii_case(key)
                    && value.as_deref().is_some_and(is_null_partition_word)
            })
    };
    let mut directories = paths.iter().flat_map(|path| path.rsplit('/').skip(1));
    values.iter().copied().any(is_null_partition_word)
        && ((typing.was_varchar)(key) || directories.any(is_escaped))
}

fn invalid_value(key: &str, value: &str, data_type: &DataType, paths: &[&str]) -> Error {
    let is_meant = |name: &str| {
        key_and_value(name).is_some_and(|(found_key, found)| {
            found_key.eq_ignore_ascii_case(key) && found.as_deref() == Some(value)
        })
    };
    let directory = paths.iter().find_map(|path| {
        let mut directories = path.match_indices('/').map(|(end, _)| &path[..end]);
        directories.find(|directory| directory.rsplit('/').next().is_some_and(is_meant))
    });
    let (value, sql_type) = (quote_literal(value), sql_type_name(data_type));
    Error::data(format!("cannot cast {value} to {sql_type} for partition key `{key}`"))
        .with_code(ErrorCode::InvalidTextRepresentation)
        .at(Place::file(directory.unwrap_or(key)))
        .hint(format!(
            "to read the key as a string: hive_types => {{{}: 'VARCHAR'}}",
            quote_literal(key)
        ))
}

/// Finds the partition keys in the paths of a dataset's files. They are VARCHAR until
/// [`Partitions::assign_types`] is called.
pub(crate) fn find(paths: &[&str], notes: &Notes) -> Partitions {
    let mut keys: Vec<String> = Vec::new();
    // Names repeat across paths, so each is decoded once: to the index of its key, and of its
    // value.
    let mut decoded: HashMap<&str, Option<(usize, usize)>> = HashMap::new();
    let mut strings: Vec<Option<String>> = vec![None];
    let mut string_ids: HashMap<Option<String>, usize> = HashMap::from([(None, 0)]);
    let mut decode = |name: &str| {
        let (key, value) = key_and_value(name).filter(|(key, _)| !key.is_empty())?;
        // Keys match case-insensitively, as column names do.
        let known = keys.iter().position(|known| known.eq_ignore_ascii_case(&key));
        let key = known.unwrap_or_else(|| {
            keys.push(key);
            keys.len() - 1
        });
        let id = string_ids.entry(value).or_insert_with_key(|value| {
            strings.push(value.clone());
            strings.len() - 1
        });
        Some((key, *id))
    };
    // For each path and key, the value of the innermost directory with that key.
    let mut found: Vec<Vec<Option<usize>>> = Vec::with_capacity(paths.len());
    for path in paths {
        let mut ids = Vec::new();
        for name in path.rsplit_once('/').map_or("", |(directories, _)| directories).split('/') {
            if name.contains('=')
                && let Some((key, id)) = *decoded.entry(name).or_insert_with(|| decode(name))
            {
                ids.resize(ids.len().max(key + 1), None);
                ids[key] = Some(id);
            }
        }
        found.push(ids);
    }
    found.iter_mut().for_each(|ids| ids.resize(keys.len(), None));
    report_outsiders(paths, &found, &keys, notes);
    let found: Vec<Vec<usize>> =
        found.into_iter().map(|ids| ids.into_iter().map(|id| id.unwrap_or(0)).collect()).collect();
    let value = |id: &usize| ScalarValue::Utf8View(strings[*id].clone());
    let values = found.iter().map(|ids| ids.iter().map(value).collect()).collect();
    let count = if keys.is_empty() { 0 } else { found.iter().collect::<HashSet<_>>().len() };
    let fields = keys.iter().map(|key| Field::new(key, DataType::Utf8View, true)).collect();
    Partitions { fields, values, count, ..Partitions::default() }
}

/// The decoded `key=value` directories of a path, without the file name.
pub fn keys_in(path: &str) -> Vec<(String, Option<String>)> {
    let directories = path.rsplit_once('/').map_or("", |(directories, _)| directories);
    directories.split('/').filter_map(key_and_value).filter(|(key, _)| !key.is_empty()).collect()
}

/// Whether a path has a `key=value` directory with this key.
pub fn has_key(path: &str, key: &str) -> bool {
    keys_in(path).iter().any(|(name, _)| name.eq_ignore_ascii_case(key))
}

/// A partition value as results display it.
pub fn format_value(value: &ScalarValue) -> String {
    let array = value.to_array().ok();
    let formatted = array.as_ref().and_then(|array| Values::new(array).ok()?.get(0).ok()?);
    formatted.unwrap_or_else(|| value.to_string())
}

fn report_outsiders(paths: &[&str], found: &[Vec<Option<usize>>], keys: &[String], notes: &Notes) {
    let outside: Vec<&str> = paths
        .iter()
        .zip(found)
        .filter(|(_, ids)| ids.contains(&None))
        .map(|(path, _)| *path)
        .collect();
    if let Some(first) = outside.first() {
        // It also concerns statements that do not use the keys: such a file is often a stray copy.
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

#[cfg(test)]
mod tests {
    use super::*;

    fn check(paths: &[&str], expected: &str) {
        let (notes, options) = (Notes::default(), ReadOptions::default());
        let mut partitions = find(paths, &notes);
        let typing =
            KeyTyping { options: &options, zone: None, was_varchar: &|key| key.starts_with('s') };
        partitions.assign_types(paths, &typing, &notes).expect("no type is given");
        let describe = |field: &Field| {
            let mark = if partitions.is_converted(field.name()) { "*" } else { "" };
            format!("{} {}{mark}", field.name(), sql_type_name(field.data_type()))
        };
        let fields: Vec<_> = partitions.fields.iter().map(describe).collect();
        let values: Vec<_> = partitions
            .values
            .iter()
            .map(|values| values.iter().map(format_value).collect::<Vec<_>>().join(" "))
            .collect();
        let notes = notes.list().len();
        assert_eq!(format!("{}: {}; {notes}", fields.join(", "), values.join(", ")), expected);
    }

    #[test]
    fn types_over_all_paths() {
        check(&["t/y=2023/m=01/a", "t/y=2023/m=12/a"], "y BIGINT, m BIGINT*: 2023 1, 2023 12; 0");
        check(&["m=01/a", "m=1/a"], "m BIGINT*: 1, 1; 1");
        check(&["d=2024-01-01/a", "d=2024-01-02/a"], "d DATE: 2024-01-01, 2024-01-02; 0");
        check(&["d=2024-1-5/a"], "d DATE*: 2024-01-05; 0");
        check(&["id=007/a", "id=8/a"], "id VARCHAR: 007, 8; 0");
        check(&["k=1/a", "k=x/a"], "k VARCHAR: 1, x; 0");
        check(&["y=2023/a", "y=2024/a", "y=20x4/a"], "y VARCHAR: 2023, 2024, 20x4; 1");
        check(&["k=a%20b/a", "k=__HIVE_DEFAULT_PARTITION__/a"], "k VARCHAR: a b, NULL; 0");
        check(&["t/k=1/a", "t/root.csv"], "k BIGINT: 1, NULL; 1");
        check(&["a/b.csv", "x=1.csv"], ": , ; 0");
    }

    #[test]
    fn timestamps_times_and_booleans() {
        check(
            &["t=2024-03-09T06%3A00%3A00/a", "t=2024-03-09 07%3A00%3A00.5/a"],
            "t TIMESTAMP*: 2024-03-09 06:00:00, 2024-03-09 07:00:00.5; 0",
        );
        check(&["t=2024-03-09T06:00:00%2B01:00/a"], "t TIMESTAMPTZ*: 2024-03-09 05:00:00+00:00; 0");
        check(&["t=10%3A30%3A00/a"], "t TIME*: 10:30:00; 0");
        check(&["ratio=16%3A10/a"], "ratio VARCHAR: 16:10; 0");
        check(&["b=true/a", "b=False/a"], "b BOOLEAN*: true, false; 0");
        check(&["b=t/a", "b=f/a"], "b VARCHAR: t, f; 0");
        check(&["b=true/a", "b=NULL/a"], "b BOOLEAN*: true, NULL; 0");
        check(&["b=true/a", "b=/a"], "b VARCHAR: true, ; 0");
    }

    #[test]
    fn fractions_are_numbers_only_if_their_digits_are_kept() {
        check(&["x=-1.5/a", "x=1e20/a", "x=2/a"], "x DOUBLE*: -1.5, 1e20, 2.0; 0");
        check(&["x=2.50/a", "x=10.25/a"], "x DECIMAL(38,2)*: 2.50, 10.25; 0");
        check(&["x=18446744073709551615/a"], "x DECIMAL(38,0)*: 18446744073709551615; 0");
        check(&["v=1.9/a", "v=1.10/a"], "v VARCHAR: 1.9, 1.10; 0");
        check(&["v=1/a", "v=1.0/a"], "v VARCHAR: 1, 1.0; 0");
        check(&["v=1e5/a"], "v VARCHAR: 1e5; 0");
        check(&["v=inf/a"], "v VARCHAR: inf; 0");
    }

    #[test]
    fn strings_are_not_converted_if_the_files_record_their_type() {
        check(&["s=01/a", "s=1/a"], "s VARCHAR: 01, 1; 0");
        check(&["sale_month=01/a", "sale_month=NULL/a"], "sale_month VARCHAR: 01, NULL; 0");
        check(&["s=true/a"], "s VARCHAR: true; 0");
        check(&["state=01/a"], "state VARCHAR: 01; 0");
        check(&["sale_month=01/a"], "sale_month BIGINT*: 1; 0");
        check(&["s=2024/a"], "s VARCHAR: 2024; 0");
    }
}
