//! Column aliases: lateral alias references, and the names of result columns.
//!
//! An alias that WHERE, HAVING or a later item uses is replaced by its expression, unless a column
//! has that name. Items that DataFusion would name alike get distinct names, and computed columns
//! of subqueries are named as they were written.

use std::collections::{HashMap, HashSet};
use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{
    DescribeAlias, Expr, GroupByExpr, Ident, Query, Select, SelectItem, SetExpr, Statement,
    TableFactor, VisitMut, VisitorMut,
};

use super::syntax::{
    aliased, each_side, expr_of, factors, is_aggregate, is_called, named, position,
};
use super::{Rewriter, joins, wildcard};
use crate::common::error::{Error, ErrorCode, Result};
use crate::sql::ast::build;
use crate::sql::ast::visit::walk_mut;
use crate::sql::ast::visit::{change_own, has_own};

/// Aliases in one expression, with all in those that they stand for.
const ALIASED_SIZE_MAX: usize = 200;
/// Begins the names of nameless expressions whose names are of no use.
const OF_UNION: &str = "column_of_union_";

impl Rewriter<'_> {
    /// Gives another name to what stands beside a wildcard that has a column of that name. The first
    /// keeps its own; behind joins, where columns of a wildcard may share names, the wildcard does.
    pub(crate) fn rename_beside_wildcards(
        &self,
        select: &mut Select,
        known: &mut Option<Vec<String>>,
    ) {
        let is_single = matches!(&select.from[..], [table] if table.joins.is_empty());
        let sources = source_names(select);
        let is_wild = |item: &SelectItem| match item {
            // Not of this table: the planner says so.
            SelectItem::QualifiedWildcard(of, _)
                if sources.as_ref().is_some_and(|known| {
                    let own = of.to_string().replace('"', "").to_lowercase();
                    let own = own.trim_end_matches(".*");
                    !known.iter().any(|name| own == name || own.ends_with(&format!(".{name}")))
                }) =>
            {
                false
            }
            SelectItem::Wildcard(options) | SelectItem::QualifiedWildcard(_, options) => {
                let is_plain = options.opt_exclude.is_none()
                    && options.opt_except.is_none()
                    && options.opt_replace.is_none();
                is_plain && (is_single || matches!(item, SelectItem::Wildcard(_)))
            }
            _ => false,
        };
        let wild_count = select.projection.iter().filter(|item| is_wild(item)).count();
        let names: Vec<&str> = select.projection.iter().filter_map(name_of).collect();
        if wild_count == 0 || names.is_empty() && wild_count == 1 {
            return;
        }
        // What is wrong with the tables is for the planner to say.
        let Ok(columns) = known.take().map_or_else(|| self.columns_of(select), Ok) else { return };
        let is_twice = |name: &&str| columns.iter().any(|column| column == name);
        let clashes = wild_count > 1 || names.iter().any(is_twice);
        let distinct: HashSet<&String> = columns.iter().collect();
        let is_plain = distinct.len() == columns.len();
        if clashes {
            let mut seen = HashSet::new();
            if is_plain {
                let spelled = |item: SelectItem| match is_wild(&item) {
                    true => {
                        columns.iter().map(|name| SelectItem::UnnamedExpr(named(name))).collect()
                    }
                    false => vec![item],
                };
                select.projection = select.projection.drain(..).flat_map(spelled).collect();
            } else {
                seen.extend(columns.iter().map(|name| name_key(name)));
            }
            for item in &mut select.projection {
                let Some(alias) = name_of(item).and_then(|name| new_name(name, &mut seen)) else {
                    continue;
                };
                if let SelectItem::UnnamedExpr(expr) | SelectItem::ExprWithAlias { expr, .. } = item
                {
                    *item = SelectItem::ExprWithAlias { expr: expr.clone(), alias };
                }
            }
        }
        *known = Some(columns);
    }

    /// Replaces aliases in HAVING. A column of the same name takes precedence only where it is
    /// valid: inside an aggregate, or if it is a grouping key.
    pub(crate) fn inline_aliases_in_having(&self, select: &mut Select) {
        let Some(mut having) = select.having.take() else { return };
        let keys = grouping_columns(select);
        self.replace_outside_aggregates(&mut having, &|name| {
            let value = aliased(&select.projection, name)?;
            (!keys.contains(&name.to_lowercase()) && self.lookups.is_repeatable(value))
                .then(|| build::nested(value.clone()))
        });
        select.having = Some(having);
    }

    /// Replaces names, except those inside aggregates and subqueries.
    pub(super) fn replace_outside_aggregates(
        &self,
        expr: &mut Expr,
        value_of: &dyn Fn(&str) -> Option<Expr>,
    ) {
        // Aggregates are set aside meanwhile, and numbered placeholders take their places.
        let prefix = format!("{}aggregate", joins::HIDDEN);
        let mut aggregates = Vec::new();
        let _ = change_own(expr, |part| {
            if is_aggregate(part, self.lookups.is_aggregate) {
                let placeholder = build::identifier(format!("{prefix}{}", aggregates.len()));
                let mut aggregate = std::mem::replace(part, placeholder);
                put(&mut aggregate, &|name| set_aside(name, &prefix, &aggregates));
                aggregates.push(aggregate);
            }
            Ok::<(), ()>(())
        });
        put(expr, &|name| set_aside(name, &prefix, &aggregates).or_else(|| value_of(name)));
    }

    /// Puts what aliases stand for in their place, in WHERE and in the items behind them.
    pub(crate) fn inline_aliases(
        &self,
        select: &mut Select,
        known: Option<Vec<String>>,
    ) -> Result<()> {
        let mut aliases: Vec<(String, Expr)> = Vec::new();
        let mut is_used = select.selection.as_ref().map(names_in).unwrap_or_default();
        for item in &select.projection {
            match item {
                SelectItem::ExprWithAlias { expr, alias } => {
                    is_used.extend(names_in(expr));
                    aliases.push((alias.value.to_lowercase(), expr.clone()));
                }
                SelectItem::UnnamedExpr(expr) => is_used.extend(names_in(expr)),
                _ => {}
            }
        }
        aliases.retain(|(alias, expr)| {
            let is_itself = matches!(expr, Expr::Identifier(name)
                if name.value.to_lowercase() == *alias);
            is_used.contains(alias) && !is_itself
        });
        if aliases.is_empty() {
            return Ok(());
        }
        let columns = match known {
            Some(columns) => columns,
            None => self.columns_of(select)?,
        };
        // A column comes first, as in SQL.
        aliases.retain(|(alias, _)| !columns.iter().any(|name| name.eq_ignore_ascii_case(alias)));
        if aliases.is_empty() {
            return Ok(());
        }
        // Groups and `unnest` make new rows, which cannot share a value with those before them.
        let is_unnest =
            |expr: &Expr| matches!(expr, Expr::Function(call) if is_called(call, "unnest"));
        let has_new_rows = self.is_of_groups(select) || has_own(&select.projection, is_unnest);
        let would_differ = |expr: &Expr| {
            self.lookups.has_volatile_call(expr)
                && (has_new_rows || !self.lookups.is_repeatable(expr))
        };
        if let Some((alias, _)) = aliases.iter().find(|(_, expr)| would_differ(expr)) {
            return Err(Error::sql(format!(
                "alias `{alias}` is volatile and would be evaluated again for each reference"
            ))
            .with_code(ErrorCode::FeatureNotSupported)
            .hint("compute it in a subquery: WITH a AS (SELECT ...) SELECT ..."));
        }
        let mut usable: Vec<(String, Expr)> = Vec::new();
        let mut sizes: HashMap<String, usize> = HashMap::new();
        for item in &mut select.projection {
            match item {
                SelectItem::ExprWithAlias { expr, alias } => {
                    let size = size_with(expr, &sizes)?;
                    put_aliases(expr, &usable);
                    let lower = alias.value.to_lowercase();
                    if aliases.iter().any(|(name, _)| *name == lower) {
                        sizes.insert(lower.clone(), size);
                        usable.push((lower, expr.clone()));
                    }
                }
                SelectItem::UnnamedExpr(expr) => {
                    size_with(expr, &sizes)?;
                    put_aliases(expr, &usable);
                }
                _ => {}
            }
        }
        if let Some(selection) = &select.selection {
            size_with(selection, &sizes)?;
        }
        if let Some(selection) = &mut select.selection {
            put_aliases(selection, &usable);
        }
        Ok(())
    }
}

/// The names of what a SELECT reads, in lower case; None where they are not plain to see.
pub(crate) fn source_names(select: &Select) -> Option<Vec<String>> {
    let name_of = |table| Some(joins::name_of(table)?.value.to_lowercase());
    factors(&select.from).map(name_of).collect()
}

/// Calls a field of a struct by its own name: `s.zip` is zip, as a column of a table would be.
pub(crate) fn name_struct_fields(select: &mut Select) {
    let Some(sources) = source_names(select) else { return };
    for item in &mut select.projection {
        if let SelectItem::UnnamedExpr(expr @ Expr::CompoundIdentifier(parts)) = &*item
            && let (Some(first), Some(last)) = (parts.first(), parts.last())
            && !sources.contains(&first.value.to_lowercase())
        {
            *item = SelectItem::ExprWithAlias { expr: expr.clone(), alias: last.clone() };
        }
    }
}

/// Names expressions beside columns in what is united with other rows. The names of the first side are
/// those of the result, and DataFusion would give them to expressions also where a column has that name.
pub(crate) fn name_union_items(select: &mut Select) {
    let is_column = |item: &SelectItem| {
        let SelectItem::UnnamedExpr(expr) = item else { return true };
        matches!(expr, Expr::Identifier(_) | Expr::CompoundIdentifier(_))
    };
    if !select.projection.iter().any(is_column) {
        return;
    }
    for (idx, item) in select.projection.iter_mut().enumerate() {
        if let (SelectItem::UnnamedExpr(expr), false) = (&*item, is_column(item)) {
            let alias = Ident::new(format!("{OF_UNION}{}", idx + 1));
            *item = SelectItem::ExprWithAlias { expr: expr.clone(), alias };
        }
    }
}

/// Gives items of one name different ones, because the planner takes no two of one name, and no column
/// of a table beside another item of its name.
pub(crate) fn deduplicate_names(items: &mut [SelectItem]) {
    let aliases: HashSet<String> = items
        .iter()
        .filter_map(|item| match item {
            SelectItem::ExprWithAlias { alias, .. } => Some(name_key(&alias.value)),
            _ => None,
        })
        .collect();
    let mut seen: HashSet<String> = HashSet::new();
    // Columns by their own names: `t.x` and `x` may be the same, `t.x` and `u.x` are not.
    let (mut bare, mut qualified) = (HashSet::new(), HashSet::new());
    let mut spellings = std::collections::HashMap::new();
    for item in items {
        if let SelectItem::UnnamedExpr(expr) = &*item {
            let (name, is_twice) = match expr {
                Expr::Identifier(name) => {
                    let key = name.value.to_lowercase();
                    (Some(name), qualified.contains(&key) || !bare.insert(key))
                }
                Expr::CompoundIdentifier(parts) => {
                    let name = parts.last();
                    let key = name.map(|name| name.value.to_lowercase()).unwrap_or_default();
                    // The same column with different quoting. Exact duplicates are renamed below.
                    let path: Vec<String> = parts.iter().map(|part| part.value.clone()).collect();
                    let first = spellings.entry(path).or_insert_with(|| expr.to_string());
                    let is_twice = bare.contains(&key) || *first != expr.to_string();
                    qualified.insert(key);
                    (name, is_twice)
                }
                _ => (None, false),
            };
            if let Some(name) = name.filter(|_| is_twice) {
                seen.insert(name_key(&name.value));
                if let Some(alias) = new_name(&name.value, &mut seen) {
                    *item = SelectItem::ExprWithAlias { expr: expr.clone(), alias };
                }
                continue;
            }
        }
        let (expr, title) = match item {
            SelectItem::ExprWithAlias { expr, alias } => (&*expr, alias.value.clone()),
            SelectItem::UnnamedExpr(expr) => match &*expr {
                Expr::CompoundIdentifier(parts)
                    if parts.last().is_some_and(|own| aliases.contains(&name_key(&own.value))) =>
                {
                    let own = parts.last().cloned().unwrap_or_else(|| Ident::new(""));
                    let alias = new_name(&own.value, &mut seen).unwrap_or(own);
                    *item = SelectItem::ExprWithAlias { expr: expr.clone(), alias };
                    continue;
                }
                // The planner would call it by its column, which may be one of the others.
                Expr::Subquery(_) => {
                    let title = title_of(expr);
                    let alias = new_name(&title, &mut seen).unwrap_or_else(|| build::name(title));
                    *item = SelectItem::ExprWithAlias { expr: expr.clone(), alias };
                    continue;
                }
                expr => (expr, title_of(expr)),
            },
            _ => continue,
        };
        if let Some(name) = new_name(&title, &mut seen) {
            *item = SelectItem::ExprWithAlias { expr: expr.clone(), alias: name };
        }
    }
}

/// Gives an item without a name this one.
pub(crate) fn name_item(item: &mut SelectItem, title: &str) {
    if let SelectItem::UnnamedExpr(expr) = item {
        *item = SelectItem::ExprWithAlias { expr: expr.clone(), alias: build::name(title) };
    }
}

/// An item's name as it was written.
fn title_of(expr: &Expr) -> String {
    match expr {
        Expr::Identifier(name) => name.value.clone(),
        other => other.to_string(),
    }
}

/// Another name, if this one was given before.
pub(crate) fn new_name(title: &str, seen: &mut HashSet<String>) -> Option<Ident> {
    if seen.insert(name_key(title)) {
        return None;
    }
    let name = (1..).map(|n| format!("{title}_{n}")).find(|name| seen.insert(name_key(name)))?;
    Some(build::name(name))
}

/// What names are told apart by: the planner's have no parentheses but those of calls.
fn name_key(title: &str) -> String {
    title.replace(['(', ')'], "")
}

/// The name that an item gives, if it is an alias or that of a column.
pub(crate) fn name_of(item: &SelectItem) -> Option<&str> {
    match item {
        SelectItem::ExprWithAlias { alias, .. } => Some(&alias.value),
        SelectItem::UnnamedExpr(Expr::Identifier(name)) => Some(&name.value),
        SelectItem::UnnamedExpr(Expr::CompoundIdentifier(names)) => {
            names.last().map(|name| name.value.as_str())
        }
        _ => None,
    }
}

/// Names all items that are no columns as they were written: the planner's own names may be one for
/// two of them, as for a cast and what it casts.
pub(crate) fn name_items(statement: &mut Statement) {
    struct Namer;
    impl VisitorMut for Namer {
        type Break = ();
        fn post_visit_select(&mut self, select: &mut Select) -> ControlFlow<()> {
            for item in &mut select.projection {
                let SelectItem::UnnamedExpr(expr) = item else { continue };
                if !matches!(expr, Expr::Identifier(_) | Expr::CompoundIdentifier(_)) {
                    let title = title_of(expr);
                    name_item(item, &title);
                }
            }
            deduplicate_names(&mut select.projection);
            ControlFlow::Continue(())
        }
    }
    let _ = walk_mut(statement, &mut Namer);
}

/// Names the tables of outer queries by their schema as well: where a subquery has a column `dept`, the planner takes
/// `dept.code` for a field of it.
pub(crate) fn name_outer(statement: &mut Statement) {
    /// The tables of each query that is being looked at, from the outermost on.
    struct Tables(Vec<Vec<String>>);
    impl VisitorMut for Tables {
        type Break = ();
        fn pre_visit_query(&mut self, query: &mut Query) -> ControlFlow<()> {
            let mut names = Vec::new();
            each_side(&mut query.body, true, &mut |side, _| {
                if let SetExpr::Select(select) = side {
                    let tables = factors(&select.from).filter_map(joins::name_of);
                    names.extend(tables.map(|table| table.value.to_lowercase()));
                }
            });
            self.0.push(names);
            ControlFlow::Continue(())
        }
        fn post_visit_query(&mut self, _: &mut Query) -> ControlFlow<()> {
            self.0.pop();
            ControlFlow::Continue(())
        }
        fn pre_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<()> {
            if let Expr::CompoundIdentifier(parts) = expr
                && let ([table, _], Some((own, outer))) = (&parts[..], self.0.split_last())
            {
                let is_it = |name: &String| name.eq_ignore_ascii_case(&table.value);
                if !own.iter().any(is_it) && outer.iter().flatten().any(is_it) {
                    parts.insert(0, Ident::new("public"));
                }
            }
            ControlFlow::Continue(())
        }
    }
    let _ = walk_mut(statement, &mut Tables(Vec::new()));
}

/// Names the items of all queries whose columns others can name, as they were written: those of subqueries in FROM,
/// of a WITH, and of tables and views that are made.
pub(crate) fn name_parts(statement: &mut Statement) {
    struct Parts;
    impl VisitorMut for Parts {
        type Break = ();
        fn pre_visit_query(&mut self, query: &mut Query) -> ControlFlow<()> {
            let with = query.with.iter_mut().flat_map(|with| &mut with.cte_tables);
            with.for_each(|table| name_as_written(&mut table.query));
            ControlFlow::Continue(())
        }
        fn pre_visit_table_factor(&mut self, table: &mut TableFactor) -> ControlFlow<()> {
            if let TableFactor::Derived { subquery, .. } = table {
                name_as_written(subquery);
            }
            ControlFlow::Continue(())
        }
    }
    match statement {
        Statement::CreateTable(table) => {
            table.query.iter_mut().for_each(|query| name_as_written(query))
        }
        Statement::CreateView(view) => name_as_written(&mut view.query),
        _ => {}
    }
    let _ = walk_mut(statement, &mut Parts);
}

/// Names the items of a query whose columns are described as they were written.
pub(crate) fn name_described(statement: &mut Statement) {
    match statement {
        Statement::Query(query) => name_as_written(query),
        Statement::Explain {
            describe_alias: DescribeAlias::Describe | DescribeAlias::Desc,
            statement,
            ..
        } => name_described(statement),
        _ => {}
    }
}

/// Names the items of a query that is read as a table as they were written; the planner's own names are
/// `Int64(1) + Int64(1)`. A cast of a column is called by the column, as the planner has it.
pub(crate) fn name_as_written(query: &mut Query) {
    each_side(&mut query.body, true, &mut |side, names| {
        if let (SetExpr::Select(select), true) = (side, names) {
            select.projection.iter_mut().for_each(item_as_written);
        }
    });
}

/// Names what stands beside a wildcard as it was written.
pub(crate) fn name_beside_wildcards(query: &mut Query) {
    let is_wild = |item: &SelectItem| {
        !matches!(item, SelectItem::UnnamedExpr(_) | SelectItem::ExprWithAlias { .. })
            || wildcard::names_columns(item)
    };
    if let SetExpr::Select(select) = query.body.as_mut()
        && select.projection.iter().any(is_wild)
    {
        select.projection.iter_mut().for_each(item_as_written);
    }
}

fn item_as_written(item: &mut SelectItem) {
    let SelectItem::UnnamedExpr(expr) = &*item else { return };
    let mut inner = expr;
    while let Expr::Cast { expr, .. } | Expr::Nested(expr) = inner {
        inner = expr;
    }
    let is_own = matches!(
        inner,
        Expr::Identifier(_) | Expr::CompoundIdentifier(_) | Expr::CompoundFieldAccess { .. }
    );
    if !is_own && !wildcard::names_columns(item) {
        let title = title_of(expr);
        name_item(item, &title);
    }
}

/// The unquoted names in an expression, but for those in its subqueries.
pub(crate) fn names_in(expr: &Expr) -> Vec<String> {
    let mut names = Vec::new();
    has_own(expr, |expr| {
        if let Expr::Identifier(name) = expr {
            names.push(name.value.to_lowercase());
        }
        false
    });
    names
}

/// The aggregate that a placeholder stands for.
fn set_aside(name: &str, prefix: &str, aggregates: &[Expr]) -> Option<Expr> {
    aggregates.get(name.strip_prefix(prefix)?.parse::<usize>().ok()?).cloned()
}

/// The lower-case names that are grouping keys, directly or as the item that a key refers to.
pub(super) fn grouping_columns(select: &Select) -> Vec<String> {
    let GroupByExpr::Expressions(groups, _) = &select.group_by else { return Vec::new() };
    let mut keys = Vec::new();
    groups.iter().for_each(|group| each_key(group, &mut keys));
    let with_item = keys.into_iter().flat_map(|key| {
        let item = match key {
            Expr::Identifier(name) => aliased(&select.projection, &name.value),
            key => position(key).and_then(|at| expr_of(select.projection.get(at)?)),
        };
        [Some(key), item]
    });
    with_item.flatten().filter_map(column_name).collect()
}

/// The keys of a GROUP BY one by one: those in brackets, and those of ROLLUP and its kin.
fn each_key<'a>(group: &'a Expr, keys: &mut Vec<&'a Expr>) {
    match group {
        Expr::Nested(inner) => each_key(inner, keys),
        Expr::Tuple(groups) => groups.iter().for_each(|group| each_key(group, keys)),
        Expr::Rollup(sets) | Expr::Cube(sets) | Expr::GroupingSets(sets) => {
            sets.iter().flatten().for_each(|group| each_key(group, keys));
        }
        key => keys.push(key),
    }
}

/// The name of the column that an expression is, without its table.
fn column_name(expr: &Expr) -> Option<String> {
    match expr {
        Expr::Identifier(name) => Some(name.value.to_lowercase()),
        Expr::CompoundIdentifier(parts) => parts.last().map(|name| name.value.to_lowercase()),
        _ => None,
    }
}

/// How many aliases an expression stands for, with those in them: each may double the one before.
fn size_with(expr: &Expr, sizes: &HashMap<String, usize>) -> Result<usize> {
    let of = |name: &String| sizes.get(name).copied().unwrap_or(0);
    let size = names_in(expr).iter().map(of).fold(1_usize, usize::saturating_add);
    if size > ALIASED_SIZE_MAX {
        return Err(Error::sql(
            "expression is too large after expanding aliases that refer to each other",
        )
        .with_code(ErrorCode::LimitExceeded)
        .hint("compute the first ones in a subquery: WITH a AS (SELECT ...) SELECT ..."));
    }
    Ok(size)
}

/// Puts what names stand for in their place, but not in subqueries, which have columns of their own.
pub(crate) fn put(part: &mut impl VisitMut, value_of: &dyn Fn(&str) -> Option<Expr>) {
    let _ = change_own(part, |expr| {
        if let Expr::Identifier(name) = &*expr
            && let Some(value) = value_of(&name.value)
        {
            *expr = value;
        }
        Ok::<(), ()>(())
    });
}

/// Replaces aliases in an expression.
fn put_aliases(expr: &mut Expr, aliases: &[(String, Expr)]) {
    let value_of = |name: &str| {
        let lower = name.to_lowercase();
        let (_, value) = aliases.iter().rev().find(|(alias, _)| *alias == lower)?;
        Some(Expr::Nested(Box::new(value.clone())))
    };
    if !aliases.is_empty() {
        put(expr, &value_of);
    }
}
