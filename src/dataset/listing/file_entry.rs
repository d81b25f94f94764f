//! Describes a listed file for the load record, as far as that is possible without reading it.
//!
//! Invariant: `address` and `relative` depend neither on the working directory nor on how the
//! source is spelled.

use std::path::{Component, Path, PathBuf};

use swath_formats::InputFormat;
use swath_formats::compression::Compression;
use swath_formats::excel::{ExcelOptions, SheetChoice};
use swath_formats::source_file::SourceFile;
use swath_output::commit::origin_key;
use swath_storage::load_record::{FileEntry, hash, hash_stamp};

use crate::partitions::hive_partitions::keys_in;

/// Builds the entries of the files of one location.
pub(super) struct EntryBuilder<'a> {
    /// The directory that contains the target, if that has one.
    base: Option<&'a Path>,
    /// The directory of the source.
    root: PathBuf,
    /// The fields that all files share.
    shared: FileEntry,
    /// The directory of the last file, relative to `base` and to `root`, and its partition.
    last_directory: Option<(PathBuf, String, String, u32)>,
}

impl<'a> EntryBuilder<'a> {
    pub(super) fn new(base: Option<&'a Path>, root: PathBuf, options: &ExcelOptions) -> Self {
        let sheet = match &options.sheet {
            None => String::new(),
            Some(SheetChoice::Name(name)) => format!("'{name}"),
            Some(SheetChoice::All) => "*".to_string(),
            Some(SheetChoice::Position(position)) => position.to_string(),
        };
        let range = options.range.as_ref().map(ToString::to_string).unwrap_or_default();
        let shared = FileEntry {
            source: hash(relative_to(&root, base)) as u32,
            source_parent: hash(relative_to(root.parent().unwrap_or(&root), base)) as u16,
            sheet_options: hash(format!("{sheet}!{range}")) as u32,
            range: hash(range) as u16,
            ..FileEntry::default()
        };
        EntryBuilder { base, root, shared, last_directory: None }
    }

    pub(super) fn build(&mut self, file: &SourceFile, address: &Path) -> FileEntry {
        let directory = address.parent().unwrap_or(address);
        self.last_directory.take_if(|(last, ..)| last.as_os_str() != directory.as_os_str());
        let (_, below_base, below_root, partition) = self.last_directory.get_or_insert_with(|| {
            let [below_base, below_root] =
                [self.base, Some(self.root.as_path())].map(|it| relative_to(directory, it));
            // A key above the source does not make a flat inbox a partition.
            let partition = find_partition(directory).filter(|it| it.starts_with(&self.root));
            let partition =
                partition.map_or(0, |it| (hash(relative_to(it, self.base)) as u32).max(1));
            (directory.to_path_buf(), below_base, below_root, partition)
        });
        let name = address.file_name().unwrap_or_default().to_string_lossy();
        let stamp = find_stamp(file);
        let (identity, changed_ns) = file.outermost().state();
        // The number of the device can change when a disk is mounted again.
        let inode = hash(identity.inode.1.to_le_bytes());
        FileEntry {
            address: hash(address.as_os_str().as_encoded_bytes()),
            relative: hash(format!("{below_base}{name}")),
            stamp,
            origin: origin_key(address, stamp),
            place: hash(format!("{below_root}{}", strip_extensions(&name))) as u32,
            directory: hash(below_base) as u16,
            name: hash(&file.name),
            state: file.path().map_or(0, |_| (inode ^ hash(changed_ns.to_le_bytes())) as u32),
            time: hash(identity.modified_ns.to_le_bytes()) as u16,
            inode: inode as u16,
            partition: *partition,
            ..self.shared
        }
    }
}

/// The deepest `key=value` directory that is or contains a directory.
pub(super) fn find_partition(directory: &Path) -> Option<&Path> {
    directory.ancestors().find(|it| {
        let name = it.file_name().unwrap_or_default().to_string_lossy();
        !keys_in(&format!("{name}/")).is_empty()
    })
}

/// A name without the extensions of its compression and its format, which a conversion changes.
pub(crate) fn strip_extensions(name: &str) -> &str {
    let name = Compression::strip_extension(name);
    match name.rsplit_once('.') {
        Some((stem, end)) if InputFormat::is_known_extension(&end.to_ascii_lowercase()) => stem,
        _ => name,
    }
}

pub(super) fn find_stamp(file: &SourceFile) -> u64 {
    let len = file.identity.len;
    match (file.archive_entry(), file.as_object().and_then(|object| object.listed_tag())) {
        (Some(entry), _) => hash_stamp(len, entry.crc32),
        (_, Some(tag)) => hash_stamp(len, tag),
        _ => hash_stamp(len, file.identity.modified_ns),
    }
}

/// The path from `base` to a directory, with `/` after each name. It is absolute if the two are in
/// different stores.
fn relative_to(directory: &Path, base: Option<&Path>) -> String {
    let base: Vec<Component<'_>> = base.into_iter().flat_map(Path::components).collect();
    let shared_count = directory
        .components()
        .zip(&base)
        .take_while(|(component, other)| component == *other)
        .count();
    let up = "../".repeat(if shared_count == 0 { 0 } else { base.len() - shared_count });
    let down = directory.iter().skip(shared_count);
    down.fold(up, |path, name| path + &name.to_string_lossy() + "/")
}
