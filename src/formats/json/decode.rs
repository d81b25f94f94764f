//! JSON decoding: appends the values of tokenized records to Arrow builders.
//!
//! Scalars are parsed by the column builders of CSV, so both formats accept the same values.
//! Objects and arrays in a VARCHAR column are kept as JSON strings. In a JSON column, strings keep
//! their quotes too.
//!
//! Invariant: every call appends exactly one value, which is NULL for a value of the wrong type.

use std::collections::HashMap;
use std::sync::Arc;

use datafusion::arrow::array::{
    ArrayRef, BinaryBuilder, ListArray, NullBufferBuilder, StringViewBuilder, StructArray,
};
use datafusion::arrow::buffer::OffsetBuffer;
use datafusion::arrow::datatypes::{DataType, FieldRef, Fields};
use datafusion::arrow::error::ArrowError;
use serde::de::IgnoredAny;
use swath_common::error::Place;
use swath_common::logical_type::{LogicalType, VALUE};
use swath_common::nested_types::contains_type;
use swath_common::nested_values::build_maps;
use swath_common::values::blob_text::parse_json_blob;
use swath_common::values::nested::entry_types;
use swath_common::values::parse::Conversion;

use super::events::{Event, Events};
use super::keys::KeyIndex;
use super::records::Records;
use super::tokenizer::{Kind, Value};
use super::unescape::Unescaper;
use super::{is_null_word, json_notation};
use crate::csv::decode::{ColumnBuilder, ColumnSpec, strict_cast};

/// Further keys of one path are not remembered, which bounds the memory for map-like objects.
const KEYS_MAX: usize = 50_000;

/// The state that all decoders of a file share.
#[derive(Default)]
pub(super) struct Context {
    pub(super) events: Events,
    /// The values of the current record that do not have the type of their column.
    pub(super) mismatches: Vec<Mismatch>,
    /// The first key of the current batch that the sample lacked, at the top level and below it.
    pub(super) late_column: Option<(Arc<str>, Place)>,
    pub(super) late_field: Option<(Arc<str>, Place)>,
    pub(super) unescaper: Unescaper,
    /// Whether objects and arrays are read as JSON strings without a note.
    pub(super) has_depth_limit: bool,
}

/// A value that cannot be read as the type of its column or field.
pub(super) struct Mismatch {
    /// The position of the value on the tape.
    pub(super) value: usize,
    pub(super) path: Arc<str>,
    pub(super) expected: DataType,
}

/// How much the inspection of a file knew about the values of a column.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Basis {
    /// The type was declared, so values that it omits or turns into strings are intended.
    Declared,
    WholeFile,
    Sample,
}

/// Decodes the values of one column or of one part of a nested column.
pub(super) struct Decoder {
    /// The name in messages, such as `user.tags[]`.
    path: Arc<str>,
    data_type: DataType,
    basis: Basis,
    null_words: Arc<[String]>,
    values: Values,
}

enum Values {
    Scalar(Box<ColumnBuilder>),
    Json(Box<ColumnBuilder>),
    /// JSON for a column of a table. Any string that is valid JSON is taken for an exported value,
    /// which is doubtful if other values are embedded.
    AssignedJson {
        builder: Box<ColumnBuilder>,
        has_quoted: bool,
        has_embedded: bool,
    },
    Blob(Box<BinaryBuilder>),
    List {
        field: FieldRef,
        items: Box<Decoder>,
        offsets: Vec<i32>,
        nulls: NullBufferBuilder,
    },
    Struct {
        fields: Fields,
        members: Box<ObjectDecoder>,
        nulls: NullBufferBuilder,
    },
    Map(Box<MapDecoder>),
}

/// Decodes objects as maps from strings to values that contain JSON. Other maps are parsed from text.
struct MapDecoder {
    keys: StringViewBuilder,
    values: Decoder,
    lengths: Vec<usize>,
    nulls: NullBufferBuilder,
}

impl Decoder {
    pub(super) fn new(spec: &ColumnSpec, basis: Basis) -> Self {
        let logical_type = spec.conversion.logical_type.as_deref();
        let child = |name: String, data_type: &DataType, logical_type: Option<LogicalType>| {
            let notation = json_notation(&spec.notation);
            let (data_type, order) = (data_type.clone(), notation.order_of(data_type));
            let mut spec = ColumnSpec { name, data_type, order, notation, ..spec.clone() };
            spec.conversion.logical_type = logical_type.map(Box::new);
            Decoder::new(&spec, basis)
        };
        let (path, nulls) = (Arc::<str>::from(spec.field_name()), NullBufferBuilder::new(0));
        let own_value = match logical_type {
            Some(LogicalType::Map(entry)) => entry.field(VALUE),
            _ => None,
        };
        let values = match &spec.data_type {
            DataType::Binary | DataType::LargeBinary | DataType::BinaryView => {
                Values::Blob(Box::default())
            }
            DataType::List(field)
            | DataType::LargeList(field)
            | DataType::FixedSizeList(field, _) => {
                let item_type = logical_type.cloned().and_then(LogicalType::into_item);
                let items = Box::new(child(format!("{path}[]"), field.data_type(), item_type));
                Values::List { field: Arc::clone(field), items, offsets: vec![0], nulls }
            }
            DataType::Struct(fields) => {
                let mut members = ObjectDecoder::new(Some(Arc::clone(&path)), basis);
                for field in fields {
                    let own = logical_type.and_then(|row| row.field(field.name())).cloned();
                    let decoder = child(format!("{path}.{}", field.name()), field.data_type(), own);
                    members.add(field.name(), true, decoder);
                }
                Values::Struct { fields: fields.clone(), members: Box::new(members), nulls }
            }
            map if let Ok((key_type, value_type)) = entry_types(map)
                && key_type.is_string()
                && (own_value.is_some_and(|own| !own.json_paths().is_empty())
                    || contains_type(value_type, DataType::is_binary)) =>
            {
                let values = child(format!("{path}.*"), value_type, own_value.cloned());
                let (keys, lengths) = (StringViewBuilder::new(), Vec::new());
                Values::Map(Box::new(MapDecoder { keys, values, lengths, nulls }))
            }
            data_type => {
                // JSON has its own NULL, and one notation for numbers whatever other files use.
                let mut spec = ColumnSpec { null_words: Some([].into()), ..spec.clone() };
                if data_type.is_numeric() {
                    spec.notation = json_notation(&spec.notation);
                    let Conversion { leading_zeros, is_exact, .. } = spec.conversion;
                    spec.conversion =
                        Conversion { leading_zeros, is_exact, ..Conversion::default() };
                }
                let builder = Box::new(ColumnBuilder::new(spec));
                match logical_type {
                    Some(LogicalType::Json) if builder.spec().is_typed_by_use => {
                        Values::AssignedJson { builder, has_quoted: false, has_embedded: false }
                    }
                    Some(LogicalType::Json | LogicalType::Variant) => Values::Json(builder),
                    _ => Values::Scalar(builder),
                }
            }
        };
        let null_words = spec.null_words.clone().unwrap_or_default();
        Decoder { path, data_type: spec.data_type.clone(), basis, null_words, values }
    }

    #[inline]
    pub(super) fn push(&mut self, value: Value<'_>, records: &Records, context: &mut Context) {
        let is_pushed = self.null_words.is_empty()
            && match &mut self.values {
                Values::Scalar(builder) => {
                    let usual_kind = if builder.is_text() { Kind::String } else { Kind::Number };
                    let text = value.plain_text().filter(|_| value.kind() == usual_kind);
                    text.is_some_and(|(bytes, range)| builder.push_within(bytes, range))
                }
                _ => self.push_nested(value, records, context),
            };
        if !is_pushed {
            self.push_any(value, records, context);
        }
    }

    #[inline(never)]
    fn push_any(&mut self, value: Value<'_>, records: &Records, context: &mut Context) {
        let kind = value.kind();
        let text = context.unescaper.decode(value.text());
        if kind == Kind::Null || is_null_word(&self.null_words, text) {
            self.push_null();
            return;
        }
        let is_pushed = match &mut self.values {
            Values::Scalar(builder) if builder.is_text() => {
                let is_pushed = builder.push(text, true).is_ok();
                if kind != Kind::String || context.unescaper.has_replaced {
                    self.count_conversion(value, records, context);
                }
                is_pushed
            }
            Values::Json(builder) => {
                let is_quoted =
                    kind == Kind::String && self.basis == Basis::Declared && is_quoted_json(text);
                let json = if is_quoted { text } else { value.json() };
                let is_pushed = builder.push(json, true).is_ok();
                context.unescaper.has_replaced = false;
                if is_quoted {
                    let line = || records.line_in_record(value.offset());
                    context.events.count(Event::QuotedJson, &self.path, line);
                }
                is_pushed
            }
            Values::AssignedJson { builder, has_quoted, has_embedded } => {
                let is_quoted =
                    kind == Kind::String && serde_json::from_slice::<IgnoredAny>(text).is_ok();
                let is_pushed =
                    builder.push(if is_quoted { text } else { value.json() }, true).is_ok();
                context.unescaper.has_replaced = false;
                let was_mixed = *has_quoted && *has_embedded;
                *has_quoted |= is_quoted;
                *has_embedded |= !is_quoted;
                if *has_quoted && *has_embedded && (is_quoted || !was_mixed) {
                    let line = || records.line_in_record(value.offset());
                    context.events.count(Event::QuotedJson, &self.path, line);
                }
                is_pushed
            }
            Values::Blob(builder) => {
                let decoded = parse_json_blob(text).filter(|_| kind == Kind::String);
                builder.append_value(decoded.as_deref().unwrap_or(text));
                true
            }
            // The builder would read an empty string as NULL, as in CSV.
            Values::Scalar(builder) => !text.is_empty() && builder.push(text, true).is_ok(),
            _ => self.push_nested(value, records, context),
        };
        if !is_pushed {
            self.push_mismatch(value, context);
        }
    }

    fn push_nested(&mut self, value: Value<'_>, records: &Records, context: &mut Context) -> bool {
        match (&mut self.values, value.kind()) {
            (Values::List { items, offsets, nulls, .. }, Kind::Array) => {
                let mut end = offsets[offsets.len() - 1];
                for item in value.children() {
                    items.push(item, records, context);
                    end += 1;
                }
                offsets.push(end);
                nulls.append_non_null();
            }
            (Values::Struct { members, nulls, .. }, Kind::Object) => {
                members.locate(value, records, context);
                for (decoder, member) in members.members(value) {
                    match member {
                        Some(member) => decoder.push(member, records, context),
                        None => decoder.push_null(),
                    }
                }
                nulls.append_non_null();
            }
            (Values::Map(map), Kind::Object) => {
                let mut len = 0;
                for member in value.children() {
                    let key = context.unescaper.decode(member.key());
                    map.keys.append_value(String::from_utf8_lossy(key));
                    map.values.push(member, records, context);
                    len += 1;
                }
                map.lengths.push(len);
                map.nulls.append_non_null();
            }
            _ => return false,
        }
        true
    }

    #[cold]
    fn push_mismatch(&mut self, value: Value<'_>, context: &mut Context) {
        let (path, expected) = (Arc::clone(&self.path), self.data_type.clone());
        context.mismatches.push(Mismatch { value: value.index(), path, expected });
        context.unescaper.has_replaced = false;
        self.push_null();
    }

    /// Counts a value that was changed in order to fit a VARCHAR column.
    fn count_conversion(&self, value: Value<'_>, records: &Records, context: &mut Context) {
        let event = match (value.kind(), self.basis) {
            (Kind::String, _) => Event::UnpairedSurrogate,
            (_, Basis::Declared) => return,
            (Kind::Object | Kind::Array, _) if context.has_depth_limit => return,
            (Kind::Object | Kind::Array, _) => Event::NestedAsString,
            (_, Basis::Sample) => Event::ScalarAsString,
            (_, Basis::WholeFile) => return,
        };
        context.unescaper.has_replaced = false;
        context.events.count(event, &self.path, || records.line_in_record(value.offset()));
    }

    pub(super) fn push_null(&mut self) {
        match &mut self.values {
            Values::Scalar(builder)
            | Values::Json(builder)
            | Values::AssignedJson { builder, .. } => builder.push_null(),
            Values::Blob(builder) => builder.append_null(),
            Values::List { offsets, nulls, .. } => {
                offsets.push(offsets[offsets.len() - 1]);
                nulls.append_null();
            }
            Values::Struct { members, nulls, .. } => {
                members.decoders.iter_mut().for_each(Decoder::push_null);
                nulls.append_null();
            }
            Values::Map(map) => {
                map.lengths.push(0);
                map.nulls.append_null();
            }
        }
    }

    /// The array of the values since the last call.
    pub(super) fn finish(&mut self, events: &mut Events) -> Result<ArrayRef, ArrowError> {
        match &mut self.values {
            Values::Scalar(builder)
            | Values::Json(builder)
            | Values::AssignedJson { builder, .. } => {
                events.count_rounded(&self.path, std::mem::take(&mut builder.rounded_count));
                builder.finish()
            }
            Values::Blob(builder) => strict_cast(&builder.finish(), &self.data_type),
            Values::List { field, items, offsets, nulls } => {
                let offsets = OffsetBuffer::new(std::mem::replace(offsets, vec![0]).into());
                let items = items.finish(events)?;
                let list = ListArray::try_new(Arc::clone(field), offsets, items, nulls.finish())?;
                strict_cast(&list, &self.data_type)
            }
            Values::Struct { fields, members, nulls } => {
                let (len, arrays) = (nulls.len(), members.finish(events)?);
                let array =
                    StructArray::try_new_with_length(fields.clone(), arrays, nulls.finish(), len)?;
                Ok(Arc::new(array))
            }
            Values::Map(map) => {
                let keys = strict_cast(&map.keys.finish(), entry_types(&self.data_type)?.0)?;
                let entries = [keys, map.values.finish(events)?];
                let offsets = OffsetBuffer::from_lengths(std::mem::take(&mut map.lengths));
                let nulls = map.nulls.finish();
                Ok(build_maps(&self.data_type, &offsets, nulls.as_ref(), entries, false)?)
            }
        }
    }
}

/// Whether the content of a string is a JSON object, array or string. Exports write JSON values in
/// that form unless they embed them, and must read back as the same values.
fn is_quoted_json(text: &[u8]) -> bool {
    matches!(text.trim_ascii_start().first(), Some(b'{' | b'[' | b'"'))
        && serde_json::from_slice::<IgnoredAny>(text).is_ok()
}

/// What is done with the value of a key.
#[derive(Debug, Clone)]
enum Target {
    Decode(usize),
    /// The key is spelled differently from the struct field that it is decoded into.
    DecodeRespelled(usize),
    Skip,
    /// The sample lacked the key, so its values are lost. Holds its path.
    Late(Arc<str>),
}

/// Distributes the members of objects to the decoders of columns or struct fields.
pub(super) struct ObjectDecoder {
    /// `None` for the top-level objects.
    path: Option<Arc<str>>,
    basis: Basis,
    decoders: Vec<Decoder>,
    by_name: HashMap<String, usize>,
    by_lower_name: HashMap<String, usize>,
    keys: KeyIndex,
    /// The target of each key in `keys`.
    targets: Vec<Target>,
    /// For each decoder, the position after that of its value on the tape; 0 if it has none.
    slots: Vec<usize>,
    /// Pairs of decoders of one key: that of its value and that of its text.
    twins: Vec<(usize, usize)>,
}

impl ObjectDecoder {
    pub(super) fn new(path: Option<Arc<str>>, basis: Basis) -> Self {
        ObjectDecoder {
            path,
            basis,
            decoders: Vec::new(),
            by_name: HashMap::new(),
            by_lower_name: HashMap::new(),
            keys: KeyIndex::default(),
            targets: Vec::new(),
            slots: Vec::new(),
            twins: Vec::new(),
        }
    }

    /// Adds the decoder for a key. An exact match takes precedence over one that ignores case.
    pub(super) fn add(&mut self, key: &str, ignores_case: bool, decoder: Decoder) {
        let idx = self.decoders.len();
        let first = *self.by_name.entry(key.to_string()).or_insert(idx);
        self.twins.extend((first != idx).then_some((first, idx)));
        if ignores_case {
            self.by_lower_name.entry(key.to_lowercase()).or_insert(idx);
        }
        self.decoders.push(decoder);
        self.slots.push(0);
    }

    /// Makes the decoders of a key take another one too, in any case.
    pub(super) fn add_synonym(&mut self, synonym: &str, key: &str) {
        if let Some(&idx) = self.by_name.get(key) {
            self.by_lower_name.entry(synonym.to_lowercase()).or_insert(idx);
        }
    }

    /// Registers a key that inspection found, after all decoders were added.
    pub(super) fn expect_key(&mut self, key: &str) {
        self.keys.insert(key.as_bytes());
        self.targets.push(self.match_key(key).unwrap_or(Target::Skip));
    }

    /// The number of distinct keys that were expected or found.
    pub(super) fn key_count(&self) -> usize {
        self.targets.len()
    }

    fn match_key(&self, key: &str) -> Option<Target> {
        if let Some(idx) = self.by_name.get(key) {
            return Some(Target::Decode(*idx));
        }
        let idx = *self.by_lower_name.get(&key.to_lowercase())?;
        let is_inferred_field = self.path.is_some() && self.basis != Basis::Declared;
        Some(if is_inferred_field { Target::DecodeRespelled(idx) } else { Target::Decode(idx) })
    }

    #[cold]
    fn resolve(&self, key: &[u8]) -> Target {
        let key = String::from_utf8_lossy(key);
        if let Some(target) = self.match_key(&key) {
            return target;
        }
        if self.basis != Basis::Sample {
            return Target::Skip;
        }
        let key = key.as_ref();
        Target::Late(self.path.as_ref().map_or(key.into(), |path| format!("{path}.{key}").into()))
    }

    /// Finds the value for each decoder in an object. The first of duplicate keys wins.
    #[inline]
    pub(super) fn locate(&mut self, object: Value<'_>, records: &Records, context: &mut Context) {
        let mut previous = None;
        for value in object.children() {
            let key = context.unescaper.decode(value.key());
            previous = self.keys.find(key, previous);
            let unremembered;
            let target = match previous {
                Some(number) => &self.targets[number],
                None => {
                    unremembered = self.resolve(key);
                    if self.targets.len() < KEYS_MAX {
                        previous = Some(self.keys.insert(key));
                        self.targets.push(unremembered.clone());
                    }
                    &unremembered
                }
            };
            let mut count = |event, path: &Arc<str>| {
                context.events.count(event, path, || records.line_in_record(value.offset()));
            };
            match target {
                Target::Skip => {}
                Target::Late(path) if value.kind() != Kind::Null => {
                    let late = match self.path {
                        Some(_) => &mut context.late_field,
                        None => &mut context.late_column,
                    };
                    late.get_or_insert_with(|| {
                        (Arc::clone(path), records.place_in_record(value.offset()))
                    });
                }
                Target::Late(_) => {}
                Target::Decode(idx) | Target::DecodeRespelled(idx) => {
                    if self.slots[*idx] != 0 {
                        count(Event::DuplicateKey, &self.decoders[*idx].path);
                        continue;
                    }
                    self.slots[*idx] = value.index() + 1;
                    if matches!(target, Target::DecodeRespelled(_)) {
                        count(Event::RespelledKey, &self.decoders[*idx].path);
                    }
                }
            }
        }
        context.unescaper.has_replaced = false;
    }

    /// Takes a whole record for the value of the only expected key.
    pub(super) fn locate_value(&mut self, value: Value<'_>) {
        if let Some(Target::Decode(idx)) = self.targets.first() {
            self.slots[*idx] = value.index() + 1;
        }
    }

    /// Each decoder with the value that [`ObjectDecoder::locate`] found for it in the object.
    #[inline]
    pub(super) fn members<'a>(
        &mut self,
        object: Value<'a>,
    ) -> impl Iterator<Item = (&mut Decoder, Option<Value<'a>>)> {
        for &(first, second) in &self.twins {
            self.slots[second] = self.slots[first];
        }
        self.decoders.iter_mut().zip(&mut self.slots).map(move |(decoder, slot)| {
            (decoder, std::mem::take(slot).checked_sub(1).map(|idx| object.at(idx)))
        })
    }

    /// One array for each decoder.
    pub(super) fn finish(&mut self, events: &mut Events) -> Result<Vec<ArrayRef>, ArrowError> {
        self.decoders.iter_mut().map(|decoder| decoder.finish(events)).collect()
    }
}
