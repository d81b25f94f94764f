//! Cost-based join reordering of inner, semi and anti joins.
//!
//! DataFusion joins tables in the order in which the statement names them, and applies `IN` and
//! `EXISTS` last. This rule flattens a join tree into its inputs, equivalence classes of columns,
//! other predicates, and semi and anti joins, which only reduce rows. Up to `ALL_ORDERS_MAX`
//! inputs, it considers every order (dynamic programming over subsets, as in Moerkotte and Neumann,
//! VLDB 2006); beyond that it is greedy. The cost counts the rows that are built, probed and
//! produced. The smaller input goes on the left, which is the build side.
//!
//! Equivalence classes allow new joins: given `a = b` and `b = c`, `a` and `c` can be joined first.
//! Every order gives the same rows, and the column order is restored. The tree is kept if an input
//! has no size estimate, or if the written order is about as good.

use std::cell::OnceCell;
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use datafusion::common::tree_node::Transformed;
use datafusion::common::{Column, ExprSchema, NullEquality, Result};
use datafusion::logical_expr::utils::{conjunction, split_conjunction_owned};
use datafusion::logical_expr::{
    Expr, Filter, Join, JoinConstraint, JoinType, LogicalPlan, LogicalPlanBuilder,
};
use datafusion::optimizer::{OptimizerConfig, OptimizerRule};
use swath_common::traverse::{Traverse, contains_subquery};
use swath_functions::comparison::keys::KeyFunction;
use swath_plan::inspect::any_expr;

use crate::cardinality::{self, Estimate};
use crate::thresholds::Threshold;

/// Up to this many inputs, all orders are considered.
const ALL_ORDERS_MAX: usize = 8;
/// More inputs than this stay in their order.
const INPUTS_MAX: usize = 60;
/// A new order must cost less than this share of the old one's.
const GAIN_MIN: f64 = 0.9;
/// The cost of inserting a row into a hash table, relative to probing or emitting one.
const BUILD_COST: f64 = 2.0;
/// A build side with this many rows may spill, and then both inputs are written and read.
const LARGE_BUILD_ROWS: Threshold = Threshold::new(1_000_000);
/// In such a join, this many bytes of input cost as much as a row.
const BYTES_PER_COST: f64 = 64.0;

/// The rule.
#[derive(Debug, Default)]
pub(crate) struct JoinReorder;

impl OptimizerRule for JoinReorder {
    fn name(&self) -> &str {
        "join_reorder"
    }

    fn supports_rewrite(&self) -> bool {
        true
    }

    fn rewrite(
        &self,
        plan: LogicalPlan,
        _config: &dyn OptimizerConfig,
    ) -> Result<Transformed<LogicalPlan>> {
        rewrite(plan)
    }
}

fn rewrite(plan: LogicalPlan) -> Result<Transformed<LogicalPlan>> {
    if !matches!(&plan, LogicalPlan::Join(_)) || !is_tree_node(&plan) {
        let plan = plan.map_children(rewrite)?;
        if !any_expr(&plan.data, |expr| Ok(matches!(expr, Expr::ScalarSubquery(_))))? {
            return Ok(plan);
        }
        // Uncorrelated scalar subqueries never become joins.
        return plan.transform_data(|plan| plan.map_uncorrelated_subqueries(rewrite));
    }
    rewrite_inputs(plan)?.transform_data(|plan| {
        Ok(match reordered(&plan)? {
            Some(reordered) => Transformed::yes(reordered),
            None => Transformed::no(plan),
        })
    })
}

/// Orders the joins within the inputs of a tree.
fn rewrite_inputs(plan: LogicalPlan) -> Result<Transformed<LogicalPlan>> {
    if !is_tree_node(&plan) {
        return rewrite(plan);
    }
    let has_reducer = matches!(&plan, LogicalPlan::Join(join) if join.join_type != JoinType::Inner);
    let mut is_reducer = false;
    plan.map_children(|child| {
        // The right side of a semi or anti join is an input, whatever it is.
        let child = if is_reducer { rewrite(child) } else { rewrite_inputs(child) };
        is_reducer = has_reducer;
        child
    })
}

/// The tree in a better order, if there is one.
fn reordered(plan: &LogicalPlan) -> Result<Option<LogicalPlan>> {
    let mut joins = JoinGraph::default();
    let shape = joins.flatten_tree(plan);
    let Some(model) = joins.into_cost_model() else { return Ok(None) };
    let old = model.cost_of(&shape);
    let new = model.best();
    // Every order reads each input once, so a large input must not hide a difference.
    let fixed: f64 = (0..model.inputs.len()).map(|idx| model.input_order(idx).row_count).sum();
    let is_better =
        |new: &Order| old.is_none_or(|old| new.cost - fixed < (old.cost - fixed) * GAIN_MIN);
    let Some(new) = new.filter(is_better) else {
        return Ok(None);
    };
    let columns = plan.schema().columns().into_iter().map(Expr::Column);
    let joined = model.plan(&new.shape)?.plan;
    LogicalPlanBuilder::from(joined).project(columns)?.build().map(Some)
}

/// Whether a plan is an inner node of a join tree, rather than one of its inputs.
fn is_tree_node(plan: &LogicalPlan) -> bool {
    match plan {
        LogicalPlan::Join(join) => is_reorderable(join),
        // A later rule prunes the unused columns again.
        LogicalPlan::Projection(projection) => {
            projection.expr.iter().all(|expr| expr.try_as_col().is_some())
                && is_tree_node(&projection.input)
        }
        LogicalPlan::Filter(filter) => {
            !filter.predicate.is_volatile()
                && !contains_subquery(&filter.predicate)
                && is_tree_node(&filter.input)
        }
        _ => false,
    }
}

/// Whether a join can be reordered with others.
fn is_reorderable(join: &Join) -> bool {
    let is_sound = join.null_equality == NullEquality::NullEqualsNothing;
    let is_volatile = join.filter.as_ref().is_some_and(Expr::is_volatile)
        || join.on.iter().any(|(left, right)| left.is_volatile() || right.is_volatile());
    let kind = matches!(join.join_type, JoinType::Inner | JoinType::LeftSemi | JoinType::LeftAnti);
    kind && is_sound && !is_volatile
}

/// A bit set of the inputs of a join tree.
type Set = u64;

/// The shape of a join tree.
#[derive(Debug, Clone)]
enum JoinTree {
    Input(usize),
    Join(Arc<JoinTree>, Arc<JoinTree>),
    /// A semi or anti join with the reducer of that number.
    Reduced(Arc<JoinTree>, usize),
}

/// A flattened join tree.
#[derive(Default)]
struct JoinGraph {
    inputs: Vec<Arc<LogicalPlan>>,
    /// The semi and anti joins. Their left inputs are ignored.
    reducers: Vec<Join>,
    equalities: Vec<(Expr, Expr)>,
    conditions: Vec<Expr>,
}

impl JoinGraph {
    fn flatten_tree(&mut self, plan: &LogicalPlan) -> JoinTree {
        match plan {
            LogicalPlan::Join(join) if is_tree_node(plan) => {
                let left = Arc::new(self.flatten_tree(&join.left));
                if join.join_type != JoinType::Inner {
                    self.reducers.push(join.clone());
                    return JoinTree::Reduced(left, self.reducers.len() - 1);
                }
                let right = Arc::new(self.flatten_tree(&join.right));
                self.equalities.extend(join.on.iter().cloned());
                if let Some(filter) = &join.filter {
                    self.conditions.extend(split_conjunction_owned(filter.clone()));
                }
                JoinTree::Join(left, right)
            }
            LogicalPlan::Projection(projection) if is_tree_node(plan) => {
                self.flatten_tree(&projection.input)
            }
            LogicalPlan::Filter(filter) if is_tree_node(plan) => {
                self.conditions.extend(split_conjunction_owned(filter.predicate.clone()));
                self.flatten_tree(&filter.input)
            }
            other => {
                self.inputs.push(Arc::new(other.clone()));
                JoinTree::Input(self.inputs.len() - 1)
            }
        }
    }

    /// Estimates all inputs; `None` if one has no estimate, or a column does not belong to exactly
    /// one.
    fn into_cost_model(self) -> Option<CostModel> {
        if self.inputs.len() + self.reducers.len() > INPUTS_MAX {
            return None;
        }
        let mut owners: HashMap<Column, usize> = HashMap::new();
        for (idx, input) in self.inputs.iter().enumerate() {
            for column in input.schema().columns() {
                if owners.insert(column, idx).is_some() {
                    return None;
                }
            }
        }
        let mut model = CostModel {
            estimates: self
                .inputs
                .iter()
                .map(|input| cardinality::estimate(input))
                .collect::<Option<_>>()?,
            inputs: self.inputs,
            row_bytes: OnceCell::new(),
            owners,
            classes: Vec::new(),
            edges: Vec::new(),
            conditions: Vec::new(),
            reducers: Vec::new(),
        };
        for (left, right) in self.equalities {
            model.equate(left, right)?;
        }
        for condition in self.conditions {
            model.conditions.push((model.needs(&condition)?, condition));
        }
        for join in self.reducers {
            let estimate = cardinality::estimate(&join.right)?;
            let mut needs = 0;
            for (left, _) in &join.on {
                needs |= model.needs(left)?;
            }
            // The columns of the right side do not belong to the join graph.
            for column in join.filter.iter().flat_map(Expr::column_refs) {
                if !join.right.schema().has_column(column) {
                    needs |= 1 << model.owners.get(column)?;
                }
            }
            // An uncorrelated EXISTS depends on no input, so it has no position in the tree.
            if needs == 0 {
                return None;
            }
            let selectivity = model.reducer_selectivity(&join, &estimate);
            model.reducers.push(EstimatedReducer {
                row_count: estimate.row_count,
                join,
                needs,
                selectivity,
            });
        }
        Some(model)
    }
}

/// A column, with the index of its input.
type Member = (usize, Column);

/// Columns that are equal in the result, at most one of each input.
struct EquivalenceClass {
    members: Vec<Member>,
    set: Set,
}

/// A semi or anti join with its estimates.
struct EstimatedReducer {
    join: Join,
    needs: Set,
    row_count: f64,
    /// The fraction of the rows that it keeps.
    selectivity: f64,
}

/// A flattened join tree with the estimates by which its order is chosen.
struct CostModel {
    inputs: Vec<Arc<LogicalPlan>>,
    estimates: Vec<Estimate>,
    row_bytes: OnceCell<Vec<f64>>,
    owners: HashMap<Column, usize>,
    classes: Vec<EquivalenceClass>,
    /// Equalities of lists and of expressions that are not columns, with the inputs that each
    /// needs.
    edges: Vec<(Set, Expr, Set, Expr)>,
    conditions: Vec<(Set, Expr)>,
    reducers: Vec<EstimatedReducer>,
}

/// An order of a set of inputs and reducers.
#[derive(Debug, Clone)]
struct Order {
    set: Set,
    shape: Arc<JoinTree>,
    row_count: f64,
    cost: f64,
}

/// A plan with the columns that must be compared above it.
struct Built {
    plan: LogicalPlan,
    set: Set,
}

impl CostModel {
    fn needs(&self, expr: &Expr) -> Option<Set> {
        expr.column_refs()
            .into_iter()
            .try_fold(0, |set, column| self.owners.get(column).map(|owner| set | 1 << owner))
    }

    fn type_of(
        &self,
        owner: usize,
        column: &Column,
    ) -> Option<datafusion::arrow::datatypes::DataType> {
        let field = self.inputs[owner].schema().field_from_column(column).ok()?;
        Some(field.data_type().clone())
    }

    /// Whether an expression is a list column or its comparison key.
    fn is_list(&self, expr: &Expr) -> bool {
        match expr {
            Expr::Column(column) => (self.owners.get(column))
                .and_then(|owner| self.type_of(*owner, column))
                .is_some_and(|data_type| data_type.is_list()),
            Expr::ScalarFunction(call) if call.name() == KeyFunction::Equality.name() => {
                call.args.iter().all(|arg| self.is_list(arg))
            }
            _ => false,
        }
    }

    fn equate(&mut self, left: Expr, right: Expr) -> Option<()> {
        let (left_inputs, right_inputs) = (self.needs(&left)?, self.needs(&right)?);
        let columns = left.try_as_col().cloned().zip(right.try_as_col().cloned());
        let Some((one, other)) = columns.filter(|_| !self.is_list(&left)) else {
            match left_inputs & right_inputs == 0 && left_inputs != 0 && right_inputs != 0 {
                true => self.edges.push((left_inputs, left, right_inputs, right)),
                false => self.conditions.push((left_inputs | right_inputs, left.eq(right))),
            }
            return Some(());
        };
        let (one_owner, other_owner) = (*self.owners.get(&one)?, *self.owners.get(&other)?);
        let same_type = self.type_of(one_owner, &one)? == self.type_of(other_owner, &other)?;
        let find = |classes: &[EquivalenceClass], owner: usize, column: &Column| {
            classes.iter().position(|class| {
                class.members.iter().any(|(input, name)| *input == owner && name == column)
            })
        };
        let mut take = |owner: usize, column: Column| match find(&self.classes, owner, &column) {
            Some(idx) => self.classes.swap_remove(idx),
            None => EquivalenceClass { members: vec![(owner, column)], set: 1 << owner },
        };
        let mut class = take(one_owner, one.clone());
        if class.members.iter().any(|(input, name)| *input == other_owner && *name == other) {
            self.classes.push(class);
            return Some(());
        }
        let also = take(other_owner, other.clone());
        // One input's columns are compared in that input, not by joins.
        if class.set & also.set != 0 || !same_type {
            let condition = Expr::Column(one).eq(Expr::Column(other));
            self.conditions.push((left_inputs | right_inputs, condition));
            self.classes.extend([class, also].into_iter().filter(|class| class.members.len() > 1));
            return Some(());
        }
        class.set |= also.set;
        class.members.extend(also.members);
        self.classes.push(class);
        Some(())
    }

    /// The fraction of the rows that a semi or anti join keeps.
    fn reducer_selectivity(&self, join: &Join, right: &Estimate) -> f64 {
        let pairs: Vec<(&Column, &Column)> = join
            .on
            .iter()
            .filter_map(|(left, right)| Some((left.try_as_col()?, right.try_as_col()?)))
            .collect();
        let owner = pairs.first().and_then(|(left, _)| self.owners.get(*left));
        let matched = owner.map_or(0.5, |owner| {
            cardinality::match_fraction(&self.estimates[*owner], right, &pairs)
        });
        let also = if join.filter.is_some() { 0.9 } else { 1.0 };
        match join.join_type {
            JoinType::LeftSemi => matched * also,
            _ => (1.0 - matched * also).max(0.1),
        }
    }

    fn reducer_bit(&self, idx: usize) -> Set {
        1 << (self.inputs.len() + idx)
    }

    fn input_order(&self, idx: usize) -> Order {
        let set = 1 << idx;
        let local = self.conditions.iter().filter(|(needs, _)| *needs == set);
        let selectivity: f64 = local
            .map(|(_, condition)| cardinality::selectivity(condition, &self.estimates[idx]))
            .product();
        let row_count = (self.estimates[idx].row_count * selectivity).max(1.0);
        Order { set, shape: Arc::new(JoinTree::Input(idx)), row_count, cost: 0.0 }
    }

    fn is_connected(&self, one: Set, other: Set) -> bool {
        self.classes.iter().any(|class| class.set & one != 0 && class.set & other != 0)
            || self.edges.iter().any(|(left, _, right, _)| crosses(*left, *right, one, other))
    }

    /// The conditions that need columns of both sets, and of no other input.
    fn conditions_between(&self, one: Set, other: Set) -> impl Iterator<Item = &(Set, Expr)> {
        self.conditions.iter().filter(move |(needs, _)| {
            needs & !(one | other) == 0
                && needs & !one != 0
                && needs & !other != 0
                && needs.count_ones() > 1
        })
    }

    /// For each class that spans both sets, the column with the fewest distinct values from each
    /// set.
    fn links(&self, one: Set, other: Set) -> Vec<(&Member, &Member)> {
        let pick = |class: &'_ EquivalenceClass, set: Set| -> Option<usize> {
            let count = |idx: &usize| {
                let (owner, column) = &class.members[*idx];
                self.estimates[*owner].distinct_max(column)
            };
            (0..class.members.len())
                .filter(|idx| set & (1 << class.members[*idx].0) != 0)
                .min_by(|left, right| count(left).total_cmp(&count(right)))
        };
        self.classes
            .iter()
            .filter_map(|class| {
                let (left, right) = pick(class, one).zip(pick(class, other))?;
                Some((&class.members[left], &class.members[right]))
            })
            .collect()
    }

    fn joined(&self, one: &Order, other: &Order) -> Order {
        let links = self.links(one.set, other.set);
        let mut row_count = one.row_count * other.row_count;
        // Links between the same two inputs are one key of several columns.
        let mut keys: BTreeMap<(usize, usize), Vec<(&Column, &Column)>> = BTreeMap::new();
        for ((left, left_column), (right, right_column)) in links {
            keys.entry((*left, *right)).or_default().push((left_column, right_column));
        }
        for ((left, right), pairs) in keys {
            let (left, right) = (&self.estimates[left], &self.estimates[right]);
            row_count *= cardinality::join_row_count(left, right, &pairs)
                / (left.row_count * right.row_count);
        }
        for (_, key, ..) in self
            .edges
            .iter()
            .filter(|(left, _, right, _)| crosses(*left, *right, one.set, other.set))
        {
            let larger = one.row_count.max(other.row_count);
            // Lists seldom identify rows: many are empty or short.
            row_count /= if self.is_list(key) { larger.sqrt() } else { larger };
        }
        let unknown = Estimate::default();
        for (_, condition) in self.conditions_between(one.set, other.set) {
            row_count *= cardinality::selectivity(condition, &unknown);
        }
        let row_count = row_count.max(1.0);
        let (build, probe) =
            if one.row_count <= other.row_count { (one, other) } else { (other, one) };
        Order {
            set: one.set | other.set,
            shape: Arc::new(JoinTree::Join(Arc::clone(&build.shape), Arc::clone(&probe.shape))),
            cost: one.cost
                + other.cost
                + BUILD_COST * build.row_count
                + probe.row_count
                + row_count
                + self.spill_cost(build, probe),
            row_count,
        }
    }

    /// Makes wide columns join last, so that they pass through few large joins.
    fn spill_cost(&self, build: &Order, probe: &Order) -> f64 {
        if build.row_count < LARGE_BUILD_ROWS.get() {
            return 0.0;
        }
        let widths = self.row_bytes.get_or_init(|| {
            self.inputs.iter().map(|input| cardinality::row_bytes(input)).collect()
        });
        let len_bytes = |order: &Order| {
            let input_widths =
                widths.iter().enumerate().filter(|(idx, _)| order.set & 1 << idx != 0);
            order.row_count * input_widths.map(|(_, width)| width).sum::<f64>()
        };
        (len_bytes(build) + len_bytes(probe)) / BYTES_PER_COST
    }

    fn reduced(&self, order: &Order, idx: usize) -> Order {
        let reducer = &self.reducers[idx];
        let row_count = (order.row_count * reducer.selectivity).max(1.0);
        let (build, probe) =
            (order.row_count.min(reducer.row_count), order.row_count.max(reducer.row_count));
        Order {
            set: order.set | self.reducer_bit(idx),
            shape: Arc::new(JoinTree::Reduced(Arc::clone(&order.shape), idx)),
            cost: order.cost + BUILD_COST * build + probe + row_count,
            row_count,
        }
    }

    /// The cost of a given shape; `None` if it has a cross join.
    fn cost_of(&self, shape: &JoinTree) -> Option<Order> {
        match shape {
            JoinTree::Input(idx) => Some(self.input_order(*idx)),
            JoinTree::Join(left, right) => {
                let (left, right) = (self.cost_of(left)?, self.cost_of(right)?);
                self.is_connected(left.set, right.set).then(|| self.joined(&left, &right))
            }
            JoinTree::Reduced(input, idx) => Some(self.reduced(&self.cost_of(input)?, *idx)),
        }
    }

    fn best(&self) -> Option<Order> {
        match self.inputs.len() + self.reducers.len() {
            count if count <= ALL_ORDERS_MAX => self.best_by_subsets(count),
            _ => self.greedy(),
        }
    }

    fn best_by_subsets(&self, count: usize) -> Option<Order> {
        let mut best: Vec<Option<Order>> = vec![None; 1 << count];
        for set in 1..best.len() as Set {
            let mut least: Option<Order> = (set.count_ones() == 1
                && set.trailing_zeros() < self.inputs.len() as u32)
                .then(|| self.input_order(set.trailing_zeros() as usize));
            let mut keep = |order: Order| {
                if least.as_ref().is_none_or(|least| order.cost < least.cost) {
                    least = Some(order);
                }
            };
            for (idx, reducer) in self.reducers.iter().enumerate() {
                let rest = set & !self.reducer_bit(idx);
                if rest != set && reducer.needs & !rest == 0 {
                    best[rest as usize].iter().for_each(|order| keep(self.reduced(order, idx)));
                }
            }
            let mut one = (set - 1) & set;
            while one > 0 {
                let other = set & !one;
                if one < other
                    && let (Some(left), Some(right)) = (&best[one as usize], &best[other as usize])
                    && self.is_connected(one, other)
                {
                    keep(self.joined(left, right));
                }
                one = (one - 1) & set;
            }
            best[set as usize] = least;
        }
        best.pop().flatten()
    }

    /// Repeatedly joins the two inputs with the smallest result.
    fn greedy(&self) -> Option<Order> {
        let mut orders: Vec<Order> =
            (0..self.inputs.len()).map(|idx| self.input_order(idx)).collect();
        let mut waiting: Vec<usize> = (0..self.reducers.len()).collect();
        loop {
            // A reducer that is ready and leaves fewer rows comes first.
            if let Some(at) = waiting.iter().position(|idx| {
                let reducer = &self.reducers[*idx];
                let ready = orders.iter().any(|order| reducer.needs & !order.set == 0);
                ready && (reducer.selectivity < 0.5 || orders.len() == 1)
            }) {
                let idx = waiting.swap_remove(at);
                let needs = self.reducers[idx].needs;
                let order = orders.iter_mut().find(|order| needs & !order.set == 0)?;
                *order = self.reduced(order, idx);
                continue;
            }
            if orders.len() == 1 {
                return orders.pop();
            }
            let mut least: Option<(usize, usize, Order)> = None;
            for left in 0..orders.len() {
                for right in left + 1..orders.len() {
                    if self.is_connected(orders[left].set, orders[right].set) {
                        let order = self.joined(&orders[left], &orders[right]);
                        if least
                            .as_ref()
                            .is_none_or(|(_, _, least)| order.row_count < least.row_count)
                        {
                            least = Some((left, right, order));
                        }
                    }
                }
            }
            let (left, right, order) = least?;
            orders.remove(right);
            orders[left] = order;
        }
    }

    /// The plan of a shape.
    fn plan(&self, shape: &JoinTree) -> Result<Built> {
        match shape {
            JoinTree::Input(idx) => {
                let set = 1 << idx;
                let local = self.conditions.iter().filter(|(needs, _)| *needs == set);
                let plan = match conjunction(local.map(|(_, condition)| condition.clone())) {
                    Some(predicate) => LogicalPlan::Filter(Filter::try_new(
                        predicate,
                        Arc::clone(&self.inputs[*idx]),
                    )?),
                    None => self.inputs[*idx].as_ref().clone(),
                };
                Ok(Built { plan, set })
            }
            JoinTree::Reduced(input, idx) => {
                let input = self.plan(input)?;
                let join = &self.reducers[*idx].join;
                let reduced = Join::try_new(
                    Arc::new(input.plan),
                    Arc::clone(&join.right),
                    join.on.clone(),
                    join.filter.clone(),
                    join.join_type,
                    join.join_constraint,
                    join.null_equality,
                    join.null_aware,
                )?;
                Ok(Built { plan: LogicalPlan::Join(reduced), set: input.set })
            }
            JoinTree::Join(left, right) => {
                let (left, right) = (self.plan(left)?, self.plan(right)?);
                let links = self.links(left.set, right.set).into_iter();
                let mut on: Vec<(Expr, Expr)> = links
                    .map(|((_, left), (_, right))| {
                        (Expr::Column(left.clone()), Expr::Column(right.clone()))
                    })
                    .collect();
                for (one_inputs, one, other_inputs, other) in &self.edges {
                    if one_inputs & !left.set == 0 && other_inputs & !right.set == 0 {
                        on.push((one.clone(), other.clone()));
                    } else if one_inputs & !right.set == 0 && other_inputs & !left.set == 0 {
                        on.push((other.clone(), one.clone()));
                    }
                }
                let between = self.conditions_between(left.set, right.set);
                let mut filters: Vec<Expr> =
                    between.map(|(_, condition)| condition.clone()).collect();
                // Equalities with an operand that needs columns of both inputs cannot be join keys.
                filters.extend(self.edges.iter().filter_map(
                    |(one_inputs, one, other_inputs, other)| {
                        let all = one_inputs | other_inputs;
                        let is_here = all & !(left.set | right.set) == 0
                            && all & !left.set != 0
                            && all & !right.set != 0
                            && !crosses(*one_inputs, *other_inputs, left.set, right.set);
                        is_here.then(|| one.clone().eq(other.clone()))
                    },
                ));
                let set = left.set | right.set;
                let joined = Join::try_new(
                    Arc::new(left.plan),
                    Arc::new(right.plan),
                    on,
                    conjunction(filters),
                    JoinType::Inner,
                    JoinConstraint::On,
                    NullEquality::NullEqualsNothing,
                    false,
                )?;
                Ok(Built { plan: LogicalPlan::Join(joined), set })
            }
        }
    }
}

/// Whether one side of an equality lies in one set and the other in the other.
fn crosses(left: Set, right: Set, one: Set, other: Set) -> bool {
    (left & !one == 0 && right & !other == 0) || (left & !other == 0 && right & !one == 0)
}

#[cfg(test)]
mod tests;
