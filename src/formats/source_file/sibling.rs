//! The files beside a file, wherever it is.

use std::sync::Arc;

use swath_common::error::{ErrorCode, Result};

use super::{Backing, SourceFile};
use crate::archive::Directory;

impl SourceFile {
    /// The first that exists of the files whose paths `rename` makes of the path of this one.
    pub(crate) fn find_sibling(
        &self,
        rename: impl Fn(&str) -> Vec<String>,
    ) -> Result<Option<Arc<SourceFile>>> {
        let mut names = rename(&self.name).into_iter();
        let found = match &self.bytes {
            Backing::Local(_, sandbox) => {
                let path = self.checked_path()?.unwrap_or_default();
                rename(&path.to_string_lossy()).into_iter().zip(names).find_map(|(path, name)| {
                    let metadata = std::fs::metadata(&path).ok()?;
                    Some(SourceFile::within(sandbox.clone(), name, path.into(), &metadata))
                })
            }
            Backing::Member(member) => {
                let files = Directory::read(&member.archive)?.files;
                let own = files.iter().find(|(_, entry)| **entry == member.entry);
                own.into_iter().flat_map(|(path, _)| rename(path)).find_map(|path| {
                    let name = names.next()?;
                    Some(SourceFile::member(Arc::clone(&member.archive), name, *files.get(&path)?))
                })
            }
            Backing::Object(object) => {
                let (path, query) = object.split_url();
                let mut found = rename(path).into_iter().filter_map(|path| {
                    match object.find_other(&format!("{path}{query}")) {
                        // That is also how a store answers a user who may not list its objects.
                        Err(error) if error.code() == ErrorCode::InsufficientPrivilege => None,
                        other => other.transpose(),
                    }
                });
                found.next().transpose()?.map(SourceFile::object)
            }
            Backing::Stream(_) | Backing::PrivateCopy(_) => None,
        };
        Ok(found.map(Arc::new))
    }
}
