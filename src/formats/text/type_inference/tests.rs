//! Tests of type inference. Every case also checks merging and decoding.

use datafusion::arrow::util::display::array_value_to_string;

use super::*;
use crate::csv::decode::ColumnBuilder;

fn evidence_of(values: &[&str]) -> Evidence {
    let mut evidence = Evidence::default();
    values.iter().for_each(|value| evidence.observe(value, &Notation::default()));
    evidence
}

/// Checks the type, however the values are split and merged, and returns the decoded values.
fn check(values: &[&str], expected: DataType) -> String {
    let decision = evidence_of(values).decide();
    assert_eq!(decision.data_type, expected, "{values:?}");
    for at in 0..values.len() {
        let mut merged = evidence_of(&values[at..]);
        merged.merge(&evidence_of(&values[..at]));
        assert_eq!(merged.decide(), decision, "{values:?} split at {at}");
    }
    let mut builder = ColumnBuilder::new(decision.column_spec("x", &Notation::default()));
    values.iter().for_each(|value| builder.push(value.as_bytes(), false).expect(value));
    let array = builder.finish().expect("builds");
    let show = |row| array_value_to_string(&array, row).unwrap_or_default();
    (0..array.len()).map(show).collect::<Vec<_>>().join("|")
}

fn check_converted(values: &[&str], expected: DataType, decoded: &str) {
    assert_eq!(check(values, expected), decoded);
    assert!(evidence_of(values).decide().is_converted, "{values:?}");
}

fn check_ambiguous(values: &[&str], expected: Ambiguity) {
    check(values, DataType::Utf8View);
    assert_eq!(evidence_of(values).ambiguity(), Some(expected), "{values:?}");
}

#[test]
fn notations_with_one_reading() {
    use DataType::{Boolean, Date32, Float64, Int64};
    check_converted(&["1,5", "2,25", "3"], Float64, "1.5|2.25|3.0");
    check_converted(&["1.250", "1.250,50"], Float64, "1250.0|1250.5");
    check_converted(&["1,234", "1,234,567"], Int64, "1234|1234567");
    check_converted(&["1.234", "1.234.567", "12"], Int64, "1234|1234567|12");
    check_converted(&["1 250", "850"], Int64, "1250|850");
    check_converted(&["$1,200", "$5", " $-  "], Int64, "1200|5|0");
    check_converted(&["10.5", "(2.25)", "(1)"], Float64, "10.5|-2.25|-1.0");
    check_converted(&["1200", "25-"], Int64, "1200|-25");
    check_converted(&["1200", "(350)"], Int64, "1200|-350");
    check_converted(&["10.50", "5-"], Float64, "10.5|-5.0");
    check_converted(&["2.25-"], Float64, "-2.25");
    check_converted(&["CAD 101.50", "CAD 204"], Float64, "101.5|204.0");
    check_converted(&["USD 5", "USD 120"], Int64, "5|120");
    check_converted(&["101 CAD", "204 CAD"], Int64, "101|204");
    check_converted(&["+3", "−2"], Int64, "3|-2");
    check_converted(&["1.5", "#DIV/0!"], Float64, "1.5|");
    check_converted(&["t", "f"], Boolean, "true|false");
    check_converted(&["9 Apr 2024", "2024-01-15"], Date32, "2024-04-09|2024-01-15");
}

#[test]
fn notations_with_two_readings() {
    check_ambiguous(&["1,234", "850"], Ambiguity::Separator);
    check_ambiguous(&["1.234", "2.345", "2,5"], Ambiguity::Separator);
    check_ambiguous(&["5%", "unknown", "7%"], Ambiguity::Percent);
    check_ambiguous(&["$3.459"], Ambiguity::Separator);
    check_ambiguous(&["5%", "12.5%"], Ambiguity::Percent);
    check_ambiguous(&["€5", "$5"], Ambiguity::Currencies(vec!["$".into(), "€".into()]));
    for values in [["CAD 101", "CAD 99"], ["PHP 7.4", "PHP 8"], ["CAD - 101", "CAD - 204"]] {
        check_ambiguous(&values, Ambiguity::CodeOrAmount);
    }
    let signs = [["2-", "1"], ["2-", "1.5"], ["10", "25-"], ["101-", "102"], ["(1.1)", "(1.2)"]];
    for values in signs.into_iter().chain([["-0.52", "(0.03)"], ["12", "(25)"]]) {
        check_ambiguous(&values, Ambiguity::Lookalike);
    }
    for values in [&["1,2", "3"][..], &["555 123 456"], &["12.5", "(1)"], &["12-", "13-"]] {
        check_ambiguous(values, Ambiguity::Lookalike);
    }
    check_ambiguous(&["192.168.100.200", "10.100.200.123"], Ambiguity::Identifier);
    check(&["1.234", "850"], DataType::Float64);
    check(&["1.5", "2,25"], DataType::Utf8View);
    check(&["F", "F"], DataType::Utf8View);
}

#[test]
fn majorities() {
    let majority = |values: &[&str]| Some(evidence_of(values).decide_for_majority()?.data_type);
    assert_eq!(majority(&["1.5", "about 2", "3"]), Some(DataType::Float64));
    assert_eq!(majority(&["$1", "free", "$3"]), Some(DataType::Int64));
    assert_eq!(majority(&["1 May 2024", "soon", "2 May 2024"]), Some(DataType::Date32));
    assert_eq!(majority(&["1", "a", "b"]), None);
    // The order of the third date is unknown.
    assert_eq!(majority(&["13/02/2024", "14/02/2024", "01/02/2024", "02/13/2024"]), None);
}

#[test]
fn words_among_others() {
    let words_of = |words: &[&str]| {
        let mut evidence = Evidence::default();
        for value in (0..40).map(|number| number.to_string()).collect::<Vec<_>>() {
            evidence.observe(&value, &Notation::default());
        }
        let mut other = Evidence::default();
        words.iter().for_each(|word| other.observe(word, &Notation::default()));
        evidence.merge(&other);
        evidence.words_among_others().join(" ")
    };
    assert_eq!(words_of(&["unknown", "NA", "none", "unknown"]), "unknown none");
    assert_eq!(words_of(&["5 kg"]), "", "not a word");
    assert_eq!(words_of(&["a", "b", "c", "d"]), "", "too many");
    assert_eq!(words_of(&["a"; 5]), "", "too often");
    assert_eq!(words_of(&[]), "");
    let mut dates = Evidence::default();
    (1..=27).for_each(|day| dates.observe(&format!("{day}.12.2024"), &Notation::default()));
    dates.observe("Summe", &Notation::default());
    assert_eq!((dates.words_among_others().join(" "), dates.others()), ("Summe".into(), "dates"));
}

#[test]
fn narrowest_exact_type() {
    let micros = |zone: Option<&str>| {
        DataType::Timestamp(TimeUnit::Microsecond, zone.map(std::convert::Into::into))
    };
    check(&["1", "-2", ""], DataType::Int64);
    check(&["1", "NA", "3"], DataType::Int64);
    check(&["NA"], DataType::Utf8View);
    check(&["007", "1"], DataType::Utf8View);
    check(&["+49151", "1"], DataType::Utf8View);
    check(&["1", "2.5", "1e3", "NaN"], DataType::Float64);
    check(&["9223372036854775808", "1"], DataType::Decimal128(38, 0));
    check(&["9007199254740993", "0.5"], DataType::Decimal128(38, 1));
    check(&["99999999999999.995"], DataType::Decimal128(38, 3));
    check(&["0.8414709848078965"], DataType::Float64);
    check(&["0.1234567890123456789"], DataType::Decimal128(38, 19));
    check(&["true", "False"], DataType::Boolean);
    check(&["2024-02-29", "2023-01-01"], DataType::Date32);
    check(&["2023-02-29"], DataType::Utf8View);
    check(&["2024-01-01", "2024-01-01 12:30:00"], micros(None));
    check(&["2024-01-01T12:30:00Z"], micros(Some("UTC")));
    check(&["2024-01-01T12:30:00Z", "2024-01-01T12:30:00"], micros(Some("UTC")));
    check(&["2024-01-01T12:30:00Z", "2024-01-01"], micros(Some("UTC")));
    check(&["9:30", "14:00:05.5"], DataType::Time64(TimeUnit::Microsecond));
    check(&["9:30", "14:00:05.123456789"], DataType::Time64(TimeUnit::Nanosecond));
    check(&["9:30", "24:30"], DataType::Utf8View);
    check(&["31/12/2023"], DataType::Date32);
    check(&["01/02/2023"], DataType::Utf8View);
    check(&["24/03/11", "24/03/15"], DataType::Utf8View);
    check(&["24/03/11", "31/12/99"], DataType::Date32);
    check(&["24/03/11", "5/3/11"], DataType::Date32);
    check(&["03/24/11"], DataType::Date32);
    check(&["13/02/2024", "02/13/2024"], DataType::Utf8View);
    check(&["31.12.2024", "01/02/2024"], DataType::Utf8View);
    check(&["1:23.456", "1:22.998"], DataType::Utf8View);
    check(&["$5", "12%"], DataType::Utf8View);
    check(&["1,5"], DataType::Utf8View);
}

#[test]
fn value_kind_agrees_with_evidence() {
    let values = "| |0|7|007|-1|1.234|-1.234|0.5|.5|5.|1,234|123456789012345|1e5|NA|NULL|-|row 1|\
        true|nan|USD 5|Jan 5 2024|2024-01-31|10:30|+49151|t|é";
    for value in values.split('|') {
        let mut evidence = Evidence::default();
        evidence.observe(value, &Notation::default());
        let kind = super::ValueKind::classify(value);
        assert_eq!(kind == super::ValueKind::Null, evidence.is_empty(), "{value}");
        assert_eq!(kind != super::ValueKind::Typed, evidence.is_text(), "{value}");
    }
}
