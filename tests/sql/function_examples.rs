//! Every function of a new session is documented, with an example that runs.

use std::collections::HashMap;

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
