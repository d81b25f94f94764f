//! The rules of `src/ARCHITECTURE.md` that the dependencies between the crates cannot express.

use std::fs;
use std::path::{Path, PathBuf};

/// The directories of `engine` from the bottom up. Each may use only those in lower layers. The
/// files beside them are its public API, above them all.
const ENGINE_LAYERS: [&[&str]; 8] = [
    &["runtime"],
    &["results"],
    &["catalog"],
    &["planner"],
    &["write", "compact"],
    &["table"],
    &["statements"],
    &["runner"],
];

pub(super) fn sources(directory: &Path) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for entry in fs::read_dir(directory).expect("a source directory") {
        let path = entry.expect("an entry").path();
        if path.is_dir() {
            found.extend(sources(&path));
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            found.push(path);
        }
    }
    found
}

/// Code without comments and tests.
fn code(path: &Path) -> String {
    let text = fs::read_to_string(path).expect("a source file");
    let text = text.split("#[cfg(test)]").next().unwrap_or_default();
    text.lines().filter(|line| !line.trim_start().starts_with("//")).collect::<Vec<_>>().join("\n")
}

#[test]
fn the_front_end_knows_files_only_in_locations() {
    for path in sources(Path::new("src/sql")) {
        let code = code(&path);
        let knows_files = code.contains("swath_dataset") || code.contains("swath_formats");
        assert!(!knows_files || path.starts_with("src/sql/locations"), "{}", path.display());
    }
}

/// The modules directly below `engine` that one of its files names, by `crate` or by `super`.
fn engine_modules_used(path: &Path) -> Vec<String> {
    let code = code(path);
    let depth = path.components().count() - if path.ends_with("mod.rs") { 3 } else { 2 };
    let mut used = Vec::new();
    for prefix in ["crate::".to_string(), "super::".repeat(depth)] {
        for part in code.split(&prefix).skip(1) {
            let list = part.strip_prefix('{').and_then(|list| list.split('}').next());
            let name = |item: &str| {
                item.trim().chars().take_while(|c| c.is_alphanumeric() || *c == '_').collect()
            };
            match list {
                Some(list) => used.extend(list.split(',').map(name)),
                None => used.push(name(part)),
            }
        }
    }
    used
}

#[test]
fn the_directories_of_the_engine_form_no_cycle() {
    let layer = |name: &str| ENGINE_LAYERS.iter().position(|names| names.contains(&name));
    let (mut checked, mut failures) = (0, Vec::new());
    for path in
        sources(Path::new("src/engine")).into_iter().filter(|it| it.components().count() > 3)
    {
        let own = path.iter().nth(2).expect("a directory").to_string_lossy();
        // These are methods of `Session`, which is above all layers.
        if own == "binding" || own == "insert_rows" {
            continue;
        }
        let own_layer = layer(&own).unwrap_or_else(|| panic!("{own} is in no layer"));
        for used in engine_modules_used(&path).into_iter().filter(|used| *used != own) {
            if layer(&used).is_none_or(|used| used >= own_layer) {
                failures.push(format!("{} uses {used}", path.display()));
            }
            checked += 1;
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
    assert!(checked > 50, "the test looks at the code");
}

/// The compiler keeps them from the crates below the engine, but not from hidden items.
#[test]
fn python_and_the_server_use_only_the_documented_api() {
    let pattern = r"#\[doc\(hidden\)\]\s*(?:#\[.*\]\s*)*pub (?:async )?fn (\w+)";
    let definition = regex::Regex::new(pattern).expect("a pattern");
    let mut hidden = vec!["swath::parts".to_string()];
    for path in sources(Path::new("src/engine")) {
        let code = code(&path);
        hidden.extend(definition.captures_iter(&code).map(|found| format!(".{}(", &found[1])));
    }
    assert!(hidden.len() > 10, "the test looks at the code");
    for path in ["python/src", "src/server"].into_iter().flat_map(|it| sources(Path::new(it))) {
        let code = code(&path);
        let used = Vec::from_iter(hidden.iter().filter(|name| code.contains(*name)));
        assert!(used.is_empty(), "{} uses {used:?}", path.display());
    }
}

#[test]
fn the_engine_does_not_name_the_parser() {
    for path in sources(Path::new("src/engine")) {
        let code = code(&path);
        assert!(
            !code.contains("sqlparser") && !code.contains("datafusion::sql::"),
            "{}",
            path.display()
        );
    }
}

/// Lists what they may use, so that a new re-export of syntax is not missed.
#[test]
fn tables_and_the_handlers_of_changes_use_no_syntax() {
    const ALLOWED: [&str; 13] = [
        "binder::change::",
        "binder::declared::",
        "binder::definition::",
        "binder::identifiers::is_same_name;",
        "locations::sources::Source;",
        "types::assignment::TargetColumn;",
        "types::logical::",
        // Enums without fields.
        "statement::change::Verb;",
        "statement::create::IfExists;",
        // Stored definitions, which a table reads from text and writes as text.
        "statement::declarations::Declarations;",
        "statement::spark_conditions::parse_checks;",
        "statement::spark_conditions::{format_check, parse_checks};",
        "statement::table_names::quote_name;",
    ];
    let (tables, handlers) = ("src/engine/table", "src/engine/statements/change");
    for path in [tables, handlers].into_iter().flat_map(|it| sources(Path::new(it))) {
        let code = code(&path);
        for used in code.split("swath_sql::").skip(1).filter_map(|rest| rest.lines().next()) {
            let is_allowed = ALLOWED.iter().any(|allowed| used.starts_with(allowed));
            assert!(is_allowed && !used.contains("ChangedTable"), "{} uses {used}", path.display());
        }
        for word in code.split(|c: char| !c.is_alphanumeric() && c != '_') {
            let holds_syntax = ["Bound", "OpenChange", "Request", "Statement"].contains(&word)
                || ["to_syntax", "computed_defaults", "unbound"].contains(&word);
            let is_planner = word == "Planner" && path.starts_with(tables);
            assert!(!holds_syntax && !is_planner, "{} uses {word}", path.display());
        }
    }
}

#[test]
fn the_definition_of_a_table_holds_no_syntax() {
    const PLAIN: [&str; 9] = [
        "KeyText",
        "Option",
        "SchemaRef",
        "String",
        "TableKind",
        "TargetColumn",
        "Vec",
        "bool",
        "usize",
    ];
    let files = ["binder/definition.rs", "statement/declarations.rs", "statement/stored_expr.rs"];
    let code = files.map(|file| code(&Path::new("src/sql").join(file))).join("\n");
    let mut pending = vec!["Definition"];
    while let Some(name) = pending.pop() {
        let found = code.split_once(&format!("pub struct {name} {{"));
        let (_, rest) = found.unwrap_or_else(|| panic!("a definition holds {name}"));
        let fields = rest.lines().take_while(|line| *line != "}");
        let types = fields.filter_map(|field| Some(field.split_once(": ")?.1));
        let names = types.flat_map(|it| it.split(|c: char| !c.is_alphanumeric()));
        pending.extend(names.filter(|it| !it.is_empty() && !PLAIN.contains(it)));
    }
}

#[test]
fn the_library_reads_no_environment_and_no_terminal() {
    for path in sources(Path::new("src")) {
        if ["src/cli", "src/server", "src/testing"].iter().any(|it| path.starts_with(it)) {
            continue;
        }
        let code = code(&path);
        // Needed for COPY .. TO '/dev/stdout'.
        let is_named = path.ends_with("common/platform/files.rs");
        // Needed for `EngineBuilder::credentials_from_env`.
        let opt_in_files = ["environment.rs", "network/key.rs", "platform/user_directories.rs"];
        let is_opt_in = opt_in_files.iter().any(|file| path.ends_with(file));
        for forbidden in ["std::env::var", "io::stdin()", "io::stdout()", "is_terminal", "println!"]
        {
            let is_requested = is_named && forbidden == "io::stdout()"
                || is_opt_in && forbidden == "std::env::var";
            let is_used = code.contains(forbidden) && !is_requested;
            assert!(!is_used, "{} uses {forbidden}", path.display());
        }
    }
}

#[test]
fn only_the_platform_modules_call_one_system() {
    for path in sources(Path::new("src")) {
        if path.iter().any(|name| name == "platform" || name == "allocator.rs") {
            continue;
        }
        let code = code(&path);
        let code = code.split("#[cfg(all(test").next().unwrap_or_default();
        // The last three compile everywhere, but need help on Windows or macOS.
        for name in [
            "std::os::",
            "libc::",
            "rustix::",
            "windows_sys::",
            "fs::canonicalize",
            ".canonicalize()",
            ".sync_all()",
        ] {
            assert!(!code.contains(name), "{} uses {name}", path.display());
        }
    }
}

#[test]
fn unsafe_code_is_confined_to_known_files() {
    const KNOWN: [&str; 10] = [
        "src/common/cpu.rs",
        "src/common/gather.rs",
        "src/common/platform",
        "src/common/string_store.rs",
        "src/common/string_view.rs",
        "src/common/values/dictionary_codes.rs",
        "src/formats/csv/simd",
        "src/formats/parquet/decode",
        "src/formats/sqlite/system_calls.rs",
        "src/allocator.rs",
    ];
    let unsafe_files: Vec<_> = sources(Path::new("src"))
        .into_iter()
        .filter(|path| code(path).contains("unsafe {"))
        .collect();
    assert!(!unsafe_files.is_empty(), "the test looks at the code");
    for path in unsafe_files {
        let is_known = KNOWN.iter().any(|known| path.starts_with(known));
        assert!(is_known, "{} has unsafe code", path.display());
    }
}
