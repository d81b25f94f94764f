//! Generates the tables of the manual that come from the comments of the source.

use std::fs;
use std::path::Path;

use regex::Regex;
use swath::NoteKind;
use swath_common::units::format_count;
use swath_testing::generated_docs::{check_section, table};

use super::layers::sources;

const AREAS: [&str; 9] = [
    "Queries",
    "Functions",
    "Reading",
    "Writing",
    "Tables",
    "Object stores",
    "Server",
    "Cluster",
    "Command line",
];

/// Evaluates a product of integers, or such a product shifted to the left.
fn evaluate(expr: &str) -> Option<u64> {
    let (factors, shift) = expr.split_once("<<").unwrap_or((expr, "0"));
    let number = |text: &str| text.trim().replace('_', "").parse::<u64>().ok();
    Some(factors.split('*').map(number).product::<Option<u64>>()? << number(shift)?)
}

/// The value in the largest unit that divides it.
fn in_unit(value: u64, units: &[(u64, &str)]) -> Option<String> {
    let (size, name) = units.iter().find(|(size, _)| value.is_multiple_of(*size))?;
    Some(format!("{} {name}", format_count(value / size)))
}

fn format_limit(name: &str, expr: &str) -> Option<String> {
    const TIMES: [(u64, &str); 4] = [(3_600_000, "h"), (60_000, "min"), (1000, "s"), (1, "ms")];
    const SIZES: [(u64, &str); 7] = [
        (1_000_000_000, "GB"),
        (1 << 30, "GiB"),
        (1_000_000, "MB"),
        (1 << 20, "MiB"),
        (1 << 10, "KiB"),
        (1000, "kB"),
        (1, "bytes"),
    ];
    match expr.strip_suffix(')').and_then(|call| call.split_once('(')) {
        Some(("Duration::from_secs", seconds)) => in_unit(evaluate(seconds)? * 1000, &TIMES),
        Some(("Duration::from_millis", millis)) => in_unit(evaluate(millis)?, &TIMES),
        Some(_) => None,
        None if name.contains("_BYTES") => in_unit(evaluate(expr)?, &SIZES),
        None => evaluate(expr).map(format_count),
    }
}

/// A constant is listed if its comment ends with a line `Limit (Area): Description`.
#[test]
fn the_manual_lists_the_limits() {
    let marked = r"/// Limit \(([A-Za-z ]+)\): ([^\n]+)\n(?:#\[[^\n]+\n| )*(?:pub[a-z()]* )?const ([A-Z0-9_]+): [^=]+= ([^;]+);";
    let (marked, mut limits) = (Regex::new(marked).expect("a pattern"), Vec::new());
    for path in sources(Path::new("src")) {
        let text = fs::read_to_string(&path).expect("a source").replace("\r\n", "\n");
        let found = Vec::from_iter(marked.captures_iter(&text).map(|it| it.extract::<4>().1));
        assert_eq!(found.len(), text.matches("/// Limit (").count(), "{}", path.display());
        for [area, description, name, expr] in found {
            let area = AREAS.iter().position(|it| *it == area).expect(area);
            limits.push((area, description.to_string(), format_limit(name, expr).expect(name)));
        }
    }
    limits.sort();
    let sections = limits.chunk_by(|a, b| a.0 == b.0).map(|limits| {
        let rows = limits.iter().map(|(_, what, value)| [what.clone(), value.clone()]);
        format!("## {}\n\n{}", AREAS[limits[0].0], table(["Quantity", "Limit"], rows))
    });
    check_section("docs/reference/limits.md", "limits", &Vec::from_iter(sections).join("\n"));
}

#[test]
fn the_manual_lists_the_kinds_of_notes() {
    let source = include_str!("../../src/common/notes/mod.rs");
    let body = source.split("pub enum NoteKind {").nth(1).and_then(|it| it.split('}').next());
    let variant = Regex::new(r"/// ([^\r\n]+)\r?\n +([A-Za-z]+),").expect("a pattern");
    let mut rows = Vec::from_iter(variant.captures_iter(body.expect("the enum")).map(|found| {
        let kind: NoteKind = serde_json::from_value(found[2].into()).expect("a kind");
        let is_warning = if NoteKind::WARNINGS.contains(&kind) { "Yes" } else { "" };
        [format!("`{}`", kind.name()), is_warning.to_string(), found[1].to_string()]
    }));
    rows.sort();
    let header = ["Kind", "Can be fatal", "Meaning"];
    check_section("docs/reference/diagnostics.md", "note-kinds", &table(header, rows));
}
