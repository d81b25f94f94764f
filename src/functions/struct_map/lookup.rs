//! Map lookup by a key that is computed, or is a list or struct. DataFusion's `get_field` rejects
//! the former and panics on the latter.

use datafusion::arrow::array::{Array, AsArray, UInt64Array, make_comparator};
use datafusion::arrow::compute::{SortOptions, take};
use datafusion::arrow::datatypes::DataType;
use datafusion::common::{Result, internal_err};
use datafusion::logical_expr::{
    ColumnarValue, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature, Volatility,
};
use swath_common::comparison_key::equality_key;

use crate::cast::common_type::{Context, common_type};
use crate::cast::from_string::cast_array;

/// The name of [`function`].
pub const NAME: &str = "swath_map_lookup";

/// `map[key]`: the value of a key, or NULL if the key is absent.
pub fn function() -> ScalarUDF {
    ScalarUDF::new_from_impl(MapLookup { signature: Signature::any(2, Volatility::Immutable) })
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct MapLookup {
    signature: Signature,
}

impl ScalarUDFImpl for MapLookup {
    fn name(&self) -> &str {
        NAME
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, types: &[DataType]) -> Result<DataType> {
        if let DataType::Map(entries, _) = &types[0]
            && let DataType::Struct(fields) = entries.data_type()
            && let [_, value] = &fields[..]
        {
            return Ok(value.data_type().clone());
        }
        internal_err!("{NAME} requires a map")
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        // A constant map is not copied for each row.
        let maps = args.args[0].to_array(1)?;
        let maps = maps.as_map();
        let wanted = args.args[1].to_array(maps.len())?;
        let common = common_type(maps.key_type(), wanted.data_type(), Context::Comparison)
            .unwrap_or_else(|| maps.key_type().clone());
        let keys = cast_array(maps.keys(), &common, true)?;
        let wanted = cast_array(&wanted, &common, true)?;
        let (keys, wanted) = (equality_key(&keys)?, equality_key(&wanted)?);
        let compare = make_comparator(&keys, &wanted, SortOptions::default())?;
        let offsets = maps.value_offsets();
        let found: UInt64Array = (0..wanted.len())
            .map(|row| {
                let map = row.min(maps.len() - 1);
                let mut entries = offsets[map] as usize..offsets[map + 1] as usize;
                let entry = entries.find(|entry| compare(*entry, row).is_eq())?;
                (maps.is_valid(map) && wanted.is_valid(row)).then_some(entry as u64)
            })
            .collect();
        Ok(ColumnarValue::Array(take(maps.values(), &found, None)?))
    }
}
