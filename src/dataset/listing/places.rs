//! The public form of [`StorageContext`]. Programs build it with struct literals, so it cannot get
//! another field.

use std::path::PathBuf;
use std::sync::Arc;

use swath_common::error::Result;
use swath_formats::source_file::StreamSource;
use swath_storage::object_store::Objects;
use swath_storage::sandbox::Sandbox;

use super::{Listing, StorageContext};

/// Where locations are looked up.
#[derive(Debug, Clone, Default)]
pub struct Places {
    /// The directory that `~` expands to.
    pub home: Option<PathBuf>,
    /// The stream that `stdin` reads.
    pub stdin: Option<Arc<StreamSource>>,
    /// The allowed directories.
    pub roots: Sandbox,
    /// The object stores for URLs.
    pub objects: Objects,
}

impl Places {
    /// The same context, with object stores that enforce the allowed directories.
    #[must_use]
    pub fn confined(self) -> Self {
        Places { objects: self.objects.within(&self.roots), ..self }
    }

    pub fn into_context(self) -> StorageContext {
        let Places { home, stdin, roots, objects } = self;
        StorageContext { home, stdin, sandbox: roots, objects, ..StorageContext::default() }
    }
}

/// Lists the files of one or more locations.
///
/// # Errors
/// When a location matches nothing or cannot be read.
pub fn list(locations: &[String], places: &Places) -> Result<Listing> {
    super::list(locations, &places.clone().into_context())
}
