//! Finds the partition keys whose integers have a leading zero, as in `month=01`.
//!
//! Whether `01` is a number depends on the other values of the key, so a write asks the reader of
//! the dataset.

use std::collections::BTreeSet;

use datafusion::arrow::datatypes::Schema;
use swath_dataset::Dataset;
use swath_functions::cast::table::decoded;
use swath_sql::binder::identifiers::is_same_name;

use super::Target;
use crate::planner::Planner;

/// The keys in lowercase.
pub(crate) fn list_padded_keys(dataset: &Dataset) -> BTreeSet<String> {
    let integers = dataset.partitions.fields.iter().filter(|key| key.data_type().is_integer());
    let padded = integers.filter(|key| dataset.partitions.is_converted(key.name()));
    padded.map(|key| key.name().to_lowercase()).collect()
}

/// Those for which rows with the columns `given` have integers. The path of the first file rules
/// out most keys, so that the dataset need not be opened.
pub(super) async fn find_padded_keys(
    planner: &Planner<'_>,
    target: &Target,
    given: &Schema,
) -> BTreeSet<String> {
    let Some(existing) = &target.existing else { return BTreeSet::new() };
    let gets_integers = |key: &str| {
        let mut fields = given.fields().iter();
        fields.any(|it| is_same_name(it.name(), key) && decoded(it.data_type()).is_integer())
    };
    let mut keys = BTreeSet::new();
    if existing.first_keys().any(|(key, value)| value.len() == "01".len() && gets_integers(&key))
        && let Some(stored) = target.open_joined(planner).await
    {
        let padded = list_padded_keys(&stored).into_iter().chain(list_code_keys(&stored));
        keys.extend(padded.filter(|key| gets_integers(key)));
    }
    keys
}

/// The VARCHAR keys whose values all have two digits, in lowercase. The integer 6 belongs to
/// `state=06`, or a write that replaces that partition would leave its rows behind.
fn list_code_keys(dataset: &Dataset) -> Vec<String> {
    let has_two_digits = |text: &str| matches!(text.as_bytes(), [b'0'..=b'9', b'0'..=b'9']);
    let mut keys = Vec::new();
    for (idx, key) in dataset.partitions.fields.iter().enumerate() {
        let values = dataset.files.iter().map(|file| &file.partition_values[idx]);
        let strings = Vec::from_iter(values.filter_map(|value| value.try_as_str().flatten()));
        if strings.iter().any(|text| text.starts_with('0'))
            && strings.into_iter().all(has_two_digits)
        {
            keys.push(key.name().to_lowercase());
        }
    }
    keys
}
