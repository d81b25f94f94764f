//! The FROM clause, and the tables in it.

use std::collections::HashSet;
use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, TimeUnit};
use datafusion::catalog::TableFunctionArgs;
use datafusion::common::{DFSchema, ScalarValue, TableReference};
use datafusion::datasource::provider_as_source;
use datafusion::logical_expr::simplify::SimplifyContext;
use datafusion::logical_expr::{Expr, JoinType, LogicalPlanBuilder, cast, lit};
use datafusion::optimizer::simplify_expressions::ExprSimplifier;
use datafusion::sql::sqlparser::ast;
use swath_common::error::{Detail, Error, ErrorCode};
use swath_functions::bounds::calls::bound_calls;
use swath_functions::cast::from_string::cast_constant;
use swath_functions::datetime::units::{Extent, extent_of, has_nanos, in_micros};
use swath_functions::registry::{Property, has_property};

use super::identifiers::{name_parts, table_reference, written_name};
use super::plans::replace_parts;
use super::relation::{Relation, UNNAMED};
use super::scope::{Input, Outer, Scope, ScopeColumn, Visibility, unique_qualifier};
use super::spelling::respell;
use super::{Binder, FoundTable, Result, error_at, recurse};
use crate::ast::inspect::positional;
use crate::desugar;
use crate::parser::markers::DIFF;
use crate::types::implicit_casts::string_literal;
use crate::types::logical::convert_columns;

/// The column that WITH ORDINALITY adds.
pub(super) const ORDINALITY: &str = "ordinality";

impl<'a> Binder<'a> {
    /// Each table can refer to those on its left, with or without LATERAL.
    pub(super) fn bind_from(
        &mut self,
        from: &[ast::TableWithJoins],
        outer: Outer<'_>,
    ) -> Result<Input> {
        let Some((first, rest)) = from.split_first() else { return Ok(Input::empty()) };
        let first = self.bind_joined_table(first, outer)?;
        self.join_tables(first, rest, outer)
    }

    pub(super) fn join_tables(
        &mut self,
        first: Input,
        rest: &[ast::TableWithJoins],
        outer: Outer<'_>,
    ) -> Result<Input> {
        rest.iter().try_fold(first, |left, table| {
            let right = self.bind_right_side(&left, &table.relation, &table.joins, outer)?;
            self.join(left, right, JoinType::Inner, &ast::JoinConstraint::None, outer)
        })
    }

    fn bind_joined_table(
        &mut self,
        table: &ast::TableWithJoins,
        outer: Outer<'_>,
    ) -> Result<Input> {
        let first = self.bind_table(&table.relation, outer)?;
        table.joins.iter().try_fold(first, |left, join| self.bind_join(left, join, outer))
    }

    pub(super) fn bind_table(
        &mut self,
        table: &ast::TableFactor,
        outer: Outer<'_>,
    ) -> Result<Input> {
        use ast::TableFactor as Factor;
        let unnamed = || TableReference::bare(unique_qualifier(UNNAMED, outer));
        let mut input = match table {
            Factor::Table { name, alias, args: None, with_ordinality, .. } => {
                self.bind_named_table(name, alias.as_ref(), *with_ordinality, outer)?
            }
            Factor::Function { name, alias, args, with_ordinality, .. }
                if written_name(name) == "unnest"
                    && let Some(lists) = args
                        .iter()
                        .map(|arg| positional(arg).cloned())
                        .collect::<Option<Vec<_>>>() =>
            {
                self.bind_unnest_table(&lists, *with_ordinality, alias.as_ref(), outer)?
            }
            Factor::Table {
                name,
                alias,
                args: Some(ast::TableFunctionArgs { args, .. }),
                with_ordinality,
                ..
            }
            | Factor::Function { name, alias, args, with_ordinality, .. } => {
                let rows = self.bind_table_function(name, args, outer)?;
                let rows = if *with_ordinality { self.add_ordinality(rows)? } else { rows };
                rows.into_aliased_table(
                    TableReference::bare(format!("{}()", written_name(name))),
                    alias.as_ref(),
                    outer,
                    self.state,
                )?
            }
            Factor::Derived { subquery, alias, .. } => {
                let mut rows = self.bind_query(subquery, outer)?;
                // A marker would rename columns that share a name.
                let names: HashSet<_> =
                    rows.plan.schema().fields().iter().map(|field| field.name()).collect();
                if names.len() == rows.plan.schema().fields().len() {
                    rows.plan = self.mark_if_repeated(subquery, rows.plan)?;
                }
                rows.into_aliased_table(unnamed(), alias.as_ref(), outer, self.state)?
            }
            Factor::NestedJoin { table_with_joins, alias } => {
                let joined = recurse(|| self.bind_joined_table(table_with_joins, outer))?;
                match alias {
                    Some(alias) => self.select_all(&joined, outer)?.into_aliased_table(
                        unnamed(),
                        Some(alias),
                        outer,
                        self.state,
                    )?,
                    None => joined,
                }
            }
            Factor::UNNEST { alias, array_exprs, with_ordinality, .. } => {
                self.bind_unnest_table(array_exprs, *with_ordinality, alias.as_ref(), outer)?
            }
            Factor::Pivot {
                table,
                aggregate_functions,
                value_column,
                value_source,
                default_on_null: None,
                alias,
            } => {
                let source = recurse(|| self.bind_table(table, outer))?;
                self.bind_pivot(&source, aggregate_functions, value_column, value_source, outer)?
                    .into_aliased_table(unnamed(), alias.as_ref(), outer, self.state)?
            }
            Factor::Unpivot { table, value, name, columns, null_inclusion, alias } => {
                let source = recurse(|| self.bind_table(table, outer))?;
                let keeps_nulls = matches!(null_inclusion, Some(ast::NullInclusion::IncludeNulls));
                self.bind_unpivot(&source, columns, (name, value), keeps_nulls, outer)?
                    .into_aliased_table(unnamed(), alias.as_ref(), outer, self.state)?
            }
            Factor::Pivot { .. } => {
                return Err(Error::unsupported("this form of PIVOT")
                    .hint("use PIVOT (sum(x) FOR key IN ('a', 'b'))")
                    .into());
            }
            other => return Err(Error::unsupported(format!("`{other}` in FROM")).into()),
        };
        if let Some(function) = desugar::series_function(table) {
            add_series_synonyms(&mut input, function);
        }
        match table {
            Factor::Table { sample: Some(sample), .. }
            | Factor::Derived { sample: Some(sample), .. } => {
                let (ast::TableSampleKind::BeforeTableAlias(sample)
                | ast::TableSampleKind::AfterTableAlias(sample)) = sample;
                self.bind_sample(input, sample)
            }
            _ => Ok(input),
        }
    }

    fn bind_named_table(
        &mut self,
        name: &ast::ObjectName,
        alias: Option<&ast::TableAlias>,
        with_ordinality: bool,
        outer: Outer<'_>,
    ) -> Result<Input> {
        let cte = match &name_parts(name)[..] {
            [name] => self.reference_cte(name)?,
            [schema, name] => self.reference_recurring(schema, name),
            _ => None,
        };
        let (rows, name) = match cte {
            Some(rows) => (rows, table_reference(name)?),
            None => {
                let table = self.find_table(name)?;
                (self.bind_scan(table)?, table.name.clone())
            }
        };
        let rows = if with_ordinality { self.add_ordinality(rows)? } else { rows };
        let hidden = self.environment.virtual_columns.get(name.table());
        let mut input = rows.into_aliased_table(name, alias, outer, self.state)?;
        for column in input.columns_mut() {
            if hidden.is_some_and(|it| it.contains(&column.name)) {
                column.visibility = Visibility::Virtual;
            }
        }
        Ok(input)
    }

    fn bind_scan(&self, table: &FoundTable) -> Result<Relation> {
        self.requests.add_table(table.provider.as_ref());
        let source = provider_as_source(Arc::clone(&table.provider));
        let mut plan = LogicalPlanBuilder::scan(table.name.clone(), source, None)?.build()?;
        if table.needs_conversion {
            plan = convert_columns(plan, &table.logical_types, self.state)?;
        }
        let mut rows = Relation::new(respell(plan, &self.spellings)?);
        for (column, logical_type) in rows.columns.iter_mut().zip(&table.logical_types) {
            column.logical_type.clone_from(logical_type);
        }
        Ok(rows)
    }

    pub(super) fn find_table(&self, name: &ast::ObjectName) -> Result<&'a FoundTable> {
        let reference = table_reference(name)?;
        if let Some(found) = self.environment.tables.get(&reference) {
            return Ok(found.as_ref().map_err(Error::clone)?);
        }
        let shown = reference.to_string();
        let error = Error::undefined_table(&shown).hint(match shown.as_str() {
            "_" => {
                "in the shell and in a script with dot-commands, _ is the last result; see .last"
                    .to_string()
            }
            _ => "to read a file or directory, quote its path".to_string(),
        });
        Err(error_at(error, &name_parts(name)[0]))
    }

    /// A table function of the session. Its arguments are constants.
    fn bind_table_function(
        &mut self,
        name: &ast::ObjectName,
        args: &[ast::FunctionArg],
        outer: Outer<'_>,
    ) -> Result<Relation> {
        let name = written_name(name);
        if name == DIFF {
            return self.bind_diff(args, outer);
        }
        let function = self.state.table_functions().get(&name).ok_or_else(|| {
            Error::sql(format!("table function `{name}` does not exist"))
                .with_code(ErrorCode::UndefinedFunction)
                .with_detail(Detail::TableFunction)
                .subject(&name)
        })?;
        let context =
            SimplifyContext::builder().with_config_options(Arc::clone(self.state.config_options()));
        let start_time = self.state.execution_props().query_execution_start_time;
        let simplifier =
            ExprSimplifier::new(context.with_query_execution_start_time(start_time).build());
        let mut values = Vec::new();
        for arg in args {
            let syntax = positional(arg)
                .ok_or_else(|| Error::sql(format!("invalid argument to {name}: {arg}")))?;
            values.push(self.bind_constant(syntax, outer)?);
        }
        let input = Input::empty();
        let scope = Scope::new(&input, outer);
        self.unify_with_items(&name, &mut values, &scope)?;
        let is_series = has_property(&name, Property::Series);
        let is_fine = |value: &Expr| {
            scope.type_of(value).is_ok_and(|it| has_nanos(&it)) || extent_of(value) == Extent::Fine
        };
        let has_micros = is_series && !values.iter().any(is_fine);
        for value in &mut values {
            if is_series {
                adapt_series_argument(value, &scope)?;
            }
            let bounded = bound_calls(std::mem::take(value))?.data;
            *value = simplifier.simplify(simplifier.coerce(bounded, &DFSchema::empty())?)?;
        }
        let provider = function
            .create_table_provider_with_args(TableFunctionArgs::new(&values, self.state))?;
        // Scans are compared by name, so it must tell calls apart.
        let values: Vec<String> = values.iter().map(ToString::to_string).collect();
        let name = TableReference::bare(format!("{name}({})", values.join(", ")));
        let mut rows = LogicalPlanBuilder::scan(name, provider_as_source(provider), None)?;
        if has_micros
            && let (table, field) = rows.schema().qualified_field(0)
            && has_nanos(field.data_type())
        {
            let times = cast(Expr::from((table, field)), in_micros(field.data_type()));
            let times = times.alias_qualified(table.cloned(), field.name());
            rows = rows.project([times])?;
        }
        Ok(Relation::new(rows.build()?))
    }

    pub(super) fn add_ordinality(&self, rows: Relation) -> Result<Relation> {
        let types = rows.logical_types();
        let plan = self.number_rows(rows.into_result()?, Vec::new(), Vec::new(), ORDINALITY)?;
        let mut rows = Relation::new(plan);
        for (column, logical_type) in rows.columns.iter_mut().zip(types) {
            column.logical_type = logical_type;
        }
        Ok(rows)
    }
}

/// DataFusion's series accept only BIGINT and nanoseconds. They get their arguments before the
/// analyzer has given casts of strings their meaning.
fn adapt_series_argument(value: &mut Expr, scope: &Scope<'_>) -> Result<()> {
    replace_parts(value, &|part| {
        let Expr::Cast(original) = part else { return None };
        let text = ScalarValue::from(string_literal(&original.expr)?);
        cast_constant(&text, original.field.data_type()).map(lit)
    })?;
    let target = match scope.type_of(value) {
        Ok(DataType::Timestamp(_, zone)) => DataType::Timestamp(TimeUnit::Nanosecond, zone),
        Ok(original) if original.is_integer() && original != DataType::Int64 => DataType::Int64,
        _ => return Ok(()),
    };
    *value = cast(std::mem::take(value), target);
    Ok(())
}

/// The column of `range(3) AS t` can also be called `range` or `t`.
fn add_series_synonyms(input: &mut Input, function: String) {
    let Some(column) = input.columns().first().cloned() else { return };
    let table = column
        .table
        .as_ref()
        .map(|table| table.table().to_string())
        .filter(|table| *table != function);
    let synonym = |name| ScopeColumn { name, visibility: Visibility::Synonym, ..column.clone() };
    input.columns_mut().extend(table.into_iter().chain([function]).map(synonym));
}
