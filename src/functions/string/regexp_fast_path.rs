//! Regular expression fast path for patterns that can be matched in one left-to-right pass.
//!
//! `^https?://(?:www\.)?([^/]+)/.*$` is a sequence of literals, optional literals, and runs of
//! characters that end at whatever may follow. Only an optional literal leaves a choice, so a
//! capture group is found at the speed of a search for one character. A general regex engine
//! inspects every byte, and some of them twice.
//!
//! With the `regex` crate alone, q28 of the `clickbench` suite and `regexp_extract` of `everyday`
//! take 2.5 times as long. That is 10% more time for all of `clickbench`, and 2% of its mean ratio.

use std::ops::Range;

use regex_syntax::hir::{Class, Hir, HirKind, Look, Repetition};

/// Each optional literal doubles the number of alternatives to try.
const OPTIONAL_MAX: usize = 4;

/// A search that fails at this many positions is left to the regex engine, which takes linear time.
const ATTEMPTS_MAX: usize = 8;

/// A pattern compiled to steps that find one capture group.
#[derive(Debug)]
pub(crate) struct Steps(Vec<Step>);

#[derive(Debug)]
enum Step {
    Text(Box<[u8]>),
    /// A literal that is consumed if the remaining steps match after it.
    OptionalText(Box<[u8]>),
    /// A greedy run of the characters of a set.
    Run {
        set: Set,
        may_be_empty: bool,
    },
    /// A fixed number of characters of a set.
    Count {
        set: Set,
        count: usize,
    },
    GroupStart,
    GroupEnd,
    /// The end of the string.
    End,
}

/// A set of characters, by their bytes. It has either all non-ASCII characters or none.
#[derive(Debug)]
enum Set {
    AllBut(u8),
    Bytes(Box<[bool; 256]>),
}

impl Set {
    /// With `is_ascii`, the set is only used for ASCII strings, so any class can be represented.
    fn new(class: &Class, is_ascii: bool) -> Option<Set> {
        let Class::Unicode(class) = class else { return None };
        let mut bytes = [false; 256];
        for range in class.ranges() {
            let (start, end) = (range.start() as usize, range.end() as usize);
            let has_others = end >= 0x80;
            if has_others && (start > 0x80 || end != char::MAX as usize) {
                if !is_ascii {
                    return None;
                }
                bytes[start.min(0x80)..0x80].fill(true);
                continue;
            }
            bytes[start..=end.min(0xff)].fill(true);
        }
        let mut others = (0..=u8::MAX).filter(|byte| !bytes[usize::from(*byte)]);
        Some(match (others.next(), others.next()) {
            (Some(byte), None) => Set::AllBut(byte),
            _ => Set::Bytes(Box::new(bytes)),
        })
    }

    fn from_byte(byte: u8) -> Set {
        let mut bytes = [false; 256];
        bytes[usize::from(byte)] = true;
        Set::Bytes(Box::new(bytes))
    }

    fn contains(&self, byte: u8) -> bool {
        match self {
            Set::AllBut(other) => byte != *other,
            Set::Bytes(bytes) => bytes[usize::from(byte)],
        }
    }

    fn overlaps(&self, other: &Set) -> bool {
        (0..=u8::MAX).any(|byte| self.contains(byte) && other.contains(byte))
    }

    /// The number of leading bytes of a string that are in the set.
    fn run_len(&self, text: &[u8]) -> usize {
        let end = match self {
            Set::AllBut(other) => memchr::memchr(*other, text),
            Set::Bytes(bytes) => text.iter().position(|byte| !bytes[usize::from(*byte)]),
        };
        end.unwrap_or(text.len())
    }
}

impl Steps {
    /// Compiles a pattern that is anchored at both ends, and whose group is part of every match.
    /// Returns `None` for any other pattern.
    pub(crate) fn new(pattern: &str, group: u32) -> Option<Steps> {
        let parsed = regex_syntax::parse(pattern).ok()?;
        let HirKind::Concat(parts) = parsed.kind() else { return None };
        let [start, parts @ .., end] = parts.as_slice() else { return None };
        let is_anchored =
            *start.kind() == HirKind::Look(Look::Start) && *end.kind() == HirKind::Look(Look::End);
        let mut steps = Vec::new();
        for part in parts {
            compile_steps(&mut steps, part, group, false)?;
        }
        steps.push(Step::End);
        (is_anchored && is_supported(&steps)).then_some(Steps(steps))
    }

    /// The range of the group, if the string matches.
    pub(crate) fn group(&self, text: &str) -> Option<Range<usize>> {
        let mut group = 0..0;
        match_steps(&self.0, text.as_bytes(), 0, &mut group).then_some(group)
    }
}

/// The steps of a pattern that may match anywhere in an ASCII string.
#[derive(Debug)]
pub(super) struct Search {
    steps: Vec<Step>,
    is_anchored: bool,
}

impl Search {
    /// Returns `None` if the pattern needs the regex engine. Group 0 is the whole match.
    pub(super) fn new(pattern: &str, group: u32) -> Option<Search> {
        let parsed = regex_syntax::parse(pattern).ok()?;
        let mut parts = match parsed.kind() {
            HirKind::Concat(parts) => parts.as_slice(),
            _ => std::slice::from_ref(&parsed),
        };
        let is_anchored = *parts.first()?.kind() == HirKind::Look(Look::Start);
        parts = &parts[usize::from(is_anchored)..];
        let has_end = *parts.last()?.kind() == HirKind::Look(Look::End);
        parts = &parts[..parts.len() - usize::from(has_end)];
        let mut steps = Vec::new();
        steps.extend((group == 0).then_some(Step::GroupStart));
        parts.iter().try_for_each(|part| compile_steps(&mut steps, part, group, true))?;
        steps.extend((group == 0).then_some(Step::GroupEnd));
        steps.extend(has_end.then_some(Step::End));
        is_supported(&steps).then_some(Search { steps, is_anchored })
    }

    /// The group of the first match, if there is one. The outer `None` means that the string needs
    /// the regex engine.
    pub(super) fn group(&self, text: &str) -> Option<Option<Range<usize>>> {
        if !text.is_ascii() {
            return None;
        }
        let (text, mut group) = (text.as_bytes(), 0..0);
        if self.is_anchored {
            return Some(match_steps(&self.steps, text, 0, &mut group).then_some(group));
        }
        let first = self.steps.iter().find(|step| !matches!(step, Step::GroupStart))?;
        let mut at = 0;
        for _ in 0..ATTEMPTS_MAX {
            let rest = &text[at..];
            let skipped = match first {
                Step::Text(literal) => memchr::memchr(literal[0], rest),
                Step::Run { set, may_be_empty: false } | Step::Count { set, .. } => {
                    rest.iter().position(|byte| set.contains(*byte))
                }
                _ => (at == 0).then_some(Some(0))?,
            };
            let Some(skipped) = skipped else { return Some(None) };
            at += skipped;
            if match_steps(&self.steps, text, at, &mut group) {
                return Some(Some(group));
            }
            // A later start within a run reaches the same end, and fails in the same way.
            let failed = match first {
                Step::Run { set, .. } => set.run_len(&text[at..]).max(1),
                _ => 1,
            };
            at = Some(at + failed).filter(|next| *next <= text.len())?;
        }
        None
    }
}

/// Whether the steps have the group, and leave few enough choices.
fn is_supported(steps: &[Step]) -> bool {
    let optional_count = steps.iter().filter(|step| matches!(step, Step::OptionalText(_))).count();
    optional_count <= OPTIONAL_MAX
        && steps.iter().any(|step| matches!(step, Step::GroupStart))
        && (0..steps.len()).all(|idx| ends_where_next_starts(&steps[idx..]))
}

fn compile_steps(steps: &mut Vec<Step>, part: &Hir, group: u32, is_ascii: bool) -> Option<()> {
    let step = match part.kind() {
        HirKind::Literal(text) => Step::Text(text.0.clone()),
        HirKind::Concat(parts) => {
            return parts.iter().try_for_each(|part| compile_steps(steps, part, group, is_ascii));
        }
        HirKind::Capture(capture) if capture.index == group => {
            steps.push(Step::GroupStart);
            compile_steps(steps, &capture.sub, group, is_ascii)?;
            Step::GroupEnd
        }
        HirKind::Capture(capture) => return compile_steps(steps, &capture.sub, group, is_ascii),
        HirKind::Class(class) if is_ascii => Step::Count { set: Set::new(class, true)?, count: 1 },
        HirKind::Repetition(Repetition { min, max, greedy: true, sub }) => {
            let may_be_empty = *min == 0;
            match (sub.kind(), min, max) {
                (HirKind::Literal(text), 0, Some(1)) => Step::OptionalText(text.0.clone()),
                (HirKind::Literal(text), 0 | 1, None) if text.0.len() == 1 => {
                    Step::Run { set: Set::from_byte(text.0[0]), may_be_empty }
                }
                (HirKind::Class(class), 0 | 1, None) => {
                    Step::Run { set: Set::new(class, is_ascii)?, may_be_empty }
                }
                (HirKind::Class(class), 1.., Some(max)) if is_ascii && min == max => {
                    Step::Count { set: Set::new(class, true)?, count: *min as usize }
                }
                _ => return None,
            }
        }
        _ => return None,
    };
    steps.push(step);
    Some(())
}

/// Whether nothing that may follow the first step, if that is a run, could belong to the run.
fn ends_where_next_starts(steps: &[Step]) -> bool {
    let [Step::Run { set, .. }, rest @ ..] = steps else { return true };
    for step in rest {
        let (overlaps, may_be_missing) = match step {
            Step::Text(text) => (set.contains(text[0]), false),
            Step::OptionalText(text) => (set.contains(text[0]), true),
            Step::Run { set: other, may_be_empty } => (set.overlaps(other), *may_be_empty),
            Step::Count { set: other, .. } => (set.overlaps(other), false),
            Step::GroupStart | Step::GroupEnd | Step::End => (false, true),
        };
        if overlaps || !may_be_missing {
            return !overlaps;
        }
    }
    true
}

/// Whether the steps match at a position.
fn match_steps(steps: &[Step], text: &[u8], mut at: usize, group: &mut Range<usize>) -> bool {
    for (idx, step) in steps.iter().enumerate() {
        let rest = &text[at..];
        match step {
            Step::Text(part) if rest.starts_with(part) => at += part.len(),
            Step::Text(_) => return false,
            Step::OptionalText(part) => {
                let after = at + part.len();
                if rest.starts_with(part) && match_steps(&steps[idx + 1..], text, after, group) {
                    return true;
                }
            }
            Step::Run { set, may_be_empty } => {
                let len = set.run_len(rest);
                if len == 0 && !may_be_empty {
                    return false;
                }
                at += len;
            }
            Step::GroupStart => group.start = at,
            Step::GroupEnd => group.end = at,
            Step::Count { set, count } => {
                if rest.get(..*count).is_none_or(|part| set.run_len(part) < *count) {
                    return false;
                }
                at += count;
            }
            Step::End => return rest.is_empty(),
        }
    }
    true
}

#[cfg(test)]
mod tests {
    use regex::Regex;

    use super::*;

    #[test]
    fn groups_agree_with_the_regex_engine() {
        let patterns = [
            r"^https?://(?:www\.)?([^/]+)/.*$",
            r"^(a?)(?:ab)?([^c]*)c(b*)$",
            r"^(?:a)?(?:ab)?(?:b)?([a-b]*)$",
            r"^([ab]+)c?.*$",
            r"^b?([^b]*)(?:bc)?b?$",
            r"^(?:ü)?([^a]*)a([^\n]*)$",
        ];
        // All strings of up to five of these letters.
        let letters = ["a", "b", "c", "\n", "ü", "/"];
        let mut strings = vec![String::new()];
        for start in 0..6_usize.pow(5) / 5 {
            let longer: Vec<String> =
                letters.iter().map(|letter| strings[start].clone() + letter).collect();
            strings.extend(longer);
        }
        let hosts =
            ["http://www.a/", "https://www./x", "http://wwwa/\n", "http:///", "http://www.a"];
        strings.extend(hosts.map(String::from));
        let mut found = 0;
        for pattern in patterns {
            let regex = Regex::new(pattern).expect("a pattern");
            for group in 1..regex.captures_len() {
                let Some(steps) = Steps::new(pattern, group as u32) else { continue };
                found += 1;
                for text in &strings {
                    let expected = regex.captures(text).map(|groups| groups.get(group));
                    let expected = expected.map(|group| group.expect("always there").range());
                    assert_eq!(steps.group(text), expected, "{pattern} in {text:?}");
                }
            }
        }
        assert_eq!(found, 8);
    }

    #[test]
    fn searches_agree_with_the_regex_engine() {
        let patterns = [
            "//([^/]+)/",
            r"(\d+)",
            r"(\w+)/(\d{2})",
            "([^/]*)$",
            "^([ab]+)1?",
            "(?i)A(b*)",
            "a?(b+)/",
            "(a*)1",
            "([^a]+)a(.*)",
            r"/(.)\d$",
            "(?:ab)?(b*)",
            "b+(?:a1)?(/*)",
        ];
        let letters = ["a", "b", "1", "/", "\n", "ü"];
        let mut strings = vec![String::new()];
        for start in 0..6_usize.pow(5) / 5 {
            strings.extend(letters.map(|letter| strings[start].clone() + letter));
        }
        strings.push("/".repeat(20) + "a/");
        for pattern in patterns {
            let regex = Regex::new(pattern).expect("a pattern");
            for group in 0..regex.captures_len() {
                let search = Search::new(pattern, group as u32).expect(pattern);
                for text in &strings {
                    let Some(found) = search.group(text) else { continue };
                    let expected = regex.captures(text).and_then(|groups| groups.get(group));
                    assert_eq!(found, expected.map(|found| found.range()), "{pattern} in {text:?}");
                }
            }
        }
    }

    #[test]
    fn unsupported_patterns_are_declined() {
        let others = [
            "(a)",
            "^(a)",
            "(a)$",
            "^a$",
            "^(a)|b$",
            "^(a)?b$",
            "^(a*)ab$",
            "^(a+?)b$",
            r"^(\w+) $",
            "^([à-ü]+)a$",
            "(?m)^(a)$",
            "^(a{2,3})b$",
            "^(a",
            r"^a\b(b)$",
        ];
        for pattern in others {
            assert!(Steps::new(pattern, 1).is_none(), "{pattern}");
        }
    }
}
