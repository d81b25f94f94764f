//! Case-insensitive struct fields in names such as `s.userId`. DataFusion folds the name to lower
//! case and then requires an exact match.

use datafusion::arrow::datatypes::{DataType, Field};
use datafusion::common::{Result, TableReference};
use datafusion::functions::core::planner::CoreFunctionPlanner;
use datafusion::logical_expr::Expr;
use datafusion::logical_expr::planner::{ExprPlanner, PlannerResult};

use crate::formats::text::nested::find_field;

/// Gives each part of a name the spelling of the field that it means.
#[derive(Debug)]
pub(crate) struct FieldCasePlanner;

impl ExprPlanner for FieldCasePlanner {
    fn plan_compound_identifier(
        &self,
        field: &Field,
        qualifier: Option<&TableReference>,
        nested_names: &[String],
    ) -> Result<PlannerResult<Vec<Expr>>> {
        let (mut names, mut data_type) = (nested_names.to_vec(), field.data_type());
        for name in &mut names {
            let DataType::Struct(fields) = data_type else { break };
            let Some(position) = find_field(fields, name) else { break };
            name.clone_from(fields[position].name());
            data_type = fields[position].data_type();
        }
        CoreFunctionPlanner::default().plan_compound_identifier(field, qualifier, &names)
    }
}
