//! The grouped accumulator of `approx_percentile_cont` and `approx_median`, with DataFusion's
//! t-digest and its state.
//!
//! Adding values to a digest rebuilds it, so each group collects some values first. A small group
//! gets its digest only for its result.

use std::sync::Arc;

use datafusion::arrow::array::{
    ArrayRef, AsArray, BooleanArray, Float64Array, ListArray, UInt64Array,
};
use datafusion::arrow::buffer::OffsetBuffer;
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::{DataType, Field, FieldRef, Float64Type};
use datafusion::common::{Result, ScalarValue, internal_err};
use datafusion::logical_expr::function::{AccumulatorArgs, StateFieldsArgs};
use datafusion::logical_expr::{
    Accumulator, AggregateUDF, AggregateUDFImpl, Documentation, EmitTo, GroupsAccumulator,
    Signature,
};
use datafusion::physical_expr::expressions::Literal;
use datafusion_functions_aggregate_common::tdigest::{Centroid, DEFAULT_MAX_SIZE, TDigest};

use super::arrays::{check_count, selected_rows};

/// The functions that [`with_digests`] accepts.
pub(super) const NAMES: [&str; 2] = ["approx_median", "approx_percentile_cont"];
const COLLECTED_MAX: usize = 256;

pub(super) fn with_digests(inner: AggregateUDF) -> AggregateUDF {
    AggregateUDF::new_from_impl(ApproximateQuantile { inner })
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct ApproximateQuantile {
    inner: AggregateUDF,
}

impl AggregateUDFImpl for ApproximateQuantile {
    as_inner! {
        fn name(&self) -> &str;
        fn aliases(&self) -> &[String];
        fn signature(&self) -> &Signature;
        fn return_type(&self, arg_types: &[DataType]) -> Result<DataType>;
        fn state_fields(&self, args: StateFieldsArgs) -> Result<Vec<FieldRef>>;
        fn accumulator(&self, args: AccumulatorArgs) -> Result<Box<dyn Accumulator>>;
        fn supports_within_group_clause(&self) -> bool;
        fn documentation(&self) -> Option<&Documentation>;
    }

    fn groups_accumulator_supported(&self, args: AccumulatorArgs) -> bool {
        Parameters::new(&args).is_some()
    }

    fn create_groups_accumulator(
        &self,
        args: AccumulatorArgs,
    ) -> Result<Box<dyn GroupsAccumulator>> {
        let Some(parameters) = Parameters::new(&args) else {
            return internal_err!("{} has no grouped accumulator for its arguments", self.name());
        };
        // It reports invalid arguments.
        self.inner.accumulator(args)?;
        Ok(Box::new(Digests::new(parameters)))
    }
}

#[derive(Clone)]
struct Parameters {
    value_type: DataType,
    fraction: f64,
    centroids_max: usize,
}

impl Parameters {
    fn new(args: &AccumulatorArgs) -> Option<Parameters> {
        let value_type = args.expr_fields.first()?.data_type().clone();
        if args.is_distinct || !value_type.is_floating() {
            return None;
        }
        let constant = |index: usize, default: f64| {
            let Some(argument) = args.exprs.get(index) else { return Some(default) };
            match argument.downcast_ref::<Literal>()?.value().cast_to(&DataType::Float64) {
                Ok(ScalarValue::Float64(number)) => number,
                _ => None,
            }
        };
        let fraction = constant(1, 0.5)?;
        let is_descending = args.order_bys.first().is_some_and(|key| key.options.descending);
        Some(Parameters {
            value_type,
            fraction: if is_descending { 1.0 - fraction } else { fraction },
            centroids_max: constant(2, DEFAULT_MAX_SIZE as f64)? as usize,
        })
    }
}

#[derive(Default)]
struct Group {
    digest: Option<Box<TDigest>>,
    /// The values that are not in the digest yet.
    collected: Vec<f64>,
}

impl Group {
    fn size(&self) -> usize {
        self.collected.capacity() * size_of::<f64>()
            + self.digest.as_deref().map_or(0, TDigest::size)
    }

    fn add(&mut self, value: f64, centroids_max: usize) {
        self.collected.push(value);
        if self.collected.len() == COLLECTED_MAX {
            self.digest = Some(Box::new(self.take_digest(centroids_max)));
        }
    }

    /// The digest of all values. The group is empty afterwards.
    fn take_digest(&mut self, centroids_max: usize) -> TDigest {
        let digest = self.digest.take().map_or_else(|| TDigest::new(centroids_max), |it| *it);
        self.collected.sort_unstable_by(f64::total_cmp);
        let digest = digest.merge_sorted_f64(&self.collected);
        self.collected.clear();
        digest
    }
}

struct Digests {
    parameters: Parameters,
    groups: Vec<Group>,
    /// The sum of the sizes of the groups.
    len_bytes: usize,
}

impl Digests {
    fn new(parameters: Parameters) -> Self {
        Digests { parameters, groups: Vec::new(), len_bytes: 0 }
    }

    fn change(&mut self, group: usize, change: impl FnOnce(&mut Group)) {
        let group = &mut self.groups[group];
        self.len_bytes -= group.size();
        change(group);
        self.len_bytes += group.size();
    }

    fn emit(&mut self, emit_to: EmitTo) -> impl Iterator<Item = TDigest> + use<> {
        let groups = emit_to.take_needed(&mut self.groups);
        self.len_bytes -= groups.iter().map(Group::size).sum::<usize>();
        let centroids_max = self.parameters.centroids_max;
        groups.into_iter().map(move |mut group| group.take_digest(centroids_max))
    }
}

impl GroupsAccumulator for Digests {
    fn update_batch(
        &mut self,
        values: &[ArrayRef],
        group_indices: &[usize],
        filter: Option<&BooleanArray>,
        group_count: usize,
    ) -> Result<()> {
        self.groups.resize_with(group_count, Group::default);
        let doubles = cast(&values[0], &DataType::Float64)?;
        let numbers = doubles.as_primitive::<Float64Type>().values();
        let centroids_max = self.parameters.centroids_max;
        for row in selected_rows(&doubles, filter, true).into_iter().map(|row| row as usize) {
            self.change(group_indices[row], |group| group.add(numbers[row], centroids_max));
        }
        Ok(())
    }

    fn merge_batch(
        &mut self,
        states: &[ArrayRef],
        group_indices: &[usize],
        group_count: usize,
    ) -> Result<()> {
        self.groups.resize_with(group_count, Group::default);
        let [sums, counts, maxima, minima] =
            [1, 2, 3, 4].map(|column| states[column].as_primitive::<Float64Type>().values());
        let lists = states[5].as_list::<i32>();
        let numbers = lists.values().as_primitive::<Float64Type>().values();
        let centroids_max = self.parameters.centroids_max;
        for (row, ends) in lists.value_offsets().windows(2).enumerate() {
            let (centroids, _) = numbers[ends[0] as usize..ends[1] as usize].as_chunks::<2>();
            // Each centroid of a small group is one value.
            if counts[row] as usize == centroids.len() {
                self.change(group_indices[row], |group| {
                    centroids.iter().for_each(|[value, _]| group.add(*value, centroids_max));
                });
                continue;
            }
            let added = TDigest::try_from_parts(
                centroids_max,
                sums[row],
                counts[row],
                maxima[row],
                minima[row],
                centroids.iter().map(|[mean, weight]| Centroid::new(*mean, *weight)).collect(),
            )?;
            self.change(group_indices[row], |group| {
                let merged = match group.digest.take() {
                    Some(known) => TDigest::merge_digests([&added, &*known]),
                    None => added,
                };
                group.digest = Some(Box::new(merged));
            });
        }
        Ok(())
    }

    fn evaluate(&mut self, emit_to: EmitTo) -> Result<ArrayRef> {
        let fraction = self.parameters.fraction;
        let estimate =
            |digest: TDigest| (digest.count() > 0.0).then(|| digest.estimate_quantile(fraction));
        let estimates: Float64Array = self.emit(emit_to).map(estimate).collect();
        Ok(cast(&estimates, &self.parameters.value_type)?)
    }

    fn state(&mut self, emit_to: EmitTo) -> Result<Vec<ArrayRef>> {
        let mut summaries: [Vec<f64>; 4] = Default::default();
        let mut numbers = Vec::new();
        let mut lens = Vec::new();
        for digest in self.emit(emit_to) {
            let summary = [digest.sum(), digest.count(), digest.max(), digest.min()];
            summaries.iter_mut().zip(summary).for_each(|(column, number)| column.push(number));
            numbers.extend(digest.centroids().iter().flat_map(|it| [it.mean(), it.weight()]));
            lens.push(2 * digest.centroids().len());
        }
        check_count(numbers.len())?;
        let sizes = UInt64Array::from_value(self.parameters.centroids_max as u64, lens.len());
        let item = Arc::new(Field::new_list_field(DataType::Float64, true));
        let numbers = Arc::new(Float64Array::from(numbers));
        let centroids = ListArray::try_new(item, OffsetBuffer::from_lengths(lens), numbers, None)?;
        let mut states: Vec<ArrayRef> = vec![Arc::new(sizes)];
        states.extend(summaries.map(|column| Arc::new(Float64Array::from(column)) as ArrayRef));
        states.push(Arc::new(centroids));
        Ok(states)
    }

    fn convert_to_state(
        &self,
        values: &[ArrayRef],
        filter: Option<&BooleanArray>,
    ) -> Result<Vec<ArrayRef>> {
        super::state_of_each_row(&mut Digests::new(self.parameters.clone()), values, filter)
    }

    fn size(&self) -> usize {
        self.groups.capacity() * size_of::<Group>() + self.len_bytes
    }
}
