//! Bound queries, and how they become results or tables.
//!
//! An ORDER BY is recorded, and applied only where the order is visible: under a LIMIT, in the
//! result, or in an order-sensitive call of the query that reads it.

use std::collections::{HashMap, HashSet};

use datafusion::arrow::datatypes::{DataType, Field, FieldRef};
use datafusion::common::TableReference;
use datafusion::execution::SessionState;
use datafusion::logical_expr::{Expr, LogicalPlan, SortExpr};
use datafusion::sql::sqlparser::ast;
use swath_common::error::{Error, ErrorCode};

use super::identifiers::{is_same_name, normalize};
use super::plans::{HelperNames, column_at, plan_columns, project, qualify, sort_rows, with_name};
use super::scope::{Input, Outer, ScopeColumn, Visibility, unique_qualifier};
use super::{Result, error_at};
use crate::desugar;
use crate::types::assignment::TargetColumn;
use crate::types::logical::{LogicalType, LogicalTypes};
use crate::types::type_names::plan_type;

/// The name of a subquery in FROM that has no alias.
pub(super) const UNNAMED: &str = "unnamed_subquery";

/// A bound query.
#[derive(Clone)]
pub(super) struct Relation {
    /// Its result columns, followed by helper columns such as sort keys.
    pub(super) plan: LogicalPlan,
    /// One entry for each result column.
    pub(super) columns: Vec<ResultColumn>,
    pub(super) order: Vec<OrderKey>,
    /// Whether the plan sorts by `order`.
    pub(super) is_sorted: bool,
}

/// What the schema of a plan does not say about a column.
#[derive(Clone, Default)]
pub(super) struct ResultColumn {
    pub(super) logical_type: Option<LogicalType>,
    /// Whether it was defined by a quoted alias.
    pub(super) is_quoted: bool,
    /// Another name for it, as DuckDB's `col0` is for the `column1` of VALUES.
    pub(super) synonym: Option<String>,
}

/// A sort key that is a column of a plan.
#[derive(Clone, Copy)]
pub(super) struct OrderKey {
    pub(super) position: usize,
    pub(super) asc: bool,
    pub(super) nulls_first: bool,
}

impl Relation {
    /// All columns of a plan, in no particular order of rows.
    pub(super) fn new(plan: LogicalPlan) -> Self {
        let columns = vec![ResultColumn::default(); plan.schema().fields().len()];
        Relation { plan, columns, order: Vec::new(), is_sorted: false }
    }

    pub(super) fn fields(&self) -> &[FieldRef] {
        &self.plan.schema().fields()[..self.columns.len()]
    }

    pub(super) fn logical_types(&self) -> LogicalTypes {
        self.columns.iter().map(|column| column.logical_type.clone()).collect()
    }

    pub(super) fn sort_keys(&self) -> Vec<SortExpr> {
        let key =
            |key: &OrderKey| column_at(&self.plan, key.position).sort(key.asc, key.nulls_first);
        self.order.iter().map(key).collect()
    }

    /// Applies the order.
    pub(super) fn sorted(self) -> Self {
        let keys = if self.is_sorted { Vec::new() } else { self.sort_keys() };
        Relation { plan: sort_rows(self.plan, keys), is_sorted: true, ..self }
    }

    /// The result columns, in the order of the query.
    pub(super) fn into_result(self) -> Result<LogicalPlan> {
        self.sorted().into_rows()
    }

    /// The result columns, in any order of rows.
    pub(super) fn into_rows(self) -> Result<LogicalPlan> {
        if self.plan.schema().fields().len() == self.columns.len() {
            return Ok(self.plan);
        }
        let exprs = (0..self.columns.len()).map(|at| column_at(&self.plan, at)).collect();
        project(self.plan, exprs)
    }

    /// Applies a column list, which may be shorter than the result.
    pub(super) fn with_column_list(
        mut self,
        alias: &ast::TableAlias,
        state: &SessionState,
    ) -> Result<Self> {
        let (given, width) = (alias.columns.len(), self.columns.len());
        if given == 0 {
            return Ok(self);
        }
        if given != width && alias.name.value == desugar::COMPARED_ROWS {
            if matches!(self.fields(), [only] if matches!(only.data_type(), DataType::Struct(fields) if fields.len() == given))
            {
                let columns = alias.columns[..1].to_vec();
                return self.with_column_list(&ast::TableAlias { columns, ..alias.clone() }, state);
            }
            let message =
                format!("the row has {given} values, but the subquery has {width} columns");
            return Err(Error::sql(message).with_code(ErrorCode::SyntaxError).into());
        }
        if given > width {
            let message = format!(
                "table `{}` has {width} columns, but {given} names are given",
                alias.name.value
            );
            return Err(error_at(Error::sql(message), &alias.name));
        }
        let exprs = self.assign_declared_types(alias, state)?;
        let fields = self.plan.schema().fields();
        let has_capitals = |name: &str| name.contains(char::is_uppercase);
        // An unquoted name is folded to lower case, unless it is another spelling of a column that
        // has capitals.
        let respells = |name: &str| {
            has_capitals(name)
                && fields
                    .iter()
                    .any(|field| has_capitals(field.name()) && is_same_name(field.name(), name))
        };
        let mut names: Vec<String> = fields.iter().map(|field| field.name().clone()).collect();
        let mut helper_names = HelperNames::new(&self.plan, "key");
        names.resize_with(exprs.len(), || helper_names.take());
        for (position, ast::TableAliasColumnDef { name, .. }) in alias.columns.iter().enumerate() {
            names[position] =
                if respells(&name.value) { name.value.clone() } else { normalize(name) };
            self.columns[position].is_quoted = name.quote_style.is_some();
            self.columns[position].synonym = None;
        }
        let mut taken = HashSet::new();
        let exprs = exprs.into_iter().zip(names);
        let exprs = exprs
            .map(|(column, name)| with_name(column, &unique_name(&name, &mut taken)))
            .collect();
        Ok(Relation { plan: project(self.plan, exprs)?, ..self })
    }

    /// The columns, converted to the types that a column list has, as in `t(a INTEGER)`. A sort key
    /// keeps its values in a further column.
    fn assign_declared_types(
        &mut self,
        alias: &ast::TableAlias,
        state: &SessionState,
    ) -> Result<Vec<Expr>> {
        let mut exprs = plan_columns(&self.plan);
        for (position, column) in alias.columns.iter().enumerate() {
            let Some(sql_type) = &column.data_type else { continue };
            let field = Field::new(&column.name.value, plan_type(sql_type.clone(), state)?, true);
            let target = TargetColumn::declared(&field, LogicalType::from_sql(sql_type));
            let value = exprs[position].clone();
            for key in self.order.iter_mut().filter(|key| key.position == position) {
                key.position = exprs.len();
                exprs.push(value.clone());
            }
            let logical_type = &mut self.columns[position].logical_type;
            let value = target.assign(value, logical_type.as_ref(), self.plan.schema(), state)?;
            (exprs[position], *logical_type) = (value.unalias(), target.logical_type);
        }
        Ok(exprs)
    }

    /// The query as a table of a FROM clause, which is called `name` unless it has an alias.
    pub(super) fn into_aliased_table(
        self,
        name: TableReference,
        alias: Option<&ast::TableAlias>,
        outer: Outer<'_>,
        state: &SessionState,
    ) -> Result<Input> {
        let Some(alias) = alias else { return self.into_table(name, outer) };
        let table = normalize(&alias.name);
        // See `build::alias_in_schema`.
        let name = match &alias.at {
            Some(schema) => TableReference::partial(normalize(schema), table),
            None => TableReference::bare(table),
        };
        self.with_column_list(alias, state)?.into_table(name, outer)
    }

    pub(super) fn into_table(mut self, name: TableReference, outer: Outer<'_>) -> Result<Input> {
        let qualifier = unique_qualifier(name.table(), outer);
        let has_qualifier = match &self.plan {
            LogicalPlan::TableScan(scan) => scan.table_name.table() == qualifier,
            LogicalPlan::SubqueryAlias(original) => original.alias.table() == qualifier,
            _ => false,
        };
        if !has_qualifier {
            self.plan = qualify(self.plan, &qualifier)?;
        }
        let order = self.sort_keys();
        let (mut columns, mut logical_types) = (Vec::new(), HashMap::new());
        for (column, original) in self.plan.schema().columns().into_iter().zip(&self.columns) {
            logical_types
                .extend(original.logical_type.clone().map(|original| (column.clone(), original)));
            columns.push(ScopeColumn {
                table: Some(name.clone()),
                name: column.name.clone(),
                expr: Expr::Column(column),
                visibility: Visibility::Visible,
                is_quoted: original.is_quoted,
            });
        }
        for (position, original) in self.columns.into_iter().enumerate() {
            if let Some(name) = original.synonym.or_else(|| duckdb_name(&columns[position].name)) {
                columns.push(ScopeColumn {
                    name,
                    visibility: Visibility::Synonym,
                    ..columns[position].clone()
                });
            }
        }
        let mut input = Input::new(self.plan, columns, vec![qualifier]);
        (input.order, input.logical_types) = (order, logical_types);
        Ok(input)
    }

    /// The query as the input of a later clause, in which its columns keep their tables.
    pub(super) fn into_input(self, outer: Outer<'_>) -> Result<Input> {
        let names = self.plan.schema().columns().into_iter().take(self.columns.len());
        let mut input = self.into_table(TableReference::bare(UNNAMED), outer)?;
        for (column, written) in input.columns_mut().iter_mut().zip(names) {
            (column.table, column.name) = (written.relation, written.name);
        }
        Ok(input)
    }
}

/// `name`, or `name_1`, `name_2` and so on if it is taken. The result becomes taken.
pub(super) fn unique_name(name: &str, taken: &mut HashSet<String>) -> String {
    let (mut unique, mut count) = (name.to_string(), 0);
    while taken.contains(&unique) {
        count += 1;
        unique = format!("{name}_{count}");
    }
    taken.insert(unique.clone());
    unique
}

/// DuckDB's name for a column that a subquery names automatically, where that is common and
/// differs.
fn duckdb_name(name: &str) -> Option<String> {
    match name.rsplit_once(':') {
        Some((repeated, count)) if count.parse::<u16>().is_ok() => {
            Some(format!("{repeated}_{count}"))
        }
        _ => name.eq_ignore_ascii_case("count(*)").then(|| "count_star()".to_string()),
    }
}
