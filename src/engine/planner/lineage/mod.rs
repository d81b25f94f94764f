//! Column lineage: follows the columns of datasets through a logical plan, and records how the
//! statement uses them.
//!
//! It runs before the analyzer, and looks through the implicit casts that the binder has marked.
//! This file handles plan nodes; `expr` decides what an expression does with a value. For the
//! sources of a single value, see [`swath_plan::field_text::trace`].

mod expr;

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, FieldRef};
use datafusion::common::{Column, DFSchema, DFSchemaRef};
use datafusion::datasource::source_as_provider;
use datafusion::logical_expr::utils::{grouping_set_to_exprlist, merge_schema};
use datafusion::logical_expr::{Distinct, Expr, LogicalPlan, SortExpr, TableScan};
use swath_dataset::Dataset;
use swath_dataset::provider::DatasetTable;
use swath_formats::csv::decode::ColumnSpec;
use swath_functions::cast::table::decoded;
use swath_plan::field_text::ValueSource;
use swath_sql::binder::inferred_types::item_type;

pub(super) use self::expr::Meeting;
use self::expr::Operand;
use super::assignment::{AssignedQuery, Target};

/// A column of a dataset.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Origin {
    pub(super) dataset: u64,
    /// The position in the schema of the dataset.
    pub(super) column: usize,
}

/// One way in which a statement uses the values of a column.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Use {
    /// An operation needs a number, a date or a BOOLEAN: `x + 1`, `x > 5`, `WHERE x`.
    Typed,
    /// That operation is not a comparison, so it does not cast strings.
    Computed,
    /// An operation other than a comparison or a test for NULL reads them, and does not return
    /// them.
    Consumed,
    /// They are cast explicitly to a type that is not a string.
    Cast,
    /// The result depends on their sort order: ORDER BY, `max(x)`, `x < y`.
    Ordered,
    /// They are sorted after they have become strings, as by `coalesce(x, 'none')`.
    OrderedAsText,
}

/// The most that is known of the columns that a value is computed from.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Basis {
    #[default]
    Constants,
    Columns,
    /// One is a field of a text file that holds words or codes.
    InferredStrings,
    /// One is declared as VARCHAR.
    DeclaredStrings,
}

/// An operand that the values of a column are compared or merged with.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Partner {
    pub(super) data_type: DataType,
    pub(super) meeting: Meeting,
    pub(super) basis: Basis,
    /// Whether it holds the values of a traced column.
    pub(super) is_traced: bool,
}

/// The values of a column are written to a column of a table.
#[derive(Debug, Clone)]
pub(crate) struct Assignment {
    pub(super) target: Target,
    /// The type of the expression that holds them.
    pub(super) given: DataType,
    /// Whether an operation such as CASE or `max` chooses among them.
    pub(super) is_chosen: bool,
}

/// How a statement uses the columns of its datasets.
#[derive(Debug, Default)]
pub(super) struct Usage {
    /// The columns that the result depends on, other than through the text of traced ones.
    pub(super) used: BTreeSet<Origin>,
    /// Whether some rows of a scan may not reach the result.
    pub(super) drops_rows: bool,
    uses: BTreeMap<Origin, BTreeSet<Use>>,
    partners: BTreeMap<Origin, BTreeSet<Partner>>,
    assignments: BTreeMap<Origin, Vec<Assignment>>,
}

impl Usage {
    /// Analyzes a plan, if there is one, and the queries that write to a table.
    pub(super) fn analyze(
        plan: Option<&LogicalPlan>,
        queries: &[AssignedQuery],
        traced: &BTreeSet<Origin>,
    ) -> Self {
        let mut tracer =
            Tracer { traced, outer: Vec::new(), work_tables: Vec::new(), usage: Usage::default() };
        let flows = plan.map(|plan| tracer.trace_plan(plan)).unwrap_or_default();
        flows.iter().for_each(|flow| tracer.require(flow));
        queries.iter().for_each(|query| tracer.trace_assignments(query));
        tracer.usage
    }

    /// The columns that the result of a plan depends on.
    pub(super) fn find_used(plan: &LogicalPlan) -> BTreeSet<Origin> {
        Usage::analyze(Some(plan), &[], &BTreeSet::new()).used
    }

    pub(super) fn partners(&self, origin: Origin) -> impl Iterator<Item = &Partner> {
        self.partners.get(&origin).into_iter().flatten()
    }

    pub(super) fn assignments(&self, origin: Origin) -> &[Assignment] {
        self.assignments.get(&origin).map_or(&[], Vec::as_slice)
    }

    pub(super) fn uses(&self, origin: Origin) -> impl Iterator<Item = &Use> {
        self.uses.get(&origin).into_iter().flatten()
    }

    pub(super) fn has(&self, origin: Origin, how: &Use) -> bool {
        self.uses(origin).any(|known| known == how)
    }

    /// Whether the values are cast to a type that is not a string, perhaps by an assignment.
    pub(super) fn is_cast(&self, origin: Origin) -> bool {
        self.uses(origin).any(|how| matches!(how, Use::Cast | Use::Typed))
            || self.assignments(origin).iter().any(|it| !it.target.data_type.is_string())
    }

    fn record(&mut self, origins: &BTreeSet<Origin>, how: &Use) {
        for origin in origins {
            self.uses.entry(*origin).or_default().insert(how.clone());
        }
    }

    fn record_order(&mut self, flow: &Flow) {
        self.record(&flow.values, if flow.is_text { &Use::OrderedAsText } else { &Use::Ordered });
    }

    fn record_computation(&mut self, origins: &BTreeSet<Origin>) {
        self.record(origins, &Use::Typed);
        self.record(origins, &Use::Computed);
    }
}

/// Where the values of an expression or of a column of a plan come from.
#[derive(Debug, Clone, Default)]
struct Flow {
    /// All columns that they are computed from.
    inputs: BTreeSet<Origin>,
    /// The traced columns whose values they are, unchanged, or as the items of a list.
    values: BTreeSet<Origin>,
    basis: Basis,
    /// Their own type, if they are cast implicitly.
    cast_from: Option<DataType>,
    /// See [`Assignment::is_chosen`].
    is_chosen: bool,
    /// Whether they are cast implicitly to strings.
    is_text: bool,
}

impl Flow {
    /// The flow of the text, which depends on the values only if they chose it.
    fn into_text(mut self) -> Self {
        self.inputs.retain(|origin| self.is_chosen || !self.values.contains(origin));
        self
    }

    /// The flow of a value that is any one of several.
    fn union<'a>(flows: impl IntoIterator<Item = &'a Flow>) -> Self {
        let mut all = Flow::default();
        for flow in flows {
            all.inputs.extend(&flow.inputs);
            all.values.extend(&flow.values);
            all.basis = all.basis.max(flow.basis);
            all.is_chosen |= flow.is_chosen;
            all.is_text |= flow.is_text;
        }
        all
    }
}

/// The columns that the expressions of one plan node can refer to.
#[derive(Debug)]
struct Scope {
    inputs: Vec<(DFSchemaRef, Vec<Flow>)>,
    schema: DFSchema,
}

impl Scope {
    fn new(plans: &[&LogicalPlan], flows: Vec<Vec<Flow>>) -> Rc<Self> {
        let inputs = plans.iter().map(|plan| plan.schema().clone()).zip(flows).collect();
        Rc::new(Scope { inputs, schema: merge_schema(plans) })
    }

    fn find(&self, column: &Column) -> Option<&Flow> {
        let mut inputs = self.inputs.iter();
        inputs.find_map(|(schema, flows)| flows.get(schema.maybe_index_of_column(column)?))
    }

    fn flows(&self) -> impl Iterator<Item = &Flow> {
        self.inputs.iter().flat_map(|(_, flows)| flows)
    }
}

struct Tracer<'a> {
    /// The columns whose uses are recorded.
    traced: &'a BTreeSet<Origin>,
    /// The scopes of the enclosing queries, the innermost last.
    outer: Vec<Rc<Scope>>,
    /// The recursive CTEs that are being traced, with the flows of their first terms.
    work_tables: Vec<(String, Vec<Flow>)>,
    usage: Usage,
}

impl Tracer<'_> {
    fn trace_assignments(&mut self, query: &AssignedQuery) {
        let fields = query.plan.schema().fields().iter();
        for ((flow, field), target) in
            self.trace_plan(&query.plan).into_iter().zip(fields).zip(&query.targets)
        {
            let is_text = target.as_ref().is_some_and(|it| it.data_type.is_string());
            let flow = if is_text { flow.into_text() } else { flow };
            self.require(&flow);
            let Some(target) = target else { continue };
            let (target, given) = (target.clone(), field.data_type().clone());
            let assignment = Assignment { target, given, is_chosen: flow.is_chosen };
            for origin in flow.values {
                self.usage.assignments.entry(origin).or_default().push(assignment.clone());
            }
        }
    }

    /// Returns one flow for each column of the plan.
    fn trace_plan(&mut self, plan: &LogicalPlan) -> Vec<Flow> {
        self.usage.drops_rows |= matches!(
            plan,
            LogicalPlan::Filter(_)
                | LogicalPlan::Join(_)
                | LogicalPlan::Limit(_)
                | LogicalPlan::Distinct(Distinct::On(_))
        );
        let scope = self.trace_inputs(plan);
        let column_count = plan.schema().fields().len();
        let inherited = || scope.flows().cloned().collect::<Vec<_>>();
        let mut flows = match plan {
            LogicalPlan::TableScan(scan) => self.trace_scan(scan),
            LogicalPlan::Projection(projection) => self.trace_all(&projection.expr, &scope),
            LogicalPlan::Filter(filter) => {
                self.trace_condition(&filter.predicate, &scope);
                inherited()
            }
            LogicalPlan::Sort(sort) => {
                self.trace_order(&sort.expr, &scope);
                inherited()
            }
            LogicalPlan::Window(window) => {
                [inherited(), self.trace_all(&window.window_expr, &scope)].concat()
            }
            LogicalPlan::Aggregate(aggregate) => {
                let keys = grouping_set_to_exprlist(&aggregate.group_expr).unwrap_or_default();
                let mut flows = self.trace_all(keys, &scope);
                flows.iter().for_each(|flow| self.require_key(flow));
                // Grouping sets add a column after the keys.
                let key_count = column_count.saturating_sub(aggregate.aggr_expr.len());
                flows.resize(key_count, Flow::default());
                [flows, self.trace_all(&aggregate.aggr_expr, &scope)].concat()
            }
            LogicalPlan::Join(join) => {
                for (left, right) in &join.on {
                    let keys = [left, right].map(|key| self.trace_operand(key, &scope));
                    keys.iter().for_each(|key| self.require(&key.flow));
                    self.meet(&keys, Meeting::Equality);
                }
                join.filter.iter().for_each(|filter| self.trace_condition(filter, &scope));
                let flow = |column: &Column| scope.find(column).cloned().unwrap_or_default();
                join.schema.columns().iter().map(flow).collect()
            }
            LogicalPlan::Union(_) => self.trace_union(plan, &scope),
            LogicalPlan::RecursiveQuery(_) => {
                // The recursive term can move values between columns, so all of them count.
                scope.flows().for_each(|flow| self.require(flow));
                self.trace_union(plan, &scope)
            }
            LogicalPlan::Distinct(Distinct::All(_)) => {
                scope.flows().for_each(|flow| self.require_key(flow));
                inherited()
            }
            LogicalPlan::Distinct(Distinct::On(distinct)) => {
                let keys = self.trace_all(&distinct.on_expr, &scope);
                keys.iter().for_each(|key| self.require_key(key));
                // The order starts with the keys, which do not choose among the rows of a group.
                let order = distinct.sort_expr.as_deref().unwrap_or_default();
                self.trace_order(order.get(keys.len()..).unwrap_or_default(), &scope);
                self.trace_all(&distinct.select_expr, &scope)
            }
            LogicalPlan::Unnest(unnest) => {
                // The lists decide how many rows there are.
                let lists = unnest.exec_columns.iter().filter_map(|column| scope.find(column));
                lists.for_each(|flow| self.require(flow));
                let inputs = inherited();
                let flow = |idx: &usize| inputs.get(*idx).cloned().unwrap_or_default();
                unnest.dependency_indices.iter().map(flow).collect()
            }
            LogicalPlan::Values(values) => {
                let rows: Vec<_> =
                    values.values.iter().map(|row| self.trace_all(row, &scope)).collect();
                let column = |idx: usize| Flow::union(rows.iter().filter_map(|row| row.get(idx)));
                (0..column_count).map(column).collect()
            }
            LogicalPlan::SubqueryAlias(_) | LogicalPlan::Subquery(_) | LogicalPlan::Limit(_) => {
                inherited()
            }
            // Statements such as CREATE TABLE AS and EXPLAIN consume all columns of their query.
            _ => {
                scope.flows().for_each(|flow| self.require(flow));
                Vec::new()
            }
        };
        flows.resize(column_count, Flow::default());
        flows
    }

    fn trace_inputs(&mut self, plan: &LogicalPlan) -> Rc<Scope> {
        let flows = match plan {
            LogicalPlan::Join(join) => {
                let left = self.trace_plan(&join.left);
                // The right side of a lateral join refers to the left one.
                let scope = Scope::new(&[join.left.as_ref()], vec![left.clone()]);
                vec![left, self.trace_subquery(&join.right, &scope)]
            }
            LogicalPlan::RecursiveQuery(query) => {
                let first = self.trace_plan(&query.static_term);
                self.work_tables.push((query.name.clone(), first.clone()));
                let rest = self.trace_plan(&query.recursive_term);
                self.work_tables.pop();
                vec![first, rest]
            }
            _ => plan.inputs().into_iter().map(|input| self.trace_plan(input)).collect(),
        };
        Scope::new(&plan.inputs(), flows)
    }

    fn trace_subquery(&mut self, plan: &LogicalPlan, scope: &Rc<Scope>) -> Vec<Flow> {
        self.outer.push(Rc::clone(scope));
        let flows = self.trace_plan(plan);
        self.outer.pop();
        flows
    }

    fn trace_scan(&self, scan: &TableScan) -> Vec<Flow> {
        let Some(dataset) = scanned_dataset(scan) else {
            let mut work_tables = self.work_tables.iter().rev();
            let found = work_tables.find(|(name, _)| name == scan.table_name.table());
            let Some((_, flows)) = found else {
                let flow = |field: &FieldRef| match value_type(field.data_type()).is_string() {
                    true => Flow { basis: Basis::DeclaredStrings, ..Flow::default() },
                    false => Flow { basis: Basis::Columns, ..Flow::default() },
                };
                return scan.projected_schema.fields().iter().map(flow).collect();
            };
            return flows.clone();
        };
        let flow = |column| {
            let origin = Origin { dataset: dataset.id, column };
            let values = self.traced.get(&origin).copied().into_iter().collect();
            let basis = basis_of(&dataset, column);
            Flow { inputs: BTreeSet::from([origin]), values, basis, ..Flow::default() }
        };
        match &scan.projection {
            Some(projection) => projection.iter().copied().map(flow).collect(),
            None => (0..scan.projected_schema.fields().len()).map(flow).collect(),
        }
    }

    fn trace_union(&mut self, union: &LogicalPlan, scope: &Scope) -> Vec<Flow> {
        let inputs = union.inputs();
        let column = |idx: usize| {
            let operands = inputs.iter().zip(&scope.inputs).filter_map(|(input, (_, flows))| {
                let field = input.schema().fields().get(idx)?;
                Some(Operand::new(flows.get(idx)?.clone(), field.data_type()))
            });
            self.meet(&operands.collect::<Vec<_>>(), Meeting::Merge)
        };
        (0..union.schema().fields().len()).map(column).collect()
    }

    fn trace_all<'e>(
        &mut self,
        exprs: impl IntoIterator<Item = &'e Expr>,
        scope: &Rc<Scope>,
    ) -> Vec<Flow> {
        exprs.into_iter().map(|expr| self.trace_expr(expr, scope)).collect()
    }

    fn trace_condition(&mut self, condition: &Expr, scope: &Rc<Scope>) {
        let flow = self.trace_expr(condition, scope);
        self.require(&flow);
        self.usage.record_computation(&flow.values);
    }

    fn trace_order(&mut self, keys: &[SortExpr], scope: &Rc<Scope>) {
        for flow in self.trace_all(keys.iter().map(|key| &key.expr), scope) {
            self.require(&flow);
            self.usage.record_order(&flow);
        }
    }

    /// Records that the result depends on a flow.
    fn require(&mut self, flow: &Flow) {
        self.usage.used.extend(&flow.inputs);
    }

    /// Records that rows are grouped by a flow.
    fn require_key(&mut self, flow: &Flow) {
        self.require(flow);
        self.usage.record(&flow.values, &Use::Consumed);
    }
}

pub(super) fn scanned_dataset(scan: &TableScan) -> Option<Arc<Dataset>> {
    let table = source_as_provider(&scan.source).ok()?;
    Some(Arc::clone(table.downcast_ref::<DatasetTable>()?.dataset()))
}

/// The dataset of a source, and the position of its column.
pub(super) fn find_column(source: &ValueSource<'_>) -> Option<(Arc<Dataset>, usize)> {
    let (ValueSource::Column(scan, column) | ValueSource::Part(scan, column, _)) = source else {
        return None;
    };
    Some((scanned_dataset(scan)?, *column))
}

fn basis_of(dataset: &Dataset, column: usize) -> Basis {
    // Among integers, a stray value is a code such as `007`, or equal to no number.
    let holds_numbers = |spec: &ColumnSpec| {
        spec.has_quoted_numbers || spec.majority.iter().any(|it| !it.data_type.is_integer())
    };
    let field = dataset.schema.fields().get(column);
    match dataset.columns.get(column).filter(|spec| spec.guessed) {
        _ if !field.is_some_and(|it| value_type(it.data_type()).is_string()) => Basis::Columns,
        Some(spec) if spec.has_no_values || holds_numbers(spec) => Basis::Columns,
        Some(_) => Basis::InferredStrings,
        None => Basis::DeclaredStrings,
    }
}

/// The type of the values of a column, or of the items of its lists, however they are encoded.
fn value_type(data_type: &DataType) -> &DataType {
    decoded(item_type(data_type))
}
