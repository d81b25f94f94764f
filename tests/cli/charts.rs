//! Charts in the terminal and as images.

use super::one_shot::{Run, swath};

/// Three regions over three weeks.
const LONG: &str = "FROM range(1, 4) w(week), (VALUES ('north', 1), ('south', 2), ('west', 3)) r(region, k) \
                    ORDER BY ALL";

/// Runs `.chart` on the result of a query.
fn chart(sql: &str, request: &str) -> String {
    let run = swath(&[
        "-c",
        ".mode csv",
        "-c",
        sql,
        "-c",
        ".print ---",
        "-c",
        &format!(".chart {request}"),
    ]);
    assert_eq!(run.code, 0, "{sql}: {}", run.stderr);
    run.stdout.split_once("---\n").expect("the marker").1.to_string()
}

/// Writes the chart of a query to a file with this extension, and returns its content.
fn image(sql: &str, extension: &str) -> (String, Run) {
    let dir = tempfile::tempdir().expect("dir");
    let path = dir.path().join(format!("chart.{extension}"));
    let run = swath(&["-o", &path.display().to_string(), sql]);
    assert_eq!(run.code, 0, "{sql}: {}", run.stderr);
    (String::from_utf8_lossy(&std::fs::read(path).expect("written")).into_owned(), run)
}

/// The strings in the SVG chart of a query.
fn svg_strings(sql: &str) -> Vec<String> {
    let (svg, _) = image(sql, "svg");
    svg.lines().filter(|line| !line.starts_with('<')).map(str::to_string).collect()
}

#[test]
fn long_results_have_a_series_per_category() {
    const REGIONS: &str = "⠿ north   • south   x west\n";
    for (columns, request, start) in [
        ("week, region, week * k AS v", "", format!("v by week and region\n{REGIONS}")),
        (
            "DATE '2024-01-01' + week::INT AS d, region, k",
            "",
            format!("k by d and region\n{REGIONS}"),
        ),
        ("week + k / 10 AS t, region, k", "", format!("k by t and region\n{REGIONS}")),
        ("week, k AS store, week * k AS v", "", "v by week and store\n⠿ 1   • 2   x 3\n".into()),
        (
            "k AS \"a b\", week, region",
            "line week \"a b\" by region",
            format!("a b by week and region\n{REGIONS}"),
        ),
        ("region, week, k AS v", "", "v by region and week\nnorth 1 1 █".into()),
        ("week, region AS \"by\", k", "bar by k", "k by by and week\n".into()),
    ] {
        let drawn = chart(&format!("SELECT {columns} {LONG}"), request);
        assert!(drawn.starts_with(&start), "{columns}: {drawn}");
    }
}

#[test]
fn the_caption_reports_what_is_not_plotted() {
    for (sql, caption) in [
        (
            "SELECT w, 's' || s AS name, s AS v FROM range(3) a(w), range(12) b(s) ORDER BY w, s",
            "(only the 8 largest of 12 series are shown)",
        ),
        (
            "SELECT DATE '2024-01-01' + (i // 2)::INT AS d, i AS v FROM range(6) t(i)",
            "(a line has several values per d; use GROUP BY)",
        ),
        (
            "SELECT 'n' || i AS name, i, 1 AS other FROM range(43) t(i)",
            "(3 bars not shown; not plotted: other)",
        ),
    ] {
        let drawn = chart(sql, "");
        assert!(drawn.trim_end().ends_with(caption), "{sql}: {drawn}");
    }
}

#[test]
fn every_bar_has_its_label_and_value() {
    for count in [1, 5, 21, 40] {
        let strings =
            svg_strings(&format!("SELECT 'item ' || i, i + 0.25 FROM range({count}) t(i)"));
        for idx in 0..count {
            assert!(strings.contains(&format!("item {idx}")), "{strings:?}");
            assert!(strings.contains(&format!("{idx}.25")), "{strings:?}");
        }
    }
}

#[test]
fn time_ticks_are_round() {
    for (step, ticks) in [
        ("20 days", ["2021", "2022", "2023"]),
        ("4 days", ["2020-11", "2021-01", "2021-03"]),
        ("12 hours", ["2020-09-14", "2020-09-21", "2020-09-28"]),
        ("10 minutes", ["2020-09-13 09:00", "12:00", "15:00"]),
    ] {
        let strings = svg_strings(&format!(
            "SELECT TIMESTAMP '2020-09-13 07:11:00' + INTERVAL '{step}' * i AS t, i FROM range(100) r(i)"
        ));
        assert!(strings.windows(3).any(|found| found == ticks), "{step}: {strings:?}");
    }
}

#[test]
fn characters_that_the_png_font_lacks_are_reported() {
    let sql = "FROM (VALUES ('東京', 1), ('Köln Αθήνα Київ', 2))";
    let stderr = image(sql, "png").1.stderr;
    assert!(stderr.contains("drawn as boxes (京 東)"), "{stderr}");
    assert_eq!(image(sql, "svg").1.stderr, "");
    assert_eq!(image("SELECT 'Köln', 1", "png").1.stderr, "");
}

#[test]
fn svg_has_no_characters_that_xml_forbids() {
    let (svg, _) =
        image("SELECT 'a' || chr(1) || chr(65535) || '<' AS \"x\u{1}\u{fffe}\", 1", "svg");
    assert!(svg.contains("&lt;") && !svg.contains(['\u{1}', '\u{fffe}', '\u{ffff}']), "{svg}");
}

#[test]
fn numeric_bars_are_sorted_unless_they_rank_their_values() {
    for (rows, expected) in [
        ("(1, 5), (11, 9), (12, 2), (3, 7)", "1 3 11 12"),
        ("(11, 9), (3, 7), (1, 5), (12, 2)", "11 3 1 12"),
        ("(12, 2), (11, 9), (3, 7), (1, 8)", "12 11 3 1"),
    ] {
        let drawn = chart(&format!("FROM (VALUES {rows}) t(month, n)"), "bar");
        let bars = drawn.lines().filter(|line| line.contains('█'));
        let labels = Vec::from_iter(bars.filter_map(|line| line.split_whitespace().next()));
        assert_eq!(labels.join(" "), expected, "{drawn}");
    }
}
