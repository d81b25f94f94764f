//! Stable sorting of row numbers within partitions, most significant word first.
//!
//! Each pass orders the runs of rows that are still tied by one 64-bit word of the key, so no
//! comparison looks at more than an integer. The runs that remain at the end are the peer groups.

use std::ops::Range;

use datafusion::arrow::array::{Array, ArrayRef, AsArray, StringViewArray, UInt32Array};
use datafusion::arrow::buffer::BooleanBuffer;
use datafusion::arrow::compute::SortOptions;
use datafusion::arrow::datatypes::DataType;
use datafusion::common::Result;
use swath_common::cpu::prefetch_ahead;
use swath_common::normalized_key::{self, leading_bytes, normalize, null_word};
use swath_common::parallel::{fill_in_parallel, map_in_parallel, split_into, split_rows};
use swath_common::window::frames::Partition;

const INSERTION_SORT_ROWS_MAX: usize = 16;
/// A word holds this many bytes of a string. Its last byte records how many of them exist.
pub(crate) const BYTES_PER_WORD: usize = 7;
/// The last byte of the word of a string that has more bytes.
const STRING_CONTINUES: u8 = BYTES_PER_WORD as u8 + 2;
/// Sorted runs of this average length are worth merging.
const RUN_LEN_MIN: usize = 64;
const BUCKETS_MAX: usize = 1024;
const SAMPLES_PER_BUCKET: usize = 16;
/// The words of this many rows stay in the processor's cache.
const NORMALIZED_ROWS: usize = 1 << 13;

/// Whether [`KeyPart::from_array`] supports a type, once strings are cast to views.
pub(super) fn is_supported(data_type: &DataType) -> bool {
    normalized_key::is_supported(data_type) || data_type.is_string()
}

/// A part of the sort key of all rows.
pub(super) enum KeyPart {
    Words(Vec<u64>),
    Strings(StringViewArray, SortOptions),
}

impl KeyPart {
    pub(super) fn from_array(array: &ArrayRef, options: SortOptions) -> Result<Vec<KeyPart>> {
        Ok(match array.as_string_view_opt() {
            Some(strings) => vec![KeyPart::Strings(strings.clone(), options)],
            None => normalize(array.as_ref(), options)?.into_iter().map(KeyPart::Words).collect(),
        })
    }

    /// Like [`KeyPart::from_array`], on several threads if one word identifies each value.
    pub(super) fn from_array_in_parallel(
        array: &ArrayRef,
        options: SortOptions,
        thread_count: usize,
    ) -> Result<Vec<KeyPart>> {
        if thread_count > 1 && !array.data_type().is_string() {
            let mut words = vec![0; array.len()];
            let filled = fill_in_parallel(&mut words, thread_count, |rows, words| {
                for (start, words) in
                    rows.step_by(NORMALIZED_ROWS).zip(words.chunks_mut(NORMALIZED_ROWS))
                {
                    match normalize(array.slice(start, words.len()).as_ref(), options).as_deref() {
                        Ok([only]) => words.copy_from_slice(only),
                        _ => return Err(()),
                    }
                }
                Ok(())
            });
            if filled.is_ok() {
                return Ok(vec![KeyPart::Words(words)]);
            }
        }
        KeyPart::from_array(array, options)
    }

    /// The word of a row; only strings have words at a depth above 0.
    #[inline(always)]
    fn word(&self, row: usize, depth: usize) -> u64 {
        match self {
            KeyPart::Words(words) => words[row],
            KeyPart::Strings(strings, options) if strings.is_null(row) => null_word(*options),
            KeyPart::Strings(strings, options) => {
                bytes_word(&strings.value(row).as_bytes()[depth * BYTES_PER_WORD..], *options)
            }
        }
    }

    /// Starts to load what [`Self::word`] reads first for a later one of `rows`.
    #[inline(always)]
    fn prefetch_ahead(&self, rows: &[u32], position: usize) {
        let index_of = |row: u32| row as usize;
        match self {
            KeyPart::Words(words) => prefetch_ahead(words, rows, position, index_of),
            KeyPart::Strings(all, _) => prefetch_ahead(all.views(), rows, position, index_of),
        }
    }

    /// Whether rows that share this word may differ at the next depth.
    #[inline]
    fn continues_after(&self, word: u64) -> bool {
        let KeyPart::Strings(_, options) = self else { return false };
        let word = if options.descending { !word } else { word };
        word as u8 == STRING_CONTINUES
    }
}

/// The last byte is never 0 or 255, so the word differs from that of NULL.
#[inline]
pub(crate) fn bytes_word(bytes: &[u8], options: SortOptions) -> u64 {
    let word = (leading_bytes(bytes) & !0xff) | (bytes.len().min(BYTES_PER_WORD + 1) as u64 + 1);
    if options.descending { !word } else { word }
}

/// Consecutive partitions in sorted order: the unit of work. A position is an index into `rows`.
pub(super) struct Chunk {
    /// The input row at each position.
    pub(super) rows: UInt32Array,
    /// The first position of each partition, then the number of rows.
    partitions: Vec<u32>,
    /// The same for peer groups.
    peers: Vec<u32>,
    /// Whether the chunk is known to be all input rows in their order.
    pub(super) is_in_input_order: bool,
}

impl Chunk {
    /// Sorts each partition; `partitions` has their first positions, then the number of rows.
    pub(super) fn sort(mut rows: Vec<u32>, partitions: Vec<u32>, key: &[KeyPart]) -> Chunk {
        let mut starts_peers = vec![false; rows.len() + 1];
        partitions.iter().for_each(|start| starts_peers[*start as usize] = true);
        let runs = partitions.windows(2).map(|pair| pair[0] as usize..pair[1] as usize);
        let mut ties: Vec<Range<usize>> = runs.filter(|run| run.len() > 1).collect();
        let mut words = vec![0; rows.len()];
        for part in key {
            let mut pending = std::mem::take(&mut ties);
            let mut depth = 0;
            while !pending.is_empty() {
                // A loop of its own lets the cache misses overlap.
                for run in &pending {
                    for position in run.clone() {
                        part.prefetch_ahead(&rows, position);
                        words[position] = part.word(rows[position] as usize, depth);
                    }
                }
                for run in std::mem::take(&mut pending) {
                    sort_by_words(&mut words[run.clone()], &mut rows[run.clone()]);
                    let mut start = run.start;
                    for equal in words[run].chunk_by(|left, right| left == right) {
                        starts_peers[start] = true;
                        if equal.len() > 1 {
                            let continues = part.continues_after(equal[0]);
                            let runs = if continues { &mut pending } else { &mut ties };
                            runs.push(start..start + equal.len());
                        }
                        start += equal.len();
                    }
                }
                depth += 1;
            }
        }
        let starts = BooleanBuffer::collect_bool(starts_peers.len(), |at| starts_peers[at]);
        let mut peers = Vec::with_capacity(starts.count_set_bits());
        peers.extend(starts.set_indices_u32());
        Chunk { rows: rows.into(), partitions, peers, is_in_input_order: false }
    }

    /// All input rows as one partition. `peers` ends with the number of rows.
    pub(super) fn in_input_order(peers: Vec<u32>) -> Chunk {
        let len = peers[peers.len() - 1];
        let rows = Vec::from_iter(0..len).into();
        Chunk { rows, partitions: vec![0, len], peers, is_in_input_order: true }
    }

    /// Joins chunks that hold consecutive key ranges of one partition.
    pub(super) fn join(chunks: Vec<Chunk>, thread_count: usize) -> Chunk {
        let peer_counts = chunks.iter().map(|chunk| chunk.peers.len() - 1);
        let mut rows = vec![0; chunks.iter().map(Chunk::len).sum()];
        let mut peers = vec![0; 1 + peer_counts.clone().sum::<usize>()];
        let row_parts = split_into(&mut rows, chunks.iter().map(Chunk::len));
        let peer_parts = split_into(&mut peers[1..], peer_counts);
        let (mut copies, mut offset) = (Vec::new(), 0);
        for ((chunk, rows), peers) in chunks.into_iter().zip(row_parts).zip(peer_parts) {
            let len = rows.len() as u32;
            copies.push((chunk, offset, rows, peers));
            offset += len;
        }
        map_in_parallel(copies, thread_count, |(chunk, offset, rows, peers)| {
            rows.copy_from_slice(chunk.rows.values());
            peers.iter_mut().zip(&chunk.peers[1..]).for_each(|(peer, end)| *peer = offset + end);
        });
        Chunk {
            partitions: vec![0, rows.len() as u32],
            rows: rows.into(),
            peers,
            is_in_input_order: false,
        }
    }

    pub(super) fn is_single_partition(&self) -> bool {
        self.partitions.len() == 2
    }

    /// Whether any peer group has more than one row.
    pub(super) fn has_ties(&self) -> bool {
        self.peers.len() <= self.len()
    }

    pub(super) fn len(&self) -> usize {
        self.rows.len()
    }

    /// The first position of each partition, then the number of rows.
    pub(super) fn partition_starts(&self) -> &[u32] {
        &self.partitions
    }

    pub(super) fn partitions(&self) -> impl Iterator<Item = Partition<'_>> {
        Partition::list(&self.partitions, &self.peers)
    }
}

/// Sorts both slices by the words.
pub(crate) fn sort_by_words(words: &mut [u64], rows: &mut [u32]) {
    if words.len() <= INSERTION_SORT_ROWS_MAX {
        for next in 1..words.len() {
            let (word, row, mut at) = (words[next], rows[next], next);
            while at > 0 && words[at - 1] > word {
                (words[at], rows[at]) = (words[at - 1], rows[at - 1]);
                at -= 1;
            }
            (words[at], rows[at]) = (word, row);
        }
        return;
    }
    if words.is_sorted() {
        return;
    }
    // Plain integers sort fastest, so the leading bits of a word are packed with its index.
    let (min, max) =
        words.iter().fold((u64::MAX, 0), |(min, max), word| (min.min(*word), u64::max(max, *word)));
    let bits = |value: u64| u64::BITS - value.leading_zeros();
    let index_bits = bits(words.len() as u64);
    let dropped_bits = (bits(max - min) + index_bits).saturating_sub(u64::BITS);
    let pack = |(index, word): (usize, &u64)| {
        (((*word - min) >> dropped_bits) << index_bits) | index as u64
    };
    let mut packed: Vec<u64> = words.iter().enumerate().map(pack).collect();
    // Only the stable sort merges runs that are already in order; otherwise it is slower.
    let descent_count = packed.windows(2).filter(|pair| pair[0] > pair[1]).count();
    if descent_count < packed.len() / RUN_LEN_MIN {
        packed.sort();
    } else {
        packed.sort_unstable();
    }
    let (old_words, old_rows) = (words.to_vec(), rows.to_vec());
    for ((word, row), entry) in words.iter_mut().zip(rows.iter_mut()).zip(&packed) {
        let index = (*entry & ((1 << index_bits) - 1)) as usize;
        (*word, *row) = (old_words[index], old_rows[index]);
    }
    drop((old_words, old_rows));
    if dropped_bits > 0 {
        let mut start = 0;
        for equal in packed.chunk_by(|left, right| (left ^ right) >> index_bits == 0) {
            let end = start + equal.len();
            if equal.len() > 1 {
                sort_by_words(&mut words[start..end], &mut rows[start..end]);
            }
            start = end;
        }
    }
}

/// Counting sort: returns the row numbers in the order of their ids, and the first position of each
/// id that occurs, followed by the number of rows.
pub(super) fn group_by_id(ids: &[u32], id_count: usize) -> (Vec<u32>, Vec<u32>) {
    let mut next = vec![0_u32; id_count];
    ids.iter().for_each(|id| next[*id as usize] += 1);
    let mut starts = Vec::with_capacity(id_count + 1);
    let mut position = 0;
    for slot in &mut next {
        let count = std::mem::replace(slot, position);
        if count > 0 {
            starts.push(position);
        }
        position += count;
    }
    starts.push(position);
    let mut rows = vec![0; ids.len()];
    for (row, id) in ids.iter().enumerate() {
        prefetch_ahead(&rows, ids, row, |id| next[id as usize] as usize);
        let slot = &mut next[*id as usize];
        rows[*slot as usize] = row as u32;
        *slot += 1;
    }
    (rows, starts)
}

/// Sample sort: like [`group_by_id`] for key ranges of about `bucket_rows` rows, which can be
/// sorted independently.
pub(super) fn group_by_range(
    part: &KeyPart,
    row_count: usize,
    bucket_rows: usize,
    thread_count: usize,
) -> (Vec<u32>, Vec<u32>) {
    let sample_count = (row_count / bucket_rows).min(BUCKETS_MAX) * SAMPLES_PER_BUCKET;
    let mut sample: Vec<u64> =
        (0..sample_count).map(|index| part.word(index * row_count / sample_count, 0)).collect();
    sample.sort();
    // The first word of each bucket.
    let mut lows = vec![0];
    lows.extend(sample.into_iter().step_by(SAMPLES_PER_BUCKET).skip(1));
    lows.dedup();
    // For each range of rows, the rows of each bucket.
    let parts = map_in_parallel(split_rows(row_count, thread_count), thread_count, |rows| {
        let (mut buckets, mut bucket) = (vec![Vec::new(); lows.len()], 0);
        let (mut low, mut high) = (u64::MAX, 0);
        for row in rows {
            let word = part.word(row, 0);
            // Input is often nearly sorted, so the previous bucket is tried first.
            if !(low..high).contains(&word) {
                bucket = lows.partition_point(|first| *first <= word) - 1;
                (low, high) = (lows[bucket], lows.get(bucket + 1).copied().unwrap_or(u64::MAX));
            }
            buckets[bucket].push(row as u32);
        }
        buckets
    });
    let lens = (0..lows.len()).map(|bucket| parts.iter().map(|it| it[bucket].len()).sum::<usize>());
    let (mut rows, mut starts) = (vec![0; row_count], vec![0]);
    for len in lens.clone() {
        starts.push(starts[starts.len() - 1] + len as u32);
    }
    let targets = split_into(&mut rows, lens).into_iter().enumerate().collect();
    map_in_parallel(targets, parts.len(), |(bucket, target)| {
        let sources = parts.iter().map(|buckets| &buckets[bucket]);
        for (target, source) in
            split_into(target, sources.clone().map(Vec::len)).into_iter().zip(sources)
        {
            target.copy_from_slice(source);
        }
    });
    starts.dedup();
    (rows, starts)
}
