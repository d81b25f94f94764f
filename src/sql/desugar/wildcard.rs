//! Wildcard expansion for the forms that DataFusion does not support: `* ILIKE`, `* RENAME`,
//! EXCLUDE and REPLACE over joins, `COLUMNS(..)`, and `s.*` of a struct.

use std::collections::HashSet;
use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{
    ExcludeSelectItem, Expr, FunctionArg, FunctionArgExpr, FunctionArguments, GroupByExpr, Ident,
    JoinConstraint, JoinOperator, ObjectName, Parens, Query, RenameSelectItem, Select, SelectItem,
    SelectItemQualifiedWildcardKind, SetExpr, Values, VisitMut, VisitorMut,
    WildcardAdditionalOptions,
};

use super::aliases::source_names;
use super::syntax::{expr_of, factors, is_called, named, only_arg, text_in};
use super::{Rewriter, joins, unpack};
use crate::common::error::{Error, ErrorCode, Result};
use crate::sql::ast::build;
use crate::sql::ast::call_sites::forget_call_sites;
use crate::sql::ast::visit::{change_own, flow, has, has_own, result, walk_mut};

/// Whether an item stands for columns in a way that the planner does not know.
pub(crate) fn names_columns(item: &SelectItem) -> bool {
    match item {
        SelectItem::Wildcard(options) => {
            options.opt_ilike.is_some() || options.opt_rename.is_some()
        }
        SelectItem::UnnamedExpr(expr) | SelectItem::ExprWithAlias { expr, .. } => has_columns(expr),
        _ => false,
    }
}

/// Whether an item stands for several columns.
fn is_expanded(item: &SelectItem) -> bool {
    expr_of(item).is_none_or(has_columns)
}

/// Whether COLUMNS(...) stands in an expression.
pub(crate) fn has_columns(expr: &Expr) -> bool {
    has(expr, is_columns)
}

fn is_columns(expr: &Expr) -> bool {
    matches!(expr, Expr::Function(function)
        if function.name.to_string().eq_ignore_ascii_case("columns"))
}

/// `* EXCLUDE (t.id)` of one table as `* EXCLUDE (id)`.
pub(crate) fn unqualify_excludes(select: &mut Select) -> Result<()> {
    if factors(&select.from).nth(1).is_some() {
        return Ok(());
    }
    let tables = source_names(select);
    for item in &mut select.projection {
        let (SelectItem::Wildcard(options) | SelectItem::QualifiedWildcard(_, options)) = item
        else {
            continue;
        };
        let names = match &mut options.opt_exclude {
            Some(ExcludeSelectItem::Single(name)) => std::slice::from_mut(name),
            Some(ExcludeSelectItem::Multiple(names)) => names,
            None => continue,
        };
        for name in names {
            check_qualifier(name, tables.as_deref())?;
            name.0.drain(..name.0.len().saturating_sub(1));
        }
    }
    Ok(())
}

/// Rejects an excluded column whose qualifier is none of the tables, if those are known.
fn check_qualifier(column: &ObjectName, tables: Option<&[String]>) -> Result<()> {
    let qualifier = column.0.iter().rev().nth(1).and_then(|part| part.as_ident());
    match (qualifier, tables) {
        (Some(table), Some(tables)) if !tables.contains(&table.value.to_lowercase()) => {
            Err(Error::sql(format!("table `{}` is not in the FROM clause", table.value))
                .with_code(ErrorCode::UndefinedTable)
                .hint("EXCLUDE takes columns of the tables in FROM, but no fields of structs"))
        }
        _ => Ok(()),
    }
}

/// Rejects a `COLUMNS(['a'])` or `COLUMNS(* EXCLUDE (a))` that names an unknown column.
fn check_listed_columns(call: &Expr, columns: &[String], tables: Option<&[String]>) -> Result<()> {
    let Expr::Function(function) = call else { return Ok(()) };
    let FunctionArguments::List(list) = &function.args else { return Ok(()) };
    let mut listed: Vec<&str> = Vec::new();
    match &list.args[..] {
        [FunctionArg::Unnamed(FunctionArgExpr::Expr(Expr::Array(names)))] => {
            listed.extend(names.elem.iter().filter_map(text_in));
        }
        [FunctionArg::Unnamed(FunctionArgExpr::WildcardWithOptions(options))] => {
            let names = match &options.opt_exclude {
                Some(ExcludeSelectItem::Single(name)) => std::slice::from_ref(name),
                Some(ExcludeSelectItem::Multiple(names)) => names,
                None => return Ok(()),
            };
            for name in names {
                check_qualifier(name, tables)?;
                let column = name.0.last().and_then(|part| part.as_ident());
                listed.extend(column.map(|column| column.value.as_str()));
            }
        }
        _ => {}
    }
    let is_known = |name: &str| columns.iter().any(|column| column.eq_ignore_ascii_case(name));
    match listed.into_iter().find(|name| !is_known(name)) {
        Some(name) => Err(no_match(name, columns.iter().map(String::as_str))),
        None => Ok(()),
    }
}

/// `SELECT unnest(range(n))` takes its rows from the table `range(n)`, and makes no list of them first.
pub(crate) fn rewrite_unnested_series(select: &mut Select) {
    let ([item], []) = (&select.projection[..], &select.from[..]) else { return };
    let Some(Expr::Function(call)) = expr_of(item) else { return };
    let Some(Expr::Function(series)) = only_arg(&call.args) else { return };
    let FunctionArguments::List(bounds) = &series.args else { return };
    let is_series = is_called(series, "range") || is_called(series, "generate_series");
    let is_integer =
        |bound: &FunctionArg| bound.to_string().trim_matches(['(', ')']).parse::<i64>().is_ok();
    let are_integers = matches!(bounds.args.len(), 1 | 2) && bounds.args.iter().all(is_integer);
    if !is_called(call, "unnest") || !is_series || !are_integers {
        return;
    }
    let alias = match item {
        SelectItem::ExprWithAlias { alias, .. } => alias.clone(),
        _ => build::name(call.to_string()),
    };
    let column = Ident::new("swath_item");
    let table = build::table(
        build::object_name(series.name.to_string().to_lowercase()),
        Some(bounds.args.clone()),
        Some(build::alias_with_columns(Ident::new("swath_series"), [column.clone()])),
    );
    let rows = build::select([build::item(Expr::Identifier(column), alias)], [table]);
    (select.projection, select.from) = (rows.projection, rows.from);
}

impl Rewriter<'_> {
    /// Puts the fields of a struct in the place of `s.*` and `unnest(s)`.
    pub(crate) fn expand_struct_fields(&self, select: &mut Select) -> Result<()> {
        let Some(sources) = source_names(select) else { return Ok(()) };
        let mut items = Vec::with_capacity(select.projection.len());
        for item in std::mem::take(&mut select.projection) {
            let value = match &item {
                SelectItem::QualifiedWildcard(
                    SelectItemQualifiedWildcardKind::ObjectName(name),
                    options,
                ) if *options == WildcardAdditionalOptions::default() => {
                    Some(build::column_reference(name))
                }
                _ => match expr_of(&item) {
                    Some(Expr::Function(call)) if is_called(call, "unnest") => {
                        only_arg(&call.args).cloned()
                    }
                    _ => None,
                },
            };
            let is_table = |name: &Ident| sources.contains(&name.value.to_lowercase());
            // The planner calls fields by all that they are part of.
            let above: Vec<String> = match &value {
                Some(Expr::Identifier(name)) if !is_table(name) => {
                    let of_tables = sources.iter().map(|table| format!("{table}.{}.", name.value));
                    of_tables.chain([format!("{}.", name.value)]).collect()
                }
                Some(Expr::CompoundIdentifier(names)) if is_table(&names[0]) => {
                    let names: Vec<&str> = names.iter().map(|name| name.value.as_str()).collect();
                    vec![format!("{}.", names.join("."))]
                }
                _ => Vec::new(),
            };
            let fields = match &value {
                Some(Expr::Dictionary(fields)) => (fields.iter())
                    .map(|field| SelectItem::ExprWithAlias {
                        expr: *field.value.clone(),
                        alias: build::name(&field.key.value),
                    })
                    .collect(),
                Some(value) if !above.is_empty() => self.fields_of(select, value, &above)?,
                _ => Vec::new(),
            };
            // What else is wrong with it is for the planner to say.
            if fields.is_empty() { items.push(item) } else { items.extend(fields) }
        }
        select.projection = items;
        Ok(())
    }

    /// The fields of a struct as items, by the names that the planner gives them; none if it is no struct.
    fn fields_of(
        &self,
        select: &Select,
        value: &Expr,
        above: &[String],
    ) -> Result<Vec<SelectItem>> {
        let mut unnested = select.clone();
        unnested.projection = vec![SelectItem::UnnamedExpr(build::call("unnest", [value.clone()]))];
        (unnested.selection, unnested.having, unnested.qualify) = (None, None, None);
        unnested.group_by = GroupByExpr::Expressions(Vec::new(), Vec::new());
        let query = build::select_query(unnested);
        let Ok(names) = self.columns_of_query(query) else { return Ok(Vec::new()) };
        let field = |name: &String| {
            let is_it = |above: &&String| {
                name.get(..above.len()).is_some_and(|start| start.eq_ignore_ascii_case(above))
            };
            let field = &name[above.iter().find(is_it)?.len()..];
            Some(build::item(build::get_field(value.clone(), field), build::name(field)))
        };
        Ok(names.iter().map(field).collect::<Option<_>>().unwrap_or_default())
    }
}

/// A column that `*` stands for.
pub(crate) struct ExpandedColumn {
    /// The table that it comes from, where that is known.
    table: Option<Ident>,
    pub(super) name: String,
    expr: Expr,
}

impl ExpandedColumn {
    /// A column of a table, or one that stands for those of several.
    pub(crate) fn new(table: Option<&Ident>, name: String, expr: Expr) -> Self {
        ExpandedColumn { table: table.cloned(), name, expr }
    }

    /// The column as an item of its name.
    fn item(&self) -> SelectItem {
        let expr = self.expr.clone();
        match expr {
            Expr::Identifier(_) | Expr::CompoundIdentifier(_) => SelectItem::UnnamedExpr(expr),
            _ => SelectItem::ExprWithAlias { expr, alias: build::name(&self.name) },
        }
    }

    /// Whether a name, with its table or without, is this column's.
    fn is(&self, name: &ObjectName) -> bool {
        let mut parts = name.0.iter().rev().filter_map(|part| part.as_ident());
        let is_named = |part: &Ident, own: &str| part.value.eq_ignore_ascii_case(own);
        parts.next().is_some_and(|column| is_named(column, &self.name))
            && parts.next().is_none_or(|table| {
                self.table.as_ref().is_some_and(|own| is_named(table, &own.value))
            })
    }
}

/// Whether a wildcard leaves columns out, or puts something in their place.
fn is_changed(options: &WildcardAdditionalOptions) -> bool {
    options.opt_exclude.is_some() || options.opt_except.is_some() || options.opt_replace.is_some()
}

impl Rewriter<'_> {
    /// Puts columns in the place of items that name them in ways of their own; returns the names of all columns
    /// if they were looked up.
    pub(crate) fn expand_wildcards(&self, select: &mut Select) -> Result<Option<Vec<String>>> {
        let is_single = factors(&select.from).nth(1).is_none();
        // `t.id, t.*` after a join: the repeated column can be renamed only once it is spelled out.
        let qualifiers = select.projection.iter().filter_map(|item| match item {
            SelectItem::UnnamedExpr(Expr::CompoundIdentifier(parts)) if parts.len() == 2 => {
                Some(format!("{}.*", parts[0].value.to_lowercase()))
            }
            _ => None,
        });
        let repeated: Vec<String> = qualifiers.filter(|_| !is_single).collect();
        let is_wanted = |item: &SelectItem| match item {
            SelectItem::QualifiedWildcard(of, _)
                if repeated.contains(&of.to_string().replace('"', "").to_lowercase()) =>
            {
                true
            }
            // The planner takes no name that two tables have, and no notice of one that none has.
            SelectItem::Wildcard(options)
                if is_changed(options) && (!is_single || options.opt_replace.is_some()) =>
            {
                true
            }
            SelectItem::QualifiedWildcard(_, options) => {
                is_changed(options) || options.opt_rename.is_some() || options.opt_ilike.is_some()
            }
            item => names_columns(item),
        };
        let in_where = select.selection.as_ref().is_some_and(has_columns);
        let unpacks = has_own(&*select, unpack::is_unpack);
        if !select.projection.iter().any(is_wanted) && !in_where && !unpacks {
            return Ok(None);
        }
        let columns = self.columns_of(select)?;
        let tables = source_names(select);
        self.chosen(&mut select.projection, &columns, tables.as_deref())?;
        self.chosen(&mut select.selection, &columns, tables.as_deref())?;
        let meant = self.meant(select, &columns);
        let is_told = meant.is_some();
        let plain =
            |name: &String| ExpandedColumn { table: None, name: name.clone(), expr: named(name) };
        let all: Vec<ExpandedColumn> = match meant {
            Some(meant) => meant,
            None => columns.iter().map(plain).collect(),
        };
        if unpacks {
            self.unpack_columns(select, &all)?;
        }
        if let Some(condition) = select.selection.take_if(|condition| has_columns(condition)) {
            select.selection = Some(for_all(&condition, &all)?);
        }
        // In a subquery, `COLUMNS(*) + 1` keeps the names of its columns, as in DuckDB, unless they
        // would repeat or the statement refers to them by their expressions.
        let keeps_names = self.around.len() > 1
            && select.projection.iter().filter(|item| is_expanded(item)).count() == 1;
        let name = |title: String, column: &str| {
            let is_kept = keeps_names && !self.mentioned.contains(&title.to_lowercase());
            if is_kept { column.to_string() } else { title }
        };
        let mut items = Vec::with_capacity(select.projection.len());
        for item in std::mem::take(&mut select.projection) {
            match item {
                item if !is_wanted(&item) => items.push(item),
                SelectItem::UnnamedExpr(expr) => items.extend(expand_expr(&expr, &all, &name)?),
                // The planner knows what is merged or hidden by a join.
                item @ SelectItem::Wildcard(_) if !is_told && !names_columns(&item) => {
                    items.push(item)
                }
                SelectItem::QualifiedWildcard(of, options) => {
                    let name = of.to_string().replace('"', "");
                    let name = name.trim_end_matches(".*");
                    let table = factors(&select.from).find(|table| {
                        joins::name_of(table)
                            .is_some_and(|own| own.value.eq_ignore_ascii_case(name))
                    });
                    let table = table.ok_or_else(|| {
                        Error::sql(format!("table `{name}` is not in the FROM clause"))
                            .with_code(ErrorCode::UndefinedTable)
                    })?;
                    let own = self.columns_of_table(table)?;
                    let table = joins::name_of(table).unwrap_or_else(|| Ident::new(name));
                    let own =
                        own.into_iter().map(|column| qualified(&table, column)).collect::<Vec<_>>();
                    items.extend(expand_item(SelectItem::Wildcard(options), &own)?);
                }
                item => items.extend(expand_item(item, &all)?),
            }
        }
        select.projection = items;
        Ok(Some(columns))
    }

    /// Checks the names that COLUMNS lists, and replaces a lambda by the names that it selects.
    fn chosen(
        &self,
        part: &mut impl VisitMut,
        columns: &[String],
        tables: Option<&[String]>,
    ) -> Result<()> {
        change_own(part, |expr| {
            if !is_columns(expr) {
                return Ok(());
            }
            check_listed_columns(expr, columns, tables)?;
            let Expr::Function(function) = &*expr else { return Ok(()) };
            let Some(Expr::Lambda(lambda)) = only_arg(&function.args) else { return Ok(()) };
            let Some(parameter) = lambda.params.iter().next() else { return Ok(()) };
            let condition = &lambda.body;
            let chosen = match columns {
                [] => Vec::new(),
                _ => (self.lookups.values)(filter_names(columns, &parameter.name, condition))?,
            };
            if chosen.is_empty() {
                return Err(no_match(&condition.to_string(), columns.iter().map(String::as_str)));
            }
            *expr = build::call("COLUMNS", [build::array(chosen)]);
            Ok(())
        })
    }

    /// What `*` stands for; where tables share names, each column with its table. None if that cannot be told.
    fn meant(&self, select: &Select, columns: &[String]) -> Option<Vec<ExpandedColumn>> {
        let mut all = Vec::new();
        for table in &select.from {
            let joined = table.joins.iter().map(|join| (&join.relation, Some(&join.join_operator)));
            for (factor, join) in std::iter::once((&table.relation, None)).chain(joined) {
                match join {
                    Some(JoinOperator::LeftSemi(_) | JoinOperator::LeftAnti(_)) => continue,
                    Some(JoinOperator::RightSemi(_) | JoinOperator::RightAnti(_)) => return None,
                    // Their merged columns are those of neither side.
                    Some(
                        JoinOperator::Right(by)
                        | JoinOperator::RightOuter(by)
                        | JoinOperator::FullOuter(by),
                    ) if matches!(by, JoinConstraint::Using(_) | JoinConstraint::Natural) => {
                        return None;
                    }
                    _ => {}
                }
                let name = joins::name_of(factor)?;
                let own = self.columns_of_table(factor).ok()?;
                all.extend(own.into_iter().map(|column| qualified(&name, column)));
            }
        }
        // USING leaves out the second of two columns.
        let mut rest = all.into_iter();
        let meant = columns.iter().map(|name| rest.find(|column| column.name == *name));
        let mut meant: Vec<ExpandedColumn> = meant.collect::<Option<_>>()?;
        let mut seen = HashSet::new();
        if columns.iter().all(|name| seen.insert(name.to_lowercase())) {
            meant.iter_mut().for_each(|column| column.expr = named(&column.name));
        }
        Some(meant)
    }
}

/// `SELECT name FROM (VALUES ..) AS names (name) WHERE condition`
fn filter_names(names: &[String], name: &Ident, condition: &Expr) -> Query {
    let rows = names.iter().map(|name| Parens::with_empty_span(vec![build::text(name)])).collect();
    let values = SetExpr::Values(Values { explicit_row: false, value_keyword: false, rows });
    let alias = build::alias_with_columns(Ident::new("names"), [name.clone()]);
    let table = build::derived(build::query(values), Some(alias));
    let mut select =
        build::select([SelectItem::UnnamedExpr(Expr::Identifier(name.clone()))], [table]);
    select.selection = Some(condition.clone());
    build::select_query(select)
}

fn qualified(table: &Ident, name: String) -> ExpandedColumn {
    let parts = vec![table.clone(), build::name(&name)];
    ExpandedColumn { table: Some(table.clone()), name, expr: Expr::CompoundIdentifier(parts) }
}

/// The items that one stands for.
pub(crate) fn expand_item(item: SelectItem, columns: &[ExpandedColumn]) -> Result<Vec<SelectItem>> {
    let none = |what: &str| no_match(what, columns.iter().map(|column| column.name.as_str()));
    match item {
        SelectItem::Wildcard(options) if options.opt_ilike.is_some() => {
            let pattern = options.opt_ilike.map(|ilike| ilike.pattern).unwrap_or_default();
            let found = columns.iter().filter(|column| is_like(&column.name, &pattern));
            let items: Vec<_> = found.map(ExpandedColumn::item).collect();
            if items.is_empty() { Err(none(&format!("ILIKE '{pattern}'"))) } else { Ok(items) }
        }
        SelectItem::Wildcard(options) => {
            let renames = match options.opt_rename {
                Some(RenameSelectItem::Multiple(renames)) => renames,
                Some(RenameSelectItem::Single(rename)) => vec![rename],
                None => Vec::new(),
            };
            let mut left_out = match options.opt_exclude {
                Some(ExcludeSelectItem::Single(name)) => vec![name],
                Some(ExcludeSelectItem::Multiple(names)) => names,
                None => Vec::new(),
            };
            if let Some(except) = options.opt_except {
                let names = std::iter::once(except.first_element).chain(except.additional_elements);
                left_out.extend(names.map(|name| ObjectName::from(vec![name])));
            }
            let replaced = options.opt_replace.map(|replace| replace.items).unwrap_or_default();
            let is_it = |ident: &Ident, column: &ExpandedColumn| {
                ident.value.eq_ignore_ascii_case(&column.name)
            };
            let idents = renames.iter().map(|rename| &rename.ident);
            for ident in idents.chain(replaced.iter().map(|item| &item.column_name)) {
                if !columns.iter().any(|column| is_it(ident, column)) {
                    return Err(none(&ident.value));
                }
            }
            for name in &left_out {
                let bare = name.to_string().replace('"', "");
                if !bare.starts_with(joins::HIDDEN) && !columns.iter().any(|column| column.is(name))
                {
                    return Err(none(&bare));
                }
            }
            let kept = columns.iter().filter(|column| !left_out.iter().any(|name| column.is(name)));
            let item = |column: &ExpandedColumn| {
                let own = replaced.iter().find(|item| is_it(&item.column_name, column));
                let expr = own.map_or_else(|| column.expr.clone(), |item| item.expr.clone());
                let alias = match renames.iter().find(|rename| is_it(&rename.ident, column)) {
                    Some(rename) => Some(rename.alias.clone()),
                    None => own.map(|_| build::name(&column.name)),
                };
                match alias {
                    Some(alias) => SelectItem::ExprWithAlias { expr, alias },
                    None => column.item(),
                }
            };
            Ok(kept.map(item).collect())
        }
        SelectItem::UnnamedExpr(expr) => expand_expr(&expr, columns, &|title, _| title),
        SelectItem::ExprWithAlias { expr, alias } => {
            let mut items = Vec::new();
            for column in columns {
                let mut one = expr.clone();
                if let Some(groups) = fill_columns(&mut one, column)? {
                    // `\1` is the first group of the pattern.
                    let mut alias = alias.clone();
                    for (number, group) in groups.iter().enumerate() {
                        alias.value = alias.value.replace(&format!("\\{number}"), group);
                    }
                    items.push(SelectItem::ExprWithAlias { expr: one, alias });
                }
            }
            let mut seen = HashSet::new();
            let is_new = |item: &SelectItem| match item {
                SelectItem::ExprWithAlias { alias, .. } => seen.insert(alias.value.clone()),
                _ => true,
            };
            match items.iter().all(is_new) {
                _ if items.is_empty() => Err(none(&expr.to_string())),
                true => Ok(items),
                false => Err(Error::sql(format!(
                    "COLUMNS(...) expands to several columns, which cannot share the alias {alias}"
                ))
                .hint("remove the alias, or use a capture group: COLUMNS('(.*)_id') AS '\\1'")),
            }
        }
        other => Ok(vec![other]),
    }
}

/// One item for each column that an expression with COLUMNS selects. `name` chooses between the
/// text of the item and the name of its column.
fn expand_expr(
    expr: &Expr,
    columns: &[ExpandedColumn],
    name: &dyn Fn(String, &str) -> String,
) -> Result<Vec<SelectItem>> {
    let item = |(column, one): (&ExpandedColumn, Expr)| {
        if one == column.expr {
            return column.item();
        }
        let alias = name(one.to_string().replace('"', ""), &column.name);
        build::item(one, build::name(alias))
    };
    Ok(instances(expr, columns)?.into_iter().map(item).collect())
}

/// An expression with COLUMNS, filled in with each of the columns that it selects.
pub(super) fn instances<'a>(
    expr: &Expr,
    columns: &'a [ExpandedColumn],
) -> Result<Vec<(&'a ExpandedColumn, Expr)>> {
    let mut found = Vec::new();
    for column in columns {
        let mut one = expr.clone();
        if fill_columns(&mut one, column)?.is_some() {
            found.push((column, one));
        }
    }
    match found.is_empty() {
        true => Err(no_match(&expr.to_string(), columns.iter().map(|own| own.name.as_str()))),
        false => Ok(found),
    }
}

fn no_match<'a>(what: &str, columns: impl Iterator<Item = &'a str>) -> Error {
    Error::sql(format!("no column matches {what}"))
        .with_code(ErrorCode::UndefinedColumn)
        .hint(format!("available columns: {}", columns.collect::<Vec<_>>().join(", ")))
}

/// `COLUMNS('^price') > 0` as a condition: it holds for each of the columns.
fn for_all(condition: &Expr, columns: &[ExpandedColumn]) -> Result<Expr> {
    let mut conditions = Vec::new();
    for column in columns {
        let mut one = condition.clone();
        if fill_columns(&mut one, column)?.is_some() {
            conditions.push(build::nested(one));
        }
    }
    match conditions.len() {
        0 => Err(Error::sql(format!("no column matches {condition}"))
            .with_code(ErrorCode::UndefinedColumn)
            .hint("use DESCRIBE to list the columns; start a pattern with (?i) to ignore case")),
        _ => Ok(build::conjunction(conditions)),
    }
}

/// Puts one column in the place of COLUMNS(...); None if it is not one of those meant, else the groups of the
/// pattern that it matches.
fn fill_columns(expr: &mut Expr, column: &ExpandedColumn) -> Result<Option<Vec<String>>> {
    struct Fill<'a>(&'a ExpandedColumn, Option<Vec<String>>);
    impl VisitorMut for Fill<'_> {
        type Break = Error;
        fn post_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<Error> {
            if !is_columns(expr) {
                return ControlFlow::Continue(());
            }
            match flow(is_meant(expr, self.0))? {
                Some(groups) => self.1.iter_mut().for_each(|all| all.extend(groups.clone())),
                None => self.1 = None,
            }
            *expr = self.0.expr.clone();
            ControlFlow::Continue(())
        }
    }
    // Each column draws its own `random()`.
    forget_call_sites(expr);
    let mut fill = Fill(column, Some(Vec::new()));
    result(walk_mut(expr, &mut fill))?;
    Ok(fill.1)
}

/// What the groups of COLUMNS('re') are in a column's name; none of COLUMNS(*), None if the column is not meant.
fn is_meant(expr: &Expr, column: &ExpandedColumn) -> Result<Option<Vec<String>>> {
    let wrong = || {
        Error::sql(format!(
            "COLUMNS requires a regular expression, a list of names or *, got {expr}"
        ))
        .hint("use COLUMNS('^price_'), COLUMNS(['a', 'b']) or COLUMNS(*)")
    };
    let Expr::Function(function) = expr else { return Err(wrong()) };
    let FunctionArguments::List(list) = &function.args else { return Err(wrong()) };
    match &list.args[..] {
        [FunctionArg::Unnamed(FunctionArgExpr::Wildcard)] => Ok(Some(Vec::new())),
        [FunctionArg::Unnamed(FunctionArgExpr::WildcardWithOptions(options))] => {
            let left_out = match &options.opt_exclude {
                Some(ExcludeSelectItem::Single(name)) => std::slice::from_ref(name),
                Some(ExcludeSelectItem::Multiple(names)) => names,
                None => return Err(wrong()),
            };
            Ok((!left_out.iter().any(|name| column.is(name))).then(Vec::new))
        }
        [FunctionArg::Unnamed(FunctionArgExpr::Expr(Expr::Array(names)))] => {
            let is_it = |name: &Expr| {
                text_in(name).is_some_and(|name| name.eq_ignore_ascii_case(&column.name))
            };
            Ok(names.elem.iter().any(is_it).then(Vec::new))
        }
        [FunctionArg::Unnamed(FunctionArgExpr::Expr(value))] => match text_in(value) {
            Some(pattern) => regex::RegexBuilder::new(pattern)
                .case_insensitive(true)
                .size_limit(1 << 20)
                .build()
                .map(|regex| {
                    let groups = regex.captures(&column.name)?;
                    let text = |group: Option<regex::Match<'_>>| {
                        group.map_or_else(String::new, |group| group.as_str().to_string())
                    };
                    Some(groups.iter().map(text).collect())
                })
                .map_err(|error| {
                    Error::sql(format!("invalid regular expression in COLUMNS: {error}"))
                }),
            None => Err(wrong()),
        },
        _ => Err(wrong()),
    }
}

/// SQL's ILIKE.
fn is_like(name: &str, pattern: &str) -> bool {
    let mut regex = String::from("(?is)^");
    for part in pattern.chars() {
        match part {
            '%' => regex.push_str(".*"),
            '_' => regex.push('.'),
            other => regex.push_str(&regex::escape(&other.to_string())),
        }
    }
    regex.push('$');
    regex::Regex::new(&regex).is_ok_and(|regex| regex.is_match(name))
}
