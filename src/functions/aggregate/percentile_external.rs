//! External radix selection: exact `median` and `percentile_cont` of more values than fit in
//! memory.
//!
//! Values are spilled to a file in an order-preserving byte encoding. The value of a given rank is
//! found by counting: each pass over the file determines two more of its bytes. Interpolation
//! between two values is left to the function that this one replaces.

use std::fs::File;
use std::hash::{Hash, Hasher};
use std::io::{BufReader, Read, Write};
use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, AsArray};
use datafusion::arrow::datatypes::{DataType, FieldRef, Float64Type, SchemaRef};
use datafusion::arrow::row::{RowConverter, SortField};
use datafusion::common::{Result, ScalarValue, internal_err, resources_err};
use datafusion::execution::{DiskManager, SpillFile, SpillWriter};
use datafusion::logical_expr::function::{AccumulatorArgs, StateFieldsArgs};
use datafusion::logical_expr::{Accumulator, AggregateUDF, AggregateUDFImpl, Signature};
use datafusion::physical_expr::aggregate::{AggregateExprBuilder, AggregateFunctionExpr};
use parking_lot::Mutex;

use super::percentile::{fraction_of, percentile};

/// The values of a group are buffered in memory up to this size.
const BUFFER_LEN_MAX_BYTES: usize = 1 << 20;

/// Replaces a call of `median` or `percentile_cont` by one that spills its values, and returns any
/// other call unchanged. Only for single-phase aggregates.
///
/// # Errors
/// When the new call cannot be built.
pub fn with_spilling(
    call: &Arc<AggregateFunctionExpr>,
    input: &SchemaRef,
    disk: &Arc<DiskManager>,
) -> Result<Arc<AggregateFunctionExpr>> {
    let is_quantile = ["median", "percentile_cont"].contains(&call.fun().name());
    // The byte order of an interval is not the order of its length.
    let data_type = call.field().data_type().clone();
    let sorts_by_bytes = data_type.is_primitive() && !matches!(data_type, DataType::Interval(_));
    if !is_quantile || call.is_distinct() || !sorts_by_bytes {
        return Ok(Arc::clone(call));
    }
    let function = DiskPercentile { inner: call.fun().clone(), disk: Arc::clone(disk) };
    let builder = AggregateExprBuilder::new(Arc::new(function.into()), call.expressions());
    let builder = builder.schema(Arc::clone(input)).order_by(call.order_bys().to_vec());
    Ok(Arc::new(builder.alias(call.name()).build()?))
}

#[derive(Debug)]
struct DiskPercentile {
    inner: AggregateUDF,
    disk: Arc<DiskManager>,
}

impl PartialEq for DiskPercentile {
    fn eq(&self, other: &Self) -> bool {
        self.inner == other.inner
    }
}

impl Eq for DiskPercentile {}

impl Hash for DiskPercentile {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.inner.hash(state);
    }
}

impl AggregateUDFImpl for DiskPercentile {
    as_inner! {
        fn name(&self) -> &str;
        fn signature(&self) -> &Signature;
        fn return_type(&self, arg_types: &[DataType]) -> Result<DataType>;
        fn state_fields(&self, args: StateFieldsArgs) -> Result<Vec<FieldRef>>;
    }

    fn accumulator(&self, args: AccumulatorArgs) -> Result<Box<dyn Accumulator>> {
        let (fraction, data_type) = (fraction_of(&args), args.expr_fields[0].data_type().clone());
        let inner = self.inner.accumulator(args)?;
        if fraction.is_none() && self.name() != "median" {
            return Ok(inner);
        }
        Ok(Box::new(SpillingAccumulator {
            inner,
            fraction,
            converter: RowConverter::new(vec![SortField::new(data_type)])?,
            disk: Arc::clone(&self.disk),
            file: None,
            buffer: Vec::new(),
            value_len_bytes: 1,
            count: 0,
        }))
    }
}

/// A spill file and its writer. The mutex only makes the accumulator `Sync`.
type OpenSpillFile = (Arc<dyn SpillFile>, Mutex<Box<dyn SpillWriter>>);

/// The values of one group.
struct SpillingAccumulator {
    inner: Box<dyn Accumulator>,
    /// `None` for the median.
    fraction: Option<f64>,
    converter: RowConverter,
    disk: Arc<DiskManager>,
    file: Option<OpenSpillFile>,
    buffer: Vec<u8>,
    value_len_bytes: usize,
    count: u64,
}

impl std::fmt::Debug for SpillingAccumulator {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} values", self.count)
    }
}

impl SpillingAccumulator {
    fn decoded(&self, bytes: &[u8]) -> Result<Vec<ArrayRef>> {
        let parser = self.converter.parser();
        let rows = bytes.chunks(self.value_len_bytes).map(|value| parser.parse(value));
        Ok(self.converter.convert_rows(rows)?)
    }

    /// Finds the encoded values with these two ranks.
    fn select(&self, file: &dyn SpillFile, mut ranks: [u64; 2]) -> Result<Vec<u8>> {
        let Some(path) = file.path() else {
            return internal_err!("the spill file of a percentile has no path");
        };
        let (mut found, mut value) = ([Vec::new(), Vec::new()], vec![0; self.value_len_bytes]);
        for known in (0..value.len()).step_by(2) {
            let mut counts = ranks.map(|_| vec![0_u64; 1 << u16::BITS]);
            let mut all =
                BufReader::with_capacity(1 << 16, File::open(path)?.chain(&self.buffer[..]));
            for _ in 0..self.count {
                all.read_exact(&mut value)?;
                let next = u16::from_be_bytes([value[known], *value.get(known + 1).unwrap_or(&0)]);
                for (found, counts) in found.iter().zip(&mut counts) {
                    counts[usize::from(next)] +=
                        u64::from(found.iter().zip(&value).all(|(a, b)| a == b));
                }
            }
            for ((found, counts), rank) in found.iter_mut().zip(counts).zip(&mut ranks) {
                let below = counts
                    .iter()
                    .map_while(|count| rank.checked_sub(*count).map(|left| *rank = left));
                found.extend((below.count() as u16).to_be_bytes());
                found.truncate(value.len());
            }
        }
        Ok(found.concat())
    }
}

impl Accumulator for SpillingAccumulator {
    fn update_batch(&mut self, values: &[ArrayRef]) -> Result<()> {
        let rows = self.converter.convert_columns(&values[..1])?;
        for (_, row) in rows.iter().enumerate().filter(|(idx, _)| values[0].is_valid(*idx)) {
            self.buffer.extend(row.data());
            self.value_len_bytes = row.data().len();
            self.count += 1;
        }
        if self.buffer.len() > BUFFER_LEN_MAX_BYTES {
            let (_, writer) = match &mut self.file {
                Some(open) => open,
                None => {
                    let file = self.disk.create_tmp_file("a percentile")?;
                    self.file.insert((Arc::clone(&file), Mutex::new(file.open_writer()?)))
                }
            };
            writer.get_mut().write_all(&self.buffer)?;
            self.buffer.clear();
        }
        Ok(())
    }

    fn evaluate(&mut self) -> Result<ScalarValue> {
        if let Some((file, writer)) = self.file.take() {
            writer.into_inner().finish()?;
            let position = self.fraction.unwrap_or(0.5) * (self.count - 1) as f64;
            self.buffer = self.select(&*file, [position.floor() as u64, position.ceil() as u64])?;
            if self.fraction.is_some() {
                let mut both =
                    self.decoded(&self.buffer)?[0].as_primitive::<Float64Type>().values().to_vec();
                return Ok(ScalarValue::Float64(percentile(&mut both, position.fract())));
            }
            if position.fract() == 0.0 {
                self.buffer.truncate(self.value_len_bytes);
            }
        }
        self.inner.update_batch(&self.decoded(&self.buffer)?)?;
        self.inner.evaluate()
    }

    fn size(&self) -> usize {
        size_of::<Self>() + self.buffer.capacity()
    }

    fn state(&mut self) -> Result<Vec<ScalarValue>> {
        no_states()
    }

    fn merge_batch(&mut self, _: &[ArrayRef]) -> Result<()> {
        no_states()
    }
}

/// A single-phase aggregate asks for states only in order to spill them.
fn no_states<T>() -> Result<T> {
    resources_err!("the groups of a percentile do not fit in memory")
}
