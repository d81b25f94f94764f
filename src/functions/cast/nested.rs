//! Casts between lists, structs and maps. Each element is converted as a cast of that element alone
//! would convert it: numbers are rounded, and strings are read and written in the SQL formats.
//!
//! Struct fields are matched by name. A field that only the target has is NULL, and one that only
//! the source has is dropped. Fields without names, as in `row(1, 2)`, are matched by position.
//!
//! At least one name must match. In `TRY_CAST`, a key that fails makes its whole map NULL.

use std::sync::Arc;

use datafusion::arrow::array::{
    Array, ArrayRef, AsArray, BooleanArray, Int64Array, ListArray, StringViewArray, StructArray,
    UInt64Array, new_null_array,
};
use datafusion::arrow::buffer::OffsetBuffer;
use datafusion::arrow::compute::{cast, filter, interleave, is_not_null, is_null, nullif, take};
use datafusion::arrow::datatypes::{
    DECIMAL128_MAX_PRECISION, DataType, FieldRef, Fields, Float32Type, Float64Type, Int64Type,
    TimeUnit,
};
use datafusion::common::{DataFusionError, Result};
use swath_common::error::{Detail, Error, ErrorCode};
use swath_common::nested_types::{find_counterpart, is_unnamed, list_item};
use swath_common::nested_values::build_maps;
use swath_common::sql_type::sql_type_name;
use swath_common::values::nested::entry_types;
use swath_common::zone::Zone;
use swath_common::zone_offsets::ZoneOffsets;

use super::from_string::Caster;
use super::implicit::Mode;
use super::table::intermediate_type;
use super::{exact_values, nested_to_string, timestamp_range};

impl Caster {
    /// Casts values of any type.
    pub(super) fn cast_any(self, values: &ArrayRef, target: &DataType) -> Result<ArrayRef> {
        use DataType::{Dictionary, FixedSizeList, LargeList, List, Map, Struct, Timestamp};
        match (values.data_type(), target) {
            (source, _) if source == target => Ok(Arc::clone(values)),
            (DataType::Null, _) => Ok(new_null_array(target, values.len())),
            (Dictionary(_, source), _) => self.cast_any(&cast(values, source)?, target),
            (_, Timestamp(TimeUnit::Nanosecond, _)) if self.has_mode(Mode::Compared) => {
                exact_values::clamp_to_nanos(values, target)
            }
            (Timestamp(TimeUnit::Nanosecond, _), Timestamp(TimeUnit::Microsecond, _))
                if self.has_mode(Mode::Compared) =>
            {
                exact_values::separate_from_micros(values, target)
            }
            (source, _) if source.is_string() => self.cast(values, target),
            (
                List(from) | LargeList(from) | FixedSizeList(from, _),
                List(to) | LargeList(to) | FixedSizeList(to, _),
            ) => {
                let lists = cast(values, &List(Arc::clone(from)))?;
                let lists = lists.as_list::<i32>();
                let (offsets, used) = compact(lists.offsets(), lists);
                let items = self.cast_any(&take(lists.values(), &used, None)?, to.data_type())?;
                let lists =
                    ListArray::try_new(Arc::clone(to), offsets, items, lists.nulls().cloned());
                self.arrow_cast(&lists?, target)
            }
            (source, List(item) | LargeList(item) | FixedSizeList(item, _))
                if list_item(source).is_none() =>
            {
                self.arrow_cast(&self.wrap_in_lists(values, item)?, target)
            }
            (Struct(_), Struct(fields)) => self.cast_structs(values.as_struct(), fields, target),
            (Struct(_), Map(..)) => self.structs_to_maps(values.as_struct(), target),
            (Map(..), Map(..)) => {
                let (maps, (key_type, value_type)) = (values.as_map(), entry_types(target)?);
                let (offsets, used) = compact(maps.offsets(), maps);
                let keys = self.cast_any(&take(maps.keys(), &used, None)?, key_type)?;
                let values = self.cast_any(&take(maps.values(), &used, None)?, value_type)?;
                build_maps(target, &offsets, maps.nulls(), [keys, values], self.is_try)
            }
            (source, _) if target.is_string() && nested_to_string::has_custom_format(source) => {
                self.arrow_cast(&nested_to_string::text(values)?, target)
            }
            (source, _) if source.is_nested() || target.is_nested() => {
                Err(mismatch(source, target))
            }
            // Arrow would give a timestamp in UTC, and knows no daylight saving time after 2099.
            (
                Timestamp(unit, Some(zone)),
                Timestamp(_, None) | DataType::Date32 | DataType::Time32(_) | DataType::Time64(_),
            ) => {
                let local = self.shift(values, *unit, zone, ZoneOffsets::utc_to_local)?;
                self.arrow_cast(&cast(&local, &Timestamp(*unit, None))?, target)
            }
            // Arrow would reject the local times that a daylight saving transition skips or
            // repeats.
            (DataType::Date32 | Timestamp(_, None), Timestamp(unit, Some(zone))) => {
                let times = self.arrow_cast(values, &Timestamp(*unit, None)).and_then(|local| {
                    self.arrow_cast(
                        &self.shift(&local, *unit, zone, ZoneOffsets::local_to_utc)?,
                        target,
                    )
                });
                timestamp_range::check_cast(values, target, times)
            }
            (Timestamp(_, Some(_)), Timestamp(_, Some(_))) => {
                timestamp_range::check_cast(values, target, self.arrow_cast(values, target))
            }
            // Arrow would not check for overflow.
            (DataType::Date64, Timestamp(..)) => {
                self.cast_any(&cast(values, &Timestamp(TimeUnit::Millisecond, None))?, target)
            }
            (DataType::Time32(_) | DataType::Time64(_), DataType::Interval(_)) => {
                self.cast(values, target)
            }
            _ => self.cast_scalars(values, target),
        }
    }

    /// A list of one item for each value, and NULL for NULL.
    fn wrap_in_lists(self, values: &ArrayRef, item: &FieldRef) -> Result<ListArray> {
        let is_valid = is_not_null(values)?;
        let items = self.cast_any(&filter(values, &is_valid)?, item.data_type())?;
        let offsets = OffsetBuffer::from_lengths(is_valid.values().iter().map(usize::from));
        Ok(ListArray::try_new(Arc::clone(item), offsets, items, values.logical_nulls())?)
    }

    /// Converts timestamps from or to the local time of a zone. Returns them as integers.
    fn shift(
        self,
        times: &ArrayRef,
        unit: TimeUnit,
        zone: &str,
        convert: impl Fn(&ZoneOffsets, i64, TimeUnit) -> Option<i64>,
    ) -> Result<Int64Array> {
        let ticks = cast(times, &DataType::Int64)?;
        let zone = ZoneOffsets::shared(zone, zone.parse::<Zone>()?);
        let shifted: Int64Array =
            ticks.as_primitive::<Int64Type>().unary_opt(|time| convert(&zone, time, unit));
        if !self.is_try && shifted.null_count() > ticks.null_count() {
            let error = Error::data("a timestamp is out of range in the session time zone");
            return Err(error.with_code(ErrorCode::NumericOutOfRange).into());
        }
        Ok(shifted)
    }

    fn cast_scalars(self, values: &ArrayRef, target: &DataType) -> Result<ArrayRef> {
        let source = values.data_type();
        if let Some(step) = intermediate_type(source, target) {
            return self.arrow_cast(&self.arrow_cast(values, &step)?, target);
        }
        if source.is_decimal() && target.is_integer() {
            let whole =
                self.arrow_cast(values, &DataType::Decimal128(DECIMAL128_MAX_PRECISION, 0))?;
            return self.arrow_cast(&whole, target);
        }
        if !source.is_floating() || !(target.is_integer() || *target == DataType::Float32) {
            return self.arrow_cast(values, target);
        }
        let doubles = cast(values, &DataType::Float64)?;
        let doubles = doubles.as_primitive::<Float64Type>();
        if target.is_integer() {
            return self.arrow_cast(&doubles.unary::<_, Float64Type>(f64::round_ties_even), target);
        }
        self.check_reals(self.arrow_cast(values, target)?, || Ok(Arc::new(doubles.clone())))
    }

    /// Rejects the REAL values that are infinite, although they are finite as `doubles`.
    pub(super) fn check_reals(
        self,
        reals: ArrayRef,
        doubles: impl FnOnce() -> Result<ArrayRef>,
    ) -> Result<ArrayRef> {
        let values = reals.as_primitive::<Float32Type>();
        // Without an early exit, the search is vectorized.
        if !values.values().iter().fold(false, |found, real| found | real.is_infinite()) {
            return Ok(reals);
        }
        let doubles = doubles()?;
        let doubles = doubles.as_primitive::<Float64Type>();
        let is_too_large = BooleanArray::from_binary(values, doubles, |real, double| {
            real.is_infinite() && double.is_finite()
        });
        match is_too_large.iter().position(|it| it == Some(true)).filter(|_| !self.is_try) {
            Some(row) => Err(Error::data(format!(
                "{:e} is out of range for REAL (maximum: 3.4e38)",
                doubles.value(row)
            ))
            .with_code(ErrorCode::NumericOutOfRange)
            .with_detail(Detail::CastTarget(sql_type_name(reals.data_type())))
            .hint("use DOUBLE, which has a larger range")
            .into()),
            None => Ok(nullif(&reals, &is_too_large)?),
        }
    }

    fn cast_structs(
        self,
        structs: &StructArray,
        to: &Fields,
        target: &DataType,
    ) -> Result<ArrayRef> {
        let positions = match_fields(structs.fields(), to)
            .ok_or_else(|| mismatch(structs.data_type(), target))?;
        let columns =
            positions.into_iter().zip(to.iter()).map(|(position, field)| match position {
                Some(position) => {
                    self.cast_any(&visible_column(structs, position)?, field.data_type())
                }
                None => Ok(new_null_array(field.data_type(), structs.len())),
            });
        let columns = columns.collect::<Result<Vec<_>>>()?;
        Ok(Arc::new(StructArray::try_new(to.clone(), columns, structs.nulls().cloned())?))
    }

    fn structs_to_maps(self, structs: &StructArray, target: &DataType) -> Result<ArrayRef> {
        let ((key_type, value_type), fields) = (entry_types(target)?, structs.fields());
        let columns = (0..fields.len())
            .map(|position| self.cast_any(&visible_column(structs, position)?, value_type));
        let columns = columns.collect::<Result<Vec<_>>>()?;
        let picks: Vec<(usize, usize)> = (0..structs.len())
            .flat_map(|row| (0..fields.len()).map(move |position| (position, row)))
            .collect();
        let values =
            interleave(&columns.iter().map(|column| &**column).collect::<Vec<_>>(), &picks)?;
        let names = picks.iter().map(|(position, _)| fields[*position].name());
        let names: ArrayRef = Arc::new(StringViewArray::from_iter_values(names));
        let entries = [self.cast_any(&names, key_type)?, values];
        let offsets = OffsetBuffer::from_lengths(vec![fields.len(); structs.len()]);
        build_maps(target, &offsets, structs.nulls(), entries, self.is_try)
    }
}

/// New offsets and the positions of the elements, without those that a slice or a NULL hides: a
/// hidden element must not fail the cast.
fn compact(offsets: &OffsetBuffer<i32>, rows: &dyn Array) -> (OffsetBuffer<i32>, UInt64Array) {
    let ranges = offsets
        .windows(2)
        .enumerate()
        .map(|(row, bounds)| bounds[0] as usize..bounds[usize::from(rows.is_valid(row))] as usize);
    let used: Vec<u64> = ranges.clone().flatten().map(|position| position as u64).collect();
    (OffsetBuffer::from_lengths(ranges.map(|range| range.len())), UInt64Array::from(used))
}

/// A field of structs, which is NULL where the struct is.
fn visible_column(structs: &StructArray, position: usize) -> Result<ArrayRef> {
    let column = structs.column(position);
    match structs.null_count() == 0 || column.data_type().is_null() {
        true => Ok(Arc::clone(column)),
        false => Ok(nullif(column, &is_null(structs)?)?),
    }
}

/// For each field of the target, the position of its source. `None` if the structs are unrelated.
pub(crate) fn match_fields(from: &Fields, to: &Fields) -> Option<Vec<Option<usize>>> {
    let positions: Vec<_> =
        to.iter().map(|field| find_counterpart(from, field.name(), to)).collect();
    if from.is_empty() || positions.iter().any(Option::is_some) {
        return Some(positions);
    }
    let is_positional = from.len() == to.len() && (is_unnamed(from) || is_unnamed(to));
    is_positional.then(|| (0..to.len()).map(Some).collect())
}

fn mismatch(source: &DataType, target: &DataType) -> DataFusionError {
    let error =
        Error::sql(format!("cannot cast {} to {}", sql_type_name(source), sql_type_name(target)))
            .with_code(ErrorCode::DatatypeMismatch);
    match (source, target) {
        (DataType::Struct(_), DataType::Struct(_)) => error
            .hint("fields are matched by name; to match them by position, cast row(s.a, s.b)")
            .into(),
        _ => error.into(),
    }
}
