//! The partition keys of a path: its `key=value` directories, and the keys of a path template.
//!
//! A path that ends with `/` is a directory. It has the keys that all files below it share.
//!
//! Invariant: every file matches the template. Directories that a template with directories does
//! not describe are an error, because they would shift the values to other keys.

mod template;

use std::borrow::Cow;
use std::collections::HashMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use swath_common::error::{Error, Place, Result};
use swath_common::notes::{FileNote, NoteKind, Notes};
use swath_common::units::quote_literal;
use swath_formats::compression::Compression;
use swath_output::partition::names::decode_name;
use swath_storage::object_store::{is_web, shown};

use self::template::Anchor;
pub use self::template::PathTemplate;
use crate::listing::{StorageContext, resolve};
use crate::options::ReadOptions;

/// Finds the keys in the paths of one dataset. The default reads only `key=value` directories.
#[derive(Debug, Clone, Default)]
pub struct PathKeys {
    ignores_hive: bool,
    bound: Option<Arc<BoundTemplate>>,
}

/// A template with its position in the paths of each location.
#[derive(Debug)]
struct BoundTemplate {
    template: Arc<PathTemplate>,
    /// The part of each location before its first wildcard, with its position in `starts`.
    roots: HashMap<PathBuf, usize>,
    /// How many names of a path precede the template, if that is the same for all files of a root.
    starts: Vec<Option<usize>>,
}

impl PathKeys {
    /// `files` are the names of files that were listed at `locations`.
    ///
    /// # Errors
    /// When a file does not match the template.
    pub(crate) fn new<'a>(
        options: &ReadOptions,
        (locations, storage): (&[String], &StorageContext),
        files: impl Iterator<Item = &'a str>,
        notes: &Notes,
    ) -> Result<Self> {
        let bound = options.path_keys.as_ref().map(|template| {
            let roots = Vec::from_iter(locations.iter().map(|it| find_root(it, storage)));
            BoundTemplate::bind(template, &roots, files, notes).map(Arc::new)
        });
        Ok(PathKeys { ignores_hive: options.no_partitions, bound: bound.transpose()? })
    }

    /// The same, with `key=value` directories whatever the options say.
    pub(crate) fn with_hive(self) -> Self {
        PathKeys { ignores_hive: false, ..self }
    }

    /// The keys of a path with their decoded values. Of a repeated key, the last value counts.
    pub fn keys_in(&self, path: &str) -> Vec<(String, Option<String>)> {
        let owned = |(key, value): Pair<'_>| (key.into_owned(), value.map(Cow::into_owned));
        self.pairs(path).map(owned).collect()
    }

    pub fn has_key(&self, path: &str, key: &str) -> bool {
        self.pairs(path).any(|(name, _)| name.eq_ignore_ascii_case(key))
    }

    /// The part of a path that decides its keys.
    pub(crate) fn deciding_part<'a>(&self, path: &'a str) -> &'a str {
        let file = self.bound.as_ref().and_then(|bound| bound.template.split_names().1);
        match path.ends_with('/') || file.is_some_and(|file| file.keys().next().is_some()) {
            true => path,
            false => directory_of(path),
        }
    }

    /// [`PathKeys::keys_in`] without copies.
    pub(crate) fn pairs<'a>(&'a self, path: &'a str) -> impl Iterator<Item = Pair<'a>> {
        let keys = self.bound.as_ref().map_or(&[][..], |bound| &bound.template.keys[..]);
        let mut values = vec![""; keys.len()];
        if let Some(bound) = &self.bound {
            bound.matches(path, &mut values);
        }
        let directories = if self.ignores_hive { "" } else { directory_of(path) };
        let hive = directories.split('/').filter_map(decode_name).filter(move |(key, _)| {
            !key.is_empty() && !keys.iter().any(|named| named.eq_ignore_ascii_case(key))
        });
        let named = keys.iter().zip(values).filter(|(_, value)| !value.is_empty());
        hive.chain(named.map(|(key, value)| (Cow::from(key), Some(Cow::from(value)))))
    }
}

/// A key and its value, which is `None` for NULL.
type Pair<'a> = (Cow<'a, str>, Option<Cow<'a, str>>);

impl BoundTemplate {
    fn bind<'a>(
        template: &Arc<PathTemplate>,
        roots: &[String],
        files: impl Iterator<Item = &'a str>,
        notes: &Notes,
    ) -> Result<Self> {
        let depths = Vec::from_iter(roots.iter().map(|root| names_in(root).count()));
        let start = |depth: &usize| (template.anchor == Anchor::Start).then_some(*depth);
        let mut bound = BoundTemplate {
            template: Arc::clone(template),
            roots: roots.iter().map(PathBuf::from).zip(0..).collect(),
            starts: depths.iter().map(start).collect(),
        };
        let (mut values, mut note) = (vec![""; template.keys.len()], None);
        let mut first_files = vec![""; roots.len()];
        for file in files {
            if !bound.matches(file, &mut values) {
                return Err(mismatch_error(template, file, ""));
            }
            note = note.or_else(|| describe_ambiguity(template, file, &values));
            let (Anchor::Whole, Some(root)) = (template.anchor, bound.root_of(file)) else {
                continue;
            };
            let start = names_in(file).count() - template.names.len();
            if names_in(file).take(start).skip(depths[root]).any(|name| !name.contains('=')) {
                return Err(mismatch_error(template, file, ": it has more directories").hint(
                    "write `*` for each directory or file name that is not a key, or `**` at the start or the end for any number of them",
                ));
            }
            match bound.starts[root] {
                None => (bound.starts[root], first_files[root]) = (Some(start), file),
                Some(known) if known == start => {}
                Some(known) => {
                    let first = first_files[root];
                    let (short, long) = if start < known { (file, first) } else { (first, file) };
                    let reason = format!(": it has fewer directories than {long}");
                    return Err(mismatch_error(template, short, &reason));
                }
            }
        }
        note.iter().for_each(|note| notes.add_file_note(note));
        Ok(bound)
    }

    fn root_of(&self, path: &str) -> Option<usize> {
        match self.starts.len() {
            1 => Some(0),
            _ => Path::new(path).ancestors().find_map(|above| self.roots.get(above).copied()),
        }
    }

    /// Sets the values of the keys as far as a path matches, and returns whether all of it does.
    fn matches<'a>(&self, path: &'a str, values: &mut [&'a str]) -> bool {
        let (directories, file) = self.template.split_names();
        let (parent, name) = path.rsplit_once('/').unwrap_or(("", path));
        let start = match file.is_some() && !name.is_empty() {
            true => names_in(parent).count().checked_sub(directories.len()),
            false => self.root_of(path).and_then(|root| self.starts[root]),
        };
        let Some(start) = start else { return false };
        let mut names = names_in(parent).skip(start).take_while(|name| *name != "..");
        let name = name.split_once('?').filter(|_| is_web(path)).map_or(name, |(name, _)| name);
        directories.iter().all(|it| names.next().is_some_and(|name| it.matches(name, values)))
            && file.is_none_or(|file| {
                file.matches(Compression::strip_extension(name), values)
                    || file.matches(name, values)
            })
    }
}

fn directory_of(path: &str) -> &str {
    path.rsplit_once('/').map_or("", |(directory, _)| directory)
}

fn names_in(path: &str) -> impl Iterator<Item = &str> {
    path.split('/').filter(|name| !matches!(*name, "" | "."))
}

/// The part of a location before its first wildcard, as it appears in the names of its files.
fn find_root(location: &str, storage: &StorageContext) -> String {
    let path = resolve(location, storage).unwrap_or_else(|_| shown(location));
    match path.find(['*', '?', '[', '{']) {
        Some(at) => directory_of(&path[..at]).to_string(),
        None => path,
    }
}

fn mismatch_error(template: &PathTemplate, file: &str, reason: &str) -> Error {
    let text = quote_literal(&template.text);
    Error::data(format!("the path does not match the `path_keys` template {text}{reason}"))
        .at(Place::file(file))
        .hint("change the template, or exclude the file with a glob in the location")
}

fn describe_ambiguity(template: &PathTemplate, file: &str, values: &[&str]) -> Option<FileNote> {
    let mut names = template.names.iter();
    let (name, key) = names.find_map(|name| Some((name, name.find_ambiguous_key(values)?)))?;
    let message = format!(
        "{file}: each key of `path_keys` takes as few characters as it can, so `{}` is {}",
        template.keys[key],
        quote_literal(values[key])
    );
    let keys = name.keys().map(|key| template.keys[key].as_str());
    Some(FileNote::new(NoteKind::Layout, message).about(keys))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The keys of each path, then the number of notes.
    fn read(template: &str, locations: &str, paths: &str) -> Result<String> {
        let path_keys = Some(Arc::new(PathTemplate::parse(template)?));
        let (options, notes) = (ReadOptions { path_keys, ..Default::default() }, Notes::default());
        let locations = Vec::from_iter(locations.split(' ').map(String::from));
        let files = paths.split(' ').filter(|path| !path.ends_with('/'));
        let keys =
            PathKeys::new(&options, (&locations, &StorageContext::default()), files, &notes)?;
        let found = paths.split(' ').map(|path| {
            let pairs =
                keys.pairs(path).map(|(key, it)| format!("{key}={}", it.unwrap_or_default()));
            Vec::from_iter(pairs).join(" ")
        });
        Ok(format!("{}; {}", Vec::from_iter(found).join(", "), notes.list().len()))
    }

    #[test]
    fn keys_do_not_depend_on_the_location() {
        for location in ["t", "t/", "t/*", "t/**/*.csv", "t/x", "t/{x,y}", "t/x/1.csv", "u/v t"] {
            let found = read("{a}/{b}.csv", location, "t/x/1.csv t/x/ t/").expect(location);
            assert_eq!(found, "a=x b=1, a=x, ; 0", "{location}");
        }
    }

    #[test]
    fn files_and_directories_have_keys() {
        for (template, paths, expected) in [
            ("{a}/{b}/*", "t/1/2/f t/3/ t/3/4/", "a=1 b=2, a=3, a=3 b=4; 0"),
            ("y{a}/{b}/*", "t/y1/2/f t/other/2/", "a=1 b=2, ; 0"),
            ("{a}.csv", "t/1.5.csv t/u/é.csv.gz t/u/", "a=1.5, a=é, ; 0"),
            ("{a}.csv.gz", "t/1.csv.gz", "a=1; 0"),
            ("{a}.*", "t/1.snappy.parquet", "a=1; 0"),
            ("*_{a}.csv", "t/x_y_1.csv", "a=1; 0"),
            ("{a}-{b}-*", "t/1-2-3-4", "a=1 b=2; 0"),
            ("{a}_{b}", "t/new_york_1", "a=new b=york_1; 1"),
            ("{a}/{b}-{a}.csv", "t/x-y/1-2-x-y.csv", "a=x-y b=1-2; 0"),
            ("{a}/**", "t/1/f t/2/u/f t/3/", "a=1, a=2, a=3; 0"),
            ("**/{a}/*", "t/1/f t/u/2/f t/u/", "a=1, a=2, ; 0"),
            ("{a}/*", "t/k=1/2/f t/k=3/ t/a=4/", "k=1 a=2, k=3, ; 0"),
        ] {
            assert_eq!(read(template, "t", paths).expect(template), expected, "{template}");
        }
    }

    #[test]
    fn invalid_templates_and_other_paths_are_errors() {
        for (templates, paths, expected) in [
            ("{a a} {a/b}", "", "unmatched"),
            ("{} {a,b} {{a}}", "", "name of a key"),
            ("{a}{b} {a}* *{a}", "", "separated"),
            ("{a}/ /{a} ", "", "empty"),
            ("{a}/**/* **/{a}/**", "", "first or the last"),
            ("{a}-{A}", "", "twice"),
            ("*.csv", "", "no key"),
            ("{a}.json f{a}.csv {a}/{a}.csv {a}/*/*/* {a}/*/**", "t/1/f.csv", "does not match"),
            ("{a}/*", "t/1/2/f", "more directories"),
            ("{a}/*", "t/1/f t/f", "fewer directories than t/1/f"),
            ("{a}/*", "t/0 t/1/f", "fewer directories than t/1/f"),
        ] {
            for template in templates.split(' ') {
                let error = read(template, "t", paths).expect_err(template).to_string();
                assert!(error.contains(expected), "{template}: {error}");
            }
        }
    }
}
