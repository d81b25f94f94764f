//! The other types that an inferred column can be read with, and the binder's requests for them.

use datafusion::arrow::datatypes::{DataType, TimeUnit};
use datafusion::logical_expr::Expr;
use swath_plan::field_text::{Reach, trace};
use swath_sql::binder::inferred_types::{Context, InferredColumns, TypeRequest};

use super::overrides::Override;
use super::{Inference, InferredColumn, Inputs, TypeChange, explain};
use crate::planner::lineage::{Origin, find_column};
use crate::planner::needs::{Need, Unplanned};

impl InferredColumn {
    /// The most likely first. Some only serve to explain an error.
    pub(super) fn alternatives(&self) -> Vec<DataType> {
        use DataType::{Boolean, Float64, Int64, Timestamp};
        match &self.inference {
            Inference::MostlyTyped(other) | Inference::Expected(other) => vec![other.clone()],
            Inference::Plain | Inference::Converted => Vec::new(),
            Inference::QuotedNumbers => vec![Float64, Int64],
            Inference::NoValues => {
                vec![Float64, Int64, Boolean, Timestamp(TimeUnit::Microsecond, None)]
            }
            Inference::Assumed(remaining) => remaining.clone(),
        }
    }

    /// The change that gives it one of its alternatives, unless its type is settled.
    pub(super) fn read_as(&self, data_type: &DataType) -> Option<TypeChange> {
        let mut alternatives = self.alternatives();
        let position = alternatives.iter().position(|candidate| candidate == data_type)?;
        let (data_type, remaining) = (data_type.clone(), alternatives.split_off(position + 1));
        Some(self.change_to(match self.inference {
            Inference::MostlyTyped(_) => return None,
            Inference::Expected(_) => Override::Declared(data_type),
            _ => Override::Assumed { data_type, remaining },
        }))
    }

    pub(super) fn change_to(&self, how: Override) -> TypeChange {
        TypeChange { source: self.source.position, column: self.name().to_string(), how }
    }

    fn has_type(&self, data_type: &DataType) -> bool {
        let current = self.field().data_type();
        current == data_type
            || current.is_string() && data_type.is_string()
            || current.is_numeric() && data_type.is_numeric()
    }
}

impl InferredColumns for Inputs {
    fn has_type(&self, data_type: &DataType) -> bool {
        self.columns.iter().any(|column| column.has_type(data_type))
    }

    fn alternatives(
        &self,
        value: &Expr,
        data_type: &DataType,
        context: &Context<'_>,
    ) -> (Vec<usize>, Vec<DataType>) {
        let find = |reach: Reach| {
            let sources = trace(value, &context.inputs, context.anchors, reach).sources;
            let found = sources.iter().filter_map(find_column);
            let all = Vec::from_iter(found.map(|(it, column)| Origin { dataset: it.id, column }));
            let ids = 0..self.columns.len();
            Vec::from_iter(ids.filter(|id| all.contains(&self.columns[*id].origin)))
        };
        let mut ids = find(Reach::Contents);
        if ids.is_empty() {
            // A computed value may owe its type to a column, as `x + 1` does.
            ids = find(Reach::Inputs);
            ids.retain(|id| matches!(self.columns[*id].inference, Inference::Assumed(_)));
        }
        ids.retain(|id| self.columns[*id].has_type(data_type));
        let common =
            ids.iter().map(|id| self.columns[*id].alternatives()).reduce(|mut common, next| {
                common.retain(|data_type| next.contains(data_type));
                common
            });
        (ids, common.unwrap_or_default())
    }
}

impl Inputs {
    /// The need for the requested types, or the binder's error if no column can change its type.
    /// `None` if there are no requests.
    pub(crate) fn resolve_requests(&self, requests: &[TypeRequest]) -> Option<Unplanned> {
        let first = requests.first()?;
        let change =
            |request: &TypeRequest| self.columns[request.column].read_as(&request.data_type);
        let changes: Vec<TypeChange> = requests.iter().rev().filter_map(change).collect();
        if !changes.is_empty() {
            return Some(Unplanned::Needs(Need::Types(changes)));
        }
        Some(explain::explain_type_error(first.error.clone(), &self.columns[first.column]).into())
    }
}
