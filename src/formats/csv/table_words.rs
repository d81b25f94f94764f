//! The wording of lines that are not data: total labels, row counts, remarks, rules and units.
//!
//! A match is only a suspicion. The CSV reader looks for evidence before it skips such a line, and
//! the CSV writer quotes such values so that they are read back as data.

use std::borrow::Cow;

use swath_common::units::is_usual_null_word;

/// A longer cell is a sentence, not a label.
const LABEL_LEN_MAX_BYTES: usize = 60;

/// How a cell announces a total.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Label {
    /// `Total`, which can also be a category or a name.
    Plain,
    /// `Grand Total` or `Subtotal`, which can hardly be anything else.
    Explicit,
    /// `East Total` or `Total 2024`, but also `Total Recall`.
    Affixed,
    /// `Average` or `Max`, which may accompany a total.
    Statistic,
}

/// The kind of total that a cell announces, if any.
#[inline]
pub fn total_label(cell: &str) -> Option<Label> {
    match cell.as_bytes() {
        // Numbers, dates and times are the most common cells, and the fastest to rule out.
        [] | [_] | [b'0'..=b'9' | b'-', .., b'0'..=b'9'] => None,
        _ if cell.len() > LABEL_LEN_MAX_BYTES => None,
        [first, .., last] if first.is_ascii_alphanumeric() && last.is_ascii_alphanumeric() => {
            classify_words(cell)
        }
        _ => classify_words(cell.trim_matches(|c: char| !c.is_alphanumeric())),
    }
}

/// The kind of a label that is a whole cell, or its first or last word.
fn classify_words(cell: &str) -> Option<Label> {
    classify_label(cell).or_else(|| {
        let first = &cell[..cell.bytes().position(|byte| matches!(byte, b' ' | b':'))?];
        let last = &cell[cell.bytes().rposition(|byte| byte == b' ')? + 1..];
        let is_total = |word| classify_label(word).is_some_and(|label| label != Label::Statistic);
        (is_total(first) || is_total(last)).then_some(Label::Affixed)
    })
}

#[rustfmt::skip]
pub(super) const PLAIN_LABELS: &[&str] = &[
    "total", "totals", "sum", "summe", "gesamt", "insgesamt", "ergebnis", "totaal", "totale",
    "totali", "totales", "totaux", "totalt", "somme", "suma", "summa", "soma", "razem",
    "celkem", "toplam", "i alt", "yhteensä", "összesen", "Összesen", "итого", "Итого",
    "ИТОГО", "всего", "Всего", "ВСЕГО", "合計", "合计", "計", "합계",
];
#[rustfmt::skip]
pub(super) const EXPLICIT_LABELS: &[&str] = &[
    "grand total", "grand totals", "grand_total", "overall total", "sum total", "subtotal",
    "subtotals", "sub total", "sub-total", "gesamtsumme", "gesamtergebnis", "endsumme",
    "zwischensumme", "eindtotaal", "subtotaal", "total général", "sous-total",
    "total general", "total geral", "totale complessivo", "subtotale", "Общий итог", "総計",
    "总计", "總計", "小計", "小计", "총계", "소계",
];
#[rustfmt::skip]
pub(super) const STATISTIC_LABELS: &[&str] = &[
    "average", "avg", "mean", "min", "max", "minimum", "maximum", "count", "mittelwert",
    "durchschnitt", "anzahl", "moyenne", "gemiddelde", "promedio", "平均",
];

/// For each first byte, the lengths of the labels that start with it, as a set of bits.
static LABEL_LENGTHS: [u32; 256] = add_lengths(
    add_lengths(add_lengths([0; 256], PLAIN_LABELS), EXPLICIT_LABELS),
    STATISTIC_LABELS,
);

const fn add_lengths(mut lengths: [u32; 256], mut labels: &[&str]) -> [u32; 256] {
    while let [label, rest @ ..] = labels {
        lengths[label.as_bytes()[0] as usize] |= 1 << label.len();
        labels = rest;
    }
    lengths
}

/// Runs on cells of every sampled row, so one table lookup rules out most words.
#[inline]
fn classify_label(word: &str) -> Option<Label> {
    let lengths = LABEL_LENGTHS[usize::from(word.as_bytes().first()?.to_ascii_lowercase())];
    if lengths.checked_shr(word.len() as u32)? & 1 == 0 { None } else { look_up_label(word) }
}

fn look_up_label(word: &str) -> Option<Label> {
    let is_in = |labels: &[&str]| labels.iter().any(|label| label.eq_ignore_ascii_case(word));
    if is_in(PLAIN_LABELS) {
        Some(Label::Plain)
    } else if is_in(EXPLICIT_LABELS) {
        Some(Label::Explicit)
    } else {
        is_in(STATISTIC_LABELS).then_some(Label::Statistic)
    }
}

/// Whether a word is in a list of lower-case words that are separated by spaces.
fn is_listed(word: &str, list: &str) -> bool {
    let lower: Cow<'_, str> =
        if word.is_ascii() { word.into() } else { word.to_lowercase().into() };
    let mut words = list.as_bytes().split(|byte| *byte == b' ');
    words.any(|listed| listed.eq_ignore_ascii_case(lower.as_bytes()))
}

/// Whether a line is the row count that psql, sqlcmd, mysql, SQL*Plus or Db2 prints.
pub fn is_row_count(line: &str) -> bool {
    const NOUNS: &str = "row rows row(s) record records record(s) zeile zeilen ligne lignes fila \
        filas linha linhas riga righe rij rijen строка строки строк 行";
    const VERBS: &str = "affected selected returned fetched exported retrieved found in ausgewählt";
    let line = line.trim();
    if line.starts_with("Empty set") || line.starts_with("no rows selected") {
        return true;
    }
    let mut words = line.trim_matches(['(', '.']).split_whitespace();
    let (Some(count), Some(noun)) = (words.next(), words.next()) else { return false };
    let is_count = count.bytes().all(|byte| byte.is_ascii_digit() || byte == b',');
    let is_noun = || is_listed(noun, NOUNS) || is_listed(noun.trim_end_matches(')'), NOUNS);
    let is_in_parentheses = line.starts_with('(') && line.ends_with(')');
    is_count
        && is_noun()
        && (is_in_parentheses || words.next().is_some_and(|verb| is_listed(verb, VERBS)))
}

/// Whether a cell starts with a footnote mark, or with a short label and a colon.
pub fn starts_like_remark(cell: &str) -> bool {
    let is_label =
        |label: &str| label.starts_with(char::is_alphabetic) && label.split(' ').nth(3).is_none();
    let label = cell.split_once(": ").or_else(|| cell.split_once('：')).map(|(label, _)| label);
    cell.starts_with(['©', '†', '※', '\x1a'])
        || cell.starts_with(['*', '¹', '²']) && cell.contains(' ')
        || label.or_else(|| cell.strip_suffix(':')).is_some_and(is_label)
}

/// Whether a cell reads like a remark or a title, and not like a name or a malformed value.
pub fn is_sentence(cell: &str) -> bool {
    let word_count = cell.split_whitespace().count();
    let has_digit = |word: &&str| word.contains(|c: char| c.is_ascii_digit());
    // Chinese and Japanese are written without spaces.
    let ideograph_count = cell.chars().filter(|c| ('\u{3000}'..'\u{a000}').contains(c)).count();
    starts_like_remark(cell)
        || word_count >= 3
        || word_count == 2 && cell.split_whitespace().filter(has_digit).count() == 1
        || ideograph_count >= 8
}

/// Whether a cell has several words, as the question of a survey has, whatever numbers are among
/// them.
pub(super) fn is_description(cell: &str) -> bool {
    cell.split_whitespace().filter(|word| word.starts_with(char::is_alphabetic)).count() >= 3
}

/// Whether a cell or a line consists of the characters that tables are drawn with.
pub fn is_dashes(text: &str) -> bool {
    text.contains(['-', '=', '_', '─']) && text.chars().all(|c| "-=_─+┼|: \t".contains(c))
}

/// Whether a cell denotes a missing value, as it may in a column of any type.
pub fn is_missing(cell: &str) -> bool {
    const WORD_LEN_MAX_BYTES: usize = 7;
    const WORDS: [&str; 13] = [
        "unknown", "none", "missing", "nan", "nil", "tbd", "tba", "pending", "error", "absent",
        "n.a.", "n/k", "k.a.",
    ];
    match cell.as_bytes() {
        [b'0'..=b'9', ..] => false,
        [b'#', _, ..] => true,
        bytes if bytes.iter().all(|byte| matches!(byte, b'*' | b'.' | b'?')) => true,
        _ if cell.len() > WORD_LEN_MAX_BYTES => false,
        _ => is_usual_null_word(cell) || WORDS.iter().any(|word| word.eq_ignore_ascii_case(cell)),
    }
}

/// Whether a cell is what a row of units or types has in a column of strings.
pub(super) fn is_units_label(cell: &str) -> bool {
    is_listed(cell, "unit units einheit unité eenheid string text varchar")
}

/// Whether a cell names a unit of measurement or a data type, or labels a row of them.
pub fn is_unit(cell: &str) -> bool {
    const WORDS: &str = "unit units einheit unité eenheid mg g kg t lb lbs oz nm mm cm m km in ft \
        mi m2 m3 ha ml l gal ns us ms s sec min h hr hrs d seconds minutes hours days weeks months \
        years yr c f k degc degf deg degrees celsius rad pa hpa kpa mpa bar mbar psi v mv kv a ma \
        w kw mw wh kwh mwh gwh j kj kcal n hz khz mhz rpm mph kph knots db ppm ppb mol b kb mb gb \
        bytes pct percent pcs pieces items count each ea qty stk stück persons people meters \
        metres grams tonnes tons litres liters thousands millions dollars euro euros usd eur gbp \
        chf jpy cny cad aud sek nok dkk pln inr brl utc yyyy-mm-dd hh:mm hh:mm:ss int integer \
        bigint float double decimal number numeric string text varchar date datetime timestamp \
        bool boolean #";
    const UNIT_LEN_MAX_BYTES: usize = 24;
    let is_enclosed = |open, close| cell.starts_with(open) && cell.ends_with(close);
    let has_symbol = cell.contains(['%', '‰', '°', '$', '€', '£', '¥', 'µ', 'μ', '²', '³', '/']);
    cell.len() <= UNIT_LEN_MAX_BYTES
        && !is_missing(cell)
        && (is_enclosed('(', ')')
            || is_enclosed('[', ']')
            || has_symbol && !cell.contains(|c: char| c.is_ascii_digit())
            || cell.starts_with("in ")
            || is_listed(cell, WORDS))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn total_labels() {
        for (cell, expected) in [
            ("TOTAL:", Some(Label::Plain)),
            ("合計", Some(Label::Plain)),
            ("** Grand Total **", Some(Label::Explicit)),
            ("East Total", Some(Label::Affixed)),
            ("Total: 7.75", Some(Label::Affixed)),
            ("Average", Some(Label::Statistic)),
            ("Max Mustermann", None),
            ("Totally", None),
            ("", None),
        ] {
            assert_eq!(total_label(cell), expected, "{cell}");
        }
    }

    #[test]
    fn row_counts() {
        for line in
            ["(1 row)", "(2 row(s) affected)", "2 rows in set (0.00 sec)", "9 rows selected."]
        {
            assert!(is_row_count(line), "{line}");
        }
        for line in ["2 rows", "(2 cats)", "12 Row Street", "rows"] {
            assert!(!is_row_count(line), "{line}");
        }
    }
}
