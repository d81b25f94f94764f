//! Runs the examples of the README and the manual.
//!
//! The blocks of a page run in order, in one scratch directory that has `testdata` and `queries`:
//!
//! | Fence | What happens |
//! |---|---|
//! | `sh` | Runs as a script that must succeed |
//! | `sql` | Runs in one session and must succeed |
//! | `text output` | Must be all that the last block that ran has printed, with `[...]` for any text. That block must fail if this shows an error |
//! | `rust` | A doctest, in `docs/guide/use-rust.md` |
//! | `python` | Runs in `python/tests/test_docs.py`, in the README and `docs/guide/use-python.md`; in `python/tests/test_sqlalchemy.py`, in `docs/reference/python.md`; in `tests/server/clients`, in `docs/guide/serve-clients.md` |
//! | `bash`, `text` | Not run |

use std::fs;
use std::net::{Ipv4Addr, TcpListener};
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};

use crate::support::{lacks_program, with_slashes};

const OMISSION: &str = "[...]";

fn pages_in(directory: &str) -> Vec<PathBuf> {
    let paths = fs::read_dir(directory).expect("pages").map(|entry| entry.expect("a page").path());
    paths.filter(|path| path.extension().is_some_and(|extension| extension == "md")).collect()
}

fn pages() -> Vec<PathBuf> {
    let directories = ["docs", "docs/guide", "docs/reference"];
    let readmes = ["README.md", "queries/README.md"].map(PathBuf::from);
    directories.into_iter().flat_map(pages_in).chain(readmes).collect()
}

/// The info string and the content of each fenced block.
fn blocks(page: &str) -> Vec<(&str, &str)> {
    let fenced = page.split("\n```").skip(1).step_by(2);
    fenced.map(|block| block.split_once('\n').unwrap_or((block, ""))).collect()
}

/// Moves the cluster of a script to a free port, because the printed one may be in use.
fn on_free_port(script: &str) -> String {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).expect("a port");
    let port = listener.local_addr().expect("an address").port();
    let address = format!("127.0.0.1:{port}");
    script
        .replace("127.0.0.1:50050", &address)
        .replace("cluster up", &format!("cluster up --port {port}"))
        .replace("swath submit", &format!("swath submit --cluster df://{address}"))
        .replace("swath job ", &format!("swath job --cluster df://{address} "))
}

fn run(dir: &Path, script: &str) -> Output {
    let bin = Path::new(env!("CARGO_BIN_EXE_swath")).parent().expect("a directory");
    // The program is already built.
    let script = on_free_port(&script.replace("cargo run -- ", "swath "));
    // If the script fails, this stops the processes that it started in the background.
    let script = format!("trap 'kill $(jobs -p) 2> /dev/null || true' EXIT\n{script}");
    Command::new("bash")
        .args(["-e", "-c", &script])
        .current_dir(dir)
        .env_clear()
        .env("PATH", format!("{}:/usr/bin:/bin", bin.display()))
        .env("XDG_CACHE_HOME", dir.join(".cache"))
        .env("XDG_CONFIG_HOME", dir.join(".config"))
        .stdin(Stdio::null())
        .output()
        .expect("bash runs")
}

/// Whether a block of a page shows all of an output, apart from the omissions that it marks.
fn shows(block: &str, output: &str) -> bool {
    let trimmed = |text: &str| text.lines().map(str::trim_end).collect::<Vec<_>>().join("\n");
    let block = trimmed(block);
    let parts = block.split(OMISSION).map(|part| regex::escape(part.trim_matches('\n')));
    let pattern = format!("(?s)^{}$", parts.collect::<Vec<_>>().join(".*"));
    regex::Regex::new(&pattern).expect("a pattern").is_match(trimmed(output).trim_matches('\n'))
}

/// Runs the examples of a page. Returns how many ran, and adds those that failed.
fn run_page(path: &Path, failures: &mut Vec<String>) -> usize {
    let dir = tempfile::tempdir().expect("a directory");
    #[cfg(unix)]
    for name in ["testdata", "queries"] {
        let target = fs::canonicalize(name).expect("the project");
        std::os::unix::fs::symlink(target, dir.path().join(name)).expect("a link");
    }
    let page = fs::read_to_string(path).expect("a page");
    let blocks = blocks(&page);
    let mut count = 0;
    for (idx, (language, code)) in blocks.iter().enumerate() {
        let output = match *language {
            "sh" => run(dir.path(), code),
            "sql" => {
                fs::write(dir.path().join(".example.sql"), code).expect("written");
                run(dir.path(), "swath -f .example.sql")
            }
            _ => continue,
        };
        let printed =
            String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        let next = blocks[idx + 1..].iter().find(|(language, _)| *language != "bash");
        let next = next.filter(|(language, _)| *language == "text output");
        let expected = next.map_or(OMISSION, |(_, expected)| expected);
        let shows_error = expected.lines().any(|line| line.starts_with("error:"));
        if output.status.success() == shows_error || !shows(expected, &printed) {
            failures.push(format!("{}:\n{code}\n--- printed:\n{printed}", path.display()));
        }
        count += 1;
    }
    count
}

#[test]
#[cfg_attr(not(unix), ignore = "needs bash and symbolic links")]
fn examples_run_as_printed() {
    if lacks_program("bash") {
        return;
    }
    let mut failures = Vec::new();
    let count: usize = pages().iter().map(|page| run_page(page, &mut failures)).sum();
    assert!(failures.is_empty(), "{}", failures.join("\n\n"));
    assert!(count >= 100, "only {count} examples");
}

#[test]
fn an_output_block_must_mark_its_omissions() {
    assert!(shows("a\nb", "a \nb\n"));
    assert!(!shows("a", "a\nb\n"));
    assert!(shows("a\n[...]\ntook [...] s", "a\nb\ntook 1.5 s\n"));
    assert!(!shows("[...]\na", "a\nb\n"));
}

#[test]
fn each_written_section_of_the_reference_has_an_example() {
    let mut lacking = Vec::new();
    let generated =
        regex::Regex::new("(?s)<!-- begin generated.*?<!-- end generated").expect("a pattern");
    for path in pages_in("docs/reference") {
        let page = fs::read_to_string(&path).expect("a page");
        let written = generated.replace_all(&page, "<!-- generated");
        for section in written.split("\n## ").skip(1) {
            if !section.contains("\n```") && !section.contains("<!-- generated") {
                let heading = section.lines().next().unwrap_or_default();
                lacking.push(format!("{}: {heading}", path.display()));
            }
        }
    }
    assert!(lacking.is_empty(), "{}", lacking.join("\n"));
}

#[test]
fn links_resolve_and_the_index_lists_every_page() {
    let index = fs::read_to_string("docs/README.md").expect("the index");
    let others = [
        "benches/README.md",
        "src/ARCHITECTURE.md",
        "CHANGELOG.md",
        "CONTRIBUTING.md",
        "SECURITY.md",
    ];
    let others = others.map(PathBuf::from);
    for path in pages().into_iter().chain(pages_in("docs/internals")).chain(others) {
        if let Ok(name) = path.strip_prefix("docs") {
            let is_listed = index.contains(&format!("]({})", with_slashes(name)));
            assert!(is_listed || name == "README.md", "{} is not in the index", path.display());
        }
        let page = fs::read_to_string(&path).expect("a page");
        // Text between backticks is code.
        let prose: String = page.split('`').step_by(2).collect();
        for link in prose.split("](").skip(1).filter(|link| !link.starts_with("http")) {
            let link = link.split(')').next().unwrap_or_default();
            let (name, anchor) = link.split_once('#').unwrap_or((link, ""));
            let target = if name.is_empty() { path.clone() } else { path.with_file_name(name) };
            let exists = target.exists() && (anchor.is_empty() || has_anchor(&target, anchor));
            assert!(exists, "{} links to {link}", path.display());
        }
    }
}

/// Whether GitHub derives this anchor from a heading of a page.
fn has_anchor(page: &Path, anchor: &str) -> bool {
    let is_kept = |c: char| c.is_alphanumeric() || matches!(c, ' ' | '-' | '_');
    let page = fs::read_to_string(page).expect("a page");
    page.lines().filter(|line| line.starts_with('#')).any(|line| {
        let heading = line.to_lowercase().replace(|c| !is_kept(c), "");
        heading.trim().replace(' ', "-") == anchor
    })
}

#[test]
fn the_pages_that_the_source_names_exist() {
    let name = regex::Regex::new(r"docs/[a-z/-]+\.md").expect("a pattern");
    for path in super::layers::sources(Path::new("src")) {
        let text = fs::read_to_string(&path).expect("a source");
        for page in name.find_iter(&text).map(|found| found.as_str()) {
            assert!(Path::new(page).is_file(), "{} names {page}", path.display());
        }
    }
}
