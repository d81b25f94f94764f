//! Counting sort of rows by partition. It is stable: spilled rows must keep their input order.

use datafusion::arrow::array::UInt32Array;

/// Given the partition of each row, returns the sorted row numbers and where each partition ends.
pub(super) fn sort_by_partition(parts: &[u32], part_count: usize) -> (UInt32Array, Vec<usize>) {
    let (mut ends, mut numbers) = (vec![0; part_count], vec![0; parts.len()]);
    // The scattered stores below then need not wait for a counter.
    let next_rank = |part: &u32| {
        let count: &mut usize = &mut ends[*part as usize];
        std::mem::replace(count, count.wrapping_add(1)) as u32
    };
    let ranks: Vec<u32> = parts.iter().map(next_rank).collect();
    let (mut starts, mut total) = (Vec::with_capacity(ends.len()), 0);
    for end in &mut ends {
        starts.push(total as u32);
        total += *end;
        *end = total;
    }
    for (number, (part, rank)) in parts.iter().zip(ranks).enumerate() {
        numbers[starts[*part as usize].wrapping_add(rank) as usize] = number as u32;
    }
    (UInt32Array::from(numbers), ends)
}
