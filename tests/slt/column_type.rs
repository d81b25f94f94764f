//! The letters after `query`, one for each column. They are those of DataFusion's SQL tests.

use arrow::datatypes::{DataType, Schema};

/// `B` boolean, `I` integer, `R` floating-point or decimal, `T` string, `D` date or time, `P`
/// timestamp, and `?` any other type, such as a list or an interval.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ColumnType(char);

impl ColumnType {
    pub(crate) fn of_columns(schema: &Schema) -> Vec<Self> {
        schema.fields().iter().map(|field| ColumnType(letter(field.data_type()))).collect()
    }
}

fn letter(data_type: &DataType) -> char {
    match data_type {
        DataType::Dictionary(_, values) => letter(values),
        DataType::Boolean => 'B',
        DataType::Date32 | DataType::Date64 | DataType::Time32(_) | DataType::Time64(_) => 'D',
        DataType::Timestamp(..) => 'P',
        _ if data_type.is_integer() => 'I',
        _ if data_type.is_numeric() => 'R',
        _ if data_type.is_string() => 'T',
        _ => '?',
    }
}

impl sqllogictest::ColumnType for ColumnType {
    fn from_char(letter: char) -> Option<Self> {
        "BIRTDP?".contains(letter).then_some(ColumnType(letter))
    }

    fn to_char(&self) -> char {
        self.0
    }
}
