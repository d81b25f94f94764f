//! Partition columns: the keys in the paths of a dataset (`super::path_keys`), with their types.
//!
//! Invariant: the keys and their types are inferred from all paths of a dataset, not only from
//! those that a statement reads. A file whose path lacks a key has NULL for it, and a note reports
//! that.

use std::borrow::Cow;
use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, Field};
use datafusion::common::{HashMap, HashSet};
use datafusion::scalar::ScalarValue;
use swath_common::error::{Error, ErrorCode, Place, Result};
use swath_common::notes::{FileNote, NoteKind, NoteTag, Notes};
use swath_common::sql_type::sql_type_name;
use swath_common::units::quote_literal;
use swath_common::values::display::Values;
use swath_common::values::parse::{DateOrder, LeadingZeros, has_leading_zero};
use swath_formats::text::type_inference::StringOrder;
use swath_output::{is_code, is_code_of_key, is_null_partition_word, key_and_value, null_word_key};

use super::partition_types::{self, OtherDates, TypedKey};
use super::path_keys::PathKeys;
use crate::options::ReadOptions;

/// The partition columns of a dataset and each file's values.
#[derive(Debug, Clone, Default)]
pub struct Partitions {
    /// One field for each key, in order of first appearance.
    pub fields: Vec<Field>,
    /// For each file one value for each field. The files of a partition share them.
    pub values: Vec<Arc<[ScalarValue]>>,
    /// The number of distinct combinations of values.
    pub count: usize,
    /// The keys for which [`Partitions::is_converted`] holds.
    pub converted: Vec<String>,
    /// The keys that the files record as VARCHAR although their values look like integers or dates,
    /// each with that type. An operation that rejects strings can have it.
    pub alternatives: Vec<Field>,
    /// The VARCHAR keys whose strings are numbers or dates.
    pub string_orders: Vec<(String, StringOrder)>,
    /// Finds the keys of a path, as they are written.
    pub path_keys: PathKeys,
}

/// What decides the types of partition keys, besides their values.
pub(crate) struct KeyTyping<'a> {
    pub options: &'a ReadOptions,
    /// The session time zone, unless it is UTC.
    pub zone: Option<&'a Arc<str>>,
    /// Whether the files record that a key was written from a VARCHAR column.
    pub was_varchar: &'a dyn Fn(&str) -> bool,
}

impl Partitions {
    /// Whether a key has an inferred type although statements may mean its strings: a cast to
    /// VARCHAR does not restore the directory names (`month=01`), or stored views may use such
    /// values as strings.
    pub fn is_converted(&self, name: &str) -> bool {
        self.converted.iter().any(|key| key.eq_ignore_ascii_case(name))
    }

    /// Converts the VARCHAR keys that [`find`] returned for `paths` to their types.
    ///
    /// # Errors
    /// When a value does not fit the type that the options give to its key.
    pub(crate) fn assign_types(
        &mut self,
        paths: &[&str],
        typing: &KeyTyping<'_>,
        notes: &Notes,
    ) -> Result<()> {
        if self.fields.is_empty() {
            return Ok(());
        }
        // With one reference to each partition, its values are converted in place.
        let (mut partitions, mut positions) = (Vec::with_capacity(self.count), HashMap::new());
        let position_of = |values: Arc<[ScalarValue]>| {
            *positions.entry(values.as_ptr()).or_insert_with(|| {
                partitions.push(values);
                partitions.len() - 1
            })
        };
        let of_files: Vec<usize> = self.values.drain(..).map(position_of).collect();
        drop(positions);
        let result = self.convert_keys(&mut partitions, paths, typing, notes);
        self.values.extend(of_files.into_iter().map(|idx| Arc::clone(&partitions[idx])));
        result
    }

    fn convert_keys(
        &mut self,
        partitions: &mut [Arc<[ScalarValue]>],
        paths: &[&str],
        typing: &KeyTyping<'_>,
        notes: &Notes,
    ) -> Result<()> {
        for idx in 0..self.fields.len() {
            let name = self.fields[idx].name().clone();
            let strings = partitions.iter().map(|values| values[idx].try_as_str().flatten());
            let distinct: HashSet<&str> = strings.clone().flatten().collect();
            let mut distinct: Vec<&str> = distinct.into_iter().collect();
            distinct.sort_unstable();
            let (key, note) = type_key(&name, &distinct, (paths, &self.path_keys), typing)?;
            let Some(key) = key else {
                note.iter().for_each(|note| notes.add_file_note(note));
                let order = find_string_order(&name, &distinct, typing);
                self.string_orders.extend(order.map(|order| (name, order)));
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
            let rows = Vec::from_iter(strings.map(|string| positions.get(string?).copied()));
            drop(positions);
            for (values, row) in partitions.iter_mut().zip(rows) {
                let typed = match row {
                    Some(row) => ScalarValue::try_from_array(&key.values, row),
                    None => ScalarValue::try_from(&data_type),
                };
                Arc::make_mut(values)[idx] = typed.map_err(|error| {
                    Error::internal(format!("cannot convert partition key `{name}`: {error}"))
                })?;
            }
            self.fields[idx] = Field::new(&name, data_type, true);
            self.converted.extend(key.is_converted.then_some(name));
        }
        Ok(())
    }
}

/// What the strings of a key are, unless an option or the files declare it as VARCHAR.
fn find_string_order(name: &str, values: &[&str], typing: &KeyTyping<'_>) -> Option<StringOrder> {
    let options = typing.options;
    let csv = &options.format.csv;
    if csv.all_varchar
        || options.string_partitions
        || options.types.contains_key(&name.to_lowercase())
    {
        return None;
    }
    let order = partition_types::string_order(values, &csv.notation)?;
    if (typing.was_varchar)(name) { None } else { Some(order) }
}

/// Converts the distinct values of a key; `None` if it stays VARCHAR. Also returns the note on an
/// inferred type.
fn type_key(
    name: &str,
    values: &[&str],
    (paths, path_keys): (&[&str], &PathKeys),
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
            let invalid = |value| invalid_value(name, value, data_type, paths, path_keys);
            let zeros = options.leading_zeros(name);
            let loses_zero = |value: &&&str| {
                has_leading_zero(value.as_bytes())
                    && match zeros {
                        LeadingZeros::Accept => false,
                        LeadingZeros::TwoDigits => is_code(value),
                        LeadingZeros::Reject => is_code_of_key(name, value),
                    }
            };
            if data_type.is_numeric()
                && let Some(code) = values.iter().find(loses_zero)
            {
                return Err(invalid(code));
            }
            Some(partition_types::declared(values, data_type, &csv.notation).map_err(invalid)?)
        }
        None if csv.all_varchar || options.string_partitions => None,
        None if has_null_string(name, values, paths, typing) => None,
        None => {
            let key = partition_types::infer_named(name, values);
            if key.is_none()
                && let Some(dates) = partition_types::infer_other_dates(values, &csv.notation)
            {
                let (key, note) = choose_other_dates(name, dates, paths);
                return Ok((key.map(|key| key.in_zone(*zone)), note));
            }
            note = partition_types::describe(name, values, key.as_ref());
            key.map(|key| partition_types::with_local_times(key, values, *zone))
        }
    };
    Ok((key.map(|key| key.in_zone(*zone)), note))
}

/// A key such as `12-28-2024` is a date, as in a column. A `key=value` directory needs `dateformat`
/// for that, because writers would add directories in ISO 8601 beside it.
fn choose_other_dates(
    name: &str,
    dates: OtherDates,
    paths: &[&str],
) -> (Option<TypedKey>, Option<FileNote>) {
    let cure = match dates {
        OtherDates::Read(key, order)
            if order == DateOrder::Given || !paths.iter().any(|path| has_key(path, name)) =>
        {
            return (Some(key), None);
        }
        OtherDates::Read(key, _) => {
            let sql_type = sql_type_name(key.values.data_type());
            format!("hive_types => {{{}: '{sql_type}'}}", quote_literal(name))
        }
        OtherDates::Ambiguous(options) => options.join(" or "),
    };
    let message =
        format!("partition key `{name}` is read as VARCHAR; to read its values as dates: {cure}");
    let note = FileNote::tagged(NoteKind::DateOrder, NoteTag::ReadAsString, message);
    (None, Some(note.about([name])))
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

fn invalid_value(
    key: &str,
    value: &str,
    data_type: &DataType,
    paths: &[&str],
    path_keys: &PathKeys,
) -> Error {
    let has_value = |path: &&str| {
        let mut pairs = path_keys.pairs(path);
        pairs.any(|(name, found)| name.eq_ignore_ascii_case(key) && found.as_deref() == Some(value))
    };
    let path = paths.iter().copied().find(has_value).unwrap_or(key);
    let directory = path.match_indices('/').map(|(end, _)| &path[..=end]).find(has_value);
    let (value, sql_type) = (quote_literal(value), sql_type_name(data_type));
    Error::data(format!("cannot cast {value} to {sql_type} for partition key `{key}`"))
        .with_code(ErrorCode::InvalidTextRepresentation)
        .at(Place::file(directory.unwrap_or(path).trim_end_matches('/')))
        .hint(format!(
            "to read the key as a string: hive_types => {{{}: 'VARCHAR'}}",
            quote_literal(key)
        ))
}

/// Finds the partition keys in the paths of a dataset's files. They are VARCHAR until
/// [`Partitions::assign_types`] is called.
pub(crate) fn find(paths: &[&str], path_keys: &PathKeys, notes: &Notes) -> Partitions {
    let mut found = Partitions { path_keys: path_keys.clone(), ..Partitions::default() };
    let mut outside = read_values(paths, &mut found);
    // The first paths lack keys that later ones have.
    if found.values.first().is_some_and(|values| values.len() < found.fields.len()) {
        outside = read_values(paths, &mut found);
    }
    report_outsiders(&outside, paths.len(), &found.fields, notes);
    found
}

/// Sets the values of each path, for the keys that are known by then. Returns the paths that lack
/// one of those.
fn read_values<'a>(paths: &[&'a str], found: &mut Partitions) -> Vec<&'a str> {
    let Partitions { fields, values, count, path_keys, .. } = found;
    let (mut distinct, mut outside) = (HashSet::<Arc<[ScalarValue]>>::new(), Vec::new());
    let mut row: Vec<Option<ScalarValue>> = vec![None; fields.len()];
    *values = Vec::with_capacity(paths.len());
    for group in paths.chunk_by(|a, b| path_keys.deciding_part(a) == path_keys.deciding_part(b)) {
        for (key, value) in path_keys.pairs(group[0]) {
            let value = Some(ScalarValue::Utf8View(value.map(Cow::into_owned)));
            // Keys match case-insensitively, as column names do.
            match fields.iter().position(|known| known.name().eq_ignore_ascii_case(&key)) {
                Some(idx) => row[idx] = value,
                None => {
                    fields.push(Field::new(key, DataType::Utf8View, true));
                    row.push(value);
                }
            }
        }
        if row.iter().any(Option::is_none) {
            outside.extend_from_slice(group);
        }
        let taken = row.iter_mut().map(|it| it.take().unwrap_or(ScalarValue::Utf8View(None)));
        let shared = distinct.get_or_insert(taken.collect());
        values.extend(std::iter::repeat_n(Arc::clone(shared), group.len()));
    }
    *count = if fields.is_empty() { 0 } else { distinct.len() };
    outside
}

/// The decoded `key=value` directories of a path. Writers know no other keys.
pub fn keys_in(path: &str) -> Vec<(String, Option<String>)> {
    PathKeys::default().keys_in(path)
}

/// Whether a path has a `key=value` directory with this key.
pub fn has_key(path: &str, key: &str) -> bool {
    PathKeys::default().has_key(path, key)
}

/// A partition value as results display it.
pub fn format_value(value: &ScalarValue) -> String {
    let array = value.to_array().ok();
    let formatted = array.as_ref().and_then(|array| Values::new(array).ok()?.get(0).ok()?);
    formatted.unwrap_or_else(|| value.to_string())
}

fn report_outsiders(outside: &[&str], file_count: usize, keys: &[Field], notes: &Notes) {
    if let Some(first) = outside.first() {
        // It also concerns statements that do not use the keys: such a file is often a stray copy.
        notes.add(
            NoteKind::Layout,
            format!(
                "{} of {file_count} files are outside the partition directories {}; their missing keys are NULL (first: {first})",
                outside.len(),
                keys.iter().map(|key| format!("{}=", key.name())).collect::<Vec<_>>().join("/"),
            ),
        );
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(paths: &[&str], expected: &str) {
        let (notes, options) = (Notes::default(), ReadOptions::default());
        let mut partitions = find(paths, &PathKeys::default(), &notes);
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
    fn a_zero_is_kept_unless_the_key_is_part_of_a_date() {
        for key in ["fips", "admin"] {
            check(&[&format!("{key}=06/a")], &format!("{key} VARCHAR: 06; 0"));
        }
        for key in ["h", "orderMonth", "utc-hour"] {
            check(&[&format!("{key}=06/a")], &format!("{key} BIGINT*: 6; 0"));
        }
        check(&["k=06/a", "k=36/a", "k=NULL/a"], "k VARCHAR: 06, 36, NULL; 0");
        check(&["k=0/a", "k=10/a"], "k BIGINT: 0, 10; 0");
    }

    #[test]
    fn the_files_of_a_partition_share_their_values() {
        let paths = ["a/k=1/a", "a/k=1/b", "a/k=2/j=3/a", "b/K=1/a"];
        let (notes, options) = (Notes::default(), ReadOptions::default());
        let mut partitions = find(&paths, &PathKeys::default(), &notes);
        let typing = KeyTyping { options: &options, zone: None, was_varchar: &|_| false };
        partitions.assign_types(&paths, &typing, &notes).expect("no type is given");
        assert_eq!(Vec::from_iter(partitions.values.iter().map(Arc::strong_count)), [3, 3, 1, 3]);
        check(&paths, "k BIGINT, j BIGINT: 1 NULL, 1 NULL, 2 3, 1 NULL; 1");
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
