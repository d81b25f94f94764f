//! Sugar: clauses that DataFusion's planner does not know, written in those that it does.
//!
//! ```text
//! FROM t                          SELECT * FROM t
//! SELECT * RENAME, * LIKE,
//!        COLUMNS('re')            the columns by name
//! alias in WHERE or another item  what it stands for, unless a column has that name
//! SEMI JOIN, ANTI JOIN            LEFT SEMI JOIN, LEFT ANTI JOIN
//! FULL JOIN u USING (id)          FULL JOIN u ON t.id = u.id, coalesce(t.id, u.id) for id
//! EXCEPT ALL, INTERSECT ALL       EXCEPT, INTERSECT of numbered rows
//! TABLESAMPLE, PIVOT, UNPIVOT      subqueries
//! FETCH FIRST n, LIMIT n BY x     LIMIT n, QUALIFY row_number() OVER (PARTITION BY x) <= n
//! a ^ b, TRY(CAST(..))            power(a, b), TRY_CAST(..)
//! = ANY (..), <> ALL (..)         IN (..), NOT IN (..)
//! > ALL (..), < ANY (..)           comparisons with the greatest or least
//! sum(x), sum(x::INT)              the same with names of their own
//! j -> 'a', j ->> '$.a.b'         json_get_json(j, 'a'), json_as_text(j, 'a', 'b')
//! x.f(y), INTERVAL 4 DAY          f(x, y), INTERVAL '4' DAY
//! OVER (w ORDER BY x)             OVER (PARTITION BY .. ORDER BY x)
//! SIMILAR TO, AT TIME ZONE        regexp_like, at_time_zone
//! ARRAY(SELECT x), LIMIT (SELECT) (SELECT array_agg(x)), LIMIT n
//! (a, b) IN ((1, 2))              a = 1 AND b = 2
//! t, unnest(t.list) AS u(x)       (SELECT *, unnest(list) AS x FROM t) AS t
//! GROUP BY (SELECT .. WHERE u.a = t.a) its value as a column of t
//! FROM (SELECT .. ORDER BY k)     the order of what reads it
//! WITH t AS (WITH t AS ..)        tables of two names
//! SELECT s.* of a struct          its fields
//! ```

mod aliases;
mod cast_names;
mod cte_shadowing;
mod expr;
mod float_literals;
pub(super) mod grouping_sets;
mod hoist_subqueries;
mod join_using;
mod joins;
pub(super) mod json_operators;
mod lateral;
mod limit;
mod named_windows;
mod order_by;
mod pivot;
mod row_values;
mod set_operations;
mod subqueries;
mod subquery_order;
pub(super) mod to_char;
mod wildcard;

use std::cell::Cell;
use std::ops::ControlFlow;

use datafusion::arrow::datatypes::{DataType, TimeUnit};
use datafusion::common::ScalarValue;
use datafusion::sql::sqlparser::ast::{
    BinaryOperator, CreateView, Cte, Expr, FunctionArg, FunctionArgExpr, FunctionArguments,
    GroupByExpr, Ident, JoinConstraint, JoinOperator, ObjectName, Query, Select, SelectFlavor,
    SelectItem, SetExpr, SetQuantifier, Statement, TableAlias, TableFactor, TableSampleKind,
    TableSampleMethod, TableSampleModifier, TableSampleUnit, TableWithJoins, UnaryOperator, Value,
    VisitorMut, WildcardAdditionalOptions, With,
};
use datafusion::sql::sqlparser::parser::{Parser, ParserError};

use super::ast::build;
use super::ast::visit::has_own;
pub(crate) use super::ast::visit::{flow, has, result};
use super::binder::identifiers::constraint_of;
use super::parser::token_rewrite::BY_NAME;
use crate::common::error::{Error, Result};
use crate::common::sql_type::sql_type_name;
use crate::common::units::quote_literal;
use crate::functions::registry::{Property, has_property};
use crate::sql::ast::visit::{visit_expressions_mut, visit_relations, walk_mut};
pub(crate) use aliases::{name_described, name_items, name_outer, name_parts};
pub(crate) use float_literals::double;
pub(crate) use joins::exclude;
pub(crate) use wildcard::has_columns as names_columns;

/// What has to be asked of tables that are open.
#[derive(Clone, Copy)]
pub(crate) struct Lookups<'a> {
    /// Gives the names of the columns of a query's result.
    pub columns: &'a dyn Fn(Query) -> Result<Vec<String>>,
    /// Says whether a function of a lower-case name is an aggregate.
    pub is_aggregate: FunctionTest<'a>,
    /// Says whether one is about a single row.
    pub is_scalar: FunctionTest<'a>,
    /// Says whether one may return another value each time it is called.
    pub is_volatile: FunctionTest<'a>,
    /// Runs a query and gives the first column of its result as literals.
    pub values: &'a dyn Fn(Query) -> Result<Vec<Expr>>,
}

/// Rewrites a statement whose locations have become tables; says whether its answer depends on the
/// order in which rows stand in files.
///
/// # Errors
/// When a clause cannot be rewritten, or names a column that is not there.
pub(crate) fn rewrite(statement: &mut Statement, lookups: Lookups<'_>) -> Result<bool> {
    joins::name_series(statement);
    let mut rewriter = Rewriter::new(lookups);
    result(walk_mut(statement, &mut rewriter))?;
    let counts_rows = rewriter.counts_rows.get();
    // All tables that are made are gone with the session.
    if let Statement::CreateTable(table) = statement {
        table.temporary = false;
        // Its columns have names as they were written.
        name_items(statement);
    }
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
}

/// A query around what is visited.
struct QueryScope {
    /// Whether it is only searched, in whatever order.
    is_searched: bool,
    /// Its WITH; the first `done_count` tables of it are rewritten.
    with: Option<With>,
    done_count: usize,
    /// Its tables, as they were written.
    from: Vec<TableWithJoins>,
    /// Columns of its SELECT that stand for those of several tables.
    merged: Vec<join_using::Merged>,
    /// Columns that are computed from those of its tables.
    made: Vec<lateral::LateralColumn>,
}

impl QueryScope {
    /// What can be named in its parts now; a recursive table also within itself.
    fn visible(&self) -> Option<With> {
        let mut with = self.with.clone()?;
        let names_itself = |table: &Cte| {
            let own = table.alias.name.value.to_lowercase();
            let found = visit_relations(&table.query, |name| {
                if name.to_string().to_lowercase() == own {
                    ControlFlow::Break(())
                } else {
                    ControlFlow::Continue(())
                }
            });
            found.is_break()
        };
        let is_recursive =
            with.recursive && with.cte_tables.get(self.done_count).is_some_and(names_itself);
        with.cte_tables.truncate(self.done_count + usize::from(is_recursive));
        (!with.cte_tables.is_empty()).then_some(with)
    }
}

impl VisitorMut for Rewriter<'_> {
    type Break = Error;

    fn pre_visit_query(&mut self, query: &mut Query) -> ControlFlow<Error> {
        for table in query.with.iter_mut().flat_map(|with| &mut with.cte_tables) {
            aliases::as_written(&mut table.query);
        }
        if self.around.is_empty() {
            aliases::beside_wildcards(query);
        }
        flow(limit::distinct_on(query))?;
        let withs = self.around.iter().filter_map(|around| around.with.as_ref());
        let known: Vec<String> = withs
            .flat_map(|with| &with.cte_tables)
            .map(|table| table.alias.name.value.to_lowercase())
            .collect();
        let is_around = |name: &str| known.iter().any(|known| known == name);
        cte_shadowing::renamed(query, is_around, &mut self.unnamed_count);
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
        flow(self.order_by_all(query))?;
        flow(self.looked_up(query))?;
        flow(self.counted_sets(&mut query.body))?;
        flow(self.inner_orders(query))?;
        flow(self.orders(query))?;
        self.around.pop();
        // Behind a set operation, ORDER BY names columns of its result.
        let is_select = matches!(query.body.as_ref(), SetExpr::Select(_));
        let mut order_by = query.order_by.as_mut().filter(|_| is_select);
        each_side(&mut query.body, true, &mut |side, names| match side {
            SetExpr::Select(select) => {
                if !names {
                    aliases::named_apart(select);
                }
                cast_names::told_apart(select, order_by.take());
            }
            SetExpr::Values(values) => {
                float_literals::doubles_of_values(values);
                self.doubles_beside_calls(values);
            }
            _ => {}
        });
        flow(self.percent(query))?;
        flow(limit::limits(query))?;
        flow(computed_once(query))?;
        // The tables of a WITH are visited first and in order: this may be the next one of them.
        if let Some(QueryScope { with: Some(with), done_count, .. }) = self.around.last_mut()
            && let Some(table) = with.cte_tables.get_mut(*done_count)
        {
            *table.query = query.clone();
            *done_count += 1;
        }
        ControlFlow::Continue(())
    }

    fn pre_visit_select(&mut self, select: &mut Select) -> ControlFlow<Error> {
        // Parts of it are written as text, where FROM comes first in no brackets.
        if select.flavor == SelectFlavor::FromFirst {
            select.flavor = SelectFlavor::Standard;
        }
        select.selection.iter_mut().for_each(row_values::searched);
        ControlFlow::Continue(())
    }

    fn post_visit_select(&mut self, select: &mut Select) -> ControlFlow<Error> {
        let (merged, made) = flow(self.select(select))?;
        if let Some(around) = self.around.last_mut() {
            (around.merged, around.made) = (merged, made);
        }
        ControlFlow::Continue(())
    }

    fn pre_visit_table_factor(&mut self, table: &mut TableFactor) -> ControlFlow<Error> {
        joins::name_unnested(table);
        if let TableFactor::Derived { subquery, alias, .. } = table {
            aliases::as_written(subquery);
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
        let written = match table {
            TableFactor::Table { sample: Some(_), .. }
            | TableFactor::Derived { sample: Some(_), .. } => self.sampled(table),
            TableFactor::Pivot { .. } => self.pivoted(table),
            TableFactor::Unpivot { .. } => self.unpivoted(table),
            TableFactor::UNNEST { with_ordinality: true, .. }
            | TableFactor::Table { with_ordinality: true, .. } => Ok(joins::with_ordinality(table)),
            _ => return ControlFlow::Continue(()),
        };
        *table = flow(written.and_then(|(sql, alias)| derived(&sql, alias)))?;
        ControlFlow::Continue(())
    }

    fn pre_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<Error> {
        if let Some(new) = expr::array_of_rows(expr, self.lookups.is_aggregate) {
            *expr = new;
        }
        expr::negate_base(expr);
        expr::own_null_treatment(expr);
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
                let error = Error::sql(format!("`{text}` is beyond the largest DOUBLE, 1.8e308"));
                return ControlFlow::Break(error.hint("'inf'::DOUBLE is infinity"));
            }
            *expr = double(text);
        }
        flow(expr::check_clauses(expr, self.lookups.is_scalar))?;
        match flow(json_operators::getter(expr))? {
            Some(getter) => *expr = getter,
            None => expr::expression(expr, self.lookups.is_aggregate),
        }
        ControlFlow::Continue(())
    }
}

/// Calls `act` with each side of set operations, and whether the names of the result are its own.
fn each_side(body: &mut SetExpr, names: bool, act: &mut impl FnMut(&mut SetExpr, bool)) {
    match body {
        SetExpr::SetOperation { left, right, set_quantifier, .. } => {
            let is_by_name = matches!(
                set_quantifier,
                SetQuantifier::ByName | SetQuantifier::AllByName | SetQuantifier::DistinctByName
            );
            each_side(left, names, act);
            each_side(right, names && is_by_name, act);
        }
        side => act(side, names),
    }
}

/// Says whether a function of a lower-case name is of a kind: an aggregate, for one.
pub(crate) type FunctionTest<'a> = &'a dyn Fn(&str) -> bool;

/// Whether an expression is a call of an aggregate.
fn is_aggregate(expr: &Expr, known: FunctionTest<'_>) -> bool {
    matches!(expr, Expr::Function(function)
        if function.over.is_none() && known(&function.name.to_string().to_lowercase()))
}

/// Whether an expression is a call over a window.
fn is_window(expr: &Expr) -> bool {
    matches!(expr, Expr::Function(function) if function.over.is_some())
}

/// Whether an expression is about several rows, or makes some.
fn is_about_rows(expr: &Expr, known: FunctionTest<'_>) -> bool {
    is_aggregate(expr, known)
        || matches!(expr, Expr::Function(function) if function.over.is_some()
            || function.filter.is_some()
            || function.name.to_string().eq_ignore_ascii_case("unnest"))
}

fn has_rows(expr: &Expr, known: FunctionTest<'_>) -> bool {
    has(expr, |expr| is_about_rows(expr, known))
}

/// Whether a SELECT has a GROUP BY.
fn is_grouped(select: &Select) -> bool {
    match &select.group_by {
        GroupByExpr::Expressions(keys, _) => !keys.is_empty(),
        GroupByExpr::All(_) => true,
    }
}

/// The tables of a FROM, one by one.
pub(crate) fn factors(from: &[TableWithJoins]) -> impl Iterator<Item = &TableFactor> {
    from.iter().flat_map(|table| {
        let joined = table.joins.iter().map(|join| &join.relation);
        std::iter::once(&table.relation).chain(joined)
    })
}

impl<'a> Rewriter<'a> {
    fn new(lookups: Lookups<'a>) -> Self {
        Rewriter {
            lookups,
            around: Vec::new(),
            counts_rows: Cell::new(false),
            is_searched: false,
            unnamed_count: 0,
        }
    }
}

impl Rewriter<'_> {
    /// A table of which a random part is taken: of each row by chance, or so many rows.
    fn sampled(&self, table: &TableFactor) -> Result<(String, Option<TableAlias>)> {
        let mut whole = table.clone();
        let (name, sample, alias) = match &mut whole {
            TableFactor::Table { name, sample, alias, .. } => {
                (name.0.last().cloned(), sample, alias)
            }
            TableFactor::Derived { sample, alias, .. } => (None, sample, alias),
            _ => {
                return Err(Error::sql("only a table can be sampled")
                    .hint("SELECT .. FROM (SELECT ..) AS t USING SAMPLE 10%"));
            }
        };
        let (
            Some(
                TableSampleKind::BeforeTableAlias(sample)
                | TableSampleKind::AfterTableAlias(sample),
            ),
            alias,
        ) = (sample.take(), alias.take())
        else {
            return Err(Error::sql("there is no sample"));
        };
        let alias = alias.or_else(|| Some(build::alias(name?.as_ident()?.clone())));
        let wrong = || {
            Error::sql(format!("this form of TABLESAMPLE is not supported: {sample}"))
                .hint("TABLESAMPLE BERNOULLI (10), or TABLESAMPLE (100 ROWS)")
        };
        let is_by_block = matches!(sample.name, Some(TableSampleMethod::Block));
        let (None, None, false) = (&sample.bucket, &sample.offset, is_by_block) else {
            return Err(wrong());
        };
        let quantity = sample.quantity.as_ref().ok_or_else(wrong)?;
        let mut value: f64 = quantity.value.to_string().parse().map_err(|_| wrong())?;
        let mut by_count = matches!(quantity.unit, Some(TableSampleUnit::Rows));
        if sample.modifier == TableSampleModifier::Sample && quantity.unit.is_none() {
            // ClickHouse's `SAMPLE 0.1` is a share, and `SAMPLE 1000` a number of rows.
            by_count = value > 1.0;
            value *= 100.0;
        }
        let draw = match &sample.seed {
            // The same rows each time: a number for each place in the files.
            Some(seed) => {
                self.counts_rows.set(true);
                format!("seeded_random({}, CAST(row_number() OVER () AS BIGINT))", seed.value)
            }
            None => "random()".to_string(),
        };
        let part = match by_count {
            true => format!("ORDER BY swath_order LIMIT {}", quantity.value),
            false if !(0.0..=100.0).contains(&value) => return Err(wrong()),
            false => format!("WHERE swath_order < {}", value / 100.0),
        };
        // The order is a column: of rows without any, no first ones can be kept.
        let drawn = format!("SELECT *, {draw} AS swath_order FROM {whole}");
        Ok((format!("SELECT * EXCLUDE (swath_order) FROM ({drawn}) {part}"), alias))
    }

    /// Rewrites a SELECT; returns its columns that stand for something else.
    fn select(
        &self,
        select: &mut Select,
    ) -> Result<(Vec<join_using::Merged>, Vec<lateral::LateralColumn>)> {
        if select.projection.is_empty() && select.flavor == SelectFlavor::FromFirstNoSelect {
            let all = WildcardAdditionalOptions::default();
            select.projection.push(SelectItem::Wildcard(all));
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
        wildcard::unnested_series(select)?;
        named_windows::spelled(select)?;
        wildcard::unqualified(select);
        self.whole_rows(select)?;
        self.joins(select)?;
        let merged = self.merged(select)?;
        let made = self.laterals(select)?;
        self.values_first(select)?;
        self.fields(select)?;
        let mut known = self.expanded(select)?;
        aliases::of_fields(select);
        self.all_groups(select);
        grouping_sets::spelled(select);
        self.wildcards(select, &mut known);
        self.aliases(select, known)?;
        self.aliases_in_having(select);
        aliases::part_names(&mut select.projection);
        Ok((merged, made))
    }

    /// The columns of a table.
    fn columns_of_table(&self, table: &TableFactor) -> Result<Vec<String>> {
        let mut all = query("SELECT * FROM t")?;
        if let SetExpr::Select(select) = all.body.as_mut() {
            select.from[0].relation = table.clone();
            return self.columns_of(select);
        }
        Ok(Vec::new())
    }

    /// The columns of all that stands in a FROM.
    fn columns_of(&self, select: &Select) -> Result<Vec<String>> {
        if select.from.is_empty() {
            return Ok(Vec::new());
        }
        let mut all = select.clone();
        all.projection = vec![SelectItem::Wildcard(WildcardAdditionalOptions::default())];
        all.flavor = SelectFlavor::Standard;
        (all.selection, all.having, all.qualify, all.distinct) = (None, None, None, None);
        all.group_by = GroupByExpr::Expressions(vec![], vec![]);
        all.named_window.clear();
        // Their columns are named, and the lists may be of a query around. Conditions change no names.
        let mut tables: Vec<&mut TableFactor> = Vec::new();
        for table in &mut all.from {
            tables.push(&mut table.relation);
            for join in &mut table.joins {
                if let Some(JoinConstraint::On(condition)) = constraint_of(join) {
                    *condition = parsed("true")?;
                }
                tables.push(&mut join.relation);
            }
        }
        for table in tables {
            if let TableFactor::UNNEST { array_exprs, alias: Some(alias), .. } = table
                && alias.columns.len() == array_exprs.len()
            {
                for list in array_exprs {
                    *list = parsed("[1]")?;
                }
            }
        }
        let mut columns = self.columns_of_query(bare_query(SetExpr::Select(Box::new(all))))?;
        columns.retain(|name| !name.starts_with(joins::HIDDEN));
        Ok(columns)
    }

    /// The columns of a query, which may name some of the queries around it.
    fn columns_of_query(&self, query: Query) -> Result<Vec<String>> {
        match (self.lookups.columns)(self.in_context(query.clone())) {
            Err(error) if self.around.len() > 1 => {
                (self.lookups.columns)(self.within(query, true)).map_err(|_| error)
            }
            columns => columns,
        }
    }

    /// A query with the tables of the WITHs around it.
    fn in_context(&self, query: Query) -> Query {
        self.within(query, false)
    }

    /// The same, behind the tables of the queries around if they may be named.
    fn within(&self, mut query: Query, is_lateral: bool) -> Query {
        for (depth, around) in self.around.iter().rev().enumerate() {
            // The first one is the query itself.
            if is_lateral && depth > 0 && !around.from.is_empty() {
                let from: Vec<String> = around.from.iter().map(ToString::to_string).collect();
                let from = from.join(", ");
                let name = format!("{}inner{depth}", joins::HIDDEN);
                let lateral = self::query(&format!(
                    "SELECT {name}.* FROM {from}, LATERAL ({query}) AS {name}"
                ));
                query = lateral.unwrap_or(query);
            }
            if let Some(with) = around.visible() {
                query = bare_query(SetExpr::Query(Box::new(query)));
                query.with = Some(with);
            }
        }
        query
    }
}

fn bare_query(body: SetExpr) -> Query {
    Query {
        with: None,
        body: Box::new(body),
        order_by: None,
        limit_clause: None,
        fetch: None,
        locks: Vec::new(),
        for_clause: None,
        settings: None,
        format_clause: None,
        pipe_operators: Vec::new(),
    }
}

/// Refuses tables of a WITH that are named twice and would give other rows each time.
fn computed_once(query: &Query) -> Result<()> {
    for table in query.with.iter().flat_map(|with| &with.cte_tables) {
        let own = table.alias.name.value.to_lowercase();
        let mut name_count = 0;
        let _ = visit_relations(query, |name| {
            name_count += usize::from(name.to_string().to_lowercase() == own);
            ControlFlow::<()>::Continue(())
        });
        if name_count > 1 && has(&table.query, is_volatile) {
            let error = format!("{own} is random, and would be computed anew wherever it is named");
            return Err(Error::sql(error).hint(format!("CREATE TABLE {own} AS ... keeps it")));
        }
    }
    Ok(())
}

/// Whether an expression gives another value each time.
fn is_volatile(expr: &Expr) -> bool {
    const FUNCTIONS: [&str; 4] = ["gen_random_uuid", "random", "rand", "uuid"];
    has(expr, |expr| {
        matches!(expr, Expr::Function(function)
            if FUNCTIONS.contains(&function.name.to_string().to_lowercase().as_str()))
    })
}

/// A condition beside one that may be there already.
fn both(before: Option<Expr>, condition: Expr) -> Expr {
    match before {
        None => condition,
        Some(before) => Expr::BinaryOp {
            left: Box::new(Expr::Nested(Box::new(before))),
            op: BinaryOperator::And,
            right: Box::new(Expr::Nested(Box::new(condition))),
        },
    }
}

fn named(name: &str) -> Expr {
    Expr::Identifier(build::name(name))
}

fn derived(sql: &str, alias: Option<TableAlias>) -> Result<TableFactor> {
    Ok(TableFactor::Derived {
        lateral: false,
        subquery: Box::new(query(sql)?),
        alias,
        sample: None,
    })
}

/// The query of a view, with the names that it gives to columns.
///
/// # Errors
/// When it cannot be put together.
pub(crate) fn view_query(view: &CreateView) -> Result<Query> {
    if view.columns.is_empty() {
        return Ok((*view.query).clone());
    }
    let names: Vec<String> = view.columns.iter().map(|column| column.name.to_string()).collect();
    query(&format!("SELECT * FROM ({}) AS renamed ({})", view.query, names.join(", ")))
}

fn query(text: &str) -> Result<Query> {
    parsed_by(text, |parser| parser.parse_query().map(|query| *query))
}

pub(crate) fn parsed(text: &str) -> Result<Expr> {
    parsed_by(text, |parser| parser.parse_expr())
}

fn parsed_by<T>(
    text: &str,
    parse: impl FnOnce(&mut Parser<'_>) -> Result<T, ParserError>,
) -> Result<T> {
    let dialect = super::parser::dialect::SwathDialect::default();
    Parser::new(&dialect)
        .try_with_sql(text)
        .and_then(|mut parser| parse(&mut parser))
        .map_err(|error| Error::sql(error.to_string()))
}

/// Puts `CAST(x AS BOOLEAN)` for a column x that is a whole WHERE or stands behind NOT. Only for statements that the
/// planner refused because x is a number.
pub(crate) fn flags_as_conditions(statement: &mut Statement) {
    struct Flags;
    fn condition(flag: &mut Expr) {
        if matches!(flag, Expr::Identifier(_) | Expr::CompoundIdentifier(_))
            && let Ok(condition) = parsed(&format!("CAST({flag} AS BOOLEAN)"))
        {
            *flag = condition;
        }
    }
    impl VisitorMut for Flags {
        type Break = ();
        fn pre_visit_select(&mut self, select: &mut Select) -> ControlFlow<()> {
            select.selection.iter_mut().for_each(condition);
            ControlFlow::Continue(())
        }
        fn pre_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<()> {
            if let Expr::UnaryOp { op: UnaryOperator::Not, expr } = expr {
                condition(expr);
            }
            ControlFlow::Continue(())
        }
    }
    let _ = walk_mut(statement, &mut Flags);
}

/// `-x` as `x * -1`, for a statement that the planner has refused for it: it knows no minus of positions of rows, nor of what lies
/// between two times.
pub(crate) fn minus_as_factor(statement: &mut Statement) {
    let _ = visit_expressions_mut(statement, |expr| {
        if let Expr::UnaryOp { op: UnaryOperator::Minus, expr: inner } = &*expr
            && !matches!(**inner, Expr::Value(_))
            && let Ok(product) = parsed(&format!("(({inner}) * -1)"))
        {
            *expr = product;
        }
        ControlFlow::<()>::Continue(())
    });
}

/// `median(t)` as the time of the median of microseconds, for a statement that the planner has refused for it.
pub(crate) fn times_as_numbers(statement: &mut Statement) {
    let _ = visit_expressions_mut(statement, |expr| {
        if let Expr::Function(function) = &*expr
            && ["median", "percentile_cont"].iter().any(|name| expr::is_called(function, name))
        {
            let mut function = function.clone();
            if let FunctionArguments::List(list) = &mut function.args
                && let Some(FunctionArg::Unnamed(FunctionArgExpr::Expr(time))) =
                    list.args.first_mut()
                && let Some(micros) = call("epoch_us", &[time])
            {
                *time = micros;
            }
            if let Ok(time) = parsed(&format!("epoch_us(CAST({function} AS BIGINT))")) {
                *expr = time;
            }
        }
        ControlFlow::<()>::Continue(())
    });
}

/// Texts that are dates or times, among other values of which one is chosen, as such: `coalesce(day, '1900-01-01')`. For a
/// statement that the planner has refused for them.
pub(crate) fn typed_choices(statement: &mut Statement) {
    let _ = visit_expressions_mut(statement, |expr| {
        if let Expr::Function(function) = expr
            && has_property(&function.name.to_string().to_lowercase(), Property::ChoosesArgument)
            && let FunctionArguments::List(list) = &mut function.args
        {
            for arg in &mut list.args {
                if let FunctionArg::Unnamed(FunctionArgExpr::Expr(arg)) = arg
                    && let Some(text) = expr::text_in(arg)
                {
                    let typed = match (text.len(), text.parse::<f64>()) {
                        (_, Ok(_)) => parsed(text),
                        (10, _) => parsed(&format!("DATE {}", quote_literal(text))),
                        _ => parsed(&format!("TIMESTAMP {}", quote_literal(text))),
                    };
                    if let Ok(typed) = typed {
                        *arg = typed;
                    }
                }
            }
        }
        ControlFlow::<()>::Continue(())
    });
}

/// A value as SQL writes it.
///
/// # Errors
/// When it is of a type that has no literals.
pub(crate) fn literal(value: &ScalarValue) -> Result<Expr> {
    let data_type = value.data_type();
    let text = value.to_string();
    let sql = match &data_type {
        _ if value.is_null() => "NULL".to_string(),
        DataType::Utf8 | DataType::LargeUtf8 | DataType::Utf8View => quote_literal(&text),
        DataType::Date32 => format!("DATE {}", quote_literal(&text)),
        DataType::Timestamp(TimeUnit::Nanosecond, None) => {
            format!("CAST({} AS TIMESTAMP_NS)", quote_literal(&text))
        }
        DataType::Timestamp(..) => format!("TIMESTAMP {}", quote_literal(&text)),
        DataType::Time64(_) => format!("TIME {}", quote_literal(&text)),
        DataType::Float32 | DataType::Float64 => return Ok(double(&text)),
        DataType::List(_) => {
            let lists = ScalarValue::convert_array_to_scalar_vec(&value.to_array()?)?;
            let items = lists.iter().flatten().flatten().map(literal);
            let items = items.map(|item| Ok(item?.to_string())).collect::<Result<Vec<_>>>()?;
            format!("[{}]", items.join(", "))
        }
        data_type if data_type.is_numeric() || *data_type == DataType::Boolean => text,
        other => {
            return Err(Error::sql(format!("no literal stands for a {}", sql_type_name(other))));
        }
    };
    parsed(&sql)
}

/// A call of a function.
pub(crate) fn call(name: &str, args: &[&Expr]) -> Option<Expr> {
    let args: Vec<String> = args.iter().map(ToString::to_string).collect();
    parsed(&format!("{name}({})", args.join(", "))).ok()
}

/// The expression of an item that is one.
fn expr_of(item: &SelectItem) -> Option<&Expr> {
    match item {
        SelectItem::UnnamedExpr(expr) | SelectItem::ExprWithAlias { expr, .. } => Some(expr),
        _ => None,
    }
}

/// The place of the item that a key of GROUP BY or ORDER BY names by its number, from 0.
fn position(key: &Expr) -> Option<usize> {
    let Expr::Value(value) = key else { return None };
    let Value::Number(number, _) = &value.value else { return None };
    number.parse::<usize>().ok()?.checked_sub(1)
}

/// What the alias of an item stands for.
fn aliased<'a>(items: &'a [SelectItem], name: &str) -> Option<&'a Expr> {
    items.iter().find_map(|item| match item {
        SelectItem::ExprWithAlias { expr, alias } if alias.value.eq_ignore_ascii_case(name) => {
            Some(expr)
        }
        _ => None,
    })
}

/// The expression that is all that a SELECT gives.
fn only_item(items: &mut [SelectItem]) -> Option<&mut Expr> {
    match items {
        [SelectItem::UnnamedExpr(expr) | SelectItem::ExprWithAlias { expr, .. }] => Some(expr),
        _ => None,
    }
}

fn only_arg(args: &FunctionArguments) -> Option<&Expr> {
    let FunctionArguments::List(list) = args else { return None };
    match &list.args[..] {
        [FunctionArg::Unnamed(FunctionArgExpr::Expr(only))] => Some(only),
        _ => None,
    }
}
