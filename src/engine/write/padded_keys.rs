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
        keys.extend(list_padded_keys(&stored).into_iter().filter(|key| gets_integers(key)));
    }
    keys
}
