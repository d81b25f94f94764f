//! Sums and counts of one batch for few groups.
//!
//! Neighbouring rows often have the same group, and each addition would wait for the one before. So
//! every group has several partial totals, which take turns. Where NULLs or a filter exclude a few
//! rows, all rows are added and those are subtracted again.

use datafusion::arrow::buffer::BooleanBuffer;

const GROUPS_MAX: usize = 128;
const LANES: usize = 4;
/// Smaller batches do not repay the partial totals.
const ROWS_MIN: usize = 1024;
/// Values of this many bits cannot overflow 64 bits in a batch of `ROWS_MAX` rows.
const VALUE_BITS: u32 = 47;
const ROWS_MAX: usize = 1 << 16;

fn is_dense(rows: &BooleanBuffer) -> bool {
    rows.count_set_bits() * 4 >= rows.len() * 3
}

/// The sum of each group's values in some rows, or in all; `None` if there are many groups, few
/// rows or large values.
#[inline]
pub(super) fn sums<T: Copy + Into<i128>>(
    values: &[T],
    groups: &[usize],
    rows: Option<&BooleanBuffer>,
    group_count: usize,
) -> Option<impl Iterator<Item = i64> + use<T>> {
    if group_count > GROUPS_MAX
        || !(ROWS_MIN..=ROWS_MAX).contains(&groups.len())
        || !rows.is_none_or(is_dense)
    {
        return None;
    }
    let (mut totals, mut all_bits) = ([[0_i64; GROUPS_MAX]; LANES], 0_i128);
    if let Some(rows) = rows {
        for row in (!rows).set_indices() {
            let (total, value): (_, i128) =
                (&mut totals[0][groups[row] % GROUPS_MAX], values[row].into());
            *total = total.wrapping_sub(value as i64);
        }
    }
    let (values, last_values) = values.as_chunks::<LANES>();
    let (groups, last_groups) = groups.as_chunks::<LANES>();
    let mut add = |lane: usize, value: T, group: usize| {
        let (total, value): (_, i128) = (&mut totals[lane][group % GROUPS_MAX], value.into());
        all_bits |= value.wrapping_add(1 << (VALUE_BITS - 1));
        *total = total.wrapping_add(value as i64);
    };
    // An inner `zip` would not be inlined.
    for (values, groups) in values.iter().zip(groups) {
        add(0, values[0], groups[0]);
        add(1, values[1], groups[1]);
        add(2, values[2], groups[2]);
        add(3, values[3], groups[3]);
    }
    for (value, group) in last_values.iter().zip(last_groups) {
        add(0, *value, *group);
    }
    let sum = move |group: usize| totals.iter().map(|lane| lane[group]).sum();
    (all_bits >> VALUE_BITS == 0).then(|| (0..group_count).map(sum))
}

/// Adds one to the count of each row's group.
pub(super) fn count(groups: &[usize], counts: &mut [u64]) {
    let mut groups = groups;
    if counts.len() <= GROUPS_MAX && groups.len() >= ROWS_MIN {
        let mut lanes = [[0_u64; GROUPS_MAX]; LANES];
        let (chunks, last) = groups.as_chunks::<LANES>();
        let mut add = |lane: usize, group: usize| {
            let count = &mut lanes[lane][group % GROUPS_MAX];
            *count = count.wrapping_add(1);
        };
        for chunk in chunks {
            add(0, chunk[0]);
            add(1, chunk[1]);
            add(2, chunk[2]);
            add(3, chunk[3]);
        }
        for lane in &lanes {
            counts.iter_mut().zip(lane).for_each(|(count, more)| *count += more);
        }
        groups = last;
    }
    groups.iter().for_each(|group| counts[*group] = counts[*group].wrapping_add(1));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn totals_are_exact_or_declined() {
        let groups: Vec<usize> = (0..2_001).map(|row| row % 3).collect();
        let sums_of = |value: i128| sums(&[value; 2_001], &groups, None, 3).map(Vec::from_iter);
        assert_eq!(sums_of(-7), Some(vec![-7 * 667; 3]));
        assert_eq!(sums_of(1 << 46), None);
        assert_eq!(sums_of(-(1 << 64)), None);
        let masked = |skipped: usize| {
            let rows = BooleanBuffer::collect_bool(2_006, |row| row >= skipped + 5).slice(5, 2_001);
            sums(&[2_i64; 2_001], &groups, Some(&rows), 3).map(Vec::from_iter)
        };
        assert_eq!(masked(4), Some(vec![1_330, 1_332, 1_332]));
        assert_eq!(masked(1_000), None);
        let mut counts = [1; 3];
        count(&groups, &mut counts);
        assert_eq!(counts, [668; 3]);
    }
}
