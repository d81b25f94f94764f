//! The lists of the tables and functions of a session, and the hints that they give for unknown
//! names.

use std::collections::BTreeMap;

use swath_common::error::{Detail, Error, ErrorCode, nearest};
use swath_common::units::format_counted;
use swath_functions::registry::{self, FunctionDoc};
use swath_sql::locations::sources;
use swath_sql::locations::sources::{TABLE_FUNCTIONS, takes_locations};
use swath_sql::macros;

use super::session_catalog::SessionCatalog;

impl SessionCatalog {
    /// [`Session::table_names`] as the running statement sees them.
    pub(crate) fn listed_table_names(&self) -> Vec<String> {
        let mut names = self.known_table_names();
        let files = self.directory_table_names().into_iter();
        names.extend(files.filter(|name| self.relation_kind(name).is_none()));
        names.sort();
        names
    }

    pub(crate) fn function_signatures(&self) -> Vec<(String, String)> {
        let _ = self.refresh_catalog();
        let state = self.context().state();
        let built_in = registry::describe(&state).into_iter().map(|doc| (doc.name, doc.syntax));
        let mut signatures: BTreeMap<String, String> = built_in.collect();
        signatures.extend(macros::signatures(&self.macros()));
        signatures.into_iter().collect()
    }

    pub(crate) fn function_docs(&self) -> Vec<FunctionDoc> {
        let mut docs = registry::describe(&self.context().state());
        let macros = self.macros();
        docs.retain(|doc| macros.keys().all(|(name, _)| *name != doc.name));
        docs
    }

    pub(crate) fn registered_table_functions(&self) -> Vec<String> {
        let state = self.context().state();
        let mut names: Vec<String> = state.table_functions().keys().cloned().collect();
        names.retain(|name| !is_built_in(name));
        names.sort();
        names
    }
}

pub(crate) fn is_built_in(name: &str) -> bool {
    registry::is_built_in(name) || TABLE_FUNCTIONS.contains(&name) || takes_locations(name)
}

/// Adds to an error about an unknown table or function the name or the syntax that was probably
/// meant.
pub(crate) fn with_name_hints(catalog: &SessionCatalog, error: Error) -> Error {
    if error.written_name().is_some() {
        return error;
    }
    let Some(name) = error.subjects().next().map(str::to_string) else { return error };
    let name = name.as_str();
    let registered = catalog.registered_table_functions();
    let mut all: Vec<&str> = sources::TABLE_FUNCTIONS.to_vec();
    all.extend(registered.iter().map(String::as_str));
    if error.has_detail(&Detail::TableFunction) {
        return match nearest(name, all.iter().copied()) {
            Some(nearest) => error.hint(format!("did you mean {nearest}?")),
            None => error.hint(format!("available table functions: {}", all.join(", "))),
        };
    }
    if error.code() == ErrorCode::UndefinedFunction {
        if let Some(failure) = catalog.macro_failure(name) {
            return failure;
        }
        let macros = catalog.macros();
        let mut same = macros.keys().filter(|(known, _)| known.eq_ignore_ascii_case(name));
        if let Some((_, count)) = same.next() {
            let arguments = format_counted(*count as u64, "argument");
            return Error::sql(format!("`{name}` expects {arguments}"))
                .with_code(ErrorCode::UndefinedFunction);
        }
        if all.iter().any(|known| known.eq_ignore_ascii_case(name)) {
            return Error::sql(format!("`{name}` is a table function"))
                .with_code(ErrorCode::UndefinedFunction)
                .hint(format!("use it in FROM: SELECT * FROM {name}(...)"));
        }
        let signatures = catalog.function_signatures();
        let known = signatures.iter().filter(|(known, _)| known.eq_ignore_ascii_case(name));
        let calls: Vec<&str> = known.map(|(_, call)| call.as_str()).collect();
        return match calls[..] {
            [] => error,
            _ => {
                let error = Error::sql(format!("`{name}` does not accept these arguments"))
                    .with_code(ErrorCode::UndefinedFunction)
                    .hint(format!("usage: {}", calls.join(" or ")));
                // The statement may have any name of the function.
                registry::aliases(name).iter().copied().fold(error.subject(name), Error::subject)
            }
        };
    }
    if error.code() != ErrorCode::UndefinedTable {
        return error;
    }
    let lower = name.to_lowercase();
    let paths = catalog
        .data_paths(|entry| entry == lower || entry.split('.').next() == Some(lower.as_str()));
    let error =
        paths.iter().fold(error, |error, path| error.hint(format!("did you mean FROM {path}?")));
    match nearest(name, catalog.listed_table_names().iter().map(String::as_str)) {
        Some(nearest) => error.hint(format!("did you mean {nearest}?")),
        None => error,
    }
}
