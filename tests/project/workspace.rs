//! What the manifests promise, where a mistake would still compile.

use std::collections::BTreeSet;
use std::process::Command;

/// The lines of `cargo tree` for the default members, without the marks of repeated packages.
fn cargo_tree(arguments: &[&str]) -> BTreeSet<String> {
    let mut command = Command::new(env!("CARGO"));
    command.args(["tree", "--locked", "--color", "never", "--prefix", "none"]).args(arguments);
    let output = command.output().expect("cargo runs");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let tree = String::from_utf8(output.stdout).expect("UTF-8");
    tree.lines().map(|line| line.trim_end_matches(" (*)").to_string()).collect()
}

/// The names of a package and of the crates of swath that it uses.
fn our_crates_in(package: &str) -> Vec<String> {
    let tree = cargo_tree(&["--edges", "normal", "--package", package]);
    let names = tree.iter().filter_map(|line| line.split(' ').next());
    names.filter(|name| name.starts_with("swath")).map(str::to_string).collect()
}

/// The setting goes by package name, so the arithmetic of a new crate would wrap silently.
#[test]
fn every_crate_checks_for_overflow_in_a_release_build() {
    let manifest = std::fs::read_to_string("Cargo.toml").expect("the manifest");
    let mut tables = manifest.split("\n[");
    let table = tables.find(|it| it.starts_with("profile.release.package]")).expect("the table");
    let crates = our_crates_in("swath");
    assert!(crates.len() > 10, "{crates:?}");
    for name in crates.iter().map(String::as_str).chain(["swath-python"]) {
        let setting = format!("{name}.overflow-checks = true");
        assert!(table.lines().any(|line| line == setting), "add `{setting}`");
    }
}

/// `cargo test` would skip the unit tests of a crate that is not a default member.
#[test]
fn the_default_members_are_the_crates_of_the_program() {
    let roots = cargo_tree(&["--depth", "0"]);
    let members = roots.iter().filter_map(|line| line.split_whitespace().next());
    let members = BTreeSet::from_iter(members.map(str::to_string));
    assert_eq!(members, BTreeSet::from_iter(our_crates_in("swath")));
    assert!(!members.contains("swath-testing"), "a release build would compile it");
}

#[test]
fn the_tests_share_the_build_of_the_program() {
    let features = |edges| cargo_tree(&["--edges", edges, "--format", "{p}: {f}"]);
    let (program, tests) = (features("normal,build"), features("normal,build,dev"));
    let changed = Vec::from_iter(program.difference(&tests));
    assert!(changed.is_empty(), "a test dependency adds features to {changed:#?}");
}
