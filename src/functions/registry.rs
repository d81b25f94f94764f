//! The function registry: the names, properties and documentation of every built-in function.
//!
//! The entries are in the `catalog.rs` of each category. The planner and the optimizer ask the
//! registry about a function instead of keeping lists of names, and `.functions`, completion, hints
//! and `docs/reference/functions.md` are generated from it. Entries are static data, because
//! start-up time is measured in milliseconds.

use std::collections::{BTreeMap, HashMap};
use std::sync::LazyLock;

use datafusion::execution::SessionState;
use datafusion::logical_expr::Documentation;

use super::{
    aggregate, cast, conditional, datetime, json, list, math, renamed, string, struct_map, table,
    utility, window,
};

/// The prefix of the functions that only rewritten statements and plans call.
pub const INTERNAL_PREFIX: &str = "swath_";

/// The heading and the entries of each category, in the order of the manual.
static CATEGORIES: [(&str, &[Entry]); 13] = [
    ("Math", math::catalog::FUNCTIONS),
    ("String", string::catalog::FUNCTIONS),
    ("Regular expression", string::regexp_catalog::FUNCTIONS),
    ("Date and time", datetime::catalog::FUNCTIONS),
    ("JSON", json::catalog::FUNCTIONS),
    ("List", list::catalog::FUNCTIONS),
    ("Struct and map", struct_map::catalog::FUNCTIONS),
    ("Conditional", conditional::catalog::FUNCTIONS),
    ("Type", cast::catalog::FUNCTIONS),
    ("Aggregate", aggregate::catalog::FUNCTIONS),
    ("Window", window::catalog::FUNCTIONS),
    ("Table", table::catalog::FUNCTIONS),
    ("Utility", utility::catalog::FUNCTIONS),
];

/// Something that is true of a function.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Property {
    /// An aggregate whose state does not depend on the order of its input, so that partial states
    /// can be merged in any order and cached.
    OrderInsensitive,
    /// An aggregate whose partial states can also be merged in any order, but grow with its input.
    Holistic,
    /// An aggregate or window function whose result depends on the order of its input.
    OrderSensitive,
    /// A function of strings that is slow enough to memoize for repeated values.
    Expensive,
    /// Its time or memory is not bounded by the size of its arguments, for a reason that
    /// [`is_linear`] cannot see otherwise.
    Superlinear,
    /// An aggregate that collects its input into a list or string.
    CollectsValues,
    /// A quantile aggregate; its fraction may be a list.
    Quantile,
    /// Takes a lambda, so `->` in its arguments may not be the JSON operator.
    TakesLambda,
    /// Coerces its arguments to one type and passes their values on unchanged.
    UnifiesArguments,
    /// Its result depends on the sort order of its arguments.
    ComparesArguments,
    /// Its signature accepts any type, but it reads its first argument as a string.
    ReadsString,
    /// Generates a series of numbers or timestamps.
    Series,
    /// Returns a string that is a JSON document.
    ReturnsJson,
    /// Returns a string that is a UUID.
    ReturnsUuid,
    /// Returns its first argument for one of the rows, or a list of some of its items.
    PicksValue,
    /// Returns one item of a list.
    PicksItem,
    /// Returns a list of the values of its arguments.
    ListsArguments,
    /// Returns a list of items from several lists.
    CombinesLists,
    /// Its result depends on the sort order of the items of a list, or of the keys that it
    /// collects.
    SortsItems,
    /// Builds a list or a struct from its arguments.
    Constructor,
    /// A list function of DataFusion that fails unless the fields of its lists are named `item`.
    NeedsDefaultListField,
    /// A string function to which DataFusion would pass a list after casting it to a string.
    RejectsLists,
    /// Its signature accepts any type, but no argument may be a list, a struct or a map.
    TakesScalars,
    /// An aggregate that treats all NaN bit patterns alike.
    IgnoresNanBits,
    /// An aggregate or window function that returns no NaN other than the canonical one if its
    /// input has none.
    KeepsCanonicalNan,
    /// Tests its first two arguments, or their items, for equality.
    EquatesArguments,
    /// A list function that compares its first two arguments and returns no list item.
    SearchesList,
    /// Its first argument is the name of a date part.
    TakesDatePart,
    /// Its second argument is a regular expression.
    TakesRegex,
    /// Returns where a row was read from. DataFusion declares it volatile only to keep it from
    /// being folded into a constant.
    ScanMetadata,
    /// An internal function that only checks or normalizes its argument; EXPLAIN shows the argument
    /// alone.
    HiddenInExplain,
}

/// The role of a parameter in a function that is generic over the type of the items of lists.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Parameter {
    List,
    Item,
    Other,
}

/// One built-in function. Create it with [`function`] or [`unlisted`].
#[derive(Debug, Clone, Copy)]
pub(crate) struct Entry {
    syntax: &'static str,
    description: &'static str,
    example: &'static str,
    aliases: &'static [&'static str],
    properties: &'static [Property],
    generic: &'static [Parameter],
}

/// The entry of a documented function.
///
/// `syntax` starts with the lower-case name; brackets mark optional arguments, and " or " separates
/// alternative forms. `description` is one sentence. `example` is a SELECT statement that runs from
/// the root of the repository, under each of the function's names.
pub(crate) const fn function(
    syntax: &'static str,
    description: &'static str,
    example: &'static str,
) -> Entry {
    Entry { syntax, description, example, aliases: &[], properties: &[], generic: &[] }
}

/// An entry that only gives properties to a name. Users do not see it.
pub(crate) const fn unlisted(name: &'static str) -> Entry {
    function(name, "", "")
}

impl Entry {
    /// Lists other names, which share the syntax and the properties. This does not define them:
    /// each must be an alias of the UDF, or known to `sql/built_in`.
    pub(crate) const fn aliases(self, aliases: &'static [&'static str]) -> Self {
        Entry { aliases, ..self }
    }

    pub(crate) const fn properties(self, properties: &'static [Property]) -> Self {
        Entry { properties, ..self }
    }

    /// The binder gives the items of these parameters one type. The last parameter may be repeated.
    pub(crate) const fn generic(self, generic: &'static [Parameter]) -> Self {
        Entry { generic, ..self }
    }

    fn name(&self) -> &'static str {
        self.syntax.split_once('(').map_or(self.syntax, |(name, _)| name)
    }

    fn names(&self) -> impl Iterator<Item = &'static str> {
        std::iter::once(self.name()).chain(self.aliases.iter().copied())
    }

    fn is_listed(&self) -> bool {
        !self.description.is_empty()
    }

    /// The documentation under one of the function's names.
    fn document(&self, name: &str, category: &'static str) -> FunctionDoc {
        let rename = |sql: &str| sql.replace(&format!("{}(", self.name()), &format!("{name}("));
        FunctionDoc {
            name: name.to_string(),
            category,
            syntax: rename(self.syntax),
            description: self.description.to_string(),
            example: rename(self.example),
        }
    }
}

fn entries() -> impl Iterator<Item = &'static Entry> {
    CATEGORIES.iter().flat_map(|(_, entries)| *entries)
}

fn find_entry(name: &str) -> Option<&'static Entry> {
    static BY_NAME: LazyLock<HashMap<&str, &Entry>> = LazyLock::new(|| {
        entries().flat_map(|entry| entry.names().map(move |name| (name, entry))).collect()
    });
    BY_NAME.get(name).copied()
}

/// Whether one of these categories has the function.
pub(super) fn is_in_catalog(name: &str, catalogs: &[&[Entry]]) -> bool {
    // Addresses cannot be compared: each codegen unit may have its own copy of the entries.
    find_entry(written_name(name)).is_some_and(|entry| {
        catalogs.iter().copied().flatten().any(|candidate| candidate.syntax == entry.syntax)
    })
}

/// Whether a built-in function has this lower-case name or alias.
pub fn is_built_in(name: &str) -> bool {
    name.starts_with(INTERNAL_PREFIX) || find_entry(name).is_some()
}

/// Whether this lower-case name or alias is that of a documented function other than an aggregate, a
/// window function or a table function.
pub fn is_scalar(name: &str) -> bool {
    let others =
        [aggregate::catalog::FUNCTIONS, window::catalog::FUNCTIONS, table::catalog::FUNCTIONS];
    find_entry(name).is_some_and(Entry::is_listed) && !is_in_catalog(name, &others)
}

/// The forms of a call of a built-in function, under this lower-case name or alias.
pub fn usage(name: &str) -> Option<String> {
    Some(find_entry(name).filter(|entry| entry.is_listed())?.document(name, "").syntax)
}

/// The other names of a built-in function.
pub fn aliases(name: &str) -> &'static [&'static str] {
    find_entry(name).map_or(&[], |entry| entry.aliases)
}

/// Whether a function computes with strings, numbers or times, rather than passing on, comparing or
/// counting values of any type.
pub fn computes_with_scalars(name: &str) -> bool {
    use Property::{ComparesArguments, ListsArguments, PicksValue, SortsItems, UnifiesArguments};
    let catalogs = [
        math::catalog::FUNCTIONS,
        string::catalog::FUNCTIONS,
        string::regexp_catalog::FUNCTIONS,
        datetime::catalog::FUNCTIONS,
        aggregate::catalog::FUNCTIONS,
    ];
    let generic = [ComparesArguments, ListsArguments, PicksValue, SortsItems, UnifiesArguments];
    match name {
        "array_to_string" => true,
        "count" | "approx_distinct" | "entropy" | "grouping" | "grouping_id" => false,
        _ => is_in_catalog(name, &catalogs) && !generic.iter().any(|it| has_property(name, *it)),
    }
}

/// Whether a function gets dictionaries as they are: one of a program, or one about Arrow types.
pub fn sees_encoding(name: &str) -> bool {
    !is_built_in(name) || name.starts_with("arrow_")
}

/// Whether a function is built in, and its time and memory are in proportion to the size of its
/// arguments.
pub fn is_linear(name: &str) -> bool {
    use Property::{Constructor, Series, Superlinear, TakesLambda, TakesRegex};
    let name = written_name(name);
    let Some(entry) = find_entry(name) else { return name.starts_with(INTERNAL_PREFIX) };
    let has = |property: &Property| entry.properties.contains(property);
    ![Series, Superlinear, TakesLambda, TakesRegex].iter().any(has)
        && !entry.names().any(crate::bounds::estimates::amplifies)
        && (has(&Constructor) || !is_in_catalog(name, &[list::catalog::FUNCTIONS]))
}

/// Whether the function with this lower-case name or alias has a property.
pub fn has_property(name: &str, property: Property) -> bool {
    find_entry(written_name(name)).is_some_and(|entry| entry.properties.contains(&property))
}

/// The name of the function that a general, filtered or keyed function implements. Any other name
/// is unchanged.
pub fn written_name(name: &str) -> &str {
    let prefixes =
        [window::general::PREFIX, window::filtered::PREFIX, super::comparison::keyed::PREFIX];
    let rest = prefixes.iter().find_map(|prefix| name.strip_prefix(*prefix));
    // The options of a general function follow its name.
    rest.and_then(|rest| rest.split(' ').next()).unwrap_or(name)
}

/// The roles of the arguments of a generic function, without end. Nothing for another function.
pub fn generic_parameters(name: &str) -> impl Iterator<Item = Parameter> {
    let parameters = find_entry(name).map_or(&[][..], |entry| entry.generic);
    parameters.iter().chain(parameters.last().into_iter().cycle()).copied()
}

/// Whether results of this scalar function may be stored in the aggregate cache: it is built in, so
/// it means the same in another process. The caller checks its volatility.
pub fn is_cacheable(name: &str) -> bool {
    name.starts_with(INTERNAL_PREFIX) || find_entry(name).is_some_and(Entry::is_listed)
}

/// A function as `.functions` and the manual describe it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FunctionDoc {
    pub name: String,
    /// The heading that it appears under, such as "String".
    pub category: &'static str,
    /// Such as `round(x [, decimals])`; alternative forms are joined with " or ".
    pub syntax: String,
    pub description: String,
    /// A complete SELECT statement; empty for a UDF that the program registered.
    pub example: String,
}

/// Describes every built-in function and every UDF of a session, once per name, sorted by name.
pub fn describe(state: &SessionState) -> Vec<FunctionDoc> {
    let mut docs = BTreeMap::new();
    for (category, entries) in CATEGORIES {
        for entry in entries.iter().filter(|entry| entry.is_listed()) {
            docs.extend(entry.names().map(|name| (name, entry.document(name, category))));
        }
    }
    for (name, documentation) in registered_functions(state) {
        if let Some(name) = name.strip_prefix(renamed::PREFIX) {
            docs.insert(name, document_udf(name, documentation()));
        } else if !name.starts_with(INTERNAL_PREFIX) {
            docs.entry(name).or_insert_with(|| document_udf(name, documentation()));
        }
    }
    docs.into_values().collect()
}

/// DataFusion builds the documentation of a function on first use, so it is fetched only if needed.
type LazyDocumentation<'a> = Box<dyn Fn() -> Option<&'a Documentation> + 'a>;

/// The names and aliases of the scalar, aggregate, window and higher-order functions of a session.
fn registered_functions(state: &SessionState) -> Vec<(&str, LazyDocumentation<'_>)> {
    let mut all: Vec<(&str, LazyDocumentation<'_>)> = Vec::new();
    for (name, function) in state.scalar_functions() {
        all.push((name, Box::new(|| function.documentation())));
    }
    for (name, function) in state.aggregate_functions() {
        all.push((name, Box::new(|| function.documentation())));
    }
    for (name, function) in state.window_functions() {
        all.push((name, Box::new(|| function.documentation())));
    }
    for (name, function) in state.higher_order_functions() {
        all.push((name, Box::new(|| function.documentation())));
    }
    all
}

/// Describes a UDF that the program registered, from its DataFusion documentation.
fn document_udf(name: &str, documentation: Option<&Documentation>) -> FunctionDoc {
    let syntax = documentation.map(|documentation| documentation.syntax_example.trim());
    let syntax = syntax.filter(|syntax| !syntax.is_empty() && !syntax.contains('\n'));
    // A function with aliases is documented under only one of its names.
    let syntax = match syntax.map(|syntax| (syntax, syntax.split_once('('))) {
        Some((_, Some((_, arguments)))) => format!("{name}({arguments}"),
        Some((syntax, None)) => syntax.to_string(),
        None => format!("{name}(...)"),
    };
    let description = documentation.map(|documentation| documentation.description.clone());
    FunctionDoc {
        name: name.to_string(),
        category: "User-defined",
        syntax,
        description: description.unwrap_or_default(),
        example: String::new(),
    }
}

#[cfg(test)]
mod tests {
    use std::collections::HashSet;

    use datafusion::arrow::datatypes::DataType;
    use datafusion::prelude::SessionContext;
    use swath_testing::generated_docs::{check_section, table};

    use super::*;

    #[test]
    fn each_name_has_one_entry() {
        let mut seen = HashSet::new();
        for name in entries().flat_map(Entry::names) {
            assert!(seen.insert(name), "{name} has two entries");
        }
    }

    #[test]
    fn aliases_and_registered_udfs_are_described() {
        let context = SessionContext::new();
        let udf = crate::array_udf("mine", vec![], DataType::Int64, |_| unreachable!());
        context.register_udf(udf);
        let docs = describe(&context.state());
        let syntax = |name| docs.iter().find(|doc| doc.name == name).map(|doc| doc.syntax.as_str());
        assert_eq!(syntax("pow"), Some("pow(base, exponent)"));
        assert_eq!(syntax("mine"), Some("mine(...)"));
        assert_eq!(syntax("swath_json"), None);
        assert!(is_cacheable("strptime") && is_cacheable("swath_json") && !is_cacheable("mine"));
    }

    #[test]
    fn the_manual_is_current() {
        let row = |entry: &Entry| {
            let mut function = format!("`{}`", entry.syntax.replace(") or ", ")` or `"));
            if !entry.aliases.is_empty() {
                function += &format!("<br>Also: `{}`", entry.aliases.join("`, `"));
            }
            [function, entry.description.to_string(), format!("`{}`", entry.example)]
        };
        let sections = CATEGORIES.map(|(category, entries)| {
            let rows = entries.iter().filter(|entry| entry.is_listed()).map(row);
            let table = table(["Function", "Description", "Example"], rows);
            format!("## {category} functions\n\n{table}")
        });
        check_section("docs/reference/functions.md", "functions", &sections.join("\n"));
    }
}
