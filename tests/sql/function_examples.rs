//! Every function of a new session is documented, with an example that runs.

use std::collections::{BTreeSet, HashMap};

use swath::Engine;
use swath::parts::shell::function_examples;

/// This also shows that every documented name and alias exists.
#[test]
fn every_function_has_an_example_that_runs() {
    let session = Engine::open().expect("an engine").session();
    let examples: HashMap<String, String> = function_examples(&session).into_iter().collect();
    let signatures = session.function_signatures();
    assert!(signatures.len() > 300 && signatures.len() == examples.len());
    let failures = signatures.iter().filter_map(|(name, _)| {
        let example = examples.get(name).filter(|example| example.contains(&format!("{name}(")));
        let Some(example) = example else { return Some(format!("no example calls {name}")) };
        session.query(example).err().map(|error| format!("{example}: {error}"))
    });
    assert_eq!(failures.collect::<Vec<_>>(), [""; 0]);
}

/// Each example runs with a macro under every name that it does not mention itself. A macro that
/// is called by mistake fails, because its body does not bind.
#[test]
fn no_macro_changes_a_built_in_function() {
    let engine = Engine::open().expect("an engine");
    let session = engine.session();
    let mut examples = Vec::from_iter(function_examples(&session).into_iter().map(|it| it.1));
    examples.extend(SYNTAX_THAT_CALLS_FUNCTIONS.map(|it| format!("SELECT {it}")));
    let mut names = BTreeSet::from_iter(session.function_signatures().into_iter().map(|it| it.0));
    // The internal functions have no signatures, but their names are strings in the definitions.
    let definitions = std::fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/src/sql/built_in"));
    for file in definitions.expect("a directory") {
        let code = std::fs::read_to_string(file.expect("an entry").path()).expect("a source file");
        let strings = code.split('"').skip(1).step_by(2);
        names.extend(
            strings
                .filter(|it| it.starts_with("swath_") && !it.contains(is_outside_name))
                .map(str::to_string),
        );
    }
    let run = |sql: String| session.query(&sql).unwrap_or_else(|error| panic!("{sql}: {error}"));
    let define = |name: &String| {
        let forms =
            ["", "a", "a, b", "a, b, c", "a, b, c, d"].map(|it| format!("({it}) AS captured"));
        run(format!("CREATE MACRO \"{name}\"{}", forms.join(", ")));
    };
    names.iter().for_each(define);
    let mut failures = Vec::new();
    for example in examples {
        let lower = example.to_lowercase();
        let words = BTreeSet::from_iter(lower.split(is_outside_name));
        let mentioned = Vec::from_iter(names.iter().filter(|name| words.contains(name.as_str())));
        for name in &mentioned {
            run(format!("DROP MACRO \"{name}\""));
        }
        failures.extend(session.query(&example).err().map(|error| format!("{example}: {error}")));
        mentioned.into_iter().for_each(define);
    }
    assert_eq!(failures, [""; 0]);
}

const SYNTAX_THAT_CALLS_FUNCTIONS: [&str; 10] = [
    "[x + 1 FOR x IN [1, 2] IF x > 1]",
    "extract(decade FROM DATE '2024-03-15')",
    "2 ** 3, 7 // 2, 2 ^ 3, 5!",
    "'a' ^@ 'a', 'a' ~ 'a', 'a' GLOB '*', 'a' SIMILAR TO 'a'",
    "{'a': 1}.a, [1, 2][1], [1, 2][1:1], MAP {'a': 1}['a']",
    "'{\"a\": 1}'::JSON->>'a'",
    "1 IN [1, 2], (1, 2) = (1, 2)",
    "TRY(1 // 0), INTERVAL (1 + 1) DAY",
    "date_part(p, DATE '2024-03-15') FROM (VALUES ('decade')) t(p)",
    "* FROM (SUMMARIZE SELECT 1 AS n)",
];

fn is_outside_name(character: char) -> bool {
    !character.is_alphanumeric() && character != '_'
}
