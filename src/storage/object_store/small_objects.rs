//! Requests for objects that are held in memory as a whole, such as the log files of a table.

#![cfg_attr(not(feature = "delta"), expect(dead_code, reason = "only Delta tables need all"))]

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use futures::TryStreamExt;
use object_store::{GetOptions, ObjectMeta, ObjectStoreExt, PutMode};
use swath_common::error::{Error, ErrorCode, Place, Result};

use super::read::lacks_range_support;
use super::{Action, Object, Objects, bucket_and_key, failed, is_unsupported, shown};

impl Objects {
    /// Reads an object, or a range of it; `None` if it does not exist.
    pub(crate) fn get_bytes(&self, url: &str, range: Option<Range<u64>>) -> Result<Option<Bytes>> {
        let (store, key) = self.resolve(url)?;
        let options = GetOptions::new().with_range(range.clone());
        match self.wait(async move { store.get_opts(&key, options).await?.bytes().await })? {
            Ok(bytes) => Ok(Some(bytes)),
            Err(object_store::Error::NotFound { .. }) => Ok(None),
            Err(error) if range.is_some() && lacks_range_support(&error) => {
                let Range { start, end } = range.unwrap_or_default();
                Ok(self.get_bytes(url, None)?.map(|whole| {
                    let clamp = |offset: u64| offset.min(whole.len() as u64) as usize;
                    whole.slice(clamp(start.min(end))..clamp(end))
                }))
            }
            Err(error) => Err(failed(Action::Read, url, &error)),
        }
    }

    /// Lists the objects under `directory` whose names sort after `name`.
    pub(crate) fn list_after(&self, directory: &str, name: &str) -> Result<Vec<Object>> {
        let (store, prefix) = self.resolve(directory)?;
        let (listed, offset) = (Arc::clone(&store), prefix.clone().join(name));
        let is_from_start = name.is_empty();
        let metas: object_store::Result<Vec<ObjectMeta>> = self.wait(async move {
            match is_from_start {
                true => listed.list(Some(&prefix)).try_collect().await,
                false => listed.list_with_offset(Some(&prefix), &offset).try_collect().await,
            }
        })?;
        let (bucket, _) = bucket_and_key(directory)?;
        let object = |meta: ObjectMeta| {
            let url = format!("{bucket}/{}", meta.location);
            Object::new(url, Arc::clone(&store), meta, self)
        };
        let metas = metas.map_err(|error| failed(Action::List, directory, &error))?;
        Ok(metas.into_iter().map(object).collect())
    }

    /// Writes an object, replacing any that exists.
    pub(crate) fn put_bytes(&self, url: &str, bytes: Bytes) -> Result<()> {
        let (store, key) = self.resolve(url)?;
        let written = self.wait(async move { store.put(&key, bytes.into()).await })?;
        written.map(drop).map_err(|error| failed(Action::Write, url, &error))
    }

    /// Writes an object unless it exists. Returns whether it was written.
    ///
    /// A request that is retried after a lost response finds its own object, so `false` does not
    /// prove that another writer was first.
    pub(crate) fn put_bytes_if_absent(&self, url: &str, bytes: Bytes) -> Result<bool> {
        // Some S3-compatible stores ignore the condition of a PUT.
        if self.is_known_to_exist(url)? {
            return Ok(false);
        }
        let (store, key) = self.resolve(url)?;
        let put = async move { store.put_opts(&key, bytes.into(), PutMode::Create.into()).await };
        match self.wait(put)? {
            Ok(_) => Ok(true),
            Err(object_store::Error::AlreadyExists { .. }) => Ok(false),
            Err(error) if is_unsupported(&error) => {
                Err(Error::data("the object store does not support conditional writes")
                    .with_code(ErrorCode::FeatureNotSupported)
                    .at(Place::file(shown(url)))
                    .hint(
                        "commits need If-None-Match on PUT; upgrade the server, or write Parquet",
                    ))
            }
            Err(error) => Err(failed(Action::Write, url, &error)),
        }
    }

    /// Deletes an object, if it exists.
    pub(crate) fn delete_object(&self, url: &str) -> Result<()> {
        let (store, key) = self.resolve(url)?;
        match self.wait(async move { store.delete(&key).await })? {
            Ok(()) | Err(object_store::Error::NotFound { .. }) => Ok(()),
            Err(error) => Err(failed(Action::Write, url, &error)),
        }
    }
}
