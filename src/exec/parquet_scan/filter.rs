//! The predicates of a scan: their order, and their evaluation on values or on a dictionary.
//!
//! Predicates that cannot fail run first, ordered by their cost for each row that they remove.
//! Those that can fail run last, in the order written, as in [`crate::expr::conjunction`]. An
//! optional predicate is suspended while it removes few rows, and after an error. A predicate is
//! skipped in a row group whose statistics prove it.

use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, RecordBatch, RecordBatchOptions};
use datafusion::arrow::buffer::BooleanBuffer;
use datafusion::arrow::datatypes::SchemaRef;
use datafusion::common::Result;
use datafusion::logical_expr::Operator;
use datafusion::physical_expr::expressions::{BinaryExpr, Column, IsNotNullExpr, Literal};
use datafusion::physical_expr::{conjunction, split_conjunction};
use datafusion::physical_expr_common::physical_expr::{
    snapshot_generation, snapshot_physical_expr,
};
use swath_common::selection::set_indices;
use swath_formats::parquet::Footer;
use swath_formats::parquet::decode::{CodeSet, Decoded, Dictionary};

use super::inputs::Input;
use super::program::Program;
use super::row_groups::RowGroupPart;
use crate::expr::accelerate;
use crate::expr::conjunction::{Cost, cost, holds};
use crate::expr::per_dictionary::is_dictionary_due;
use crate::hash_join::KeyFilterExpr;
use crate::{Expr, column_indices, remap_columns};

/// An optional predicate that keeps more than this share of the rows is suspended.
const KEPT_SHARE_MAX: f64 = 0.7;
/// The rows from which the selectivity of a predicate is measured.
const SAMPLE_ROWS: usize = 16 * 1024;
/// The rows for which it is suspended the first time; twice as many each further time.
const PAUSE_ROWS_MIN: usize = 1 << 18;
/// Fewer rows are tested about as fast as their statistics.
const PROVEN_ROWS_MIN: usize = 4096;

pub(super) struct Filters {
    pub(super) predicates: Vec<Predicate>,
    /// For each optional filter of the program, the generation that its predicates are from.
    generations: Vec<Option<u64>>,
}

pub(super) struct Predicate {
    /// It refers to only `inputs`.
    expr: Expr,
    pub(super) inputs: Vec<usize>,
    schema: SchemaRef,
    cost: Cost,
    /// For an optional predicate, the index of the filter that it is a part of.
    origin: Option<usize>,
    selectivity: Selectivity,
    on_dictionary: Option<DictionaryResult>,
    /// Whether it holds for all values of a stored column between two for which it holds.
    is_interval: bool,
    /// Whether it holds for all rows of the current row group.
    pub(super) is_proven: bool,
}

#[derive(Clone)]
struct Selectivity {
    kept_share: f64,
    /// The counts of the current measurement.
    rows: usize,
    kept: usize,
    /// The rows that are left of a suspension, and the length of the next one.
    paused_rows: usize,
    next_pause_rows: usize,
}

struct DictionaryResult {
    dictionary: Arc<Dictionary>,
    /// The rows that were evaluated one by one; `None` if the predicate fails on the dictionary.
    row_count: Option<usize>,
    /// The codes that pass, once they are computed.
    passes: Option<CodeSet>,
}

impl Filters {
    pub(super) fn new(program: &Program) -> Result<Self> {
        // The bounds of a range are one predicate, so that their column is decoded once.
        let mut groups: Vec<(Vec<usize>, Cost, Vec<Expr>)> = Vec::new();
        for (expr, &cost) in program.required.iter().zip(&program.costs) {
            let inputs = column_indices([expr]);
            let is_alike = |group: &&mut (_, _, _)| {
                cost == Cost::Number && (&group.0, group.1) == (&inputs, cost)
            };
            match groups.iter_mut().find(is_alike) {
                Some((_, _, exprs)) => exprs.push(Arc::clone(expr)),
                None => groups.push((inputs, cost, vec![Arc::clone(expr)])),
            }
        }
        let predicates = groups
            .into_iter()
            .map(|(_, cost, exprs)| Predicate::new(&conjunction(exprs), cost, None, program));
        let generations = vec![None; program.optional.len()];
        Ok(Filters { predicates: predicates.collect::<Result<_>>()?, generations })
    }

    /// Takes over the current values of dynamic filters, and orders the predicates. `widths` are
    /// the bytes for each row of each input.
    pub(super) fn prepare(&mut self, program: &Program, widths: &[f64]) -> Result<()> {
        for (idx, filter) in program.optional.iter().enumerate() {
            let generation = Some(snapshot_generation(filter));
            if std::mem::replace(&mut self.generations[idx], generation) != generation {
                self.replace_optional(idx, &snapshot_physical_expr(Arc::clone(filter))?, program)?;
            }
        }
        self.predicates.sort_by(|left, right| left.rank(widths).total_cmp(&right.rank(widths)));
        Ok(())
    }

    /// Finds the predicates that hold at both bounds of their column in a row group.
    pub(super) fn find_proven(&mut self, footer: &Footer, part: &RowGroupPart) {
        for predicate in &mut self.predicates {
            predicate.is_proven = predicate.is_interval
                && part.rows.len() >= PROVEN_ROWS_MIN
                && (footer.value_range(predicate.schema.field(0), part.row_group))
                    .and_then(|bounds| predicate.evaluate_values(vec![bounds], 2).ok())
                    .is_some_and(|passes| passes.count_set_bits() == 2);
        }
    }

    fn replace_optional(&mut self, origin: usize, filter: &Expr, program: &Program) -> Result<()> {
        let old: Vec<Predicate> =
            self.predicates.extract_if(.., |predicate| predicate.origin == Some(origin)).collect();
        let mut parts = split_conjunction(filter);
        // The bounds that a join adds to its key filters serve only pruning.
        if parts.iter().any(|part| part.is::<KeyFilterExpr>()) {
            parts.retain(|part| part.is::<KeyFilterExpr>());
        }
        for part in parts {
            let cost = if part.is::<KeyFilterExpr>() {
                Cost::Number
            } else {
                cost(part, &program.input_schema)
            };
            let mut predicate = Predicate::new(part, cost, Some(origin), program)?;
            if let Some(old) = old.iter().find(|old| old.inputs == predicate.inputs) {
                predicate.selectivity = old.selectivity.clone();
            }
            self.predicates.push(predicate);
        }
        Ok(())
    }
}

impl Predicate {
    fn new(expr: &Expr, cost: Cost, origin: Option<usize>, program: &Program) -> Result<Self> {
        let inputs = column_indices([expr]);
        let schema = Arc::new(program.input_schema.project(&inputs)?);
        let expr = remap_columns(expr, &inputs)?;
        let selectivity = Selectivity {
            kept_share: 0.3,
            rows: 0,
            kept: 0,
            paused_rows: 0,
            next_pause_rows: PAUSE_ROWS_MIN,
        };
        let is_interval = matches!(inputs[..], [idx] if matches!(program.inputs[idx], Input::File(_)))
            && split_conjunction(&expr).into_iter().all(is_bound);
        Ok(Predicate {
            expr: accelerate(&expr, &schema)?,
            inputs,
            schema,
            cost,
            origin,
            selectivity,
            on_dictionary: None,
            is_interval,
            is_proven: false,
        })
    }

    /// The cost for each removed row, in bytes that take as long to decode.
    fn rank(&self, widths: &[f64]) -> f64 {
        let evaluation = match self.cost {
            Cost::MayFail if self.origin.is_none() => return f64::INFINITY,
            Cost::Number => 1.0,
            Cost::Text | Cost::List => 2.0,
            Cost::Pattern | Cost::MayFail => 8.0,
        };
        let decoding: f64 = self.inputs.iter().map(|idx| widths[*idx]).sum();
        (decoding + evaluation) / (1.01 - self.selectivity.kept_share)
    }

    /// Whether this many rows pass without being evaluated.
    pub(super) fn skips(&mut self, row_count: usize) -> bool {
        let paused = &mut self.selectivity.paused_rows;
        std::mem::replace(paused, paused.saturating_sub(row_count)) > 0 || self.is_proven
    }

    /// The indices of the rows that pass; `None` if all do.
    pub(super) fn evaluate(
        &mut self,
        columns: &[&Decoded],
        row_count: usize,
    ) -> Result<Option<Vec<u32>>> {
        let passes = match self.evaluate_codes(columns) {
            Some(passes) => passes,
            None => {
                let arrays =
                    columns.iter().map(|column| column.to_array()).collect::<Result<_, _>>()?;
                match self.evaluate_values(arrays, row_count) {
                    Ok(passes) => passes,
                    Err(error) if self.origin.is_none() => return Err(error),
                    // It may have seen a row that a required predicate is meant to keep from it.
                    Err(_) => {
                        self.selectivity.paused_rows = usize::MAX;
                        return Ok(None);
                    }
                }
            }
        };
        let kept_count = passes.count_set_bits();
        self.selectivity.record(row_count, kept_count, self.origin.is_some());
        Ok((kept_count < row_count).then(|| set_indices(&passes)))
    }

    fn evaluate_values(&self, arrays: Vec<ArrayRef>, row_count: usize) -> Result<BooleanBuffer> {
        let options = RecordBatchOptions::new().with_row_count(Some(row_count));
        holds(
            &self.expr,
            &RecordBatch::try_new_with_options(Arc::clone(&self.schema), arrays, &options)?,
        )
    }

    /// Looks up the result for each code; `None` if the dictionary is not evaluated.
    fn evaluate_codes(&mut self, columns: &[&Decoded]) -> Option<BooleanBuffer> {
        let [Decoded::Codes { dictionary, codes, .. }] = columns else { return None };
        let known =
            self.on_dictionary.take().filter(|known| Arc::ptr_eq(&known.dictionary, dictionary));
        let mut known = known.unwrap_or_else(|| DictionaryResult {
            dictionary: Arc::clone(dictionary),
            row_count: Some(0),
            passes: None,
        });
        known.row_count = known.row_count.map(|count| count + codes.len());
        let values = &dictionary.values;
        if known.passes.is_none()
            && known.row_count.is_some_and(|count| is_dictionary_due(count, values.len()))
        {
            match self.evaluate_values(vec![Arc::clone(values)], values.len()) {
                Ok(passes) => known.passes = Some(CodeSet::new(&passes)),
                // No selected row may have the value that it fails on.
                Err(_) => known.row_count = None,
            }
        }
        Some(self.on_dictionary.insert(known).passes.as_ref()?.test(codes))
    }
}

/// Whether a predicate limits a column by a constant, or only excludes NULL.
fn is_bound(predicate: &Expr) -> bool {
    use Operator::{Eq, Gt, GtEq, Lt, LtEq};
    if let Some(test) = predicate.downcast_ref::<IsNotNullExpr>() {
        return test.arg().is::<Column>();
    }
    predicate.downcast_ref::<BinaryExpr>().is_some_and(|comparison| {
        matches!(comparison.op(), Eq | Gt | GtEq | Lt | LtEq)
            && comparison.left().is::<Column>()
            && comparison.right().is::<Literal>()
    })
}

impl Selectivity {
    fn record(&mut self, rows: usize, kept: usize, is_optional: bool) {
        (self.rows, self.kept) = (self.rows + rows, self.kept + kept);
        if self.rows < SAMPLE_ROWS {
            return;
        }
        self.kept_share =
            std::mem::take(&mut self.kept) as f64 / std::mem::take(&mut self.rows) as f64;
        if is_optional && self.kept_share > KEPT_SHARE_MAX {
            self.paused_rows = self.next_pause_rows;
            self.next_pause_rows = self.next_pause_rows.saturating_mul(2);
        }
    }
}
