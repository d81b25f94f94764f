//! Desugaring: rewrites syntax that DataFusion's planner does not support into syntax that it does.
//!
//! One visitor walks the statement after macros are expanded and locations are bound to tables. It
//! builds nodes with [`build`], so a rewrite cannot fail to parse and source spans survive. It may
//! plan subqueries to find their columns and run them to find values; see [`Lookups`].
//!
//! ```text
//! FROM t                          SELECT * FROM t
//! SELECT * RENAME, * LIKE,
//!        COLUMNS('re')            the columns by name
//! alias in WHERE or another item  its expression, unless a column has that name
//! SEMI JOIN, ANTI JOIN            LEFT SEMI JOIN, LEFT ANTI JOIN
//! FULL JOIN u USING (id)          FULL JOIN u ON t.id = u.id, coalesce(t.id, u.id) for id
//! EXCEPT ALL, INTERSECT ALL       EXCEPT, INTERSECT of numbered rows
//! TABLESAMPLE, PIVOT, UNPIVOT     subqueries
//! FETCH FIRST n, LIMIT n BY x     LIMIT n, QUALIFY row_number() OVER (PARTITION BY x) <= n
//! a ^ b, TRY(CAST(..))            power(a, b), TRY_CAST(..)
//! = ANY (..), <> ALL (..)         IN (..), NOT IN (..)
//! > ALL (..), <> ANY (..)         comparisons with the greatest or least
//! a COLLATE NOCASE = b, a GLOB p  lower(a) = lower(b), regexp_like(a, ..)
//! f(*COLUMNS(*)), GROUP BY (a, b) f(a, b), GROUP BY a, b
//! (SELECT a, b) AS t(x)           (SELECT a, b) AS t(x, b)
//! sum(x), sum(x::INT)             the same, with distinct names
//! j -> 'a', j ->> '$.a.b'         json_get_json(j, 'a'), json_as_text(j, 'a', 'b')
//! x.f(y), INTERVAL 4 DAY          f(x, y), INTERVAL '4' DAY
//! OVER (w ORDER BY x)             OVER (PARTITION BY .. ORDER BY x)
//! SIMILAR TO, AT TIME ZONE        regexp_like, at_time_zone
//! ARRAY(SELECT x), LIMIT (SELECT) (SELECT array_agg(x)), LIMIT n
//! (a, b) IN ((1, 2))              a = 1 AND b = 2
//! t, unnest(t.list) AS u(x)       (SELECT *, unnest(list) AS x FROM t) AS t
//! GROUP BY (SELECT .. WHERE u.a = t.a) its value as a column of t
//! FROM (SELECT .. ORDER BY k)     the order of the outer query
//! WITH t AS (WITH t AS ..)        CTEs with distinct names
//! SELECT s.* of a struct          its fields
//! unnest(x, recursive := true)    nested unnests and their fields
//! (SELECT sum(t.x) FROM u)        a reference to an aggregate of the query that reads t
//! ```

mod aliases;
mod asof;
mod cast_names;
mod collation;
mod column_aliases;
mod cte_shadowing;
mod distinct_on;
mod expr;
mod float_literals;
pub(super) mod grouping_sets;
mod hoist_subqueries;
mod join_using;
mod joins;
pub(super) mod json_operators;
mod lateral;
mod limit;
mod literals;
mod named_windows;
mod order_by;
mod outer_aggregates;
mod pivot;
mod recursive_unnest;
mod retry_rewrites;
mod row_values;
mod sampling;
mod scope;
mod set_operations;
mod subqueries;
mod subquery_order;
mod syntax;
pub(super) mod to_char;
mod unpack;
mod volatile;
mod wildcard;

use std::cell::Cell;
use std::collections::HashSet;
use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{
    CreateView, Expr, Ident, JoinConstraint, JoinOperator, ObjectName, Query, Select, SelectFlavor,
    SetExpr, Statement, TableFactor, Value, Visit, VisitorMut,
};

use super::ast::build;
use super::ast::call_sites::assign_call_sites;
use super::ast::visit::{has_own, visit_relations, walk_mut};
use super::binder::identifiers::mentioned_in;
use super::binder::result_names;
use super::parser::token_rewrite::BY_NAME;
use crate::common::error::{Error, ErrorCode, ErrorKind, Result};
use scope::QueryScope;
use syntax::{each_side, is_subquery};

pub(crate) use super::ast::visit::{flow, has, result};
pub(crate) use aliases::{name_described, name_items, name_outer, name_parts};
pub(crate) use float_literals::double;
pub(crate) use joins::{exclude, name_of as name_of_table};
pub(crate) use literals::literal;
pub(crate) use recursive_unnest::is_recursive_unnest;
pub(crate) use retry_rewrites::{cast_conditions_to_boolean, negate_by_multiplication};
pub(crate) use syntax::factors;
pub(crate) use wildcard::has_columns as names_columns;

/// Some rewrites repeat an operand, so nested ones grow exponentially. A rewritten expression may
/// have this many nodes, plus [`EXPR_GROWTH_MAX`] for each node of the original statement.
const EXPR_SIZE_BASE: usize = 100_000;
const EXPR_GROWTH_MAX: usize = 32;

/// What has to be asked of tables that are open.
#[derive(Clone, Copy)]
pub(crate) struct Lookups<'a> {
    /// Gives the names of the columns of a query's result.
    pub columns: &'a dyn Fn(Query) -> Result<Vec<String>>,
    /// Gives their types.
    pub types: &'a dyn Fn(Query) -> Result<Vec<datafusion::arrow::datatypes::DataType>>,
    /// Says whether a function of a lower-case name is an aggregate.
    pub is_aggregate: FunctionTest<'a>,
    /// Says whether one is about a single row.
    pub is_scalar: FunctionTest<'a>,
    /// Says whether one may return another value each time it is called.
    pub is_volatile: FunctionTest<'a>,
    /// Runs a query and gives the first column of its result as literals.
    pub values: &'a dyn Fn(Query) -> Result<Vec<Expr>>,
}

impl Lookups<'_> {
    /// Whether a node calls a volatile function, so that a rewrite must not repeat it.
    fn has_volatile_call(&self, node: &impl Visit) -> bool {
        has(node, |expr| self.is_volatile_call(expr))
    }

    fn is_volatile_call(&self, expr: &Expr) -> bool {
        matches!(expr, Expr::Function(function)
            if (self.is_volatile)(&function.name.to_string().to_lowercase()))
    }
}

/// Says whether a function of a lower-case name is of a kind: an aggregate, for one.
pub(crate) type FunctionTest<'a> = &'a dyn Fn(&str) -> bool;

/// Rewrites a statement whose locations have become tables; says whether its answer depends on the
/// order in which rows stand in files.
///
/// # Errors
/// When a clause cannot be rewritten, or names a column that is not there.
pub(crate) fn rewrite(statement: &mut Statement, lookups: Lookups<'_>) -> Result<bool> {
    let result_aliases = result_names::take_aliases(statement);
    assign_call_sites(statement);
    joins::name_series(statement);
    collation::rewrite_collations(statement)?;
    let mut rewriter = Rewriter::new(lookups, statement);
    result(walk_mut(statement, &mut rewriter))?;
    let counts_rows = rewriter.counts_rows.get();
    // All tables that are made are gone with the session.
    if let Statement::CreateTable(table) = statement {
        table.temporary = false;
        // Its columns have names as they were written.
        name_items(statement);
    }
    volatile::annotate_volatile_calls(statement, lookups);
    result_names::apply_aliases(statement, &result_aliases, lookups.columns);
    // INSERT INTO t BY NAME: into the columns that the query names.
    if let Statement::Insert(insert) = statement
        && matches!(&insert.columns[..], [only] if only.to_string() == BY_NAME)
        && let Some(source) = &insert.source
    {
        let columns = (lookups.columns)(source.as_ref().clone())?;
        let quoted = |name: String| ObjectName::from(vec![build::name(name)]);
        insert.columns = columns.into_iter().map(quoted).collect();
    }
    Ok(counts_rows)
}

struct Rewriter<'a> {
    lookups: Lookups<'a>,
    /// The queries around what is visited, from the outside in.
    around: Vec<QueryScope>,
    /// Whether rows of a table are numbered as they come.
    counts_rows: Cell<bool>,
    /// Whether the query that is visited next is only searched, in whatever order.
    is_searched: bool,
    /// How many tables got a name.
    unnamed_count: usize,
    /// The most nodes that a rewritten expression may have.
    size_max: usize,
    /// The lower-case names in the expressions of the statement.
    mentioned: HashSet<String>,
    /// Whether the statement is an INSERT, which casts each of its VALUES separately.
    is_insert: bool,
    outer_aggregates: outer_aggregates::OuterAggregates,
}

impl VisitorMut for Rewriter<'_> {
    type Break = Error;

    fn pre_visit_query(&mut self, query: &mut Query) -> ControlFlow<Error> {
        syntax::remove_parentheses(query);
        for table in query.with.iter_mut().flat_map(|with| &mut with.cte_tables) {
            aliases::name_as_written(&mut table.query);
        }
        if self.around.is_empty() {
            aliases::name_beside_wildcards(query);
        }
        distinct_on::rewrite_in_place(query);
        let withs = self.around.iter().filter_map(|around| around.with.as_ref());
        let known: Vec<String> = withs
            .flat_map(|with| &with.cte_tables)
            .map(|table| table.alias.name.value.to_lowercase())
            .collect();
        let is_around = |name: &str| known.iter().any(|known| known == name);
        cte_shadowing::rename_shadowing_ctes(query, is_around, &mut self.unnamed_count);
        let with = query.with.clone();
        let is_searched = std::mem::take(&mut self.is_searched);
        let from = match query.body.as_ref() {
            SetExpr::Select(select) => select.from.clone(),
            _ => Vec::new(),
        };
        let (merged, made) = (Vec::new(), Vec::new());
        self.around.push(QueryScope { is_searched, with, done_count: 0, from, merged, made });
        ControlFlow::Continue(())
    }

    fn post_visit_query(&mut self, query: &mut Query) -> ControlFlow<Error> {
        // The column lists of its WITH were completed in the scope's copy.
        let completed = self.around.last().and_then(|around| around.with.as_ref());
        if let (Some(with), Some(completed)) = (&mut query.with, completed) {
            for (table, completed) in with.cte_tables.iter_mut().zip(&completed.cte_tables) {
                table.alias.columns.clone_from(&completed.alias.columns);
            }
        }
        flow(self.expand_order_by_all(query))?;
        flow(self.rewrite_distinct_on(query))?;
        flow(self.evaluate_limit_subqueries(query))?;
        flow(self.rewrite_bag_operations(&mut query.body))?;
        flow(self.propagate_subquery_orders(query))?;
        flow(self.resolve_order_by(query))?;
        self.around.pop();
        if !self.around.is_empty() {
            order_by::qualify_output_keys(query);
        }
        // Behind a set operation, ORDER BY names columns of its result.
        let is_select = matches!(query.body.as_ref(), SetExpr::Select(_));
        let mut order_by = query.order_by.as_mut().filter(|_| is_select);
        each_side(&mut query.body, true, &mut |side, names| match side {
            SetExpr::Select(select) => {
                if !names {
                    aliases::name_union_items(select);
                }
                cast_names::disambiguate_casts(select, order_by.take());
            }
            SetExpr::Values(values) if !(self.is_insert && self.around.is_empty()) => {
                self.coerce_values(values);
            }
            _ => {}
        });
        each_side(&mut query.body, true, &mut |side, _| subqueries::rewrite_values(side));
        flow(self.rewrite_limit_percent(query))?;
        flow(limit::rewrite_limits(query))?;
        flow(check_volatile_ctes(query, self.lookups))?;
        // The tables of a WITH are visited first and in order: this may be the next one of them.
        let next = self
            .around
            .last()
            .and_then(|around| around.with.as_ref()?.cte_tables.get(around.done_count));
        let Some(mut alias) = next.map(|table| table.alias.clone()) else {
            return ControlFlow::Continue(());
        };
        self.complete_query_alias(&mut alias, query);
        if let Some(QueryScope { with: Some(with), done_count, .. }) = self.around.last_mut()
            && let Some(table) = with.cte_tables.get_mut(*done_count)
        {
            (*table.query, table.alias) = (query.clone(), alias);
            *done_count += 1;
        }
        ControlFlow::Continue(())
    }

    fn pre_visit_select(&mut self, select: &mut Select) -> ControlFlow<Error> {
        // Printed as a subquery, FROM-first syntax would not parse again.
        if select.flavor == SelectFlavor::FromFirst {
            select.flavor = SelectFlavor::Standard;
        }
        flow(named_windows::inline_named_windows(select))?;
        grouping_sets::flatten_keys(select);
        select
            .selection
            .iter_mut()
            .for_each(|condition| row_values::rewrite_in_as_exists(condition, self.lookups));
        ControlFlow::Continue(())
    }

    fn post_visit_select(&mut self, select: &mut Select) -> ControlFlow<Error> {
        self.extract_outer_aggregates(select);
        let (merged, made) = flow(self.rewrite_select(select))?;
        if let Some(around) = self.around.last_mut() {
            (around.merged, around.made) = (merged, made);
        }
        ControlFlow::Continue(())
    }

    fn pre_visit_table_factor(&mut self, table: &mut TableFactor) -> ControlFlow<Error> {
        joins::name_unnested(table);
        if matches!(table, TableFactor::Derived { lateral: true, .. }) {
            self.outer_aggregates.enter();
        }
        if let TableFactor::Derived { subquery, alias, .. } = table {
            aliases::name_as_written(subquery);
            // Without one it would pass for the tables within it, and catch columns of theirs.
            alias.get_or_insert_with(|| {
                self.unnamed_count += 1;
                let name = Ident::new(format!("unnamed_subquery{}", self.unnamed_count));
                build::alias(name)
            });
        }
        ControlFlow::Continue(())
    }

    fn post_visit_table_factor(&mut self, table: &mut TableFactor) -> ControlFlow<Error> {
        if matches!(table, TableFactor::Derived { lateral: true, .. }) {
            flow(self.outer_aggregates.leave_lateral())?;
        }
        self.complete_table_alias(table);
        let rewritten = match table {
            TableFactor::Table { sample: Some(_), .. }
            | TableFactor::Derived { sample: Some(_), .. } => self.rewrite_sample(table),
            TableFactor::Pivot { .. } => self.rewrite_pivot(table),
            TableFactor::Unpivot { .. } => self.rewrite_unpivot(table),
            TableFactor::UNNEST { with_ordinality: true, .. }
            | TableFactor::Table { with_ordinality: true, .. } => {
                Ok(joins::rewrite_with_ordinality(table))
            }
            _ => return ControlFlow::Continue(()),
        };
        *table = flow(rewritten)?;
        self.complete_table_alias(table);
        ControlFlow::Continue(())
    }

    fn pre_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<Error> {
        if let Some(new) = subqueries::rewrite_array_subquery(expr, self.lookups.is_aggregate) {
            *expr = new;
        }
        if let Some(new) = subqueries::quantified_value_as_comparison(expr, self.lookups) {
            *expr = new;
        }
        if is_subquery(expr) {
            self.outer_aggregates.enter();
        }
        expr::negate_base(expr);
        expr::hoist_null_treatment(expr);
        self.is_searched |= match expr {
            Expr::Exists { .. } => true,
            // What stands before IN is visited first.
            Expr::InSubquery { expr, .. } => {
                !has_own(expr.as_ref(), |expr| matches!(expr, Expr::Subquery(_)))
            }
            _ => false,
        };
        ControlFlow::Continue(())
    }

    fn post_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<Error> {
        if let Expr::Value(value) = &*expr
            && let Value::Number(text, _) = &value.value
            && text.contains(['e', 'E'])
        {
            // With an exponent it is an approximate number (SQL:2016, 5.3).
            if text.parse().is_ok_and(f64::is_infinite) {
                let error = Error::sql(format!(
                    "`{text}` is out of range for DOUBLE (the maximum is 1.8e308)"
                ))
                .with_code(ErrorCode::NumericOutOfRange);
                return ControlFlow::Break(error.hint("for infinity, use 'inf'::DOUBLE"));
            }
            *expr = double(text);
        }
        flow(expr::check_clauses(expr, self.lookups.is_scalar))?;
        flow(expr::rewrite_from_json(expr, self.lookups))?;
        flow(expr::rewrite_general_window(expr, self.lookups))?;
        if unpack::has_packed_operands(expr) {
            return ControlFlow::Continue(());
        }
        let was_subquery = is_subquery(expr);
        let getter = flow(json_operators::rewrite_extraction(expr))?;
        if let Some(new) = getter.or_else(|| expr::rewrite_expr(expr, self.lookups)) {
            *expr = new;
            flow(self.check_size(expr))?;
        }
        flow(subqueries::check_quantified_comparison(expr))?;
        if was_subquery {
            self.outer_aggregates.leave_subquery(expr);
        }
        ControlFlow::Continue(())
    }
}

impl<'a> Rewriter<'a> {
    fn new(lookups: Lookups<'a>, statement: &Statement) -> Self {
        Rewriter {
            lookups,
            around: Vec::new(),
            counts_rows: Cell::new(false),
            is_searched: false,
            unnamed_count: 0,
            size_max: EXPR_SIZE_BASE + EXPR_GROWTH_MAX * count_expressions(statement),
            mentioned: mentioned_in(statement),
            is_insert: matches!(statement, Statement::Insert(_)),
            outer_aggregates: Default::default(),
        }
    }

    /// Rejects a rewritten expression that has grown too large.
    fn check_size(&self, expr: &Expr) -> Result<()> {
        if count_expressions(expr) <= self.size_max {
            return Ok(());
        }
        Err(Error::new(ErrorKind::Limit, "expression is too large after rewriting")
            .hint("compute its inner parts in a subquery: WITH a AS (SELECT ...) SELECT ..."))
    }

    /// Rewrites a SELECT; returns its columns that stand for something else.
    fn rewrite_select(
        &self,
        select: &mut Select,
    ) -> Result<(Vec<join_using::Merged>, Vec<lateral::LateralColumn>)> {
        if select.projection.is_empty() && select.flavor == SelectFlavor::FromFirstNoSelect {
            select.projection.push(build::wildcard());
            select.flavor = SelectFlavor::Standard;
        }
        for join in select.from.iter_mut().flat_map(|table| &mut table.joins) {
            join.join_operator = match std::mem::replace(
                &mut join.join_operator,
                JoinOperator::CrossJoin(JoinConstraint::None),
            ) {
                JoinOperator::Semi(constraint) => JoinOperator::LeftSemi(constraint),
                JoinOperator::Anti(constraint) => JoinOperator::LeftAnti(constraint),
                other => other,
            };
        }
        wildcard::rewrite_unnested_series(select);
        wildcard::unqualify_excludes(select)?;
        self.resolve_row_references(select)?;
        self.rewrite_special_joins(select)?;
        let merged = self.rewrite_using_joins(select)?;
        let made = self.inline_laterals(select)?;
        self.hoist_subqueries(select)?;
        self.expand_recursive_unnests(select)?;
        self.expand_struct_fields(select)?;
        let mut known = self.expand_wildcards(select)?;
        aliases::name_struct_fields(select);
        self.expand_group_by_all(select);
        self.resolve_constant_keys(select);
        grouping_sets::expand_grouping_sets(select);
        self.rename_beside_wildcards(select, &mut known);
        self.inline_aliases(select, known)?;
        self.inline_aliases_in_having(select);
        aliases::deduplicate_names(&mut select.projection);
        self.resolve_distinct_positions(select)?;
        Ok((merged, made))
    }
}

/// Refuses tables of a WITH that are named twice and would give other rows each time.
fn check_volatile_ctes(query: &Query, lookups: Lookups<'_>) -> Result<()> {
    for table in query.with.iter().flat_map(|with| &with.cte_tables) {
        let own = table.alias.name.value.to_lowercase();
        let mut name_count = 0;
        let _ = visit_relations(query, |name| {
            name_count += usize::from(name.to_string().to_lowercase() == own);
            ControlFlow::<()>::Continue(())
        });
        if name_count > 1 && lookups.has_volatile_call(&table.query) {
            let error =
                format!("CTE `{own}` is volatile and would be evaluated again for each reference");
            return Err(Error::sql(error)
                .with_code(ErrorCode::FeatureNotSupported)
                .hint(format!("to evaluate it once: CREATE TABLE {own} AS ...")));
        }
    }
    Ok(())
}

/// The query of a view, with the names that it gives to columns.
pub(crate) fn view_query(view: &CreateView) -> Query {
    if view.columns.is_empty() {
        return (*view.query).clone();
    }
    let names = view.columns.iter().map(|column| column.name.clone());
    let alias = build::alias_with_columns(Ident::new("renamed"), names);
    build::select_from([build::wildcard()], build::derived((*view.query).clone(), Some(alias)))
}

fn count_expressions(node: &impl Visit) -> usize {
    let mut count = 0;
    has(node, |_| {
        count += 1;
        false
    });
    count
}
