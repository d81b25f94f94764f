//! Type inference for quoted numbers, which may be codes: `"1.1"` and `"1.10"` must stay apart.
//!
//! Numbers that follow one [`SpellingRule`] cannot collide, and the scan checks the rule beyond the
//! sample. Otherwise the values are compared with each other. If that is not possible, because not
//! all of them are known, the quotes decide: they mark strings in a file that also has unquoted
//! values, and mean nothing in a file that quotes every field.

use std::collections::{HashMap, HashSet};

use serde::{Deserialize, Serialize};
use swath_common::values::parse::{Spelling, SpellingRule, parse_integer};

/// At most this much of a column is compared.
const COMPARED_LEN_MAX_BYTES: usize = 1 << 20;
/// The values of a longer column are not kept in the layout of its file.
const STORED_LEN_MAX_BYTES: usize = 1 << 10;

/// Whether a field is in quotes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Quoting {
    /// The sample has no quotes at all.
    Unused,
    Unquoted,
    Quoted,
}

/// What reading the quoted values of a column as numbers would lose.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SpellingRisk<'a> {
    /// These two values would become equal.
    Collision(&'a str, &'a str),
    /// This value is marked as a string, and may equal one that was not compared with it.
    LikelyCollision(&'a str),
    /// This value would lose its spelling, which is not likely to matter.
    LostSpelling(&'a str),
}

/// How the numbers of a column are quoted and spelled.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct SpellingEvidence {
    pub(super) quoted_count: u64,
    /// Some file quotes values of this column and leaves other values unquoted.
    has_marked_strings: bool,
    /// Some value does not look like a code.
    has_other_values: bool,
    /// The least and the greatest scale of the quoted numbers.
    scales: Option<(usize, usize)>,
    /// The greatest scale of those with trailing zeros.
    padded_scale: Option<usize>,
    has_unusual: bool,
    /// The first quoted number that is not in its shortest form.
    example: Option<String>,
    /// One number on each line, after a `"` if it is quoted.
    values: String,
    /// `values` stays in the layout, however long it is.
    pub(super) keeps_values: bool,
    /// The column has numbers that are not in `values`.
    has_omitted_values: bool,
    /// All numbers of the column were compared, and none collide.
    is_distinct: bool,
    collision: Option<(String, String)>,
}

impl SpellingEvidence {
    /// Observes a value that is not NULL.
    pub(super) fn observe(&mut self, text: &str, is_quoted: bool) {
        self.quoted_count += u64::from(is_quoted);
        if self.has_other_values {
            return;
        }
        let text = text.trim_matches(' ');
        let Some(spelling) = Spelling::parse(text.as_bytes()) else {
            // Among codes, a negative integer stands for a missing value.
            self.has_other_values = parse_integer(text.as_bytes(), true).is_none();
            return;
        };
        if spelling.is_zero {
            return;
        }
        self.is_distinct = false;
        self.add_values(&[if is_quoted { "\"" } else { "" }, text, "\n"]);
        if is_quoted {
            self.add_scales((spelling.scale, spelling.scale));
            self.padded_scale = self.padded_scale.max(spelling.is_padded.then_some(spelling.scale));
            self.has_unusual |= spelling.is_unusual;
            if spelling.is_padded || spelling.is_unusual {
                self.example.get_or_insert_with(|| text.to_string());
            }
        }
    }

    fn add_values(&mut self, parts: &[&str]) {
        if self.values.len() >= COMPARED_LEN_MAX_BYTES && !self.has_omitted_values {
            self.remove_repeats();
            self.has_omitted_values = self.values.len() >= COMPARED_LEN_MAX_BYTES / 2;
        }
        if self.values.len() < COMPARED_LEN_MAX_BYTES {
            self.values.extend(parts.iter().copied());
        }
    }

    fn remove_repeats(&mut self) {
        let mut seen = HashSet::new();
        let distinct = self.values.split_inclusive('\n').filter(|line| seen.insert(*line));
        self.values = String::from_iter(distinct);
    }

    fn add_scales(&mut self, (least, greatest): (usize, usize)) {
        let (own_least, own_greatest) = self.scales.unwrap_or((least, greatest));
        self.scales = Some((own_least.min(least), own_greatest.max(greatest)));
    }

    pub(super) fn merge(&mut self, other: &SpellingEvidence) {
        self.quoted_count += other.quoted_count;
        self.has_marked_strings |= other.has_marked_strings;
        self.has_other_values |= other.has_other_values;
        if let Some(scales) = other.scales {
            self.add_scales(scales);
        }
        self.padded_scale = self.padded_scale.max(other.padded_scale);
        self.has_unusual |= other.has_unusual;
        self.example = self.example.take().or_else(|| other.example.clone());
        self.add_values(&[other.values.as_str()]);
        self.has_omitted_values |= other.has_omitted_values;
        self.is_distinct = false;
        self.collision = self.collision.take().or_else(|| other.collision.clone());
    }

    /// Ends the inspection of a file, in which the column has `value_count` sampled values.
    pub(super) fn finish_file(&mut self, value_count: u64, has_unquoted: bool, is_sample: bool) {
        self.has_marked_strings = has_unquoted && self.quoted_count > 0;
        self.has_omitted_values |= is_sample;
        self.compare(value_count);
        if self.keeps_values {
            self.remove_repeats();
        } else if self.has_other_values || self.values.len() > STORED_LEN_MAX_BYTES {
            (self.values, self.has_omitted_values) = (String::new(), true);
        }
    }

    /// Looks for two spellings of one number among the `value_count` values of the column.
    pub(super) fn compare(&mut self, value_count: u64) {
        if self.is_distinct || self.has_other_values || self.collision.is_some() {
            return;
        }
        if self.is_mixed() || self.has_unquoted_rivals(value_count) {
            self.collision = self.find_collision();
        }
        self.is_distinct = self.collision.is_none() && !self.has_omitted_values;
    }

    fn find_collision(&self) -> Option<(String, String)> {
        // The first spelling of each number, and whether it is quoted anywhere.
        let mut seen: HashMap<(u64, String), (&str, bool)> = HashMap::new();
        for line in self.values.lines() {
            let text = line.trim_start_matches('"');
            let is_quoted = text.len() < line.len();
            let Some(key) = number_key(text).filter(|_| is_quoted || self.has_marked_strings)
            else {
                continue;
            };
            let (first, is_first_quoted) = seen.entry(key).or_insert((text, is_quoted));
            if *first == text {
                *is_first_quoted |= is_quoted;
            } else if is_quoted || *is_first_quoted {
                return Some(((*first).to_string(), text.to_string()));
            }
        }
        None
    }

    /// Whether the quoted numbers follow no single [`SpellingRule`].
    fn is_mixed(&self) -> bool {
        let least = self.scales.map(|(least, _)| least);
        self.has_unusual || self.padded_scale > least
    }

    /// Whether numbers are read as such, although some that were not compared may collide.
    pub(super) fn is_undecided(&self) -> bool {
        let is_known = self.has_other_values || self.is_distinct || self.collision.is_some();
        self.is_mixed() && !self.has_marked_strings && !is_known
    }

    /// Whether values that are marked as strings share the column with plain numbers.
    fn has_unquoted_rivals(&self, value_count: u64) -> bool {
        self.has_marked_strings && self.quoted_count < value_count
    }

    pub(super) fn risk(&self, value_count: u64) -> Option<SpellingRisk<'_>> {
        if self.has_other_values {
            return None;
        }
        if let Some((first, second)) = &self.collision {
            return Some(SpellingRisk::Collision(first, second));
        }
        let example = self.example.as_deref()?;
        match (self.is_mixed(), self.has_marked_strings, self.is_distinct) {
            (true, true, false) => Some(SpellingRisk::LikelyCollision(example)),
            (true, true, true) | (true, false, false) => Some(SpellingRisk::LostSpelling(example)),
            _ => {
                self.has_unquoted_rivals(value_count).then_some(SpellingRisk::LostSpelling(example))
            }
        }
    }

    /// The rule that the sampled numbers follow, if others may break it.
    pub(super) fn rule(&self) -> Option<SpellingRule> {
        let (least, greatest) = self.scales?;
        let scale_min = self.padded_scale.unwrap_or(if least == greatest { least } else { 0 });
        (!self.has_other_values && !self.is_distinct && !self.is_mixed())
            .then_some(SpellingRule { scale_min, is_enforced: self.has_marked_strings })
    }
}

/// Equal for equal numbers. The digits tell apart those that are too long for a DOUBLE.
fn number_key(text: &str) -> Option<(u64, String)> {
    let mantissa = text.split(['e', 'E']).next()?.replace(['+', '.'], "");
    Some((text.parse::<f64>().ok()?.to_bits(), mantissa.trim_matches('0').to_string()))
}
