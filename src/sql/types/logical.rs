//! Logical types: SQL types whose values are Arrow strings, and nested types that contain them. The
//! binder tracks them beside the plan, so they work in string functions and arrive as strings.

use std::sync::Arc;

use datafusion::arrow::datatypes::DataType;
use datafusion::common::Result;
use datafusion::execution::{FunctionRegistry, SessionState};
use datafusion::logical_expr::{Expr, LogicalPlan, Projection, lit};
use datafusion::sql::sqlparser::ast;

use super::implicit_casts::string_literal;
pub(crate) use crate::common::logical_type::{KEY, LogicalType, LogicalTypes, VALUE};
use crate::common::nested_types::{element_of, fields_of};
use crate::common::sql_type::sql_type_name;
use crate::common::units::quote_literal;
use crate::functions::annotation;
use crate::functions::cast::enums::EnumConversion;
use crate::functions::cast::json_uuid::{NORMALIZE_UUID, TRY_UUID, UUID};

impl LogicalType {
    pub(crate) fn from_sql(sql_type: &ast::DataType) -> Option<Self> {
        use ast::ArrayElemTypeDef::{AngleBracket, SquareBracket};
        use ast::EnumMember::{Name, NamedValue};
        match sql_type {
            ast::DataType::JSON | ast::DataType::JSONB => Some(Self::Json),
            ast::DataType::Uuid => Some(Self::Uuid),
            ast::DataType::Enum(members, _) => Some(Self::Enum(
                members.iter().map(|(Name(label) | NamedValue(label, _))| label.clone()).collect(),
            )),
            ast::DataType::Array(AngleBracket(item) | SquareBracket(item, _)) => {
                Self::from_sql(item).map(Self::into_list)
            }
            ast::DataType::Tuple(fields) | ast::DataType::Struct(fields, _) => {
                Self::new_struct(fields.iter().enumerate().map(|(position, field)| {
                    let name = field.field_name.as_ref().map(|name| name.value.clone());
                    let name = name.unwrap_or_else(|| format!("c{position}"));
                    (name, Self::from_sql(&field.field_type))
                }))
            }
            ast::DataType::Map(key, value) => {
                Self::new_map(Self::from_sql(key), Self::from_sql(value))
            }
            _ => None,
        }
    }

    /// The SQL name of the type of a column or a field, which may have a logical type.
    pub(crate) fn column_type_name(logical_type: Option<&Self>, data_type: &DataType) -> String {
        logical_type.map_or_else(|| sql_type_name(data_type), |it| it.sql_name(data_type))
    }

    /// The SQL name of this type, for values that have the given Arrow type.
    pub(crate) fn sql_name(&self, data_type: &DataType) -> String {
        match (self, data_type) {
            (Self::Json, _) => "JSON".to_string(),
            (Self::Uuid, _) => "UUID".to_string(),
            (Self::Enum(labels), _) => {
                let labels: Vec<String> = labels.iter().map(|label| quote_literal(label)).collect();
                format!("ENUM({})", labels.join(", "))
            }
            (Self::List(nested), DataType::List(item)) => {
                format!("{}[]", nested.sql_name(item.data_type()))
            }
            (Self::Struct(_), DataType::Struct(fields)) => {
                let fields = fields.iter().map(|field| {
                    let name = ast::Ident::with_quote('"', field.name());
                    let logical_type = self.field(field.name());
                    format!("{name} {}", Self::column_type_name(logical_type, field.data_type()))
                });
                format!("STRUCT({})", Vec::from_iter(fields).join(", "))
            }
            (Self::Map(nested), DataType::Map(entries, _))
                if let DataType::Struct(fields) = entries.data_type() =>
            {
                let key = Self::column_type_name(nested.field(KEY), fields[0].data_type());
                format!(
                    "MAP({key}, {})",
                    Self::column_type_name(nested.field(VALUE), fields[1].data_type())
                )
            }
            _ => sql_type_name(data_type),
        }
    }

    /// This type without the lists around it.
    pub(crate) fn innermost(&self) -> &Self {
        if let Self::List(item) = self { item.innermost() } else { self }
    }

    /// The logical type that all of some values have. Structs keep the fields on which they agree.
    pub(crate) fn common(mut types: impl Iterator<Item = Option<Self>>) -> Option<Self> {
        let first = types.next()??;
        types.try_fold(first, |common, other| common.intersect(&other?))
    }

    /// [`Self::common`], in which an untyped NULL at any depth agrees with every type. `data_type`
    /// gives the Arrow type that the value at a position has before it is cast to the common type.
    pub(crate) fn common_ignoring_nulls(
        types: &[Option<Self>],
        data_type: impl Fn(usize) -> Option<DataType>,
    ) -> Option<Self> {
        let mut distinct: Vec<&Self> = Vec::new();
        for logical_type in types.iter().flatten() {
            if !distinct.contains(&logical_type) {
                distinct.push(logical_type);
            }
        }
        Self::common(types.iter().enumerate().map(|(position, own)| {
            let mut filled = own.clone();
            for other in distinct.iter().filter(|other| own.as_ref() != Some(**other)) {
                if let Some(data_type) = data_type(position) {
                    filled = other.fill_nulls(filled, &data_type);
                }
            }
            filled
        }))
    }

    /// The logical type `own` of a value, with the parts of this one where it has untyped NULLs.
    fn fill_nulls(&self, own: Option<Self>, data_type: &DataType) -> Option<Self> {
        let fill_fields = |row: &Self, own: Option<Self>, names: &[&str]| {
            Self::new_struct(names.iter().zip(fields_of(data_type)).map(|(name, field)| {
                let own = own.as_ref().and_then(|own| own.field(name)).cloned();
                match row.field(name) {
                    Some(other) => (*name, other.fill_nulls(own, field.data_type())),
                    None => (*name, own),
                }
            }))
        };
        match (self, data_type) {
            (_, DataType::Null) => own.or_else(|| Some(self.clone())),
            (Self::List(item), _) if let Some(item_type) = element_of(data_type) => {
                item.fill_nulls(own.and_then(Self::into_item), item_type).map(Self::into_list)
            }
            (Self::Struct(_), DataType::Struct(fields)) => {
                let names = Vec::from_iter(fields.iter().map(|field| field.name().as_str()));
                fill_fields(self, own, &names)
            }
            (Self::Map(entry), DataType::Map(..)) => {
                let own = own.and_then(Self::into_item);
                fill_fields(entry, own, &[KEY, VALUE]).map(Box::new).map(Self::Map)
            }
            _ => own,
        }
    }

    fn intersect(&self, other: &Self) -> Option<Self> {
        match (self, other) {
            (Self::List(left), Self::List(other)) => left.intersect(other).map(Self::into_list),
            (Self::Map(left), Self::Map(other)) => {
                left.intersect(other).map(Box::new).map(Self::Map)
            }
            (Self::Struct(fields), _) => Self::new_struct(fields.iter().map(|(name, left)| {
                (name, other.field(name).and_then(|other| left.intersect(other)))
            })),
            _ => (self == other).then(|| self.clone()),
        }
    }

    /// The JSON, UUID and ENUM types within this one, each with the field names that lead to it.
    fn leaves(&self) -> Vec<(Vec<&str>, &Self)> {
        match self {
            Self::List(item) | Self::Map(item) => item.leaves(),
            Self::Struct(fields) => {
                let mut leaves = Vec::new();
                for (name, field_type) in fields {
                    for (mut path, leaf) in field_type.leaves() {
                        path.insert(0, name);
                        leaves.push((path, leaf));
                    }
                }
                leaves
            }
            leaf => vec![(Vec::new(), leaf)],
        }
    }

    pub(crate) fn has_enum(&self) -> bool {
        self.leaves().iter().any(|(_, leaf)| matches!(leaf, Self::Enum(_)))
    }

    pub(crate) fn has_json(&self) -> bool {
        self.leaves().iter().any(|(_, leaf)| **leaf == Self::Json)
    }

    /// Applies a conversion to each ENUM within a value of this type, or within lists of such
    /// values.
    pub(crate) fn convert_enums(&self, conversion: EnumConversion, value: Expr) -> Expr {
        self.leaves().into_iter().fold(value, |value, (path, leaf)| match leaf {
            Self::Enum(labels) => conversion.apply(value, &path, labels),
            _ => value,
        })
    }

    /// Converts strings implicitly, as for an assignment. Only an ENUM rejects any; with `is_try`
    /// they become NULL.
    pub(crate) fn convert(&self, value: Expr, is_try: bool, state: &SessionState) -> Result<Expr> {
        self.convert_leaves(value, is_try, NORMALIZE_UUID, state)
    }

    /// Converts strings explicitly, so that invalid UUIDs are rejected too, and declares the type.
    pub(crate) fn cast(&self, value: Expr, is_try: bool, state: &SessionState) -> Result<Expr> {
        let to_uuid = if is_try { TRY_UUID } else { UUID };
        Ok(self.annotate(self.convert_leaves(value, is_try, to_uuid, state)?))
    }

    /// Normalizes the strings that a value has where this type has UUIDs.
    pub(crate) fn normalize_uuids(&self, value: Expr, state: &SessionState) -> Result<Expr> {
        self.convert_uuids(value, NORMALIZE_UUID, state)
    }

    fn convert_uuids(&self, mut value: Expr, function: &str, state: &SessionState) -> Result<Expr> {
        for (path, _) in self.leaves().into_iter().filter(|(_, leaf)| **leaf == Self::Uuid) {
            value =
                state.udf(function)?.call(vec![value, lit(serde_json::json!(path).to_string())]);
        }
        Ok(value)
    }

    fn convert_leaves(
        &self,
        value: Expr,
        is_try: bool,
        to_uuid: &str,
        state: &SessionState,
    ) -> Result<Expr> {
        let check = if is_try { EnumConversion::TryCheck } else { EnumConversion::Check };
        Ok(self.convert_enums(check, self.convert_uuids(value, to_uuid, state)?))
    }

    /// Declares that a value has this type.
    pub(crate) fn annotate(&self, value: Expr) -> Expr {
        let encoded = serde_json::json!(self).to_string();
        annotation::function().call(vec![value, lit(annotation::TYPE), lit(0_i64), lit(encoded)])
    }

    /// The type that [`Self::annotate`] has declared.
    pub(super) fn from_annotation(value: &Expr) -> Option<Self> {
        let (_, args) = annotation::parts(value, annotation::TYPE)?;
        serde_json::from_str(string_literal(args.last()?)?).ok()
    }
}

/// Converts the columns of a plan to their logical types, as an assignment does.
pub(crate) fn convert_columns(
    plan: LogicalPlan,
    types: &[Option<LogicalType>],
    state: &SessionState,
) -> Result<LogicalPlan> {
    if types.iter().all(Option::is_none) {
        return Ok(plan);
    }
    let mut columns = Vec::new();
    for (position, column) in plan.schema().columns().into_iter().enumerate() {
        let name = column.name.clone();
        columns.push(match types.get(position) {
            Some(Some(logical_type)) => {
                logical_type.convert(Expr::Column(column), false, state)?.alias(name)
            }
            _ => Expr::Column(column),
        });
    }
    Projection::try_new(columns, Arc::new(plan)).map(LogicalPlan::Projection)
}

/// Declares the logical type of a value, if it has one.
pub(crate) fn with_logical_type(value: Expr, logical_type: Option<&LogicalType>) -> Expr {
    match logical_type {
        Some(declared) => declared.annotate(value),
        None => value,
    }
}
