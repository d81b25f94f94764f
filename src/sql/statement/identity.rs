//! The syntax of SERIAL and identity columns.

use datafusion::sql::sqlparser::ast::{
    ColumnDef, ColumnOption, ColumnOptionDef, DataType, Expr, GeneratedAs,
    SequenceOptions as SequenceNode, Value,
};
use swath_common::error::{Error, Result};

use super::create::{CreateTable, SequenceOptions, is_identity};
use crate::ast::build;

const ALWAYS_IDENTITY: ColumnOption = ColumnOption::Generated {
    generated_as: GeneratedAs::Always,
    sequence_options: None,
    generation_expr: None,
    generation_expr_mode: None,
    generated_keyword: true,
};

/// Whether the user has defined a type of this name, which then is not SERIAL.
pub(crate) type IsDefined<'a> = &'a dyn Fn(&str) -> bool;

fn serial_type(column: &ColumnDef, is_defined: IsDefined<'_>) -> Option<DataType> {
    let name = column.data_type.to_string().to_lowercase();
    let data_type = match name.as_str() {
        "smallserial" | "serial2" => DataType::SmallInt(None),
        "serial" | "serial4" => DataType::Integer(None),
        "bigserial" | "serial8" => DataType::BigInt(None),
        _ => return None,
    };
    (!is_defined(&name)).then_some(data_type)
}

pub fn has_identity(table: &CreateTable, is_defined: IsDefined<'_>) -> bool {
    table.columns.iter().any(|column| {
        serial_type(column, is_defined).is_some()
            || column.options.iter().any(|it| is_identity(&it.option))
    })
}

/// Whether a column is an ALWAYS identity that names its sequence, as SHOW CREATE TABLE prints it.
fn has_sequence(column: &ColumnDef) -> bool {
    let is_nextval = |option: &ColumnOption| match option {
        ColumnOption::Default(Expr::Function(call)) => {
            call.name.to_string().eq_ignore_ascii_case("nextval")
        }
        _ => false,
    };
    column.options.iter().any(|it| it.option == ALWAYS_IDENTITY)
        && column.options.iter().any(|it| is_nextval(&it.option))
}

/// Returns the options of the sequence that an identity column needs. Of what makes it an identity,
/// only ALWAYS stays in the column.
pub fn take_identity(
    column: &mut ColumnDef,
    is_defined: IsDefined<'_>,
) -> Result<Option<SequenceOptions>> {
    if has_sequence(column) {
        return Ok(None);
    }
    let serial = serial_type(column, is_defined);
    let identity = column.options.extract_if(.., |it| is_identity(&it.option)).last();
    if serial.is_none() && identity.is_none() {
        return Ok(None);
    }
    let name = &column.name.value;
    column.data_type = serial.unwrap_or_else(|| column.data_type.clone());
    let integers = ["smallint", "int", "integer", "bigint", "int2", "int4", "int8"];
    if !integers.contains(&column.data_type.to_string().to_lowercase().as_str()) {
        let message = format!("the identity column `{name}` cannot be {}", column.data_type);
        return Err(Error::sql(message).hint("use SMALLINT, INTEGER or BIGINT"));
    }
    if column.options.iter().any(|it| matches!(it.option, ColumnOption::Default(_))) {
        return Err(Error::sql(format!("the identity column `{name}` cannot have a DEFAULT"))
            .hint("remove one of the two"));
    }
    let Some(ColumnOption::Generated { generated_as, sequence_options, .. }) =
        identity.map(|it| it.option)
    else {
        return Ok(Some(SequenceOptions::default()));
    };
    if generated_as == GeneratedAs::Always {
        column.options.push(ColumnOptionDef { name: None, option: ALWAYS_IDENTITY });
    }
    Ok(Some(SequenceOptions::from_nodes(sequence_options.unwrap_or_default())))
}

/// Makes a column NOT NULL, with the next value of a sequence as its default. The name is quoted.
pub fn set_sequence_default(column: &mut ColumnDef, sequence: String) {
    let default = build::call("nextval", [build::text(sequence)]);
    let options = [ColumnOption::NotNull, ColumnOption::Default(default)];
    column.options.extend(options.map(|option| ColumnOptionDef { name: None, option }));
}

impl SequenceOptions {
    /// The form that the definition of an identity column holds.
    pub(crate) fn into_nodes(self) -> Vec<SequenceNode> {
        let number = |text: Option<String>| Some(Expr::value(Value::Number(text?, false)));
        let mut nodes = vec![
            SequenceNode::MinValue(number(self.min)),
            SequenceNode::MaxValue(number(self.max)),
        ];
        nodes.extend(number(self.increment).map(|it| SequenceNode::IncrementBy(it, true)));
        nodes.extend(number(self.start).map(|it| SequenceNode::StartWith(it, true)));
        nodes.push(SequenceNode::Cycle(!self.cycles));
        nodes
    }

    fn from_nodes(nodes: Vec<SequenceNode>) -> Self {
        let mut options = SequenceOptions::default();
        for node in nodes {
            match node {
                SequenceNode::IncrementBy(value, _) => options.increment = Some(value.to_string()),
                SequenceNode::MinValue(value) => options.min = value.map(|it| it.to_string()),
                SequenceNode::MaxValue(value) => options.max = value.map(|it| it.to_string()),
                SequenceNode::StartWith(value, _) => options.start = Some(value.to_string()),
                SequenceNode::Cycle(is_negated) => options.cycles = !is_negated,
                SequenceNode::Cache(_) => {}
            }
        }
        options
    }
}
