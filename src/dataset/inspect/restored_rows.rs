//! Restores the rows that a CSV file alone takes for totals or spacing, if its dataset explains
//! them. Partitioning a table must not drop a row.

use std::collections::HashMap;
use std::sync::Arc;

use swath_common::error::Result;
use swath_formats::FileLayout;

/// A label is a category if it is data in at least this many files.
const CATEGORY_FILES_MIN: usize = 2;
/// A sum of `n` digits is chance among `10^(n - 2)` files that have its label.
const CHANCE_DIGITS: usize = 2;

/// With partition keys, an empty row is one that has values only in the keys.
pub(crate) fn restore_rows(layouts: &mut [Result<Arc<FileLayout>>], has_keys: bool) {
    // For each label, how often it is data and how often it has a sum.
    let mut counts = HashMap::<String, (usize, usize)>::new();
    for csv in layouts.iter().flatten().filter_map(|layout| layout.csv()) {
        for label in &csv.shape.lookalikes.data_labels {
            counts.entry(label.clone()).or_default().0 += 1;
        }
        for (label, digit_count) in &csv.shape.lookalikes.total_labels {
            counts.entry(label.clone()).or_default().1 += usize::from(*digit_count > 0);
        }
    }
    let is_category = |(label, digit_count): &(String, usize)| {
        counts.get(label).is_some_and(|&(data_count, sum_count)| {
            data_count >= CATEGORY_FILES_MIN.max(sum_count)
                && *digit_count <= data_count.ilog10() as usize + CHANCE_DIGITS
        })
    };
    // Files that share a layout keep doing so. The old one is held, so that its address is unique.
    let mut restored = HashMap::<*const FileLayout, [Arc<FileLayout>; 2]>::new();
    for layout in layouts.iter_mut().flatten() {
        let Some(found) = layout.csv().map(|csv| &csv.shape.lookalikes) else { continue };
        let has_labeled =
            !found.total_labels.is_empty() && found.total_labels.iter().all(is_category);
        let has_empty = has_keys && found.may_have_null_rows;
        if !has_labeled && !has_empty {
            continue;
        }
        let [_, new] = restored.entry(Arc::as_ptr(layout)).or_insert_with(|| {
            let mut new = FileLayout::clone(layout);
            if has_labeled {
                new.restore_labeled_rows();
            }
            if has_empty {
                new.restore_empty_rows();
            }
            [Arc::clone(layout), Arc::new(new)]
        });
        *layout = Arc::clone(new);
    }
}
