//! Layout sharing: Parquet files whose footers differ only in their rows get the same layout.
//!
//! A writer puts the same bytes before and after the row groups of each file, so most files are
//! inspected by comparing those.

use std::sync::Arc;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use datafusion::arrow::datatypes::Fields;
use datafusion::arrow::ipc::convert::try_schema_from_ipc_buffer;
use parking_lot::RwLock;
use parquet::arrow::ARROW_SCHEMA_META_KEY;
use swath_common::error::Result;
use swath_storage::disk_cache::DiskCache;

use super::footer_bytes::{self, after_head};
use super::layout::Origin;
use super::metadata::build_layout;
use super::schema::with_binary_as_string;
use super::thrift::{BINARY, LIST, Thrift};
use super::{FooterCache, ParquetFormat};
use crate::source_file::SourceFile;
use crate::{FileFormat, FileLayout, FormatOptions, InputFormat};

/// A file is compared with this many of the latest layouts.
const LAYOUTS_MAX: usize = 64;
/// A shorter end of a footer has no field, and would match any file.
const TAIL_LEN_MIN_BYTES: usize = 4;
/// Longer footers would displace more valuable entries from a store.
const STORED_LEN_MAX_BYTES: usize = 32 * 1024;

/// The distinct layouts of the Parquet files of a location.
#[derive(Debug)]
pub struct SharedLayouts {
    cache: FooterCache,
    known: RwLock<Vec<Known>>,
    /// Keeps footers for later processes.
    pub store: Option<DiskCache>,
}

struct Known {
    layout: Arc<FileLayout>,
    origin: Arc<Origin>,
    /// The bytes after the row groups.
    tail: Vec<u8>,
    comparable: Comparable,
}

impl std::fmt::Debug for Known {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.layout.fmt(f)
    }
}

impl SharedLayouts {
    pub fn new(cache: FooterCache) -> Self {
        SharedLayouts { cache, known: RwLock::default(), store: None }
    }

    /// The layout of a file. `inspect` handles the other formats, and words the errors.
    ///
    /// # Errors
    /// Those of `inspect`.
    pub fn get_or_inspect(
        &self,
        file: &Arc<SourceFile>,
        options: &FormatOptions,
        inspect: impl FnOnce() -> Result<Arc<FileLayout>>,
    ) -> Result<Arc<FileLayout>> {
        // Hive and Trino give their files no extension.
        let is_like_siblings = || {
            !self.known.read().is_empty()
                && !file.name.rsplit('.').take(2).any(InputFormat::is_known_extension)
        };
        if options.format.is_none_or(|format| format == InputFormat::Parquet)
            && !file.is_stream()
            && (ParquetFormat.has_extension(&file.name) || is_like_siblings())
            && let Ok(layout) = self.read(file, options)
        {
            return Ok(layout);
        }
        let layout = inspect()?;
        if layout.parquet().is_some() { self.read(file, options) } else { Ok(layout) }
    }

    /// The bytes before and after the row groups of a footer that has this layout, if other files
    /// can share it. They give the same layout in any process.
    pub fn find_frame(&self, layout: &Arc<FileLayout>) -> Option<(Vec<u8>, Vec<u8>)> {
        let all = self.known.read();
        let known = all.iter().find(|known| Arc::ptr_eq(&known.layout, layout))?;
        Some((known.origin.head.clone(), known.tail.clone()))
    }

    fn read_footer(&self, file: &Arc<SourceFile>) -> Result<Bytes> {
        let entry = self.store.as_ref().filter(|_| file.is_settled());
        let entry = entry.and_then(|store| Some((store, format!("footer\n{}", file.state_key()?))));
        if let Some(stored) = entry.as_ref().and_then(|(store, key)| store.load(key)) {
            return Ok(stored.into());
        }
        let likely_len = self.known.read().last().map(|known| known.origin.footer_len);
        let footer = footer_bytes::read(file, likely_len)?;
        if let Some((store, key)) = entry.filter(|_| footer.len() <= STORED_LEN_MAX_BYTES) {
            store.insert(&key, footer.to_vec());
        }
        Ok(footer)
    }

    fn read(&self, file: &Arc<SourceFile>, options: &FormatOptions) -> Result<Arc<FileLayout>> {
        let footer = self.read_footer(file)?;
        let reuse = |known: &Known| {
            self.cache.put_bytes(known.origin.id, file, &footer);
            Arc::clone(&known.layout)
        };
        if let Some(known) = find(&self.known.read(), &footer) {
            return Ok(reuse(known));
        }
        let layout = build_layout(file, &footer, self.cache.clone())?;
        let layout =
            Arc::new(if options.binary_as_string { with_binary_as_string(layout) } else { layout });
        let Some(new) = Known::new(&layout, &footer) else { return Ok(layout) };
        let mut all = self.known.write();
        // Another thread may have added it meanwhile.
        if let Some(known) = find(&all, &footer) {
            return Ok(reuse(known));
        }
        if all.len() == LAYOUTS_MAX {
            all.remove(0);
        }
        all.push(new);
        Ok(layout)
    }
}

impl Known {
    /// `None` if the layout depends on the row count of its file.
    fn new(layout: &Arc<FileLayout>, footer: &[u8]) -> Option<Self> {
        let parquet = layout.parquet().filter(|it| !super::range_index::is_declared(&it.schema))?;
        let tail = find_tail(footer, &parquet.origin)?;
        let (layout, origin) = (Arc::clone(layout), Arc::clone(&parquet.origin));
        Some(Known { layout, origin, comparable: Comparable::new(tail)?, tail: tail.to_vec() })
    }
}

fn find<'a>(all: &'a [Known], footer: &[u8]) -> Option<&'a Known> {
    let mut similar = all.iter().rev().filter(|it| after_head(footer, &it.origin.head).is_some());
    let is_same = |it: &&Known| it.tail.len() >= TAIL_LEN_MIN_BYTES && footer.ends_with(&it.tail);
    similar.clone().find(is_same).or_else(|| {
        let comparable = Comparable::new(find_tail(footer, &similar.clone().next()?.origin)?)?;
        similar.find(|known| known.comparable == comparable)
    })
}

fn find_tail<'a>(footer: &'a [u8], origin: &Origin) -> Option<&'a [u8]> {
    let mut thrift = Thrift(after_head(footer, &origin.head)?);
    thrift.skip(LIST, 0).map(|()| thrift.0)
}

/// The end of a footer, without what pandas and GeoParquet record about the rows of one file.
#[derive(Default, PartialEq)]
struct Comparable {
    parts: Vec<Vec<u8>>,
    /// Of the Arrow schema, whose other part is a copy of the key-value metadata.
    hinted: Option<Fields>,
}

impl Comparable {
    fn new(tail: &[u8]) -> Option<Self> {
        let (mut comparable, mut thrift) = (Comparable::default(), Thrift(tail));
        let mut pairs = Vec::new();
        // The key-value metadata is the field after the row groups.
        if let Some(rest) = tail.strip_prefix(&[1 << 4 | LIST]) {
            thrift.0 = rest;
            thrift.structs(|thrift, _| {
                let mut pair: [&[u8]; 2] = [&[], &[]];
                thrift.fields(|thrift, id, kind| match (id, kind) {
                    (1 | 2, BINARY) => thrift.binary().map(|it| pair[id as usize - 1] = it),
                    _ => None,
                })?;
                pairs.push(pair);
                Some(())
            })?;
        }
        let describes_rows = pairs.iter().any(|[key, _]| matches!(*key, b"pandas" | b"geo"));
        for [key, value] in pairs {
            if describes_rows && key == ARROW_SCHEMA_META_KEY.as_bytes() {
                // Arrow panics on a type that it does not know.
                let bytes = STANDARD.decode(value).ok()?;
                let hint = std::panic::catch_unwind(|| try_schema_from_ipc_buffer(&bytes));
                comparable.hinted = Some(hint.ok()?.ok()?.fields);
                continue;
            }
            let stripped = match key {
                b"pandas" => strip_row_numbers(value),
                b"geo" => strip_extents(value),
                _ => None,
            };
            comparable
                .parts
                .extend([key, stripped.as_deref().unwrap_or(value)].map(<[u8]>::to_vec));
        }
        comparable.parts.push(thrift.0.to_vec());
        Some(comparable)
    }
}

/// pandas metadata without its unnamed range index, which pyarrow writes first.
fn strip_row_numbers(pandas: &[u8]) -> Option<Vec<u8>> {
    let rest = pandas.strip_prefix(br#"{"index_columns": [{"kind": "range", "name": null,"#)?;
    Some(rest[memchr::memchr(b'}', rest)?..].to_vec())
}

fn strip_extents(geo: &[u8]) -> Option<Vec<u8>> {
    let mut geo: serde_json::Value = serde_json::from_slice(geo).ok()?;
    for column in geo.get_mut("columns")?.as_object_mut()?.values_mut() {
        column.as_object_mut()?.remove("bbox");
    }
    serde_json::to_vec(&geo).ok()
}
