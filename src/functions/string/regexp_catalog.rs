//! Registry entries for the regular expression functions, in alphabetical order.

use crate::registry::Property::{Expensive, HiddenInExplain, TakesRegex};
use crate::registry::{Entry, function, unlisted};

#[rustfmt::skip]
pub(crate) static FUNCTIONS: &[Entry] = &[
    function("regexp_count(string, pattern [, start [, flags]])",
        "Counts the matches of a pattern.",
        "SELECT regexp_count('a1b22', '[0-9]+')")
        .properties(&[Expensive, TakesRegex]),
    function("regexp_escape(string)", "Escapes a string so that it matches literally in a pattern.",
        "SELECT regexp_escape('1.5+2')")
        .properties(&[Expensive]),
    function("regexp_extract(string, pattern [, group [, flags]]) or regexp_extract(string, pattern, names)",
        "Returns the first match or one of its groups ('' if there is none); with a list of \
         names, a struct of the groups.",
        "SELECT regexp_extract('id=42', '([a-z]+)=([0-9]+)', 2)")
        .properties(&[Expensive, TakesRegex]),
    function("regexp_extract_all(string, pattern [, group [, flags]])",
        "Returns a list of all matches, or of one group of each.",
        "SELECT regexp_extract_all('a1b22', '[0-9]+')")
        .properties(&[Expensive, TakesRegex]),
    function("regexp_full_match(string, pattern [, flags])",
        "Tests whether a pattern matches the entire string.",
        "SELECT regexp_full_match('a1', '[a-z]')")
        .properties(&[Expensive, TakesRegex]),
    function("regexp_instr(string, pattern [, start [, n [, flags [, group]]]])",
        "Returns the 1-based position of the first or nth match, or 0 if there is none.",
        "SELECT regexp_instr('ab12', '[0-9]')")
        .properties(&[Expensive, TakesRegex]),
    function("regexp_like(string, pattern [, flags])",
        "Tests whether a pattern matches anywhere in a string. The flag 'i' ignores case, 'l' takes \
         the pattern literally, 's' lets a period match a line break, and 'm' lets ^ and $ match at one.",
        "SELECT regexp_like('Desk Lamp', 'lamp', 'i')")
        .aliases(&["regexp_matches"])
        .properties(&[Expensive, TakesRegex]),
    function("regexp_match(string, pattern [, flags])",
        "Returns the groups of the first match as a list, or NULL if there is no match.",
        "SELECT regexp_match('id=42', '([a-z]+)=([0-9]+)')")
        .properties(&[Expensive, TakesRegex]),
    function("regexp_replace(string, pattern, replacement [, flags])",
        "Replaces the first match, or every match with the flag 'g'; \\1 in the replacement is \
         group 1.",
        r"SELECT regexp_replace('a1b2', '([0-9])', '(\1)', 'g')")
        .properties(&[Expensive, TakesRegex]),
    function("regexp_split_to_array(string, pattern [, flags])",
        "Splits a string into a list at each match.",
        "SELECT regexp_split_to_array('a, b;c', '[,;] *')")
        .aliases(&["str_split_regex", "string_split_regex"])
        .properties(&[Expensive, TakesRegex]),
    function("regexp_split_to_table(string, pattern)",
        "Splits a string at each match and returns one row per part.",
        "SELECT regexp_split_to_table('a b', ' +')")
        .properties(&[Expensive, TakesRegex]),
    unlisted("swath_from_re2").properties(&[HiddenInExplain]),
    unlisted("swath_named_groups").properties(&[HiddenInExplain]),
    unlisted("swath_regexp_groups").properties(&[Expensive]),
    unlisted("swath_regexp_options"),
];
