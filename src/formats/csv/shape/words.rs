//! The vocabulary of lines that are not data: total labels, row counts, footnotes, rules and units.
//!
//! A match is only a suspicion. The callers decide by comparing the row with the rest of the table.

use std::borrow::Cow;

use serde::{Deserialize, Serialize};

use crate::common::units::NULL_WORDS;

/// A longer cell is a sentence, not a label.
const LABEL_LEN_MAX_BYTES: usize = 60;

/// How a cell announces a total.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Label {
    /// `Total`, which can also be a category or a name.
    Plain,
    /// `Grand Total` or `Subtotal`, which can hardly be anything else.
    Explicit,
    /// `East Total` or `Total 2024`, but also `Total Recall`.
    Affixed,
}

/// The kind of total that a cell announces, if any.
pub(super) fn total_label(cell: &str) -> Option<Label> {
    // Numbers, dates and times are the most common cells, and the fastest to rule out.
    if cell.len() > LABEL_LEN_MAX_BYTES
        || matches!(cell.as_bytes(), [] | [_] | [b'0'..=b'9' | b'-', .., b'0'..=b'9'])
    {
        return None;
    }
    let cell = cell.trim_matches(|c: char| !c.is_alphanumeric());
    classify_label(cell).or_else(|| {
        let first = &cell[..cell.bytes().position(|byte| matches!(byte, b' ' | b':'))?];
        let last = &cell[cell.bytes().rposition(|byte| byte == b' ')? + 1..];
        classify_label(first).or_else(|| classify_label(last)).map(|_| Label::Affixed)
    })
}

#[rustfmt::skip]
const PLAIN_LABELS: &[&str] = &[
    "total", "totals", "sum", "summe", "gesamt", "insgesamt", "ergebnis", "totaal", "totale",
    "totali", "totales", "totaux", "totalt", "somme", "suma", "summa", "soma", "razem",
    "celkem", "toplam", "i alt", "yhteensä", "összesen", "Összesen", "итого", "Итого",
    "ИТОГО", "всего", "Всего", "ВСЕГО", "合計", "合计", "計", "합계",
];
#[rustfmt::skip]
const EXPLICIT_LABELS: &[&str] = &[
    "grand total", "grand totals", "grand_total", "overall total", "sum total", "subtotal",
    "subtotals", "sub total", "sub-total", "gesamtsumme", "gesamtergebnis", "endsumme",
    "zwischensumme", "eindtotaal", "subtotaal", "total général", "sous-total",
    "total general", "total geral", "totale complessivo", "subtotale", "Общий итог", "総計",
    "总计", "總計", "小計", "小计", "총계", "소계",
];

/// For each first byte, the lengths of the labels that start with it, as a set of bits.
static LABEL_LENGTHS: [u32; 256] =
    add_lengths(add_lengths([0; 256], PLAIN_LABELS), EXPLICIT_LABELS);

const fn add_lengths(mut lengths: [u32; 256], mut labels: &[&str]) -> [u32; 256] {
    while let [label, rest @ ..] = labels {
        lengths[label.as_bytes()[0] as usize] |= 1 << label.len();
        labels = rest;
    }
    lengths
}

/// Runs on cells of every sampled row, so one table lookup rules out most words.
fn classify_label(word: &str) -> Option<Label> {
    let lengths = LABEL_LENGTHS[usize::from(word.as_bytes().first()?.to_ascii_lowercase())];
    if lengths.checked_shr(word.len() as u32)? & 1 == 0 {
        return None;
    }
    let is_in = |labels: &[&str]| labels.iter().any(|label| label.eq_ignore_ascii_case(word));
    match is_in(PLAIN_LABELS) {
        true => Some(Label::Plain),
        false => is_in(EXPLICIT_LABELS).then_some(Label::Explicit),
    }
}

/// Whether a word is in a list of lower-case words that are separated by spaces.
fn is_listed(word: &str, list: &str) -> bool {
    let lower: Cow<'_, str> =
        if word.is_ascii() { word.into() } else { word.to_lowercase().into() };
    let mut words = list.as_bytes().split(|byte| *byte == b' ');
    words.any(|listed| listed.eq_ignore_ascii_case(lower.as_bytes()))
}

/// Whether a cell labels a statistic that may accompany a total.
pub(super) fn is_statistic(cell: &str) -> bool {
    const WORDS: &str = "average avg mean median min max minimum maximum count mittelwert \
        durchschnitt anzahl moyenne gemiddelde promedio 平均";
    is_listed(cell.trim_end_matches(':'), WORDS)
}

/// Whether a line is the row count that psql, sqlcmd, mysql, SQL*Plus or Db2 prints.
pub(super) fn is_row_count(line: &str) -> bool {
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

/// Whether a cell starts like a footnote, a source line or the trailer of an export.
pub(super) fn is_footnote(cell: &str) -> bool {
    const BEFORE_COLON: &str = "source sources note notes footnote footnotes remark remarks \
        legend disclaimer data last report created updated date time elapsed completion rows \
        records record row count quelle quellen hinweis anmerkung anmerkungen stand bron fuente \
        nota notas fonte källa источник 出典 資料 注 来源";
    const OPENINGS: &str = "generated exported printed downloaded extracted copyright erstellt";
    let cell = cell.trim();
    let first = cell.split([' ', ':', '：']).next().unwrap_or_default();
    let label = cell.split_once([':', '：']).map(|(label, _)| label);
    let is_sentence = cell.contains(' ');
    cell.starts_with(['©', '†', '※', '\x1a'])
        || is_sentence && (cell.starts_with(['*', '¹', '²']) || cell.starts_with("End of "))
        || is_sentence && is_listed(first, OPENINGS)
        || label.is_some_and(|label| label.split(' ').count() <= 3)
            && is_listed(first, BEFORE_COLON)
        || matches!(cell, "EOF" | "TRAILER")
}

/// Whether a cell or a line consists of the characters that tables are drawn with.
pub(super) fn is_dashes(text: &str) -> bool {
    text.contains(['-', '=', '_', '─']) && text.chars().all(|c| "-=_─+┼|: \t".contains(c))
}

/// Whether a cell stands for a missing value, as it may in a column of any type.
pub(in crate::formats::csv) fn is_missing(cell: &str) -> bool {
    const WORDS: &str = "unknown none missing nan nil tbd tba pending error absent n.a. n/k k.a.";
    let is_mark = cell.bytes().all(|byte| matches!(byte, b'*' | b'.' | b'?'));
    is_mark
        || NULL_WORDS.contains(&cell)
        || cell.starts_with('#') && cell.len() > 1
        || is_listed(cell, WORDS)
}

/// Whether a cell names a unit of measurement or a data type, or labels a row of them.
pub(super) fn is_unit(cell: &str) -> bool {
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
