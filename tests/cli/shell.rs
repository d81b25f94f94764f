//! The shell, in a pseudo-terminal.

use std::process::Command;

use rexpect::session::{PtySession, spawn_command};

use crate::rounds::some_of;

fn shell(state: &std::path::Path, terminal: &str, timeout_ms: u64) -> PtySession {
    shell_with(state, terminal, timeout_ms, &[("COLUMNS", "100"), ("LINES", "50")])
}

fn shell_with(
    state: &std::path::Path,
    terminal: &str,
    timeout_ms: u64,
    environment: &[(&str, &str)],
) -> PtySession {
    let mut command = command(state, terminal);
    command.envs(environment.iter().copied());
    let mut shell = spawn_command(command, Some(timeout_ms)).expect("a terminal");
    shell.exp_string("swath> ").expect("a prompt");
    shell
}

fn command(state: &std::path::Path, terminal: &str) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_swath"));
    command
        .env_clear()
        .env("TERM", terminal)
        .env("PATH", std::env::var("PATH").unwrap_or_default());
    command.env("XDG_STATE_HOME", state).env("XDG_CONFIG_HOME", state);
    command
}

fn send(shell: &mut PtySession, line: &str) {
    shell.send_line(line).expect("takes a line");
}

#[test]
fn statements_span_lines_and_commands_do_not() {
    let state = tempfile::tempdir().expect("dir");
    let mut shell = shell(state.path(), "dumb", 60_000);
    send(&mut shell, "SELECT 6 * 7");
    send(&mut shell, "  AS answer, ';' AS semicolon;");
    shell.exp_string("42").expect("the answer");
    send(&mut shell, r"\mode jsonl");
    send(&mut shell, "SELECT sum(n) AS total FROM 'testdata/traps/zeros.csv';");
    shell.exp_string("{\"total\":3}").expect("the other format");
    send(&mut shell, "SELECT nothing;");
    shell.exp_string("column `nothing` does not exist").expect("an error");
    send(&mut shell, ".tabels");
    shell.exp_string("did you mean .tables?").expect("a hint");
    send(&mut shell, "CREATE VIEW zeros AS SELECT * FROM 'testdata/traps/zeros.csv';");
    send(&mut shell, ".tables");
    shell.exp_string("zeros").expect("the view");
    send(&mut shell, ".quit");
    shell.exp_eof().expect("the end");
    let history = std::fs::read_to_string(state.path().join("swath/history")).expect("history");
    assert!(history.contains("AS answer"), "{history}");
}

#[test]
fn tab_completes_paths_and_columns() {
    let state = tempfile::tempdir().expect("dir");
    let mut shell = shell(state.path(), "xterm", 60_000);
    shell.send("SELECT * FROM 'testdata/traps/zer\t;\n").expect("takes keys");
    shell.exp_string("rows").expect("the file is found");
    shell
        .send("SELECT max(l_quant\t) AS m FROM 'testdata/tpch/lineitem.csv';\n")
        .expect("takes keys");
    shell
        .exp_string("column `l_quant` does not exist")
        .expect("nothing is known of what comes behind");
    shell
        .send("SELECT l_returnflag FROM 'testdata/tpch/lineitem.csv' ORDER BY l_ret\t LIMIT 1;\n")
        .expect("keys");
    shell.exp_string("1 row").expect("the column is found");
    let from = "FROM (SELECT {'peer': {'port': 4000}} AS http, 321 AS \"Car Make\")";
    shell.send(&format!("{from} SELECT http.pe\t.po\t + Car\t;\n")).expect("keys");
    shell.exp_string("4321").expect("the field and the quoted column are found");
    shell.send(".qu\t\n").expect("takes keys");
    shell.exp_eof().expect("the end");
}

#[test]
fn ctrl_c_stops_the_statement_and_not_the_shell() {
    let state = tempfile::tempdir().expect("dir");
    let plain = [("NO_COLOR", "1")];
    let mut shell = shell_with(state.path(), "xterm", 5_000, &plain);
    let endless = "SELECT count(*) FROM generate_series(1, 100000000000) t(v) WHERE v % 7 = 8;";
    // Before the statement has started, Ctrl-C only clears the line, which may discard the
    // statement. Both are therefore resent until they take effect.
    let stopped = (0..5).any(|_| {
        send(&mut shell, endless);
        (0..100).any(|_| {
            shell.send_control('c').expect("interrupts");
            let found = shell.exp_regex("interrupted|swath> ");
            found.is_ok_and(|(_, found)| found == "interrupted")
        })
    });
    assert!(stopped);
    // Input typed before the prompt appears may be lost, as in any line editor.
    shell.exp_string("swath> ").expect("a prompt");
    // A Ctrl-C that was sent too early may arrive only now and clear the line, which is then
    // retyped.
    let is_alive = (0..5).any(|_| {
        send(&mut shell, "SELECT 'still ' || 'here' AS x;");
        shell.exp_string("still here").is_ok()
    });
    assert!(is_alive);
    shell.exp_string("swath> ").expect("a prompt");
    send(&mut shell, ".quit");
    shell.exp_eof().expect("the end");
}

#[cfg(target_os = "linux")]
#[test]
fn exceeding_the_available_memory_fails_the_statement_and_not_the_shell() {
    let state = tempfile::tempdir().expect("dir");
    let mut shell = shell(state.path(), "dumb", 60_000);
    send_and_wait(
        &mut shell,
        "SELECT max(len(l)) FROM (SELECT list(x) OVER () AS l FROM range(1000000) t(x));",
        "a single allocation",
    );
    send_and_wait(
        &mut shell,
        "SELECT count(*) AS n FROM range(1000000) t(x) WHERE x < 700 + 11;",
        "711",
    );
}

/// Sends a line, and waits for the expected output and the next prompt. Returns the output that
/// preceded the match.
fn send_and_wait(shell: &mut PtySession, line: &str, expected: &str) -> String {
    send(shell, line);
    let output = shell.exp_string(expected);
    let output = output.unwrap_or_else(|error| panic!("{line}: no {expected:?}: {error}"));
    shell.exp_string("swath> ").expect("a prompt");
    output
}

/// Selects the colors for a dark terminal.
fn use_dark_colors(shell: &mut PtySession) {
    send(shell, ".colors dark");
    // Input typed before the prompt appears may be lost, as in any line editor.
    shell.exp_string("dark\r").expect("the line");
    shell.exp_string("\r\n").expect("its end");
    shell.exp_string("swath> ").expect("a prompt");
}

/// Sends each line in order, and waits for its expected output.
fn check_lines(shell: &mut PtySession, lines: &[(&str, &str)]) {
    for (line, expected) in lines {
        send(shell, line);
        if let Err(error) = shell.exp_string(expected) {
            panic!("{line}: no {expected:?}: {error}");
        }
    }
}

#[test]
fn commands_inspect_files_results_and_settings() {
    let state = tempfile::tempdir().expect("dir");
    let file = |name: &str| state.path().join(name).display().to_string();
    let mut shell = shell(state.path(), "dumb", 60_000);
    check_lines(
        &mut shell,
        &[
            (".chart", "run a query first"),
            (".schema testdata/sales", "DECIMAL(10,2)"),
            (".partitions testdata/sales", "8 rows"),
            (".files testdata/sales", "Parquet"),
            (".sniff testdata/traps/zeros.csv", "read_csv('testdata/traps/zeros.csv'"),
            (".check testdata/traps/ragged.csv", "row"),
            (".functions date_tru", "date_trunc(part, timestamp)"),
            (
                "SELECT region, sum(amount) AS total FROM 'testdata/sales' GROUP BY 1 ORDER BY 1;",
                "9117.05",
            ),
            (".chart", "total by region"),
            ("SELECT count(*) AS kept FROM _ WHERE total > 10000;", "1 row"),
            (".last", "kept"),
            (".chart line kept", "requires a numeric, date or timestamp column"),
            (".notes", "the last statement has no notes"),
            (".explain SELECT count(*) FROM 'testdata/sales'", "Stage 1"),
            (".set swath.reuse", "off"),
            (".set swath.max_scan_bytes 1kB", "swath> "),
            ("SELECT sum(amount) FROM 'testdata/sales';", "exceeds the limit of 1.00 kB"),
            (".rows 3", "swath> "),
            ("SELECT * FROM generate_series(1, 9) t(v);", "9 rows (3 shown)"),
            (".mode", "mode is table; available modes: table, box"),
            (".mode xls", "unknown format `xls`"),
            (".keys vi", "swath> "),
            (".keys", "key bindings are vi"),
            (".keys emacs", "swath> "),
            (".pager", "pager: off"),
            (".timer maybe", "`.timer` requires on or off"),
            (".help chart", "Plot the last result"),
            (".help", "Ctrl-R"),
            (".cd testdata", "testdata swath> "),
            ("SELECT count(*) AS after_cd FROM 'sales' WHERE false;", "after_cd"),
        ],
    );
    send(&mut shell, &format!(".once {}", file("once.csv")));
    check_lines(&mut shell, &[("SELECT 7 AS seven;", "swath> "), ("SELECT 8 AS eight;", "eight")]);
    assert_eq!(std::fs::read_to_string(file("once.csv")).expect("written"), "seven\n7\n");
    check_lines(&mut shell, &[(".once |tr a-z A-Z", "swath> "), ("SELECT 'loud' AS x;", "LOUD")]);
    send(&mut shell, &format!(".once {}", file("first.csv")));
    check_lines(&mut shell, &[("SELECT 1 AS a; SELECT 2 AS second;", "second")]);
    assert_eq!(std::fs::read_to_string(file("first.csv")).expect("written"), "a\n1\n");
    // Compressed results are concatenated too. In some formats, a file can hold only one result.
    send(&mut shell, &format!(".output {}", file("all.csv.gz")));
    let row = "SELECT 1 AS a, 2 AS b;";
    check_lines(&mut shell, &[(row, "swath> "), (row, "swath> ")]);
    let all = format!("SELECT count(*) + 40 AS lines FROM '{}';", file("all.csv.gz"));
    check_lines(&mut shell, &[(".output", "swath> "), (&all, "42")]);
    send(&mut shell, &format!(".output {}", file("all.parquet")));
    check_lines(
        &mut shell,
        &[(row, "swath> "), (row, "can hold only one result"), (".output", "swath> ")],
    );
    // One command receives all results, until the output is redirected or the command closes its
    // input.
    send(&mut shell, &format!(".output |sort -r > {}", file("sorted")));
    let rows =
        [("SELECT 1 AS a;", "swath> "), ("SELECT 2 AS b;", "swath> "), (".output", "swath> ")];
    check_lines(&mut shell, &rows);
    check_lines(&mut shell, &[("SELECT 985 + 1 AS x;", "986")]);
    assert_eq!(std::fs::read_to_string(file("sorted")).expect("written"), "b\na\n2\n1\n");
    let endless = "SELECT * FROM range(1000000);";
    check_lines(
        &mut shell,
        &[(".output |head -n 1 > /dev/null", "swath> "), (endless, "closed its input")],
    );
    check_lines(&mut shell, &[("SELECT 986 + 1 AS x;", "987")]);
    // The chart in the file shows the last result. A statement without a result leaves it
    // unchanged.
    send(&mut shell, &format!(".once {}", file("d.svg")));
    check_lines(
        &mut shell,
        &[
            ("SELECT 4321 AS drawn;", "swath> "),
            ("SELECT drawn + 1 AS next FROM _;", "4322"),
            ("SELECT nothing;", "does not exist"),
            ("SELECT next + 1 AS more FROM _;", "4323"),
        ],
    );
    check_lines(
        &mut shell,
        &[("SELECT 1 AS a, 2 AS b;", "1 row"), (&format!(".chart > {}", file("c.svg")), "swath> ")],
    );
    send(&mut shell, ".quit");
    shell.exp_eof().expect("the end");
    assert!(std::fs::read_to_string(file("c.svg")).expect("drawn").starts_with("<svg"));
}

#[test]
fn scripts_run_up_to_their_first_error() {
    let state = tempfile::tempdir().expect("dir");
    let rc = state.path().join("swath/rc.sql");
    std::fs::create_dir_all(rc.parent().expect("a folder")).expect("made");
    std::fs::write(&rc, "-- at the start\n.mode csv\nCREATE VIEW one AS\n  SELECT 1 AS x;\n")
        .expect("rc");
    let script = state.path().join("script.sql");
    let outer = state.path().join("outer.sql");
    let inner = format!(".read {}\nSELECT 'unreachable' AS never;\n", script.display());
    std::fs::write(&outer, inner).expect("script");
    std::fs::write(&script, "SELECT x + 1 AS two FROM one;\n.mode nope\nSELECT 3 AS three;")
        .expect("script");
    let mut shell = shell(state.path(), "dumb", 60_000);
    send(&mut shell, &format!(".read {}", script.display()));
    shell.exp_string("two\r\n2").expect("the view of the rc file, in its mode");
    shell.exp_string("unknown format `nope`").expect("the error");
    shell.exp_string("script.sql, line 2").expect("its place");
    send(&mut shell, &format!(".read {}", outer.display()));
    shell.exp_string("script.sql, line 2").expect("the inner one stops");
    shell.exp_string("outer.sql, line 1").expect("and so the outer one");
    send(&mut shell, ".mode json");
    check_lines(&mut shell, &[("SELECT 'on' AS goes;", "[{\"goes\":\"on\"}]")]);
    send(&mut shell, ".quit");
    shell.exp_eof().expect("the end");
}

#[test]
fn tables_in_other_schemas_are_listed_imported_into_and_reported_as_lost() {
    let state = tempfile::tempdir().expect("dir");
    let file = state.path().join("f.csv");
    std::fs::write(&file, "amount\n350\n").expect("written");
    let import = format!(".import {} s.v", file.display());
    let mut shell = shell(state.path(), "dumb", 60_000);
    check_lines(
        &mut shell,
        &[
            ("CREATE SCHEMA s; CREATE VIEW s.w AS SELECT 1;", "swath> "),
            (import.as_str(), "swath> "),
            (import.as_str(), "swath> "),
            ("SELECT sum(amount) FROM s.v;", "700"),
            (".tables", " s.w "),
            (".schema", "amount"),
            (".quit", "not saved: s.v, s.w;"),
        ],
    );
    shell.exp_eof().expect("the end");
}

#[test]
fn copy_escapes_control_characters_only_on_a_terminal() {
    let copy = |target: &str| format!("COPY (SELECT 'a' || chr(27) || '[2J' AS x) TO {target};");
    let state = tempfile::tempdir().expect("dir");
    let mut shell = shell(state.path(), "dumb", 60_000);
    for target in ["STDOUT", "'/dev/stdout'", "'/dev/stderr' (FORMAT csv)"] {
        send_and_wait(&mut shell, &copy(target), r"a\u{1b}[2J");
    }
    let file = state.path().join("x.csv");
    send_and_wait(&mut shell, &copy(&format!("'{}'", file.display())), "1 row");
    send(&mut shell, ".quit");
    shell.exp_eof().expect("the end");
    assert_eq!(std::fs::read_to_string(file).expect("written"), "x\na\u{1b}[2J\n");
    let piped = command(state.path(), "dumb").arg(copy("STDOUT")).output().expect("runs");
    assert_eq!(piped.stdout, b"x\na\x1b[2J\n");
}

#[test]
fn no_external_pager_is_started_under_allow_dir() {
    let confined = |command: &mut Command| {
        command.args(["--allow-dir", "testdata"]).env("PAGER", "head -n 5; echo paged");
    };
    in_terminals(&[TerminalMode::Dumb], confined, |terminal| {
        let output = terminal.output_of("FROM range(101, 131);");
        assert!(output.contains("130") && !output.contains("paged"), "{output}");
    });
}

#[test]
fn large_results_are_paged_only_on_request() {
    let state = tempfile::tempdir().expect("dir");
    let narrow = [("COLUMNS", "80"), ("LINES", "24"), ("PAGER", "head -n 5; echo paged")];
    let mut shell = shell_with(state.path(), "dumb", 60_000, &narrow);
    check_lines(
        &mut shell,
        &[
            ("SELECT * FROM generate_series(1, 30) t(v);", "30 rows (14 shown). Type .last"),
            (".last", "paged"),
            (".pager on", "swath> "),
            ("SELECT * FROM generate_series(1, 30) t(v);", "paged"),
            ("SELECT * FROM generate_series(1, 3) t(v);", "3 rows"),
            (".pager off", "swath> "),
            ("SELECT * FROM 'testdata/tpch/lineitem.csv' LIMIT 1;", "l_shipinstruct"),
        ],
    );
    shell.exp_string("1 row").expect("the footer");
    send(&mut shell, ".quit");
    shell.exp_eof().expect("the end");
    let wide = [("COLUMNS", "400"), ("LINES", "24")];
    let mut shell = shell_with(state.path(), "dumb", 60_000, &wide);
    send(&mut shell, "SELECT * FROM 'testdata/tpch/lineitem.csv' LIMIT 1;");
    shell.exp_regex("DELIVER IN PERSON +.{1,4} TRUCK").expect("side by side");
    send(&mut shell, ".quit");
    shell.exp_eof().expect("the end");
}

#[test]
fn colors_are_used_only_on_terminals_that_support_them() {
    let state = tempfile::tempdir().expect("dir");
    let mut colored = shell(state.path(), "xterm", 60_000);
    use_dark_colors(&mut colored);
    send(&mut colored, "SELECT 'x' AS y;");
    colored.exp_string("\u{1b}[1;94mSELECT\u{1b}[0m").expect("a keyword");
    colored.exp_string("\u{1b}[92m'x'\u{1b}[0m").expect("a text");
    colored.exp_string("1 row").expect("the answer");
    colored.exp_string("swath> ").expect("a prompt");
    send(&mut colored, "SELECT nme;");
    colored.exp_string("\u{1b}[").expect("colours");
    colored.exp_string("^^^").expect("a mark");
    colored.exp_string("swath> ").expect("a prompt");
    send(&mut colored, ".quit");
    colored.exp_eof().expect("the end");
    let mut plain = shell(state.path(), "dumb", 60_000);
    send(&mut plain, "SELECT nme;");
    let seen = plain.exp_string("^^^").expect("a mark");
    assert!(!seen.contains('\u{1b}'), "{seen:?}");
    send(&mut plain, ".quit");
    plain.exp_eof().expect("the end");
}

#[test]
fn tab_completion_depends_on_the_statement() {
    let state = tempfile::tempdir().expect("dir");
    let mut shell = shell_with(state.path(), "xterm", 60_000, &[("NO_COLOR", "1")]);
    for (keys, expected) in [
        ("SELECT count(*) AS n FROM 'testdata/sales' WHERE region = 'no\t;\n", "41"),
        ("WITH t AS (SELECT 42 AS answer) SELECT * FROM t WHERE ans\t = 42;\n", "1 row"),
        (".mode json\n", ".mode json"),
    ] {
        shell.send(keys).expect("takes keys");
        shell.exp_string(expected).expect("what was meant is found");
        shell.exp_string("swath> ").expect("a prompt");
    }
    shell.send(".qu\t\n").expect("takes keys");
    shell.exp_eof().expect("the end");
}

#[test]
fn the_editor_supplies_the_next_line() {
    let state = tempfile::tempdir().expect("dir");
    // On macOS, sed requires a backup suffix.
    let scratch = state.path().to_str().expect("UTF-8");
    let editor = [("EDITOR", "sed -i.old s/17/1234/"), ("TMPDIR", scratch), ("NO_COLOR", "1")];
    let mut shell = shell_with(state.path(), "xterm", 60_000, &editor);
    send_and_wait(&mut shell, "SELECT 17 * 2 AS x;", "1 row");
    send(&mut shell, ".edit");
    shell.exp_string("SELECT 1234 * 2 AS x;").expect("what the editor left");
    send_and_wait(&mut shell, "", "2468");
    send(&mut shell, ".quit");
    shell.exp_eof().expect("the end");
}

#[test]
fn results_can_be_piped_to_commands() {
    let state = tempfile::tempdir().expect("dir");
    let mut shell = shell(state.path(), "dumb", 60_000);
    check_lines(
        &mut shell,
        &[
            ("| sort", "run a query first"),
            (".mode csv", "swath> "),
            ("SELECT 'ab' AS x UNION ALL", ""),
            ("  SELECT 'cd' ORDER BY x; | tr abcd wxyz", "x\r\nwx\r\nyz\r\n"),
            ("| grep -c '[a-d]' # as it was", "2\r\n"),
            ("|", "no command given"),
            ("SELECT 'back' AS place;", "place\r\nback\r\n"),
            (".quit", ""),
        ],
    );
    shell.exp_eof().expect("the end");
}

/// Decodes terminal output, which arrives as one character for each byte, and removes the escape
/// sequences for colors and cursor movement.
pub(super) fn uncolored(text: &str) -> String {
    let bytes: Vec<u8> = text.chars().filter_map(|c| u8::try_from(c).ok()).collect();
    let text = String::from_utf8_lossy(&bytes);
    let mut plain = String::new();
    let mut chars = text.chars();
    while let Some(c) = chars.next() {
        if c != '\u{1b}' {
            plain.push(c);
        } else if chars.next() == Some('[') {
            let _ = chars.find(char::is_ascii_alphabetic);
        }
    }
    plain
}

#[test]
fn nothing_is_wider_than_the_terminal_with_or_without_colors() {
    for (width, has_bands) in [("80", true), ("200", false)] {
        for (terminal, plain) in some_of([("dumb", true), ("xterm", true), ("xterm", false)]) {
            let state = tempfile::tempdir().expect("dir");
            let mut environment = vec![("COLUMNS", width), ("LINES", "500")];
            environment.extend(plain.then_some(("NO_COLOR", "1")));
            let mut shell = shell_with(state.path(), terminal, 60_000, &environment);
            if !plain {
                use_dark_colors(&mut shell);
            }
            let lines = [
                ("SELECT * FROM 'testdata/sales' LIMIT 3;", "3 rows"),
                ("SELECT * FROM 'testdata/tpch/customer.csv' LIMIT 2;", "2 rows"),
                ("SELECT * FROM 'testdata/tpch/lineitem.csv' LIMIT 2;", "2 rows"),
                ("SUMMARIZE 'testdata/tpch/nation.csv';", "4 rows"),
                ("SELECT region, sum(amount) AS total FROM 'testdata/sales' GROUP BY 1;", "4 rows"),
                (".chart", "total by region"),
                (".schema testdata/sales", "rows"),
                (".partitions testdata/sales", "8 rows"),
                ("SELECT repeat('long ', 100) AS text, 1 AS one;", "1 row"),
                ("SELECT nothing FROM 'testdata/sales';", "column `nothing` does not exist"),
                (".explain SELECT region, count(*) FROM 'testdata/sales' GROUP BY 1", "Stage 1"),
            ];
            for (line, expected) in lines {
                let output = send_and_wait(&mut shell, line, expected);
                assert_eq!(plain, !output.contains("\u{1b}[2m"), "{line}: {output:?}");
                let shown = uncolored(&output);
                // The input line is redrawn repeatedly as it is typed.
                let shown = shown.split_once("\r\n").map_or("", |(_, shown)| shown);
                let output_lines = shown.lines().filter(|line| !line.contains("swath> "));
                // A progress bar returns to the start of its line, and so does the output that
                // overwrites it.
                let written = output_lines.flat_map(|line| line.split('\r'));
                let widest = written.map(|line| line.chars().count()).max();
                let max = width.parse().expect("a number");
                assert!(widest <= Some(max), "{line}: {shown}");
                if line.contains("customer") {
                    assert!(output.contains("c_comment") && !shown.contains('…'), "{shown}");
                    let rule_count = shown.lines().filter(|line| line.contains('┼')).count();
                    assert_eq!(rule_count > 1, has_bands, "{shown}");
                }
            }
            send(&mut shell, ".quit");
            shell.exp_eof().expect("the end");
        }
    }
}

#[test]
fn history_is_searched_statements_are_watched_and_clusters_named() {
    let state = tempfile::tempdir().expect("dir");
    let mut shell = shell_with(state.path(), "xterm", 60_000, &[("NO_COLOR", "1")]);
    send_and_wait(&mut shell, "SELECT 40 + 2 AS kept_in_history;", "1 row");
    send_and_wait(&mut shell, "SELECT 1 AS other;", "1 row");
    shell.send_control('r').expect("searches");
    shell.send("hist 40").expect("takes keys");
    shell.flush().expect("sent");
    shell.exp_string("SELECT 40 + 2 AS kept_in_history;").expect("found");
    send(&mut shell, "");
    shell.exp_regex("42\r\n").expect("the answer again");
    shell.exp_string("swath> ").expect("a prompt");
    send(&mut shell, ".watch SELECT count(*) AS watched FROM 'testdata/traps/zeros.csv'");
    shell.exp_string("watched\r\n").expect("an answer");
    shell.send_control('c').expect("interrupts");
    shell.exp_string("swath> ").expect("a prompt");
    send_and_wait(&mut shell, ".connect df://127.0.0.1:9", "swath scheduler");
    send(&mut shell, ".quit");
    shell.exp_eof().expect("the end");
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum TerminalMode {
    Dumb,
    Plain,
    Colored,
}

const ALL_MODES: &[TerminalMode] =
    &[TerminalMode::Dumb, TerminalMode::Plain, TerminalMode::Colored];
/// The terminal modes that have a line editor.
const EDITING_MODES: &[TerminalMode] = &[TerminalMode::Plain, TerminalMode::Colored];
/// The editor writes this after it accepts a line, so the output that follows is not an echo.
const LINE_ACCEPTED: &str = "\u{1b}[?2004l";

/// A shell whose output can be distinguished from the echo of its input.
struct Terminal {
    shell: PtySession,
    mode: TerminalMode,
    width: usize,
    state: tempfile::TempDir,
}

impl Terminal {
    fn open(mode: TerminalMode, width: usize, prepare: impl Fn(&mut Command)) -> Self {
        let state = tempfile::tempdir().expect("dir");
        let mut command =
            command(state.path(), if mode == TerminalMode::Dumb { "dumb" } else { "xterm" });
        command.env("COLUMNS", width.to_string()).env("LINES", "24");
        if mode == TerminalMode::Plain {
            command.env("NO_COLOR", "1");
        }
        prepare(&mut command);
        let mut shell = spawn_command(command, Some(60_000)).expect("a terminal");
        shell.exp_string("swath> ").expect("a prompt");
        Terminal { shell, mode, width, state }
    }

    /// The editor gets its width from the terminal, not from COLUMNS.
    fn resize(&mut self) {
        let line = format!(".shell stty cols {} rows 24", self.width);
        assert_eq!(self.output_of(&line).trim(), "");
    }

    /// Types the keys and Enter, and returns what the editor drew in the meantime.
    fn enter(&mut self, keys: &str) -> String {
        send(&mut self.shell, keys);
        match self.mode {
            TerminalMode::Dumb => String::new(),
            _ => self.shell.exp_string(LINE_ACCEPTED).expect("the line is taken"),
        }
    }

    /// The output that precedes a string, without colors.
    fn until(&mut self, text: &str) -> String {
        uncolored(&self.shell.exp_string(text).expect("it is shown")).replace("\r\n", "\n")
    }

    /// The lines between the input and the next prompt.
    fn output_of(&mut self, keys: &str) -> String {
        self.enter(keys);
        let mut output = self.until("swath> ");
        output.truncate(output.rfind('\n').map_or(0, |at| at + 1));
        output
    }

    /// Checks that each output contains the parts between `…` in order, and is an error only if one
    /// is expected.
    fn check(&mut self, lines: &[(&str, &str)]) {
        for &(keys, parts) in lines {
            let output = self.output_of(keys);
            assert_eq!(output.contains("error:"), parts.contains("error:"), "{keys:?}: {output}");
            let mut rest = output.as_str();
            for part in parts.split('…') {
                let found = rest.split_once(part);
                rest = found.unwrap_or_else(|| panic!("{keys:?}: no {part:?} in {output}")).1;
            }
        }
    }
}

/// Runs a session at 80 and 200 columns in each terminal mode. The sessions run concurrently,
/// because rexpect mostly waits.
fn in_terminals(
    modes: &[TerminalMode],
    prepare: impl Fn(&mut Command) + Sync,
    session: impl Fn(&mut Terminal) + Sync,
) {
    let (prepare, session) = (&prepare, &session);
    for width in some_of([80, 200]) {
        std::thread::scope(|scope| {
            for &mode in modes {
                let run = move || {
                    let mut terminal = Terminal::open(mode, width, prepare);
                    session(&mut terminal);
                    send(&mut terminal.shell, ".quit");
                    terminal.shell.exp_eof().expect("the end");
                };
                let thread = std::thread::Builder::new().name(format!("{mode:?} at {width}"));
                thread.spawn_scoped(scope, run).expect("a thread");
            }
        });
    }
}

fn press(shell: &mut PtySession, keys: &str) {
    shell.send(keys).expect("takes keys");
    shell.flush().expect("sent");
}

#[test]
fn tab_completes_names_of_all_kinds_and_lists_them() {
    const COMPLETED: &[(&str, &str)] = &[
        ("CREATE VIEW harvest AS SELECT 6 * 7 AS apples;", ""),
        ("SELE\t 6 * 7 WHE\t true;", " 42\n"),
        ("FROM harv\t;", " 42\n"),
        ("SELECT uppe\t'loud');", "LOUD"),
        ("SHOW swath.reu\t;", "swath.reuse…off"),
        // The cursor goes back before the glob.
        (" FROM 'testdata/sales/*/*/*.csv' LIMIT 1;\x01SELECT amou\t", "amount…1 row"),
        ("FROM 'testdata/sales' ORDER BY regi\t DESC LIMIT 1;", "west"),
        ("FROM harvest orchard WHERE orch\t.\t > 0;", " 42\n"),
        ("SELECT 6 * 7 AS product ORDER BY prod\t;", " 42\n"),
        ("FROM harvest WHERE apls\t > 0;", " 42\n"),
    ];
    const LISTED: &[(&str, [&str; 2])] = &[
        ("SELECT date_", ["date_part(part, date)", "date_trunc(part, timestamp)"]),
        ("FROM 'testdata/sales' WHERE year = 202", ["2023", "2024"]),
        ("FROM harvest ORDER BY apples ", ["DESC", "LIMIT"]),
    ];
    let with_store = |command: &mut Command| {
        command.envs(crate::stores::objects::environment());
    };
    in_terminals(EDITING_MODES, with_store, |terminal| {
        terminal.resize();
        terminal.check(COMPLETED);
        // Completion times out if the store is slow to respond.
        let object = "FROM 's3://test/testdata/traps/zer\t\x15";
        let is_found = (0..5).any(|_| {
            send_and_wait(&mut terminal.shell, object, LINE_ACCEPTED).contains("traps/zeros.csv'")
        });
        assert!(is_found);
        for &(keys, offers) in LISTED {
            let list = terminal.enter(&format!("{keys}\t\t\x15"));
            assert!(offers.iter().all(|offer| list.contains(*offer)), "{keys}: {list:?}");
            terminal.until("swath> ");
        }
    });
}

#[test]
fn keys_move_within_a_statement() {
    const EDITED: &[(&str, &str)] = &[
        // Up, End, Down, End; Left twice and Right; Up into the history.
        ("SELECT 10\n+ 2\x1b[A\x1b[F0\x1b[B\x1b[F3;", " 123\n"),
        ("SELECT 13;\x1b[D\x1b[D2\x1b[C4", " 1234\n"),
        ("\x1b[A\x1b[D5", " 12345\n"),
        // Ctrl-A, Ctrl-K, Ctrl-Y; Ctrl-W, Alt-B, Ctrl-E.
        ("6 * 7;\x01\x0bSELECT \x19", " 42\n"),
        ("SELECT 7 wrong\x17\x1bb8 * \x05;", " 56\n"),
        (".keys vi", ""),
        ("SELECT 1 * 7\x1b0wcw9\x1bA;", " 63\n"),
        ("wrong\x1bddiSELECT 19 * 9;\x1b0wx", " 81\n"),
        (".keys emacs", ""),
    ];
    let session = |terminal: &mut Terminal| {
        terminal.resize();
        terminal.check(EDITED);
        // The cursor has to go up only where the line was wrapped.
        let drawn = terminal.enter(&format!("{}\x01\x0b", "x".repeat(90)));
        assert_eq!(drawn.contains("\x1b[A"), terminal.width == 80, "{drawn:?}");
        terminal.until("swath> ");
    };
    in_terminals(EDITING_MODES, |_| {}, session);
}

#[test]
fn input_is_highlighted_to_suit_the_background() {
    // The keys, the token, and its color on a black and on a white background.
    const TOKENS: &[(&str, &str, [&str; 2])] = &[
        ("SELECT", "SELECT", ["1;94", "1;34"]),
        ("abs(x)", "abs", ["96", "36"]),
        ("x + 1.5", "1.5", ["95", "35"]),
        ("x -- why", "-- why", ["90", "90"]),
        ("(x", "(", ["1;91", "1;31"]),
        ("x]", "]", ["1;91", "1;31"]),
        ("'open", "'open", ["1;91", "1;31"]),
        ("'shut'", "'shut'", ["92", "32"]),
    ];
    let (black, white) = ("rgb:0000/0000/0000", "rgb:ffff/ffff/ffff");
    for (idx, (ink, paper)) in some_of([(white, black), (black, white)].into_iter().enumerate()) {
        let state = tempfile::tempdir().expect("dir");
        let command = command(state.path(), "xterm");
        let mut shell = spawn_command(command, Some(60_000)).expect("a terminal");
        // The response is sent before the query, because the shell may time out on a busy machine.
        press(&mut shell, &format!("\x1b]10;{ink}\x07\x1b]11;{paper}\x07\x1b[?62c"));
        shell.exp_string("\x1b]11;?").expect("the question");
        shell.exp_string("swath> ").expect("a prompt");
        for &(keys, token, codes) in TOKENS {
            let drawn = send_and_wait(&mut shell, &format!("{keys}\x15"), LINE_ACCEPTED);
            let colored = format!("\x1b[{}m{token}\x1b[0m", codes[idx]);
            assert!(drawn.contains(&colored), "{keys} on {paper}: {drawn:?}");
        }
        let drawn = send_and_wait(&mut shell, "(x)\x15", LINE_ACCEPTED);
        assert!(drawn.contains("(x)"), "partners have no colour: {drawn:?}");
        send(&mut shell, ".quit");
        shell.exp_eof().expect("the end");
    }
}

#[test]
fn statements_end_as_in_sql_and_errors_have_positions_and_hints() {
    const LINES: &[(&str, &str)] = &[
        ("SELECT 6 -- not yet;\n* /* nor;\nhere; */ 7;", " 42\n"),
        ("SELECT length($$a;\nb$$ || $tag$$$;\n$tag$) * 11 AS n;", " 88\n"),
        ("CREATE VIEW harvest AS SELECT 1 AS apples;", ""),
        ("FROM harvets;", "error:…1 | FROM harvets;\n  |      ^^^^^^^\n…did you mean harvest?"),
        ("SELECT appels FROM harvest;", "error:…did you mean `apples`?"),
        ("SELECT uper('a');", "error:…did you mean upper?"),
        ("FROM 'testdata/traps/zerso.csv';", "error:…did you mean 'testdata/traps/zeros.csv'?"),
        ("SET swath.resue = 'on';", "error:…did you mean swath.reuse?"),
        (
            "FROM read_csv('testdata/tpch/nation.csv', types => {'n_name': 'INT'});",
            "error:…--> testdata/tpch/nation.csv:2:3\n…2 | 0,ALGERIA,…\n  |   ^^^^^^^\n",
        ),
    ];
    in_terminals(ALL_MODES, |_| {}, |terminal| terminal.check(LINES));
}

#[test]
fn results_have_formats_timings_and_notes() {
    const NOTE_CASES: &[(&str, &str)] = &[
        ("FROM read_csv('testdata/traps/ragged.csv', ragged => 'reject');", ""),
        (".notes", "rejected: …ragged.csv: skipped invalid rows"),
        (".timer on", ""),
        ("SELECT 1;", "1 row\nTime: … s\n"),
        (".timer off", ""),
    ];
    const MODES: &[(&str, &str)] = &[
        ("box", "┌─…│     42 │ x       │\n└─"),
        ("csv", "a,b\n42,x\n"),
        ("tsv", "a\tb\n42\tx\n"),
        ("json", "[{\"a\":42,\"b\":\"x\"}]\n"),
        ("jsonl", "{\"a\":42,\"b\":\"x\"}\n"),
        ("markdown", "| a | b |\n| ---: | --- |\n| 42 | x |\n"),
        ("line", "a = 42\nb = x\n"),
        ("html", "<tr><td>42</td><td>x</td></tr>\n"),
        ("insert", "INSERT INTO … VALUES (42, 'x');\n"),
        ("table", "\n     42 │ x\n1 row"),
    ];
    let session = |terminal: &mut Terminal| {
        terminal.check(NOTE_CASES);
        assert!(!terminal.output_of("SELECT 6 * 7 AS a, 'x' AS b;").contains("Time:"));
        for &(mode, shown) in MODES {
            terminal.check(&[(format!(".mode {mode}").as_str(), ""), ("FROM _;", shown)]);
        }
    };
    in_terminals(ALL_MODES, |_| {}, session);
}

#[test]
fn results_are_charted() {
    const CHART_CASES: &[(&str, &str)] = &[
        ("SELECT bar(3, 0, 4, 4) AS b, sparkline([1, 8, 4]) AS s;", " ███ … ▁█▄\n"),
        // Minimum, maximum, distinct count, mean, quartiles, count, fraction of NULLs,
        // distribution.
        (
            "SUMMARIZE FROM (VALUES (10), (20), (20), (90), (NULL)) t(v);",
            " 10… 90… 3… 35.0… 17.5… 20.0… 37.5… 5… 20.0… ▅█         ▅",
        ),
        ("SELECT v AS x, v * v AS y FROM range(5) t(v);", "5 rows"),
        ("\\chart bar", "y by x\n0  0…\n1  1 █…\n4 16 █"),
        (".chart histogram y", "rows by y\n0 ..  3 █…\n10 .. 0…\n15 .. 1 █"),
    ];
    let session = |terminal: &mut Terminal| {
        let width = terminal.width;
        terminal.output_of(".pager off");
        let summary = terminal.output_of("SUMMARIZE 'testdata/tpch/part.csv';");
        let has_all = ["approx_unique", "std", "q50", "distribution"]
            .iter()
            .all(|name| summary.contains(name));
        assert!(
            (has_all || width == 80 && summary.contains("Type .last"))
                && summary.split(['\r', '\n']).all(|row| row.chars().count() <= width),
            "{summary}"
        );
        terminal.check(CHART_CASES);
        for (line, dots) in [(".chart scatter", 5..6), (".chart line", width - 10..2 * width)] {
            let chart = terminal.output_of(line);
            let dot_count = chart.chars().filter(|c| ('\u{2801}'..='\u{28ff}').contains(c)).count();
            assert!(dots.contains(&dot_count), "{line}: {chart}");
            assert!(chart.lines().all(|row| row.chars().count() <= width), "{line}: {chart}");
        }
        for (name, mark) in [("chart.png", "PNG\r\n"), ("chart.html", "<body>\n<svg")] {
            let path = terminal.state.path().join(name);
            terminal.output_of(&format!(".chart > {}", path.display()));
            let bytes = std::fs::read(path).expect("drawn");
            assert!(String::from_utf8_lossy(&bytes).contains(mark), "{name}");
        }
    };
    in_terminals(ALL_MODES, |_| {}, session);
}

#[test]
fn the_built_in_pager_is_used_without_an_external_one() {
    let no_programs = |command: &mut Command| {
        command.env("PATH", "/nowhere");
    };
    in_terminals(ALL_MODES, no_programs, |terminal| {
        terminal.check(&[(".mode csv", ""), (".pager on", "")]);
        terminal.enter("FROM range(101, 200);");
        // A dumb terminal cannot erase the pager prompt, so it gets all rows.
        if terminal.mode != TerminalMode::Dumb {
            for (last, key) in [("\n122\n", " "), ("\n145\n", "q")] {
                let page = terminal.until("-- more");
                assert!(page.ends_with(last), "{page}");
                press(&mut terminal.shell, key);
            }
        }
        let rest = terminal.until("swath> ");
        assert_eq!(rest.contains("\n199\n"), terminal.mode == TerminalMode::Dumb, "{rest}");
    });
}

#[test]
fn a_watched_statement_runs_again_after_a_change() {
    let session = |terminal: &mut Terminal| {
        let dir = terminal.state.path().to_path_buf();
        std::fs::write(dir.join("a.csv"), "n\n4000\n").expect("written");
        std::fs::write(dir.join("b.new"), "n\n321\n").expect("written");
        terminal.enter(&format!(".watch 100ms SELECT sum(n) FROM '{}/*.csv'", dir.display()));
        terminal.until(" 4000");
        std::fs::rename(dir.join("b.new"), dir.join("b.csv")).expect("renamed");
        terminal.until(" 4321");
        terminal.shell.send_control('c').expect("interrupts");
        terminal.until("swath> ");
    };
    in_terminals(ALL_MODES, |_| {}, session);
}

#[test]
fn the_prompt_names_the_cluster_that_statements_run_on() {
    use crate::cluster::statements::Part;

    let (_scheduler, address) = Part::start(&["scheduler", "--listen", "127.0.0.1:0"]);
    let address = address.as_str();
    let _executor = Part::start(&["executor", "--scheduler", address, "--cores", "1"]);
    let session = |terminal: &mut Terminal| {
        terminal.enter(&format!(".connect {address}"));
        terminal.until("statements run on ");
        let output = terminal.until("swath> ");
        assert!(output.ends_with(&format!("{address} ")), "{output}");
        terminal.check(&[("SELECT sum(n) * 14 FROM 'testdata/traps/zeros.csv';", " 42\n")]);
        terminal.enter(".connect off");
        terminal.until("statements run locally");
        assert!(!terminal.until("swath> ").contains(address));
    };
    let share_key = |command: &mut Command| {
        command.env("XDG_CONFIG_HOME", crate::support::CONFIG_HOME);
    };
    in_terminals(ALL_MODES, share_key, session);
}

#[test]
fn a_big_scan_is_announced_and_shows_its_progress() {
    // One file is linked under many names, because the zeros of a sparse file are not valid CSV.
    let dir = tempfile::tempdir().expect("dir");
    let (file, big) = (dir.path().join("rows"), dir.path().join("big"));
    let rows = format!("1,{}\n", "x".repeat(997)).repeat(32_000);
    std::fs::write(&file, format!("n,text\n{rows}")).expect("written");
    for part in 0..32 {
        let partition = big.join(format!("part={part}"));
        std::fs::create_dir_all(&partition).expect("made");
        std::fs::hard_link(&file, partition.join("rows.csv")).expect("linked");
    }
    let endless = format!(
        "SELECT count(*) FROM '{}', range(100000000000) t(v) WHERE (n + v) % 7 = 8;",
        big.display()
    );
    let session = |terminal: &mut Terminal| {
        terminal.enter(&endless);
        terminal.until("reading ");
        let scan = terminal.until("\r\n");
        let parts = ["32 files", "32 partitions", "1.02 GB"];
        assert!(parts.iter().all(|part| scan.contains(*part)), "{scan}");
        if terminal.mode != TerminalMode::Dumb {
            terminal.until("\r\x1b[K");
            let bar = terminal.until("\r\x1b[K");
            assert!(bar.contains('%') && bar.chars().count() < terminal.width, "{bar}");
        }
        terminal.shell.send_control('c').expect("interrupts");
        terminal.until("interrupted");
        terminal.until("swath> ");
    };
    in_terminals(ALL_MODES, |_| {}, session);
}

#[test]
fn limits_stop_the_statement_and_not_the_shell() {
    const LIMITS: &[(&str, &str, &str)] = &[
        ("--max-scan-bytes=1kB", "FROM 'testdata/sales';", "error:…exceeds the limit of…1.00 kB"),
        (
            "--timeout=50ms",
            "SELECT count(*) FROM range(100000000000) t(v) WHERE v % 7 = 8;",
            "error: statement timed out…--timeout",
        ),
    ];
    for &(flag, sql, rejection) in some_of(LIMITS) {
        let limited = |command: &mut Command| {
            command.arg(flag);
        };
        in_terminals(ALL_MODES, limited, |terminal| terminal.check(&[(sql, rejection)]));
    }
}

#[test]
fn a_location_opens_as_a_table_and_secrets_stay_out_of_the_history() {
    let state = tempfile::tempdir().expect("a directory");
    let mut command = command(state.path(), "dumb");
    command.arg("testdata/sales");
    let mut shell = spawn_command(command, Some(60_000)).expect("a terminal");
    for expected in ["sales  8 files", "amount", "year (2023, 2024)", "Try: ", "swath> "] {
        shell.exp_string(expected).expect(expected);
    }
    send_and_wait(&mut shell, "SELECT 'has ' || 'rows' FROM sales LIMIT 1;", "has rows");
    send_and_wait(
        &mut shell,
        "CREATE SECRET (TYPE s3, KEY_ID 'k', SECRET 'hush'); SELECT 6 * 7;",
        "42",
    );
    send_and_wait(&mut shell, "SET s3_secret_access_key = 'hush'; SELECT 6 * 7;", "42");
    let history = std::fs::read_to_string(state.path().join("swath/history")).expect("a history");
    assert!(history.contains("CREATE SECRET") && !history.contains("hush"), "{history}");
}

#[test]
fn later_lines_are_indented_outside_strings() {
    let state = tempfile::tempdir().expect("dir");
    let mut shell = shell(state.path(), "xterm", 60_000);
    shell.send("SELECT\rlength('a\rb') * 111 AS n;\r").expect("takes keys");
    shell.flush().expect("sent");
    shell.exp_string("333").expect("the string has no spaces");
    send(&mut shell, ".quit");
    shell.exp_eof().expect("the end");
    let history = std::fs::read_to_string(state.path().join("swath/history")).expect("history");
    assert!(history.contains(r"SELECT\n       "), "{history}");
}
