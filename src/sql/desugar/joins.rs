//! ASOF and POSITIONAL joins as ordinary joins over window functions, with the helper columns
//! hidden from `*`. Also WITH ORDINALITY, and the column names of series and `unnest` in FROM.
//!
//! ```text
//! t POSITIONAL JOIN u
//!   (SELECT *, row_number() OVER () AS p FROM t) t FULL JOIN (SELECT *, ... AS q FROM u) u ON t.p = u.q
//! ```
//!
//! See [`super::asof`] for the conditions of an ASOF join.

use std::collections::HashSet;
use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{
    BinaryOperator, ExcludeSelectItem, Expr, Ident, JoinConstraint, JoinOperator, ObjectName,
    ObjectNamePart, Select, SelectItem, SelectItemQualifiedWildcardKind, Statement, TableAlias,
    TableAliasColumnDef, TableFactor, VisitorMut, WildcardAdditionalOptions,
};

use super::syntax::factors;
use super::{Rewriter, row_values};
use crate::common::error::{Error, ErrorCode, Result};
use crate::functions::json::entries;
use crate::sql::ast::build::{self, alias};
use crate::sql::ast::visit::walk_mut;
use crate::sql::binder::identifiers::mentioned_in;
use crate::sql::parser::token_rewrite::{ASOF_INNER, POSITIONAL};

pub(crate) use crate::common::units::HIDDEN;

impl Rewriter<'_> {
    /// Writes ASOF and POSITIONAL joins in joins that the planner knows.
    pub(crate) fn rewrite_special_joins(&self, select: &mut Select) -> Result<()> {
        let mut hidden = Vec::new();
        for table in &mut select.from {
            for idx in 0..table.joins.len() {
                let JoinOperator::AsOf { match_condition, constraint } =
                    table.joins[idx].join_operator.clone()
                else {
                    continue;
                };
                let marker = match &match_condition {
                    Expr::Value(value) => value.value.clone().into_string(),
                    _ => None,
                };
                let number = hidden.len();
                if marker.as_deref() == Some(POSITIONAL) {
                    if idx > 0 {
                        return Err(Error::sql("POSITIONAL JOIN requires exactly two tables")
                            .with_code(ErrorCode::FeatureNotSupported)
                            .hint("join the first two in a subquery"));
                    }
                    self.counts_rows.set(true);
                    let names = [format!("{HIDDEN}{number}"), format!("{HIDDEN}{}", number + 1)];
                    table.relation = self.numbered(&table.relation, &names[0])?;
                    let right = &mut table.joins[0];
                    right.relation = self.numbered(&right.relation, &names[1])?;
                    let same =
                        build::eq(build::identifier(&names[0]), build::identifier(&names[1]));
                    right.join_operator = JoinOperator::FullOuter(JoinConstraint::On(same));
                    hidden.extend(names);
                    continue;
                }
                let mut conditions = Vec::new();
                match constraint {
                    JoinConstraint::On(on) => split(&on, &mut conditions),
                    JoinConstraint::Using(names) => {
                        // The last one is the time; `*` shows those of the left table only.
                        let right = &mut table.joins[idx].relation;
                        let taken = renamed(right, &names, hidden.len());
                        for (at, (name, other)) in names.iter().zip(&taken).enumerate() {
                            let is_time = at + 1 == names.len();
                            let op =
                                if is_time { BinaryOperator::GtEq } else { BinaryOperator::Eq };
                            let name = build::column_reference(name);
                            conditions.push(build::binary(name, op, build::identifier(other)));
                        }
                        hidden.extend(taken);
                    }
                    JoinConstraint::None => {}
                    JoinConstraint::Natural => {
                        return Err(Error::sql(
                            "NATURAL ASOF JOIN does not specify the time column",
                        )
                        .hint("use ASOF JOIN u ON t.key = u.key AND t.time >= u.time"));
                    }
                }
                // As in the tools that have MATCH_CONDITION, rows without a partner stay.
                let is_inner = marker.as_deref() == Some(ASOF_INNER);
                if marker.is_none() {
                    split(&match_condition, &mut conditions);
                }
                let name = format!("{HIDDEN}end{number}");
                let mut both = table.clone();
                both.joins.truncate(idx + 1);
                both.joins[idx].join_operator = JoinOperator::CrossJoin(JoinConstraint::None);
                let join = &mut table.joins[idx];
                let rewritten = self.rewrite_as_of(&mut join.relation, both, &conditions, &name)?;
                let on = JoinConstraint::On(rewritten.on);
                join.join_operator =
                    if is_inner { JoinOperator::Inner(on) } else { JoinOperator::LeftOuter(on) };
                hidden.extend(rewritten.has_end.then_some(name));
            }
        }
        if !hidden.is_empty() {
            let tables: Vec<Ident> = factors(&select.from).filter_map(name_of).collect();
            hide(select, &hidden, &tables);
        }
        Ok(())
    }

    /// A table with the number of each row, in the order that it has.
    fn numbered(&self, table: &TableFactor, column: &str) -> Result<TableFactor> {
        let name = name_of(table);
        let bare = without_alias(table);
        let mut numbered = with_row_number(bare, column, name.map(alias));
        if let TableFactor::Derived { subquery, .. } = &mut numbered {
            self.propagate_subquery_orders(subquery)?;
        }
        Ok(numbered)
    }
}

/// The parts of a condition that are joined by AND.
pub(crate) fn split(condition: &Expr, parts: &mut Vec<Expr>) {
    match condition {
        Expr::BinaryOp { left, op: BinaryOperator::And, right } => {
            split(left, parts);
            split(right, parts);
        }
        Expr::Nested(inner) => split(inner, parts),
        other => parts.push(other.clone()),
    }
}

/// `(SELECT *, row_number() OVER () AS column FROM table) AS alias`
fn with_row_number(table: TableFactor, column: &str, alias: Option<TableAlias>) -> TableFactor {
    let number = build::item(build::row_number(Vec::new(), Vec::new()), Ident::new(column));
    build::derived(build::select_from([build::wildcard(), number], table), alias)
}

/// The name that a table goes by.
pub(crate) fn name_of(table: &TableFactor) -> Option<Ident> {
    match table {
        TableFactor::Table { alias: Some(alias), .. }
        | TableFactor::Derived { alias: Some(alias), .. } => Some(alias.name.clone()),
        TableFactor::Table { name, .. } => name.0.last()?.as_ident().cloned(),
        _ => None,
    }
}

fn without_alias(table: &TableFactor) -> TableFactor {
    let mut bare = table.clone();
    if let TableFactor::Table { alias, .. } = &mut bare {
        *alias = None;
    }
    bare
}

pub(crate) fn is_inner(operator: &JoinOperator) -> bool {
    matches!(operator, JoinOperator::Inner(_) | JoinOperator::Join(_) | JoinOperator::CrossJoin(_))
}

/// Whether the rows of the tables before a join are not filled up with NULLs.
pub(crate) fn keeps_left(operator: &JoinOperator) -> bool {
    is_inner(operator) || matches!(operator, JoinOperator::Left(_) | JoinOperator::LeftOuter(_))
}

/// Gives columns of a table hidden names; returns those.
fn renamed(table: &mut TableFactor, names: &[ObjectName], from: usize) -> Vec<String> {
    let own = name_of(table);
    let taken: Vec<String> =
        (0..names.len()).map(|number| format!("{HIDDEN}{}", from + number)).collect();
    let renamed = names
        .iter()
        .zip(&taken)
        .map(|(name, other)| build::item(build::column_reference(name), Ident::new(other)));
    let items = std::iter::once(build::wildcard_excluding(names.to_vec())).chain(renamed);
    *table = build::derived(build::select_from(items, without_alias(table)), own.map(alias));
    taken
}

/// Leaves hidden columns out of `*`, and of `t.*` for the tables that have them.
pub(crate) fn hide(select: &mut Select, hidden: &[String], tables: &[Ident]) {
    let hidden: Vec<ObjectName> =
        hidden.iter().map(|name| ObjectName::from(vec![Ident::new(name)])).collect();
    for item in &mut select.projection {
        match item {
            SelectItem::Wildcard(options) => exclude(options, &hidden),
            SelectItem::QualifiedWildcard(
                SelectItemQualifiedWildcardKind::ObjectName(name),
                options,
            ) if tables
                .iter()
                .any(|table| name.to_string().eq_ignore_ascii_case(&table.to_string())) =>
            {
                exclude(options, &hidden);
            }
            _ => {}
        }
    }
}

/// Leaves columns out of a wildcard, with those that it leaves out already.
pub(crate) fn exclude(options: &mut WildcardAdditionalOptions, hidden: &[ObjectName]) {
    let mut names = match options.opt_exclude.take() {
        Some(ExcludeSelectItem::Single(name)) => vec![name],
        Some(ExcludeSelectItem::Multiple(names)) => names,
        None => Vec::new(),
    };
    names.extend_from_slice(hidden);
    options.opt_exclude = Some(ExcludeSelectItem::Multiple(names));
}

/// `unnest(...) WITH ORDINALITY`: its rows with their numbers, from 1.
pub(crate) fn rewrite_with_ordinality(table: &TableFactor) -> TableFactor {
    let mut bare = table.clone();
    let alias = match &mut bare {
        TableFactor::UNNEST { alias, with_ordinality, .. }
        | TableFactor::Table { alias, with_ordinality, .. } => {
            *with_ordinality = false;
            alias.take()
        }
        _ => None,
    };
    name_unnested(&mut bare);
    with_row_number(bare, "ordinality", alias)
}

/// Names the columns of series as the statement does: by their functions, `range` or `generate_series`, or else by
/// their tables, as in `generate_series(1, 3) AS i`. To a statement that says `value` they stay that. Series that end at a
/// column are lists of each row.
pub(crate) fn name_series(statement: &mut Statement) {
    struct Series {
        used: HashSet<String>,
        is_named: bool,
    }
    impl VisitorMut for Series {
        type Break = ();

        fn pre_visit_table_factor(&mut self, table: &mut TableFactor) -> ControlFlow<()> {
            // The planner does not fold the case of a table function's name.
            if let TableFactor::Table { name, args: Some(_), .. }
            | TableFactor::Function { name, .. } = table
                && let [ObjectNamePart::Identifier(function)] = &mut name.0[..]
                && function.quote_style.is_none()
            {
                function.value.make_ascii_lowercase();
            }
            if let (true, Some((function, _))) = (self.is_named, row_values::series_of(table))
                && let TableFactor::Table { alias: named, .. } = table
            {
                let named = named.get_or_insert_with(|| alias(Ident::new(&function)));
                let is_used = self.used.contains(&function);
                let name = if is_used { Ident::new(function) } else { named.name.clone() };
                named.columns = vec![TableAliasColumnDef { name, data_type: None }];
            }
            if let Some((function, list)) = row_values::list_of(table)
                && let TableFactor::Table { alias: named, with_ordinality, .. }
                | TableFactor::Function { alias: named, with_ordinality, .. } = table
            {
                *table = TableFactor::UNNEST {
                    alias: Some(named.take().unwrap_or_else(|| alias(Ident::new(function)))),
                    array_exprs: vec![list],
                    with_offset: false,
                    with_offset_alias: None,
                    with_ordinality: *with_ordinality,
                };
            }
            ControlFlow::Continue(())
        }
    }
    let used = mentioned_in(statement);
    // With `json_each` in the statement, `value` means its column.
    let is_named = !used.contains(row_values::OF_SERIES) || used.contains(entries::ENTRY);
    let _ = walk_mut(statement, &mut Series { used, is_named });
}

/// The column of `unnest(list)` has the name of the table, or else that of the function.
pub(crate) fn name_unnested(table: &mut TableFactor) {
    if let TableFactor::UNNEST { alias: named, array_exprs, with_offset, with_ordinality, .. } =
        table
        && array_exprs.len() == 1
        && !*with_offset
        && !*with_ordinality
    {
        let named = named.get_or_insert_with(|| alias(Ident::new("unnest")));
        if named.columns.is_empty() {
            named.columns = vec![TableAliasColumnDef::from_name(named.name.value.clone())];
        }
    }
}
