//! Object deletion, in bulk where the store supports it.

use futures::StreamExt;
use swath_common::error::Result;

use super::{Action, Objects, failed};

impl Objects {
    /// Deletes objects of one bucket. An object that does not exist is not an error.
    ///
    /// # Errors
    /// When a request fails or is denied. The other objects are still deleted.
    pub fn delete_all(&self, urls: &[String]) -> Result<()> {
        let Some(first) = urls.first() else { return Ok(()) };
        let (store, _) = self.resolve(first)?;
        let keys = urls.iter().map(|url| Ok(self.resolve(url)?.1)).collect::<Result<Vec<_>>>()?;
        let results: Vec<_> = self.wait(async move {
            store.delete_stream(futures::stream::iter(keys).map(Ok).boxed()).collect().await
        })?;
        let mut errors = results.into_iter().filter_map(|result| result.err());
        match errors.find(|error| !matches!(error, object_store::Error::NotFound { .. })) {
            Some(error) => Err(failed(Action::Write, first, &error)),
            None => Ok(()),
        }
    }
}
