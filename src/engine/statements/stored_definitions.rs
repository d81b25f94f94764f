//! Stores views and macros in a catalog, as SQL that a later process reads with the same meaning.

use swath_common::error::Result;
use swath_common::notes::Notes;
use swath_sql::ast::inspect::text_in;
use swath_sql::ast::visit::has;
use swath_sql::locations::relative::{BaseDirectory, anchor_locations};
use swath_sql::params::Params;
use swath_sql::statement::Statement as SqlStatement;
use swath_sql::statement::create::{CreateView, IfExists};
use swath_sql::statement::source_text::split_overloads;
use swath_storage::catalog::Kind;

use super::macros::NewMacro;
use crate::catalog::ddl::{check_no_secret, creates, not_storable, reload};
use crate::catalog::definitions::{EXTERNAL_LINE, Object, base_line};
use crate::catalog::store::Store;
use crate::planner::Planner;
use crate::planner::resolve::Resolver;

/// `source` is the text of the statement.
pub(super) fn store_view(
    planner: &Planner<'_>,
    key: &str,
    view: &CreateView,
    source: &str,
    is_external: bool,
) -> Result<()> {
    let (catalog, if_exists) = (planner.catalog, view.if_exists);
    if !creates(if_exists, Kind::View, key, catalog.relation_kind(key))? {
        return Ok(());
    }
    let persistent = &catalog.open_snapshot()?.catalog;
    let definition = SqlStatement::CreateView(Box::new(view.clone()));
    let mut text = definition_text(
        planner.resolver(),
        Kind::View,
        &definition,
        Some(source),
        &persistent.store,
    )?;
    if is_external {
        text = format!("{EXTERNAL_LINE}\n{text}");
    }
    persistent.commit(None, &planner.executor, |now| {
        now.create_relation(Kind::View, key, text, if_exists)
    })?;
    catalog.drop_session_relation(key)
}

pub(super) fn store_macros(
    planner: &Planner<'_>,
    macros: &[NewMacro],
    source: Option<&str>,
    if_exists: IfExists,
) -> Result<()> {
    let persistent = &planner.catalog.open_snapshot()?.catalog;
    let text = |((_, statement), source): (&NewMacro, Option<String>)| {
        let source = source.as_deref();
        definition_text(planner.resolver(), Kind::Macro, statement, source, &persistent.store)
    };
    let sources = split_sources(source, macros.len());
    let definition_sqls = macros.iter().zip(sources).map(text).collect::<Result<Vec<_>>>()?;
    let keys = || macros.iter().map(|((key, _), _)| key);
    persistent.commit(None, &planner.executor, |now| {
        let mut changes = Vec::new();
        for (key, text) in keys().zip(definition_sqls) {
            changes.extend(now.create_macro(key, text, if_exists, &changes)?);
        }
        Ok(changes)
    })?;
    planner.catalog.retain_macros(|known| keys().all(|key| key != known));
    Ok(())
}

/// The text as written of each of the `count` overloads that a statement defines.
pub(super) fn split_sources(source: Option<&str>, count: usize) -> Vec<Option<String>> {
    match source {
        Some(text)
            if count > 1
                && let Ok(overloads) = split_overloads(text) =>
        {
            (0..count).map(|position| overloads.get(position).cloned()).collect()
        }
        Some(text) if count == 1 => vec![Some(text.to_string())],
        _ => vec![None; count],
    }
}

pub(super) fn print_definition(definition: &SqlStatement) -> Option<String> {
    match definition {
        SqlStatement::CreateMacro(create) => Some(create.to_string()),
        SqlStatement::CreateType(create) => Some(create.to_string()),
        SqlStatement::CreateView(view) => Some(view.to_string()),
        _ => None,
    }
}

/// The text of a definition: as it was written if that has the same meaning, and otherwise printed.
fn definition_text(
    resolver: Resolver<'_>,
    kind: Kind,
    definition: &SqlStatement,
    source: Option<&str>,
    store: &Store,
) -> Result<String> {
    let mut expanded = definition.clone();
    resolver.expand(&mut expanded, &Params::new(), &Notes::default())?;
    let base = BaseDirectory { path: store.base_directory().to_path_buf(), is_explicit: true };
    let is_table = |name: &str| resolver.catalog.is_relation(name);
    // Any string of a macro may become a location in another one.
    let has_string = definition.is_template() && has(definition, |it| text_in(it).is_some());
    let header = match has_string || anchor_locations(&mut expanded, &base, &is_table) {
        true => base_line(store.base_directory())?,
        false => String::new(),
    };
    let printed = print_definition(definition).ok_or_else(|| not_storable(kind))?;
    check_no_secret(kind, &printed)?;
    // Its comments are stored too. If one has a secret, the printed text serves instead.
    let source = source.filter(|text| check_no_secret(kind, text).is_ok());
    // Without a search path, names such as `main.t` resolve the same way in every session.
    let resolves_to_it = |stored: &SqlStatement| {
        let mut stored = stored.clone();
        resolver.catalog.search_path().is_empty()
            && resolver.catalog.resolve_references(&mut stored).is_ok()
            && stored == *definition
    };
    let means_the_same = |text: &String| {
        matches!(reload(kind, text, store), Some(Object::View(stored) | Object::Macro(stored))
            if stored.statement == *definition || resolves_to_it(&stored.statement))
    };
    let candidates = source.map(str::to_string).into_iter().chain([printed]);
    candidates
        .map(|text| format!("{header}{text};\n"))
        .find(means_the_same)
        .ok_or_else(|| not_storable(kind))
}
