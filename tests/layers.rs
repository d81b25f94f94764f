use std::fs;
use std::path::{Path, PathBuf};

/// The layers from the bottom up. A module may use only those in lower layers.
const LAYERS: [&[&str]; 17] = [
    &["common"],
    &["values"],
    &["functions"],
    &["plan"],
    &["storage"],
    &["formats"],
    &["output"],
    &["dataset"],
    &["exec"],
    &["optimizer"],
    &["sql"],
    &["explain"],
    &["cluster"],
    &["engine"],
    &["console"],
    &["shell", "server"],
    &["cli", "allocator"],
];

/// The same for the directories of `engine`. The files beside them are its public API, above them
/// all.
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

/// Crates that only some modules may name.
const OWNED: [(&str, &[&str]); 10] = [
    ("apache_avro", &["storage"]),
    ("ballista_core", &["cluster"]),
    ("ballista_executor", &["cluster"]),
    ("ballista_scheduler", &["cluster"]),
    ("clap", &["cli"]),
    ("delta_kernel", &["storage"]),
    ("globset", &["dataset"]),
    ("pgwire", &["server"]),
    ("rustyline", &["shell"]),
    ("tonic", &["cluster", "server"]),
];

fn sources(directory: &Path) -> Vec<PathBuf> {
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

/// The top-level module of a file: its first directory below `src`, or its own name.
fn module(path: &Path) -> String {
    let below = path.strip_prefix("src").expect("below src");
    let first = below.components().next().expect("a name").as_os_str().to_string_lossy();
    first.trim_end_matches(".rs").to_string()
}

fn layer(module: &str) -> Option<usize> {
    LAYERS.iter().position(|modules| modules.contains(&module))
}

/// Code without comments and tests.
fn code(path: &Path) -> String {
    let text = fs::read_to_string(path).expect("a source file");
    let text = text.split("#[cfg(test)]").next().unwrap_or_default();
    text.lines().filter(|line| !line.trim_start().starts_with("//")).collect::<Vec<_>>().join("\n")
}

#[test]
fn no_module_uses_a_higher_one() {
    let mut checked = 0;
    for path in sources(Path::new("src")) {
        let own = module(&path);
        if own == "main" || own == "lib" {
            continue;
        }
        let own_layer = layer(&own).unwrap_or_else(|| panic!("{own} is in no layer"));
        for part in code(&path).split("crate::").skip(1) {
            let used: String =
                part.chars().take_while(|c| c.is_alphanumeric() || *c == '_').collect();
            let Some(used_layer) = layer(&used) else { continue };
            assert!(
                used == own || used_layer < own_layer,
                "{}: {own} uses {used}, which lies above it or beside it",
                path.display()
            );
            checked += 1;
        }
    }
    assert!(checked > 50, "the test looks at the code");
}

#[test]
fn modules_skip_the_lower_layers_that_are_not_their_concern() {
    // A module, what it must not use, and the part of it that may.
    const SKIPPED: [(&str, &[&str], Option<&str>); 4] = [
        ("src/sql", &["optimizer", "exec", "output", "storage"], None),
        ("src/sql", &["dataset", "formats"], Some("src/sql/locations")),
        ("src/optimizer", &["output", "dataset"], None),
        ("src/exec", &["output"], None),
    ];
    for (directory, skipped, exception) in SKIPPED {
        for path in sources(Path::new(directory)) {
            let code = code(&path);
            let used = skipped.iter().find(|module| code.contains(&format!("crate::{module}::")));
            let is_allowed = exception.is_some_and(|part| path.starts_with(part));
            assert!(used.is_none() || is_allowed, "{} uses {used:?}", path.display());
        }
    }
}

/// The modules directly below `engine` that one of its files names, by `crate::engine` or by
/// `super`.
fn engine_modules_used(path: &Path) -> Vec<String> {
    let code = code(path);
    let depth = path.components().count() - if path.ends_with("mod.rs") { 3 } else { 2 };
    let mut used = Vec::new();
    for prefix in ["crate::engine::".to_string(), "super::".repeat(depth)] {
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

#[test]
fn the_server_uses_only_the_public_api() {
    for path in sources(Path::new("src/server")) {
        let code = code(&path);
        for module in LAYERS.concat().into_iter().filter(|module| *module != "server") {
            assert!(
                !code.contains(&format!("crate::{module}")),
                "{} uses {module}",
                path.display()
            );
        }
    }
}

#[test]
fn some_crates_are_named_in_one_module_only() {
    for path in sources(Path::new("src")) {
        let own = module(&path);
        let code = code(&path);
        for (name, owners) in OWNED {
            let named =
                code.contains(&format!("{name}::")) || code.contains(&format!("use {name}"));
            assert!(!named || owners.contains(&own.as_str()), "{} names {name}", path.display());
        }
    }
}

#[test]
fn the_library_reads_no_environment_and_no_terminal() {
    for path in sources(Path::new("src")) {
        let own = module(&path);
        if layer(&own).is_none_or(|layer| Some(layer) > self::layer("engine")) {
            continue;
        }
        let code = code(&path);
        // Needed for COPY .. TO '/dev/stdout'.
        let is_named = path.ends_with("common/platform/files.rs");
        // Needed for `EngineBuilder::credentials_from_env`.
        let is_opt_in = path.ends_with("object_store/connect/environment.rs");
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
    const KNOWN: [&str; 8] = [
        "src/common/cpu.rs",
        "src/common/platform",
        "src/common/string_store.rs",
        "src/common/string_view.rs",
        "src/formats/csv/simd",
        "src/values/dictionary_codes.rs",
        "src/formats/parquet/decode",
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
