//! Scalar functions that compute comparison keys.

use std::collections::HashSet;
use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, AsArray, ListArray};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::{DataType, Field, FieldRef, Float64Type, UInt64Type};
use datafusion::arrow::row::{RowConverter, SortField};
use datafusion::arrow::util::display::array_value_to_string;
use datafusion::common::{Result, exec_err, internal_err};
use datafusion::logical_expr::{
    ColumnarValue, Expr, ReturnFieldArgs, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature,
    Volatility,
};
use swath_common::comparison_key::{
    ASCENDING, equality_key, equality_key_type, key_rows, rows_as_binary, sort_key, sort_key_type,
};
use swath_common::nested_types::trim_elements;

use crate::polymorphic_function::{cast_strictly, element_type, gather, list_of};

/// One of the functions.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum KeyFunction {
    /// The [`equality_key`] of a value.
    Equality,
    /// The [`sort_key`] of a value.
    Sort,
    /// A list with the sort keys of the elements of a list, which are nested.
    Elements,
    /// The bytes of the key of a value, followed by those of the value itself.
    Encode,
    /// The value in a result of `Encode`. The second argument is a NULL of its type.
    Decode,
    /// A list of map keys, unchanged. It is an error if two of them are equal.
    Unique,
    /// The bits of a float as a DOUBLE, for a function that accepts only integers.
    Bits,
}

impl KeyFunction {
    pub fn name(self) -> &'static str {
        match self {
            KeyFunction::Equality => "swath_equality_key",
            KeyFunction::Sort => "swath_sort_key",
            KeyFunction::Elements => "swath_element_keys",
            KeyFunction::Encode => "swath_encode_with_key",
            KeyFunction::Decode => "swath_decode_with_key",
            KeyFunction::Unique => "swath_unique_keys",
            KeyFunction::Bits => "swath_float_bits",
        }
    }

    pub fn call(self, args: Vec<Expr>) -> Expr {
        self.function().call(args)
    }

    fn function(self) -> ScalarUDF {
        let count = if self == KeyFunction::Decode { 2 } else { 1 };
        let signature = Signature::any(count, Volatility::Immutable);
        ScalarUDF::new_from_impl(KeyUdf { kind: self, signature })
    }
}

pub(super) fn by_name(name: &str) -> Option<ScalarUDF> {
    use KeyFunction::{Bits, Decode, Elements, Encode, Equality, Sort, Unique};
    [Equality, Sort, Elements, Encode, Decode, Unique, Bits]
        .into_iter()
        .find(|kind| kind.name() == name)
        .map(KeyFunction::function)
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct KeyUdf {
    kind: KeyFunction,
    signature: Signature,
}

impl ScalarUDFImpl for KeyUdf {
    fn name(&self) -> &str {
        self.kind.name()
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, types: &[DataType]) -> Result<DataType> {
        Ok(match (self.kind, types) {
            (KeyFunction::Equality, [value]) => equality_key_type(value),
            (KeyFunction::Sort, [value]) => sort_key_type(value),
            (KeyFunction::Elements, [_]) => list_of(DataType::Binary),
            (KeyFunction::Encode, [_]) => DataType::Binary,
            (KeyFunction::Bits, [_]) => DataType::UInt64,
            (KeyFunction::Decode, [_, value]) | (KeyFunction::Unique, [value]) => value.clone(),
            _ => return internal_err!("{} got the wrong number of arguments", self.name()),
        })
    }

    /// The result is NULL only where the first argument is.
    fn return_field_from_args(&self, args: ReturnFieldArgs<'_>) -> Result<FieldRef> {
        let types: Vec<_> = args.arg_fields.iter().map(|field| field.data_type().clone()).collect();
        let data_type = self.return_type(&types)?;
        Ok(Arc::new(args.arg_fields[0].as_ref().clone().with_data_type(data_type)))
    }

    fn is_strict(&self) -> bool {
        self.kind != KeyFunction::Decode
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let values = args.args[0].to_array(1)?;
        Ok(ColumnarValue::Array(match self.kind {
            KeyFunction::Bits => {
                let doubles = cast(&values, &DataType::Float64)?;
                Arc::new(doubles.as_primitive::<Float64Type>().unary::<_, UInt64Type>(f64::to_bits))
            }
            KeyFunction::Equality => equality_key(&values)?,
            KeyFunction::Sort => sort_key(&values)?,
            KeyFunction::Elements => element_keys(&values)?,
            KeyFunction::Encode => encode(&values)?,
            KeyFunction::Decode => decode(&values, args.return_type())?,
            KeyFunction::Unique => check_unique(values)?,
        }))
    }
}

fn element_keys(lists: &ArrayRef) -> Result<ArrayRef> {
    let element = element_type(KeyFunction::Elements.name(), lists.data_type())?;
    let lists = cast_strictly(lists, &list_of(element))?;
    let lists = lists.as_list::<i32>();
    let (offsets, elements) = trim_elements(lists.offsets(), lists.values().as_ref());
    let field = Arc::new(Field::new_list_field(DataType::Binary, true));
    Ok(Arc::new(ListArray::try_new(field, offsets, sort_key(&elements)?, lists.nulls().cloned())?))
}

fn check_unique(keys: ArrayRef) -> Result<ArrayRef> {
    let element = element_type(KeyFunction::Unique.name(), keys.data_type())?;
    let lists = cast_strictly(&keys, &list_of(element))?;
    let lists = lists.as_list::<i32>();
    let (offsets, elements) = trim_elements(lists.offsets(), lists.values().as_ref());
    let (rows, mut seen) = (key_rows(&elements)?, HashSet::new());
    for (_, bounds) in offsets.windows(2).enumerate().filter(|(row, _)| lists.is_valid(*row)) {
        seen.clear();
        let mut positions = bounds[0] as usize..bounds[1] as usize;
        if let Some(at) = positions.find(|at| elements.is_valid(*at) && !seen.insert(rows.row(*at)))
        {
            let key = array_value_to_string(&elements, at)?;
            return exec_err!("map key must be unique, duplicate key found: {key}");
        }
    }
    Ok(keys)
}

fn key_and_value_converter(data_type: &DataType) -> Result<RowConverter> {
    let key = SortField::new_with_options(equality_key_type(data_type), ASCENDING);
    Ok(RowConverter::new(vec![key, SortField::new(data_type.clone())])?)
}

fn encode(values: &ArrayRef) -> Result<ArrayRef> {
    let columns = [equality_key(values)?, Arc::clone(values)];
    rows_as_binary(key_and_value_converter(values.data_type())?.convert_columns(&columns)?, values)
}

fn decode(encoded: &ArrayRef, data_type: &DataType) -> Result<ArrayRef> {
    // The optimizer passes an untyped NULL for an aggregate of no rows.
    let encoded = cast(encoded, &DataType::Binary)?;
    let encoded = encoded.as_binary::<i32>();
    let converter = key_and_value_converter(data_type)?;
    let parser = converter.parser();
    let columns = converter.convert_rows(encoded.iter().flatten().map(|row| parser.parse(row)))?;
    let mut next = 0..;
    let positions = (0..encoded.len()).map(|row| encoded.is_valid(row).then(|| next.next())?);
    // The row format returns a dictionary as its values.
    cast_strictly(&gather(&columns[1], positions)?, data_type)
}
