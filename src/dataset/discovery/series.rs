//! Decides which files are one table.
//!
//! ```text
//! names differ in numbers or dates   their columns must be similar, in a chain
//! names also differ in one word      their columns must be equal, and not only `id` and `name`
//! ```
//!
//! A number orders the parts of one table, whereas a word may as well name another table. So it
//! needs more evidence.
//!
//! Invariant: the time is linear in the number of files.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::ops::Range;

use super::headers::Headers;
use super::names::{FileName, NUMBER, SLASH};

/// A header is compared with this many of the different ones before it.
const COMPARED_HEADERS_MAX: usize = 32;
/// Longer names are grouped only by their numbers.
const WORDS_MAX: usize = 24;
/// Files with these words repeat the rows of others.
const REPEATING_WORDS: &str = "all backup clean cleaned combined copy final full latest merged \
    newest old orig original overall raw sample summary total totals";

/// The files of one table. Most have one.
#[derive(Default)]
pub(super) struct Series {
    /// In the order of their paths.
    pub files: Vec<usize>,
    /// Those that are named like the others, but have other columns.
    pub odd_files: Vec<usize>,
    pub headers: BTreeSet<usize>,
    /// If a word varies, how many precede it and how many follow it.
    pub fixed_words: Option<(usize, usize)>,
}

/// The words of a name without its numbers, and the extension of its format.
pub(super) type Shape = (Vec<String>, String);

pub(super) fn group_by_shape(names: &[FileName]) -> BTreeMap<Shape, Vec<usize>> {
    let mut shapes: BTreeMap<Shape, Vec<usize>> = BTreeMap::new();
    let named: HashSet<&str> =
        names.iter().filter(|it| !it.is_letter()).map(FileName::directory).collect();
    for (file, name) in names.iter().enumerate() {
        let mut words = name.shape();
        // Letters only count the files, if all in the directory have one.
        if !named.contains(name.directory())
            && let Some(letter) = words.last_mut()
        {
            *letter = NUMBER.to_string();
        }
        let shape = (words, name.format_extension().to_lowercase());
        shapes.entry(shape).or_default().push(file);
    }
    shapes
}

pub(super) struct Grouping<'a> {
    pub names: &'a [FileName],
    pub headers: &'a Headers,
    /// How many files and datasets each directory contains, at any depth.
    pub counts: &'a HashMap<&'a str, usize>,
}

/// What names share if they differ in the words between two runs of words.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
struct Frame<'a> {
    before: &'a [String],
    after: &'a [String],
    extension: &'a str,
}

impl Frame<'_> {
    fn is_at_start(&self) -> bool {
        self.before.last().is_none_or(|word| word == SLASH)
    }

    /// Whether the whole name of a file or directory varies.
    fn is_whole_name(&self) -> bool {
        self.is_at_start() && self.after.first().is_none_or(|word| word == SLASH)
    }
}

impl Grouping<'_> {
    /// Each file is in one series.
    pub(super) fn find_series(&self, shapes: &BTreeMap<Shape, Vec<usize>>) -> Vec<Series> {
        let numbered = shapes.iter().flat_map(|(shape, files)| {
            self.split_by_columns(files, shape).into_iter().map(move |series| (shape, series))
        });
        self.join_by_words(numbered.collect())
    }

    /// Divides the files of one shape among the tables that their columns show.
    fn split_by_columns(&self, files: &[usize], (words, _): &Shape) -> Vec<Series> {
        let single = |file: &usize| self.series_of(vec![*file]);
        // `a-b.csv` and `a_b.csv`, or a file and its compressed copy, are no series.
        let numbers_of = |file: &usize| {
            let name = &self.names[*file];
            Vec::from_iter(name.words.iter().map(|word| name.path[word.clone()].to_lowercase()))
        };
        if words.is_empty() || files.iter().all(|file| numbers_of(file) == numbers_of(&files[0])) {
            return files.iter().map(single).collect();
        }
        let families = self.find_families(files);
        let mut parts: BTreeMap<usize, Vec<usize>> = BTreeMap::new();
        let mut unknown = Vec::new();
        for file in files {
            match self.headers.of_file(*file) {
                Some(header) => parts.entry(families[&header]).or_default().push(*file),
                None => unknown.push(*file),
            }
        }
        let mut parts = Vec::from_iter(parts.into_values());
        parts.sort_by_key(|files| Reverse(files.len()));
        // A file that is empty, damaged or without a header has rows of the table, if it has any.
        match &mut parts[..] {
            [] => parts.push(unknown),
            [largest, others @ ..] if largest.len() > 1 || others.is_empty() => {
                largest.extend(unknown);
                largest.sort_unstable();
            }
            _ => parts.extend(unknown.into_iter().map(|file| vec![file])),
        }
        let mut series = Vec::from_iter(parts.into_iter().map(|files| self.series_of(files)));
        if 2 * series[0].files.len() > files.len() {
            series[0].odd_files = series[1..].iter().flat_map(|it| it.files.clone()).collect();
        }
        series
    }

    fn series_of(&self, files: Vec<usize>) -> Series {
        let headers = files.iter().filter_map(|file| self.headers.of_file(*file)).collect();
        Series { files, headers, ..Series::default() }
    }

    /// For each header, one that stands for all that a chain of similar headers connects it to.
    fn find_families(&self, files: &[usize]) -> HashMap<usize, usize> {
        fn root(parents: &HashMap<usize, usize>, mut header: usize) -> usize {
            while parents[&header] != header {
                header = parents[&header];
            }
            header
        }
        let mut parents = HashMap::new();
        let mut earlier: Vec<usize> = Vec::new();
        for header in files.iter().filter_map(|file| self.headers.of_file(*file)) {
            if parents.contains_key(&header) {
                continue;
            }
            parents.insert(header, header);
            for other in earlier.iter().rev().take(COMPARED_HEADERS_MAX) {
                if self.headers.get(header).is_similar(self.headers.get(*other)) {
                    let roots = [header, *other].map(|it| root(&parents, it));
                    parents.insert(roots[0].max(roots[1]), roots[0].min(roots[1]));
                }
            }
            earlier.push(header);
        }
        earlier.iter().map(|header| (*header, root(&parents, *header))).collect()
    }

    /// Joins the series whose shapes differ in a word, beginning with the largest such group.
    fn join_by_words(&self, numbered: Vec<(&Shape, Series)>) -> Vec<Series> {
        // The series that fit each frame, and those of them that can begin a group, by header.
        let mut by_frame: HashMap<Frame<'_>, Vec<usize>> = HashMap::new();
        let mut seeds: HashMap<(Frame<'_>, usize), Vec<usize>> = HashMap::new();
        for (position, ((words, extension), series)) in numbered.iter().enumerate() {
            for varying in find_varying(words) {
                let (before, after) = (&words[..varying.start], &words[varying.end..]);
                let frame = Frame { before, after, extension };
                by_frame.entry(frame).or_default().push(position);
                if varying.len() == 1 || frame.is_whole_name() {
                    let headers = series.headers.iter().take(COMPARED_HEADERS_MAX);
                    headers.for_each(|it| seeds.entry((frame, *it)).or_default().push(position));
                }
            }
        }
        let mut seeds = Vec::from_iter(seeds.into_iter().filter(|(_, seed)| seed.len() > 1));
        let mut counts: HashMap<(Frame<'_>, usize), usize> =
            seeds.iter().map(|it| (it.0, 0)).collect();
        for (frame, fitting) in &by_frame {
            for header in fitting.iter().flat_map(|position| &numbered[*position].1.headers) {
                counts.entry((*frame, *header)).and_modify(|count| *count += 1);
            }
        }
        seeds.sort_by_key(|(key @ (frame, _), _)| {
            (Reverse((counts[key], !frame.is_whole_name(), by_frame[frame].len())), *key)
        });
        let (shapes, mut free): (Vec<_>, Vec<_>) =
            numbered.into_iter().map(|(shape, series)| (shape, Some(series))).unzip();
        let mut joined = Vec::new();
        for ((frame, header), mut seed) in seeds {
            seed.retain(|position| free[*position].is_some());
            seed.dedup_by_key(|position| shapes[*position]);
            let seed = Vec::from_iter(seed.iter().filter_map(|position| free[*position].as_ref()));
            if !self.is_convincing(frame, header, &seed) {
                continue;
            }
            // Each frame is tried once, with its most common header.
            let Some(fitting) = by_frame.remove(&frame) else { continue };
            let is_established = seed.iter().map(|series| series.files.len()).sum::<usize>() > 2;
            let own = self.headers.get(header);
            let has_header = |position: &usize, test: &dyn Fn(usize) -> bool| {
                free[*position].as_ref().is_some_and(|it| it.headers.iter().copied().any(test))
            };
            let is_alike = |other| {
                other == header || is_established && own.is_kept_by(self.headers.get(other))
            };
            let (members, others): (Vec<usize>, _) =
                fitting.into_iter().partition(|position| has_header(position, &is_alike));
            let series = members.iter().filter_map(|at| free[*at].as_ref());
            if frame.is_whole_name() && !self.fill_directory(frame, series) {
                continue;
            }
            let is_similar = |other| is_established && own.is_similar(self.headers.get(other));
            let odd = others.iter().filter(|position| has_header(position, &is_similar));
            let odd_files = odd.flat_map(|at| &free[*at]).flat_map(|it| it.files.clone()).collect();
            joined.push(join(frame, members.iter().filter_map(|at| free[*at].take()), odd_files));
        }
        joined.extend(free.into_iter().flatten());
        joined
    }

    fn is_convincing(&self, frame: Frame<'_>, header: usize, seed: &[&Series]) -> bool {
        // The first word is often the subject, as in `cases_by_age` and `deaths_by_age`.
        let count_min = if frame.is_at_start() { 3 } else { 2 };
        seed.len() >= count_min && !self.headers.get(header).is_generic()
    }

    /// Names that share nothing are alike only through a directory that has nothing else.
    fn fill_directory<'s>(
        &self,
        frame: Frame<'_>,
        series: impl Iterator<Item = &'s Series>,
    ) -> bool {
        let mut counts: HashMap<&str, usize> = HashMap::new();
        for file in series.flat_map(|series| &series.files) {
            let name = &self.names[*file];
            let end = frame.before.len().checked_sub(1).map_or(0, |slash| name.words[slash].end);
            *counts.entry(&name.path[..end]).or_default() += 1;
        }
        counts.iter().all(|(directory, count)| self.counts.get(directory) == Some(count))
    }
}

/// The runs of words that could be the value of a key.
fn find_varying(words: &[String]) -> impl Iterator<Item = Range<usize>> {
    let may_vary = |word: &&String| {
        ![SLASH, NUMBER].contains(&word.as_str())
            && REPEATING_WORDS.split(' ').all(|repeating| repeating != *word)
    };
    let count = if words.len() <= WORDS_MAX { words.len() } else { 0 };
    (0..count).flat_map(move |start| {
        (1..=words[start..].iter().take_while(may_vary).count()).map(move |len| start..start + len)
    })
}

fn join(frame: Frame<'_>, members: impl Iterator<Item = Series>, odd_files: Vec<usize>) -> Series {
    let fixed_words = Some((frame.before.len(), frame.after.len()));
    let mut joined = Series { fixed_words, odd_files, ..Series::default() };
    for series in members {
        joined.files.extend(series.files);
        joined.odd_files.extend(series.odd_files);
        joined.headers.extend(series.headers);
    }
    joined.files.sort_unstable();
    joined
}
