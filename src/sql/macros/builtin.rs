//! The built-in macros, parsed lazily from their definitions in the function registry.
//!
//! A statement calls only a few of them, and parsing them all would take longer than a small query.

use std::collections::HashMap;
use std::sync::{LazyLock, OnceLock};

use swath_functions::registry::macro_definitions;

use super::{DefaultOrder, Macro, define_macros};
use crate::ast::call_sites::mark_built_in;
use crate::parser::parse;
use crate::statement::Statement;

/// The macros that share a name.
#[derive(Default)]
struct Overloads {
    definitions: Vec<&'static str>,
    parsed: OnceLock<Vec<Macro>>,
}

/// Looks up a built-in macro by lower-case name and number of arguments.
pub(super) fn find_builtin(name: &str, arg_count: usize) -> Option<&'static Macro> {
    static BY_NAME: LazyLock<HashMap<&str, Overloads>> = LazyLock::new(|| {
        let mut by_name: HashMap<&str, Overloads> = HashMap::new();
        for definition in macro_definitions() {
            let name = definition.split_once('(').map_or(definition, |(name, _)| name);
            by_name.entry(name).or_default().definitions.push(definition);
        }
        by_name
    });
    let Overloads { definitions, parsed } = BY_NAME.get(name)?;
    let parsed = parsed.get_or_init(|| definitions.iter().copied().map(parse_definition).collect());
    parsed.iter().find(|overload| overload.args.len() == arg_count)
}

fn parse_definition(definition: &str) -> Macro {
    let mut statements = parse(&format!("CREATE MACRO {definition}")).unwrap_or_default();
    let defined = statements.first_mut().and_then(|statement| {
        // What `arg_min` means must not depend on the default order of a session.
        DefaultOrder::default().fill_sort_keys(statement);
        mark_built_in(statement);
        let Statement::CreateMacro(create) = statement else { return None };
        define_macros(create).pop()
    });
    defined.expect("a test parses every built-in macro").1
}

#[cfg(test)]
mod tests {
    use std::collections::HashSet;

    use super::*;

    #[test]
    fn every_definition_parses_and_is_found() {
        let mut keys = HashSet::new();
        for definition in macro_definitions() {
            let (name, _) = definition.split_once('(').expect("a parameter list");
            let arg_count = parse_definition(definition).args.len();
            assert!(find_builtin(name, arg_count).is_some(), "{definition}");
            assert!(keys.insert((name, arg_count)), "{definition} is a duplicate");
        }
        assert!(keys.len() > 100, "{}", keys.len());
    }
}
