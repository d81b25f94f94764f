//! Prunes manifests and files by their partition values and column bounds.
//!
//! Each partition value is turned into bounds of its source field, or into a set of buckets, under
//! the spec that its file was written with. So one predicate serves all transforms and all specs.

use std::collections::HashSet;
use std::ops::RangeInclusive;
use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, BooleanArray, UInt64Array};
use datafusion::arrow::datatypes::{DataType, Field as ArrowField, Schema};
use datafusion::catalog::Session;
use datafusion::common::Column;
use datafusion::common::pruning::PruningStatistics;
use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::error::Result;
use datafusion::logical_expr::Expr;
use datafusion::scalar::ScalarValue;
use swath_common::traverse::Traverse;
use swath_common::units::STRUCT_FIELD;
use swath_storage::iceberg::{
    ContentFile, Field, Literal, Manifest, PartitionField, Primitive, Transform, Type, find_bucket,
};

use super::IcebergTable;
use crate::provider::pruning::FilePruner;

/// A primitive column or struct field.
pub(super) struct Leaf {
    id: i32,
    primitive: Primitive,
    data_type: DataType,
    is_nested: bool,
}

/// What is known of the values of a field in a manifest or a file.
#[derive(Default)]
pub(super) struct Bounds {
    min: Option<Literal>,
    max: Option<Literal>,
    has_no_nulls: bool,
    is_all_null: bool,
    /// The number of buckets of each bucket transform, and those that have values.
    buckets: Vec<(u32, RangeInclusive<i128>)>,
}

impl Bounds {
    fn narrow(&mut self, min: Option<Literal>, max: Option<Literal>) {
        self.min = self.min.take().max(min);
        self.max = [self.max.take(), max].into_iter().flatten().min();
    }

    fn add_partitions(
        &mut self,
        leaf: &Leaf,
        transform: Transform,
        [min, max]: [Option<&Literal>; 2],
    ) {
        match (transform, min, max) {
            // A manifest does not count NaN among its bounds.
            _ if leaf.primitive.is_floating() => {}
            (
                Transform::Bucket(count),
                Some(Literal::Integer(min)),
                Some(Literal::Integer(max)),
            ) => {
                self.buckets.push((count, *min..=*max));
            }
            // Java orders UUIDs as signed numbers.
            _ if leaf.primitive == Primitive::Uuid && min != max => {}
            _ => self.narrow(
                min.and_then(|value| transform.source_min(leaf.primitive, value)),
                max.and_then(|value| transform.source_max(leaf.primitive, value)),
            ),
        }
    }
}

impl Leaf {
    pub(super) fn new(field: &Field, data_type: &DataType, is_nested: bool) -> Option<Self> {
        let primitive = field.field_type.as_primitive().filter(|it| *it != Primitive::Unknown)?;
        Some(Leaf { id: field.id, primitive, data_type: data_type.clone(), is_nested })
    }

    /// The lower and the upper bound as values of the field.
    pub(super) fn to_scalars(&self, bounds: &Bounds) -> [Option<ScalarValue>; 2] {
        [&bounds.min, &bounds.max].map(|it| self.primitive.to_scalar(it.as_ref()?, &self.data_type))
    }
}

impl IcebergTable {
    /// The fields of a spec that say something about a leaf, with their positions.
    fn partition_fields_of(
        &self,
        spec_id: i32,
        leaf: &Leaf,
    ) -> impl Iterator<Item = (usize, &PartitionField)> {
        let fields = self.0.state.metadata.partition_fields(spec_id).unwrap_or_default();
        fields.iter().enumerate().filter(move |(_, field)| {
            field.source_id == Some(leaf.id)
                && !matches!(field.transform, Transform::Void | Transform::Unknown)
        })
    }

    fn manifest_bounds(&self, manifest: &Manifest, leaf: &Leaf) -> Bounds {
        let mut bounds = Bounds::default();
        for (position, field) in self.partition_fields_of(manifest.spec_id, leaf) {
            let Some(summary) = manifest.partitions.get(position) else { continue };
            bounds.has_no_nulls |= !summary.has_nulls;
            bounds.add_partitions(
                leaf,
                field.transform,
                [summary.min.as_ref(), summary.max.as_ref()],
            );
        }
        bounds
    }

    pub(super) fn file_bounds(&self, file: &ContentFile, leaf: &Leaf) -> Bounds {
        // Some writers do not count the rows in which a struct around the field is NULL.
        let is_reliable = !leaf.is_nested && !self.0.mappings.omits(leaf.id);
        let null_count = file.null_count(leaf.id).filter(|_| is_reliable);
        let (has_no_nulls, is_all_null) =
            (null_count == Some(0), null_count == Some(file.row_count));
        let mut bounds = Bounds { has_no_nulls, is_all_null, ..Bounds::default() };
        let [min, max] = file.bounds(leaf.id, leaf.primitive);
        if leaf.primitive.is_floating() {
            // Zero has two signs, and old writers have NaN as a bound.
            let widen = |bound: Option<Literal>, zero: f64| match bound? {
                Literal::Floating(bits) if f64::from_bits(bits).is_nan() => None,
                Literal::Floating(bits) if f64::from_bits(bits) == 0.0 => {
                    Some(Literal::Floating(zero.to_bits()))
                }
                other => Some(other),
            };
            if file.nan_count(leaf.id) == Some(0) {
                (bounds.min, bounds.max) = (widen(min, -0.0), widen(max, 0.0));
            }
        } else if leaf.primitive != Primitive::Uuid {
            bounds.narrow(min, max);
        }
        for (position, field) in self.partition_fields_of(file.spec_id, leaf) {
            let value = file.partition[position].as_ref();
            (bounds.has_no_nulls, bounds.is_all_null) = (value.is_some(), value.is_none());
            bounds.add_partitions(leaf, field.transform, [value, value]);
        }
        bounds
    }
}

/// The filters of a scan over the leaves that they use, which are named by their IDs.
pub(super) struct Pruner<'a> {
    table: &'a IcebergTable,
    leaves: Vec<Leaf>,
    predicate: Option<FilePruner>,
}

impl<'a> Pruner<'a> {
    pub(super) fn new(
        table: &'a IcebergTable,
        state: &dyn Session,
        filters: &[Expr],
    ) -> Result<Self> {
        let mut leaves: Vec<Leaf> = Vec::new();
        let mut replace_leaf = |expr: Expr| {
            let found = find_field(table, &expr).and_then(|(field, data_type)| {
                Leaf::new(field, data_type, !matches!(expr, Expr::Column(_)))
            });
            let Some(leaf) = found else { return Ok(Transformed::no(expr)) };
            let column = Column::new_unqualified(leaf_name(&leaf));
            if leaves.iter().all(|known| known.id != leaf.id) {
                leaves.push(leaf);
            }
            Ok(Transformed::yes(Expr::Column(column)))
        };
        let filters = filters.iter().map(|it| it.clone().transform_down(&mut replace_leaf).data());
        let filters = filters.collect::<Result<Vec<_>>>()?;
        let added = leaves
            .iter()
            .map(|it| Arc::new(ArrowField::new(leaf_name(it), it.data_type.clone(), true)));
        let fields = Vec::from_iter(table.0.opener.schema.fields().iter().cloned().chain(added));
        let schema = Arc::new(Schema::new(fields));
        let predicate = match filters.is_empty() {
            true => None,
            false => FilePruner::from_filters(state, &filters, &schema, Default::default())?,
        };
        Ok(Pruner { table, leaves, predicate })
    }

    /// The positions of the manifests that may have matching rows, or deletes of those.
    pub(super) fn prune_manifests(&self) -> Vec<usize> {
        let manifests = &self.table.0.manifests;
        let matches =
            self.prune(manifests, |manifest, leaf| self.table.manifest_bounds(manifest, leaf));
        (0..manifests.len()).filter(|idx| matches[*idx]).collect()
    }

    pub(super) fn prune_files(&self, files: &mut Vec<Arc<ContentFile>>) {
        let mut matches =
            self.prune(files, |file, leaf| self.table.file_bounds(file, leaf)).into_iter();
        files.retain(|_| matches.next().unwrap_or(true));
    }

    fn prune<T>(&self, containers: &[T], find_bounds: impl Fn(&T, &Leaf) -> Bounds) -> Vec<bool> {
        let count = containers.len();
        let Some(predicate) = self.predicate.as_ref().filter(|_| count > 0) else {
            return vec![true; count];
        };
        let bounds = |leaf| (leaf, containers.iter().map(|it| find_bounds(it, leaf)).collect());
        predicate
            .prune(&ContainerBounds { count, leaves: self.leaves.iter().map(bounds).collect() })
    }
}

fn leaf_name(leaf: &Leaf) -> String {
    format!("__swath_field_{}", leaf.id)
}

/// The column or struct field that an expression is, with its Arrow type.
fn find_field<'a>(table: &'a IcebergTable, expr: &Expr) -> Option<(&'a Field, &'a DataType)> {
    match expr {
        Expr::Column(column) => {
            let idx = table.0.columns.iter().position(|candidate| candidate.name == column.name)?;
            Some((&table.0.columns[idx], table.0.opener.schema.field(idx).data_type()))
        }
        Expr::ScalarFunction(call) if [STRUCT_FIELD, "get_field"].contains(&call.name()) => {
            let (value, names) = call.args.split_first()?;
            names.iter().try_fold(find_field(table, value)?, |(parent, data_type), name| {
                let (Type::Struct(fields), DataType::Struct(arrow)) =
                    (&parent.field_type, data_type)
                else {
                    return None;
                };
                let (idx, field) = arrow.find(name.as_literal()?.try_as_str()??)?;
                Some((&fields[idx], field.data_type()))
            })
        }
        _ => None,
    }
}

/// The bounds of each leaf in each manifest or file.
struct ContainerBounds<'a> {
    count: usize,
    leaves: Vec<(&'a Leaf, Vec<Bounds>)>,
}

impl ContainerBounds<'_> {
    /// The predicate only asks whether none or all of the rows are NULL.
    const ROW_COUNT: u64 = 2;

    fn find(&self, column: &Column) -> Option<&(&Leaf, Vec<Bounds>)> {
        self.leaves.iter().find(|(leaf, _)| leaf_name(leaf) == column.name)
    }

    fn values(&self, column: &Column, pick: fn(&Bounds) -> &Option<Literal>) -> Option<ArrayRef> {
        let (leaf, bounds) = self.find(column)?;
        let unknown = ScalarValue::try_new_null(&leaf.data_type).ok()?;
        let value = |it: &Bounds| leaf.primitive.to_scalar(pick(it).as_ref()?, &leaf.data_type);
        ScalarValue::iter_to_array(
            bounds.iter().map(|it| value(it).unwrap_or_else(|| unknown.clone())),
        )
        .ok()
    }
}

impl PruningStatistics for ContainerBounds<'_> {
    fn min_values(&self, column: &Column) -> Option<ArrayRef> {
        self.values(column, |bounds| &bounds.min)
    }

    fn max_values(&self, column: &Column) -> Option<ArrayRef> {
        self.values(column, |bounds| &bounds.max)
    }

    fn num_containers(&self) -> usize {
        self.count
    }

    fn null_counts(&self, column: &Column) -> Option<ArrayRef> {
        let count = |it: &Bounds| {
            it.is_all_null.then_some(Self::ROW_COUNT).or(it.has_no_nulls.then_some(0))
        };
        Some(Arc::new(self.find(column)?.1.iter().map(count).collect::<UInt64Array>()))
    }

    fn row_counts(&self) -> Option<ArrayRef> {
        Some(Arc::new(UInt64Array::from(vec![Self::ROW_COUNT; self.count])))
    }

    /// False where none of the values is in one of the buckets, and otherwise unknown.
    fn contained(&self, column: &Column, values: &HashSet<ScalarValue>) -> Option<BooleanArray> {
        let (leaf, bounds) = self.find(column)?;
        let literals = values.iter().filter(|value| !value.is_null()).map(|value| {
            Literal::from_scalar(value, leaf.primitive)
                .filter(|_| value.data_type() == leaf.data_type)
        });
        let literals = literals.collect::<Option<Vec<_>>>()?;
        let excludes_all = |(count, buckets): &(u32, RangeInclusive<i128>)| {
            let bucket = |value| find_bucket(leaf.primitive, value, *count);
            literals
                .iter()
                .all(|value| bucket(value).is_some_and(|it| !buckets.contains(&it.into())))
        };
        Some(bounds.iter().map(|it| it.buckets.iter().any(excludes_all).then_some(false)).collect())
    }
}
