//! What a terminal shows, as snapshots for a small and a large one. `INSTA_UPDATE=always` accepts
//! new screens.

use std::fs;
use std::path::Path;
use std::process::Command;

use regex::Regex;
use rexpect::session::spawn_command;

use super::shell::uncolored;
use crate::support::scratch_copy;

const SIZES: [(usize, usize); 2] = [(80, 24), (160, 50)];

const FILES: [(&str, &str); 15] = [
    ("jan.csv", "id,day,amount\n1,2024-01-05,10.50\n2,2024-01-19,20.25\n"),
    ("feb.csv", "id,day,amount\n2,2024-01-19,21.00\n3,2024-02-02,7.75\n"),
    ("deliveries.csv", "id,quantity,day\n1,5,2024-01-01\n2,6\n3,7,2024-01-03,x\n"),
    ("totals.csv", "precinct,votes\nHill,10\nLake,32\nPark,5\nTotal,47\n"),
    ("dates.csv", "id,day\n1,01/02/2024\n2,03/04/2024\n"),
    ("prices.csv", "id,price\n1,10.50\n2,20\n3,pending\n"),
    ("gaps.csv", "id,depth\n1,4.5\n2,NA\n3,7.25\n"),
    ("shop/orders.csv", "order_id,customer_id,amount,day\n1,1,10,2024-01-01\n2,2,20,2024-01-02\n"),
    ("shop/customers.csv", "customer_id,name,city,country\n1,first,Oslo,NO\n2,second,Rome,IT\n"),
    ("club/matches_2023.csv", "winner,loser,minutes\n7,8,90\n"),
    ("club/matches_2024.csv", "winner,loser,minutes\n7,8,60\n8,7,75\n"),
    ("club/matches_2025.csv", "error,message\n404,gone\n"),
    ("club/players.csv", "id,name,born\n7,Ada,1990\n8,Bo,1995\n"),
    ("days/01-30-2024.csv", "Country/Region,Cases\nPeru,1\nChad\nMali\n"),
    ("days/01-31-2024.csv", "Country_Region,Cases\nPeru,2\nChad,0\nMali\n"),
];

/// Runs commands in a directory with [`FILES`] and `sales`, and compares what each terminal shows.
fn check(name: &str, commands: &[&[&str]]) {
    for (width, height) in SIZES {
        let dir = tempfile::tempdir().expect("a directory");
        for directory in ["club", "days", "shop"] {
            fs::create_dir(dir.path().join(directory)).expect("a directory");
        }
        for (file, text) in FILES {
            fs::write(dir.path().join(file), text).expect("written");
        }
        let sales = scratch_copy("testdata/sales");
        fs::rename(sales.path(), dir.path().join("sales")).expect("moved");
        let screens = commands.iter().map(|arguments| {
            let shown = screen(dir.path(), arguments, (width, height));
            // These print values and paths for copying, which are not wrapped.
            for line in shown.lines().filter(|_| !["sniff", "cache"].contains(&arguments[0])) {
                assert!(line.chars().count() <= width, "{arguments:?}: too wide: {line}");
            }
            format!("$ swath {}\n{}", arguments.join(" "), redact(&shown))
        });
        let screens = Vec::from_iter(screens).join("\n");
        insta::assert_snapshot!(format!("{name}-{width}x{height}"), screens);
    }
}

fn screen(dir: &Path, arguments: &[&str], (width, height): (usize, usize)) -> String {
    let mut command = Command::new(env!("CARGO_BIN_EXE_swath"));
    command.args(arguments).current_dir(dir).env_clear();
    command.envs([("TERM", "xterm"), ("NO_COLOR", "1")]).env("XDG_CACHE_HOME", dir.join("cache"));
    command.envs([("COLUMNS", width.to_string()), ("LINES", height.to_string())]);
    let mut terminal = spawn_command(command, Some(60_000)).expect("a terminal");
    let shown = uncolored(&terminal.exp_eof().expect("the command ends")).replace("\r\n", "\n");
    // A slow run also has a progress bar, which is overwritten, and a reminder of the debug build.
    let lines = shown.lines().filter_map(|line| line.rsplit('\r').next());
    let lines = lines.take_while(|line| !line.contains("debug build"));
    lines.map(|line| format!("{}\n", line.trim_end())).collect()
}

/// Replaces what differs between runs.
fn redact(screen: &str) -> String {
    let patterns = [
        (r"\d+ entr\w+, .* in /.*/cache/", "ENTRIES in CACHE/"),
        (r"in\s[\d.]+\sm?s\b", "in TIME"),
        (r"\d{4}-\d\d-\d\d[ T]\d\d:\d\d:\d\d", "YYYY-MM-DD hh:mm:ss"),
        (r"(?m) +[\d.,]+ [mµ]?s( [█▏▎▍▌▋▊▉]+)?$", "  TIME"),
        (r"(?m)^(  exchange: .*)  TIME$", "$1"),
        (r"(?m)^Total: .*$", "Total: TIME AND MEMORY"),
    ];
    patterns.into_iter().fold(screen.to_string(), |screen, (pattern, replacement)| {
        Regex::new(pattern).expect("a pattern").replace_all(&screen, replacement).into_owned()
    })
}

#[test]
fn subcommands_show_their_whole_answer() {
    check(
        "subcommands",
        &[
            &["schema", "jan.csv", "prices.csv"],
            &["head", "sales", "-n", "3"],
            &["summarize", "jan.csv"],
            &["files", "sales"],
            &["sniff", "jan.csv"],
            &["check", "jan.csv", "deliveries.csv"],
            &["diff", "jan.csv", "feb.csv", "--key", "id"],
            &["convert", "jan.csv", "feb.csv", "both.csv"],
            &["compact", "shop", "--dry-run"],
            &["cache", "stats"],
        ],
    );
}

/// The other subcommands run until they are stopped, or print for programs.
#[test]
fn each_subcommand_has_its_own_help() {
    let names = "schema head summarize files sniff check diff convert compact watch cache \
                 completions man serve scheduler executor submit jobs job cluster";
    let pages = Vec::from_iter(names.split(' ').map(|name| ["help", name]));
    let commands = [&["-h"][..]].into_iter().chain(pages.iter().map(|page| &page[..]));
    check("help", &Vec::from_iter(commands));
}

#[test]
fn locations_are_described() {
    check("locations", &[&["sales", "-c", ";"], &["shop", "-c", ";"], &["sale"], &["jam.csv"]]);
}

#[test]
fn looking_around_fits_one_screen() {
    let names = "SELECT printf('measure_%02d', range) AS name, range AS value FROM range(50)";
    let create = format!("CREATE TABLE wide AS PIVOT ({names}) ON name USING max(value);");
    check(
        "looking",
        &[
            &["club", "-c", ";"],
            &["days", "-c", ";"],
            &["check", "days"],
            &["club", "-c", &create, "-c", ".tables", "-c", "DESCRIBE wide; SUMMARIZE wide"],
        ],
    );
}

#[test]
fn results_wrap_or_say_what_is_missing() {
    let columns = Vec::from_iter((1..=25).map(|number| format!("range * {number} AS c{number}")));
    let wide = |row_count: usize| format!("SELECT {} FROM range({row_count})", columns.join(", "));
    let nested = "SELECT range AS id, {'name': repeat('long name ', 9), 'tags': range(30)} AS detail, \
                  MAP {'key': [range, NULL]} AS lookup FROM range(2)";
    check("results", &[&[&wide(1000)], &[&wide(2)], &[nested]]);
}

#[test]
fn errors_and_notes_wrap_between_words() {
    check(
        "messages",
        &[
            &["SELECT regoin, sum(amount) FROM 'sales' GROUP BY ALL"],
            &["FROM 'deliveries.csv'"],
            &["SELECT sum(votes) FROM 'totals.csv'"],
            &["FROM 'dates.csv'"],
            &["FROM 'prices.csv'"],
            &["SELECT avg(depth) FROM 'gaps.csv'"],
            &["SELECT count(*) FROM 'shop'"],
        ],
    );
}

#[test]
fn plans_have_a_line_for_each_operator() {
    let totals = "SELECT product, sum(amount) AS total FROM 'sales' \
                  WHERE day >= DATE '2024-03-01' AND product <> 'ann@163.com' \
                  GROUP BY product ORDER BY total DESC LIMIT 3";
    let join = "SELECT city, sum(amount) FROM 'shop/orders.csv' o JOIN 'shop/customers.csv' c \
                USING (customer_id) WHERE amount > (SELECT avg(amount) FROM 'jan.csv') GROUP BY city";
    check(
        "plans",
        &[
            &["--threads", "2", &format!("EXPLAIN {totals}")],
            &["--threads", "2", &format!("EXPLAIN STAGES {join}")],
            &["--threads", "1", &format!("EXPLAIN ANALYZE {totals}")],
        ],
    );
}
