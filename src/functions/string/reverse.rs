//! `reverse` by grapheme clusters. DataFusion reverses code points, which moves a combining accent
//! to another letter and turns one flag into another.

use std::sync::Arc;

use datafusion::arrow::array::{AsArray, StringViewArray};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::DataType;
use datafusion::common::Result;
use datafusion::functions::unicode;
use datafusion::logical_expr::{
    ColumnarValue, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature,
};
use unicode_segmentation::UnicodeSegmentation;

/// `reverse`, under the name of the one it replaces.
pub(super) fn reverse() -> ScalarUDF {
    ScalarUDF::new_from_impl(Reverse { inner: unicode::reverse() })
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct Reverse {
    inner: Arc<ScalarUDF>,
}

impl ScalarUDFImpl for Reverse {
    as_inner! {
        fn name(&self) -> &str;
        fn signature(&self) -> &Signature;
        fn return_type(&self, types: &[DataType]) -> Result<DataType>;
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let strings = cast(&args.args[0].to_array(args.number_rows)?, &DataType::Utf8View)?;
        let strings = strings.as_string_view();
        if strings.is_ascii() {
            return self.inner.invoke_with_args(args);
        }
        let reversed: StringViewArray = strings.iter().map(|text| text.map(reverse_text)).collect();
        Ok(ColumnarValue::Array(cast(&reversed, args.return_type())?))
    }
}

fn reverse_text(text: &str) -> String {
    // CR LF is one grapheme, but the result must not depend on the other strings of the batch.
    match text.is_ascii() {
        true => text.chars().rev().collect(),
        false => text.graphemes(true).rev().collect(),
    }
}
