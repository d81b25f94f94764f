//! Scalar UDFs whose result type depends on the types of their arguments, made from two functions:
//! one checks the types and one computes. Like those of [`super::array_function`], they compare by
//! name.

use std::hash::{Hash, Hasher};
use std::ops::Range;
use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, AsArray, ListArray, UInt64Array, new_null_array};
use datafusion::arrow::buffer::{NullBuffer, OffsetBuffer};
use datafusion::arrow::compute::{CastOptions, cast_with_options, take};
use datafusion::arrow::datatypes::{DataType, Field};
use datafusion::common::Result;
use datafusion::logical_expr::{
    ColumnarValue, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature, TypeSignature,
    Volatility,
};
use swath_common::nested_types::trim_elements;

use super::bounds::Bounds;
use super::errors::wrong_argument_type;

/// Checks the argument types of the named function, and returns its result type.
type Resolver = fn(&str, &[DataType]) -> Result<DataType>;
type Kernel = fn(&Call<'_>) -> Result<ArrayRef>;

/// Creates an immutable scalar UDF. `names` holds its name and then its aliases, and `counts` the
/// numbers of arguments that it accepts; none means one or more. Arguments are not coerced.
pub(super) fn polymorphic_udf(
    names: &[&str],
    counts: &[usize],
    resolver: Resolver,
    kernel: Kernel,
) -> ScalarUDF {
    let accepted = match counts {
        [] => TypeSignature::VariadicAny,
        [count] => TypeSignature::Any(*count),
        _ => TypeSignature::OneOf(counts.iter().copied().map(TypeSignature::Any).collect()),
    };
    let names = names.iter().map(ToString::to_string).collect();
    let signature = Signature::new(accepted, Volatility::Immutable);
    ScalarUDF::new_from_impl(PolymorphicFunction { names, signature, resolver, kernel })
}

#[derive(Debug)]
struct PolymorphicFunction {
    names: Vec<String>,
    signature: Signature,
    resolver: Resolver,
    kernel: Kernel,
}

impl PartialEq for PolymorphicFunction {
    fn eq(&self, other: &Self) -> bool {
        self.names == other.names
    }
}

impl Eq for PolymorphicFunction {}

impl Hash for PolymorphicFunction {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.names.hash(state);
    }
}

impl ScalarUDFImpl for PolymorphicFunction {
    fn name(&self) -> &str {
        &self.names[0]
    }

    fn aliases(&self) -> &[String] {
        &self.names[1..]
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, types: &[DataType]) -> Result<DataType> {
        (self.resolver)(self.name(), types)
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let (row_count, return_type) = (args.number_rows, args.return_type());
        if return_type.is_null() {
            return Ok(ColumnarValue::Array(new_null_array(return_type, row_count)));
        }
        let bounds = Bounds::from_options(&args.config_options);
        let call = Call { name: self.name(), args: &args.args, row_count, return_type, bounds };
        (self.kernel)(&call).map(ColumnarValue::Array)
    }
}

/// The arguments of a kernel for one batch.
pub(super) struct Call<'a> {
    pub(super) name: &'a str,
    pub(super) args: &'a [ColumnarValue],
    pub(super) row_count: usize,
    pub(super) return_type: &'a DataType,
    pub(super) bounds: &'a Bounds,
}

impl Call<'_> {
    /// An argument with one value per row.
    pub(super) fn array(&self, index: usize) -> Result<ArrayRef> {
        self.args[index].to_array(self.row_count)
    }

    /// The element type of a list argument.
    pub(super) fn element_type(&self, index: usize) -> Result<DataType> {
        element_type(self.name, &self.args[index].data_type())
    }

    /// A list argument with its elements cast to a type.
    pub(super) fn lists(&self, index: usize, element: &DataType) -> Result<Lists> {
        let is_constant = matches!(self.args[index], ColumnarValue::Scalar(_));
        let lists = cast_strictly(&self.args[index].to_array(1)?, &list_of(element.clone()))?;
        let (field, offsets, elements, nulls) = lists.as_list::<i32>().clone().into_parts();
        let (offsets, elements) = trim_elements(&offsets, elements.as_ref());
        Ok(Lists { lists: ListArray::try_new(field, offsets, elements, nulls)?, is_constant })
    }
}

/// A list argument. A constant is held once instead of once per row.
pub(super) struct Lists {
    lists: ListArray,
    pub(super) is_constant: bool,
}

impl Lists {
    /// The elements of all lists.
    pub(super) fn elements(&self) -> &ArrayRef {
        self.lists.values()
    }

    /// Where the list of a row lies in [`Self::elements`], unless it is NULL.
    pub(super) fn range(&self, row: usize) -> Option<Range<usize>> {
        let row = if self.is_constant { 0 } else { row };
        let offsets = self.lists.value_offsets();
        self.lists.is_valid(row).then(|| offsets[row] as usize..offsets[row + 1] as usize)
    }
}

/// The boundaries of the lists or maps that a kernel returns.
#[derive(Default)]
pub(super) struct ListShape {
    ends: Vec<usize>,
    validity: Vec<bool>,
}

impl ListShape {
    /// Ends a row, after which all rows together have `element_count` elements.
    pub(super) fn end_row(&mut self, element_count: usize, is_valid: bool) {
        self.ends.push(element_count);
        self.validity.push(is_valid);
    }

    pub(super) fn into_parts(self) -> Result<(OffsetBuffer<i32>, Option<NullBuffer>)> {
        let offsets = std::iter::once(0).chain(self.ends).map(i32::try_from);
        let Ok(offsets) = offsets.collect::<Result<Vec<i32>, _>>() else {
            return datafusion::common::resources_err!("the lists of a batch are too long");
        };
        Ok((OffsetBuffer::new(offsets.into()), Some(self.validity.into())))
    }

    pub(super) fn into_lists(self, elements: ArrayRef) -> Result<ArrayRef> {
        let field = Arc::new(Field::new_list_field(elements.data_type().clone(), true));
        let (offsets, nulls) = self.into_parts()?;
        Ok(Arc::new(ListArray::try_new(field, offsets, elements, nulls)?))
    }
}

/// The type of a list with nullable elements.
pub(super) fn list_of(element: DataType) -> DataType {
    DataType::new_list(element, true)
}

/// The element type of an argument that must be a list or NULL.
pub(super) fn element_type(function: &str, list: &DataType) -> Result<DataType> {
    match list {
        DataType::List(item) | DataType::LargeList(item) | DataType::FixedSizeList(item, _) => {
            Ok(item.data_type().clone())
        }
        DataType::Null => Ok(DataType::Null),
        other => Err(wrong_argument_type(function, "a list", other).into()),
    }
}

/// A cast that fails instead of giving NULL.
pub(super) fn cast_strictly(values: &ArrayRef, data_type: &DataType) -> Result<ArrayRef> {
    let options = CastOptions { safe: false, ..CastOptions::default() };
    Ok(cast_with_options(values, data_type, &options)?)
}

/// The values at some positions; no position gives NULL.
pub(super) fn gather(
    values: &ArrayRef,
    positions: impl IntoIterator<Item = Option<usize>>,
) -> Result<ArrayRef> {
    let positions: UInt64Array =
        positions.into_iter().map(|position| position.map(|at| at as u64)).collect();
    match values.is_empty() {
        true => Ok(new_null_array(values.data_type(), positions.len())),
        false => Ok(take(values, &positions, None)?),
    }
}
