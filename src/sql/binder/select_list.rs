//! The select list: wildcards, aliases, and the names of result columns.

use std::collections::{HashMap, HashSet};

use datafusion::arrow::array::StringArray;
use datafusion::arrow::compute::kernels::comparison::{ilike, nilike, nlike};
use datafusion::arrow::datatypes::{DataType, FieldRef};
use datafusion::common::{Column, DataFusionError};
use datafusion::logical_expr::{Expr, LogicalPlan, cast};
use datafusion::sql::sqlparser::ast::{self, Ident};
use datafusion::sql::sqlparser::tokenizer::Token;
use swath_common::error::{Error, ErrorCode};
use swath_common::notes::Difference;
use swath_functions::string::{re2, regexp_cache};
use swath_plan::expr_properties::{expanded_node_count, may_need_guard, node_count};

use super::expr::{Resolved, column_not_found, is_count_of_rows};
use super::identifiers::{is_same_name, name_parts, normalize, written_name};
use super::plans::{
    HelperNames, add_columns, contains, helper_column, is_aggregate, is_subquery, replace_parts,
};
use super::relation::unique_name;
use super::scope::{Input, Key, Scope, ScopeColumn, Visibility, prefer};
use super::unnest::is_unnest_call;
use super::{Binder, Result, error_at};
use crate::ast::inspect::unparenthesized;
use crate::parser::markers::NameFilter;

/// One column of a select list.
pub(super) struct Item<'q> {
    pub(super) expr: Expr,
    /// Several items may have the same name here.
    pub(super) name: String,
    pub(super) naming: Naming,
    syntax: Option<&'q ast::Expr>,
    /// How many aliases it stands for, with those in them.
    pub(super) alias_count: usize,
    /// Whether it contains an aggregate of its query, possibly inside a subquery.
    pub(super) has_aggregate: bool,
}

/// Where the name of an item comes from.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Naming {
    Alias {
        is_quoted: bool,
    },
    /// `t.a` or a wildcard. Such columns of different tables may share a name.
    QualifiedColumn,
    Column,
    Expression,
}

impl<'q> Item<'q> {
    pub(super) fn new(expr: Expr, name: String, naming: Naming) -> Self {
        Item { expr, name, naming, syntax: None, alias_count: 0, has_aggregate: false }
    }

    fn with_alias(expr: Expr, alias: &Ident) -> Self {
        Item::new(
            expr,
            alias.value.clone(),
            Naming::Alias { is_quoted: alias.quote_style.is_some() },
        )
    }

    pub(super) fn is_alias(&self) -> bool {
        matches!(self.naming, Naming::Alias { .. })
    }

    pub(super) fn as_key(&self) -> Key<'q> {
        Key { syntax: self.syntax, expr: self.expr.clone() }
    }
}

impl Binder<'_> {
    /// An item can use the aliases of the items before it.
    pub(super) fn bind_select_list<'q>(
        &mut self,
        select: &'q ast::Select,
        scope: &Scope<'_>,
    ) -> Result<Vec<Item<'q>>> {
        if select.projection.is_empty() && select.flavor == ast::SelectFlavor::FromFirstNoSelect {
            return self.bind_wildcard(scope.input.visible().collect(), &Default::default(), scope);
        }
        let mut items: Vec<Item<'q>> = Vec::new();
        for syntax in &select.projection {
            let earlier_aggregates = self.outer_aggregates.len();
            self.alias_uses.count = 0;
            let bound = self.bind_item(syntax, &Scope { items: &items, ..*scope })?;
            let in_subquery = self.outer_aggregates[earlier_aggregates..]
                .iter()
                .any(|aggregate| aggregate.depth == scope.depth());
            for mut item in bound {
                // As a key of grouping sets a literal can become NULL, so it must differ from equal
                // literals.
                if let Expr::Literal(value, _) = &item.expr
                    && item.is_alias()
                    && has_grouping_sets(select)
                {
                    item.expr = cast(item.expr.clone(), value.data_type());
                }

                let has_aggregate = in_subquery || contains(&item.expr, is_aggregate);
                items.push(Item { alias_count: self.alias_uses.count + 1, has_aggregate, ..item });
            }
        }
        Ok(items)
    }

    fn bind_item<'q>(
        &mut self,
        item: &'q ast::SelectItem,
        scope: &Scope<'_>,
    ) -> Result<Vec<Item<'q>>> {
        let (syntax, alias) = match item {
            ast::SelectItem::UnnamedExpr(expr) => (expr, None),
            ast::SelectItem::ExprWithAlias { expr, alias } => (expr, Some(alias)),
            ast::SelectItem::ExprWithAliases { .. } => {
                return Err(Error::unsupported("more than one alias for an expression").into());
            }
            ast::SelectItem::Wildcard(_) if scope.input.qualifiers.is_empty() => {
                return Err(Error::sql("SELECT * requires a FROM clause").into());
            }
            ast::SelectItem::Wildcard(options) => {
                return self.bind_wildcard(scope.input.visible().collect(), options, scope);
            }
            ast::SelectItem::QualifiedWildcard(source, options) => {
                let columns = self.columns_of_table_or_struct(source, scope)?;
                return self.bind_wildcard(columns.iter().collect(), options, scope);
            }
        };
        let (expr, implicit_name) = match unparenthesized(syntax) {
            ast::Expr::Identifier(name) => {
                self.bind_name_item(std::slice::from_ref(name), scope)?
            }
            ast::Expr::CompoundIdentifier(parts) => self.bind_name_item(parts, scope)?,
            ast::Expr::Function(call) if is_unnest_call(call) => {
                match self.bind_unnest(call, scope)? {
                    (_, fields) if !fields.is_empty() => return Ok(fields),
                    (expr, _) => (expr, Some((syntax.to_string(), Naming::Expression))),
                }
            }
            other => (self.bind_expr(other, scope)?, None),
        };
        let item = match (alias, implicit_name) {
            (Some(alias), _) => Item::with_alias(expr, alias),
            (None, Some((name, naming))) => Item::new(expr, name, naming),
            (None, None) => {
                let name = default_name(syntax, &expr, scope.input)?;
                Item::new(expr, name, Naming::Expression)
            }
        };
        Ok(vec![Item { syntax: Some(syntax), ..item }])
    }

    /// A column has its own name, and so has the field in `s.zip`.
    fn bind_name_item(
        &mut self,
        parts: &[Ident],
        scope: &Scope<'_>,
    ) -> Result<(Expr, Option<(String, Naming)>)> {
        let Resolved { expr, name, qualifier_len } = self.bind_name(parts, scope)?;
        let naming = match (qualifier_len, parts.len() - qualifier_len) {
            (0, 1) => Some(Naming::Column),
            (_, 1) => Some(Naming::QualifiedColumn),
            (0, _) => Some(Naming::Alias { is_quoted: false }),
            _ => None,
        };
        Ok((expr, naming.map(|naming| (name, naming))))
    }

    /// The columns of `source.*`.
    fn columns_of_table_or_struct(
        &mut self,
        source: &ast::SelectItemQualifiedWildcardKind,
        scope: &Scope<'_>,
    ) -> Result<Vec<ScopeColumn>> {
        let value = match source {
            ast::SelectItemQualifiedWildcardKind::Expr(value) => self.bind_expr(value, scope)?,
            ast::SelectItemQualifiedWildcardKind::ObjectName(name) => {
                let parts = name_parts(name);
                let columns = scope.input.columns_in(&parts);
                if !columns.is_empty() {
                    return Ok(columns.into_iter().cloned().collect());
                }
                self.resolve_name(&parts, scope)?
                    .ok_or_else(|| table_not_in_from(&written_name(name)))?
                    .expr
            }
        };
        let DataType::Struct(fields) = scope.type_of(&value)? else {
            return Err(Error::sql(format!("`{source}` requires a table or a struct"))
                .with_code(ErrorCode::DatatypeMismatch)
                .into());
        };
        let column = |field: &FieldRef| {
            let expr = self.bind_field(value.clone(), field.name(), scope)?;
            Ok(ScopeColumn {
                table: None,
                name: field.name().clone(),
                expr,
                visibility: Visibility::Visible,
                is_quoted: false,
            })
        };
        fields.iter().map(column).collect()
    }

    fn bind_wildcard<'q>(
        &mut self,
        columns: Vec<&ScopeColumn>,
        options: &ast::WildcardAdditionalOptions,
        scope: &Scope<'_>,
    ) -> Result<Vec<Item<'q>>> {
        let kept = filter_wildcard(self, &columns, options, scope.input)?;
        let item = |column: &&ScopeColumn| {
            Item::new(column.expr.clone(), column.name.clone(), Naming::QualifiedColumn)
        };
        let mut items: Vec<Item<'q>> = columns.iter().map(item).collect();
        for replacement in options.opt_replace.iter().flat_map(|replace| &replace.items) {
            let value = self.bind_expr(&replacement.expr, scope)?;
            for position in find_listed(&columns, &[], &replacement.column_name)? {
                (items[position].expr, items[position].naming) =
                    (value.clone(), Naming::Alias { is_quoted: false });
            }
        }
        let renames = match &options.opt_rename {
            Some(ast::RenameSelectItem::Single(rename)) => std::slice::from_ref(rename),
            Some(ast::RenameSelectItem::Multiple(renames)) => renames,
            None => &[],
        };
        for rename in renames {
            for position in find_listed(&columns, &[], &rename.ident)? {
                (items[position].name, items[position].naming) =
                    (normalize(&rename.alias), Naming::Alias { is_quoted: false });
            }
        }
        Ok(items
            .into_iter()
            .zip(kept)
            .filter_map(|(item, is_kept)| is_kept.then_some(item))
            .collect())
    }
}

/// For each column, whether it passes the pattern, EXCLUDE and EXCEPT of a wildcard.
pub(super) fn filter_wildcard(
    binder: &Binder<'_>,
    columns: &[&ScopeColumn],
    options: &ast::WildcardAdditionalOptions,
    input: &Input,
) -> Result<Vec<bool>> {
    let mut kept = vec![true; columns.len()];
    // In DuckDB no column passes both a filter and its negation.
    let overlaps = |kept: &[bool], negation: NameFilter, pattern: &str| {
        let others = match_names(columns, negation, pattern).unwrap_or_default();
        others.iter().zip(kept).any(|both| both == (&true, &true))
    };
    if let Some(ast::IlikeSelectItem { pattern }) = &options.opt_ilike {
        let names = StringArray::from_iter_values(columns.iter().map(|column| &column.name));
        let matches = ilike(&names, &StringArray::new_scalar(pattern.replace('\\', "\\\\")))
            .map_err(DataFusionError::from)?;
        kept = matches.values().iter().collect();
        if matches!(options.wildcard_token.0.token, Token::Word(_)) {
            binder
                .remark_if(overlaps(&kept, NameFilter::NotLike, pattern), Difference::WildcardLike);
        }
        if !kept.contains(&true) {
            return Err(no_column_matches(&format!("ILIKE '{pattern}'"), columns).into());
        }
    }
    let mut excluded: Vec<Vec<Ident>> = match &options.opt_exclude {
        Some(ast::ExcludeSelectItem::Single(name)) => vec![name_parts(name)],
        Some(ast::ExcludeSelectItem::Multiple(names)) => names.iter().map(name_parts).collect(),
        None => Vec::new(),
    };
    if let Some((filter, pattern)) = options.opt_except.as_ref().and_then(NameFilter::parse) {
        kept = match_names(columns, filter, pattern)?;
        let differs = matches!(filter, NameFilter::SimilarTo)
            && overlaps(&kept, NameFilter::NotSimilarTo, pattern);
        binder.remark_if(differs, Difference::WildcardSimilarTo);
        if !kept.contains(&true) {
            let written = format!("{} '{pattern}'", filter.keywords());
            return Err(no_column_matches(&written, columns).into());
        }
    } else if let Some(except) = &options.opt_except {
        excluded.extend(
            [&except.first_element]
                .into_iter()
                .chain(&except.additional_elements)
                .map(|name| vec![name.clone()]),
        );
    }
    for (name, qualifier) in excluded.iter().filter_map(|parts| parts.split_last()) {
        if let Some(table) = qualifier.last().filter(|_| input.columns_in(qualifier).is_empty()) {
            return Err(table_not_in_from(&table.value)
                .hint("EXCLUDE takes columns of the tables in FROM, but no fields of structs")
                .into());
        }
        let is_virtual =
            |position: &usize| input.columns()[*position].visibility == Visibility::Virtual;
        match find_listed(columns, qualifier, name) {
            Err(_) if input.find(qualifier, name).iter().any(is_virtual) => {}
            found => found?.into_iter().for_each(|position| kept[position] = false),
        }
    }
    Ok(kept)
}

/// For each column, whether its name passes a filter. SIMILAR TO searches the name for a regular
/// expression, as `COLUMNS` does, while NOT SIMILAR TO drops only names that match as a whole.
fn match_names(columns: &[&ScopeColumn], filter: NameFilter, pattern: &str) -> Result<Vec<bool>> {
    let search = |regex: &str, is_wanted: bool| -> Result<Vec<bool>> {
        let regex = regexp_cache::compile("SIMILAR TO", regex)?;
        Ok(columns.iter().map(|column| regex.is_match(&column.name) == is_wanted).collect())
    };
    let names = StringArray::from_iter_values(columns.iter().map(|column| &column.name));
    let escaped = StringArray::new_scalar(pattern.replace('\\', "\\\\"));
    let kept = match filter {
        NameFilter::NotLike => nlike(&names, &escaped),
        NameFilter::NotIlike => nilike(&names, &escaped),
        NameFilter::SimilarTo => return search(&re2::translate(pattern), true),
        NameFilter::NotSimilarTo => {
            return search(&format!("^(?:{})$", re2::translate(pattern)), false);
        }
    };
    Ok(kept.map_err(DataFusionError::from)?.values().iter().collect())
}

/// The positions of the columns that a name in the options of a wildcard refers to.
pub(super) fn find_listed(
    columns: &[&ScopeColumn],
    qualifier: &[Ident],
    name: &Ident,
) -> Result<Vec<usize>> {
    let is_named = |column: &ScopeColumn| {
        is_same_name(&column.name, &name.value) && (qualifier.is_empty() || column.is_in(qualifier))
    };
    let mut found: Vec<usize> =
        (0..columns.len()).filter(|position| is_named(columns[*position])).collect();
    if found.iter().all(|position| columns[*position].table == columns[found[0]].table) {
        prefer(&mut found, |position| columns[*position].name == normalize(name));
    }
    if found.is_empty() {
        let known = columns.iter().map(|column| Column::new_unqualified(&column.name)).collect();
        let error = match qualifier.last() {
            Some(table) => Error::undefined_column(&format!("{}.{}", table.value, name.value)),
            None => column_not_found(Column::new_unqualified(&name.value), known),
        };
        return Err(error_at(error, name));
    }
    Ok(found)
}

pub(super) fn no_column_matches(what: &str, columns: &[&ScopeColumn]) -> Error {
    let names: Vec<&str> = columns.iter().map(|column| column.name.as_str()).collect();
    Error::sql(format!("no column matches {what}"))
        .with_code(ErrorCode::UndefinedColumn)
        .hint(format!("available columns: {}", names.join(", ")))
}

pub(super) fn table_not_in_from(name: &str) -> Error {
    Error::sql(format!("table `{name}` is not in the FROM clause"))
        .with_code(ErrorCode::UndefinedTable)
}

/// The item that a key of GROUP BY or ORDER BY refers to by its position, or by repeating it.
pub(super) fn find_item<'i, 'q>(
    key: &ast::Expr,
    items: &'i [Item<'q>],
) -> Result<Option<&'i Item<'q>>> {
    let ast::Expr::Value(ast::ValueWithSpan { value: ast::Value::Number(number, _), .. }) = key
    else {
        return Ok(items.iter().find(|item| item.syntax == Some(key)));
    };
    let Ok(position) = number.parse::<usize>() else { return Ok(None) };
    let item = position.checked_sub(1).and_then(|position| items.get(position)).ok_or_else(|| {
        Error::sql(format!("position `{position}` is not in the select list"))
            .with_code(ErrorCode::UndefinedColumn)
            .hint("a number in ORDER BY or GROUP BY refers to a column of the select list, starting at 1")
    })?;
    Ok(Some(item))
}

/// The name of an expression that `desugar/item_names.rs` has not named, such as `t.a` for
/// `a::TEXT`.
fn default_name(syntax: &ast::Expr, expr: &Expr, input: &Input) -> Result<String> {
    if let Some(column) = expr.try_as_col() {
        return Ok(input.as_written(column).name);
    }
    if contains(expr, is_subquery) {
        return Ok(syntax.to_string());
    }
    let mut named = expr.clone();
    replace_parts(&mut named, &|part| match part {
        Expr::Column(column) => Some(Expr::Column(input.as_written(column))),
        other => is_count_of_rows(other).then(|| helper_column("count(*)")),
    })?;
    Ok(named.schema_name().to_string())
}

/// The final column names of items with these values. A repeated name gets a number.
pub(super) fn result_names(items: &[Item<'_>], values: &[Expr]) -> Vec<String> {
    let mut counts: HashMap<String, usize> = HashMap::new();
    let mut are_columns: HashMap<&str, bool> = HashMap::new();
    for (item, value) in items.iter().zip(values) {
        let column = value
            .try_as_col()
            .filter(|column| column.name == item.name && column.relation.is_some());
        *counts.entry(column.map_or_else(|| item.name.clone(), Column::flat_name)).or_default() +=
            1;
        if !item.is_alias() {
            *are_columns.entry(&item.name).or_insert(true) &= column.is_some();
        }
    }
    let (mut taken, mut exclusive, mut selected) = (HashSet::new(), HashSet::new(), HashSet::new());
    let mut names = Vec::new();
    for (item, value) in items.iter().zip(values) {
        let may_share = item.naming == Naming::QualifiedColumn
            && are_columns[item.name.as_str()]
            && !exclusive.contains(&item.name);
        if may_share && selected.insert(value) {
            taken.insert(item.name.clone());
            names.push(item.name.clone());
            continue;
        }
        let name = match item.syntax {
            // Default names omit casts, so the SQL text is more informative.
            Some(syntax)
                if item.naming == Naming::Expression && counts.get(&item.name) > Some(&1) =>
            {
                unique_name(&syntax.to_string(), &mut taken)
            }
            _ => unique_name(&item.name, &mut taken),
        };
        exclusive.insert(name.clone());
        names.push(name);
    }
    names
}

fn has_grouping_sets(select: &ast::Select) -> bool {
    use ast::Expr::{Cube, GroupingSets, Rollup};
    let ast::GroupByExpr::Expressions(keys, _) = &select.group_by else { return false };
    keys.iter().any(|key| matches!(key, Cube(_) | GroupingSets(_) | Rollup(_)))
}

/// Cuts a long chain of aliases by computing some items in a separate projection. Each item
/// contains all those that it refers to, and planning takes quadratic time for a deep expression.
pub(super) fn compute_long_aliases(
    mut plan: LogicalPlan,
    values: &mut [Expr],
    items: &[Item<'_>],
) -> Result<LogicalPlan> {
    const CHAIN_LEN_MAX: usize = 16;
    const COPIED_NODES_MAX: usize = 64;
    for (idx, item) in items.iter().enumerate() {
        let value = &values[idx];
        let (count, expanded_count) = (node_count(value), expanded_node_count(value));
        let is_long = item.alias_count >= CHAIN_LEN_MAX && count >= 2 * CHAIN_LEN_MAX
            || item.alias_count > 1 && expanded_count > count + COPIED_NODES_MAX;
        if !is_long
            || value.is_volatile()
            || contains(value, is_subquery)
            || may_need_guard(value, plan.schema())
        {
            continue;
        }
        let (value, name) = (value.clone(), HelperNames::new(&plan, "alias").take());
        for later in &mut values[idx..] {
            replace_parts(later, &|part| (*part == value).then(|| helper_column(&name)))?;
        }
        plan = add_columns(plan, vec![value.alias(name)])?;
    }
    Ok(plan)
}
