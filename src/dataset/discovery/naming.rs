//! Gives each table of a directory its name.
//!
//! Invariant: the name of an entry keeps its meaning. A series takes the name of its directory only
//! if nothing else there can hold rows of the same kind.

use std::cmp::Reverse;
use std::collections::{BTreeMap, HashMap, HashSet};

use swath_formats::InputFormat;

use super::pattern::{Pattern, Template};
use super::series::{Grouping, Series};
use super::walk::Tree;
use super::{FoundTable, Members, free_name};

/// A series or a dataset that has no name yet.
struct Unnamed {
    /// That of its first file, or of the dataset.
    path: String,
    series: Series,
    words: Vec<String>,
    template: Option<Template>,
    globs: Vec<String>,
}

pub(super) struct Naming<'a> {
    pub grouping: &'a Grouping<'a>,
    pub tree: &'a Tree,
    /// The table names of the entries of the root, by their file names.
    pub entries: &'a HashMap<&'a str, &'a str>,
    pub root_name: &'a str,
}

impl Naming<'_> {
    /// The tables, those with the most files first.
    pub(super) fn name_tables(&self, series: Vec<Series>) -> Vec<FoundTable> {
        let datasets = self.tree.datasets.iter().map(|path| Unnamed::from_path(path, path));
        let all = series.into_iter().filter_map(|series| self.describe(series)).chain(datasets);
        // Those of the root include each series that has files in several subdirectories.
        let mut by_directory: BTreeMap<String, Vec<Unnamed>> = BTreeMap::new();
        for table in all {
            by_directory.entry(self.find_home(&table).to_string()).or_default().push(table);
        }
        let spanning = by_directory.get("").into_iter().flatten().flat_map(|it| &it.series.files);
        let shared: HashSet<&str> = spanning.map(|file| self.top_directory(*file)).collect();
        let everything = Vec::from_iter(by_directory.values().flatten());
        let root_owner = self.find_owner("", self.root_name, &everything);
        let root_owner = root_owner.map(|position| everything[position].path.clone());
        let mut named = Vec::new();
        let mut pending = Vec::new();
        for (directory, mut tables) in by_directory {
            let entry = self.entries.get(directory.trim_end_matches('/'));
            if let Some(name) = entry.filter(|_| !shared.contains(directory.as_str())) {
                if self.is_one_plain_table(&directory, &tables) {
                    named.push(FoundTable::from_path(name, directory.trim_end_matches('/')));
                    continue;
                }
                if let Some(owner) = self.find_owner(&directory, name, &Vec::from_iter(&tables)) {
                    named.push(self.finish(tables.remove(owner), name, Some(&directory)));
                }
            }
            pending.extend(tables);
        }
        pending.sort_by_key(|table| (Reverse(table.series.files.len()), table.words.len()));
        let mut taken: HashSet<String> = self.entries.values().map(ToString::to_string).collect();
        taken.insert(self.root_name.to_string());
        for table in pending {
            if root_owner.as_ref() == Some(&table.path) {
                named.push(self.finish(table, self.root_name, Some("")));
                continue;
            }
            let name = match self.entries.get(table.path.as_str()) {
                Some(name) if !table.is_series() => name.to_string(),
                _ => free_name(self.propose_names(&table), |name| !taken.contains(name)),
            };
            taken.insert(name.clone());
            named.push(self.finish(table, &name, None));
        }
        named.sort_by(|one, other| {
            (other.file_count(), &one.name).cmp(&(one.file_count(), &other.name))
        });
        named
    }

    /// `None` for a single text file, which is more often a document than a table.
    fn describe(&self, series: Series) -> Option<Unnamed> {
        let first = &self.grouping.names[series.files[0]];
        if series.files.len() == 1 {
            let is_data = InputFormat::is_known_extension(&first.format_extension().to_lowercase());
            return is_data
                .then(|| Unnamed { series, ..Unnamed::from_path(&first.path, first.stem()) });
        }
        let pattern = Pattern::new(&series, self.grouping.names);
        let headers = series.headers.iter().map(|header| self.grouping.headers.get(*header));
        let columns = headers.flat_map(|header| &header.names).map(String::as_str).collect();
        let (template, globs) = (pattern.find_template(&columns), pattern.globs());
        Some(Unnamed {
            path: first.path.clone(),
            series,
            words: pattern.shared_words,
            template,
            globs,
        })
    }

    fn top_directory(&self, file: usize) -> &str {
        top_directory(&self.grouping.names[file].path)
    }

    /// The subdirectory of the root that has all files of a table, or else the root.
    fn find_home<'t>(&self, table: &'t Unnamed) -> &'t str {
        let top = top_directory(&table.path);
        if table.series.files.iter().all(|file| self.top_directory(*file) == top) {
            top
        } else {
            ""
        }
    }

    /// Whether a subdirectory is best read as it is, without keys from the names of its files.
    fn is_one_plain_table(&self, directory: &str, tables: &[Unnamed]) -> bool {
        if let [only] = tables {
            return only.template.is_none() || !self.is_alone(only, directory);
        }
        let headers = &tables[0].series.headers;
        headers.first().is_some_and(|header| !self.grouping.headers.get(*header).is_generic())
            && tables.iter().all(|table| !table.is_series() && table.series.headers == *headers)
    }

    fn is_alone(&self, table: &Unnamed, directory: &str) -> bool {
        self.grouping.counts.get(directory) == Some(&table.series.files.len())
    }

    /// The position of the series that takes the name of a directory with these tables.
    fn find_owner(&self, directory: &str, name: &str, tables: &[&Unnamed]) -> Option<usize> {
        let name = split_words(name);
        let is_named_so = |table: &Unnamed| {
            let own = if directory.is_empty() {
                &table.words[..]
            } else {
                without_start(&table.words, &name)
            };
            own.is_empty() || own == name || !directory.is_empty() && tables.len() == 1
        };
        let candidates =
            tables.iter().enumerate().filter(|(_, it)| it.is_series() && is_named_so(it));
        let (position, owner) = candidates.max_by_key(|(_, table)| table.series.files.len())?;
        let headers = self.grouping.headers;
        let is_related = |other: &Unnamed| {
            let Some((own, other)) = owner.series.headers.first().zip(other.series.headers.first())
            else {
                return true;
            };
            headers.get(*own).is_similar(headers.get(*other))
        };
        let entry_count: usize = tables.iter().map(|table| table.series.files.len().max(1)).sum();
        let is_clear = self.grouping.counts.get(directory) == Some(&entry_count)
            && tables.iter().enumerate().all(|(at, other)| at == position || !is_related(other));
        is_clear.then_some(position)
    }

    fn propose_names(&self, table: &Unnamed) -> Vec<String> {
        let mut words = table.words.clone();
        words.dedup();
        let base = if words.is_empty() { self.root_name.to_string() } else { words.join("_") };
        let by_key = table.template.iter().map(|it| format!("{base}_by_{}", it.first_key));
        std::iter::once(base.clone()).chain(by_key).collect()
    }

    /// `directory` is the one whose name the table has.
    fn finish(&self, table: Unnamed, name: &str, directory: Option<&str>) -> FoundTable {
        if !table.is_series() {
            return FoundTable::from_path(name, &table.path);
        }
        let paths = |files: &[usize]| {
            Vec::from_iter(files.iter().map(|file| self.grouping.names[*file].path.clone()))
        };
        let home = directory.unwrap_or(self.find_home(&table));
        let extension =
            self.grouping.names[table.series.files[0]].format_extension().to_lowercase();
        let members = Members {
            paths: paths(&table.series.files),
            filled_directory: self.is_alone(&table, home).then(|| home.to_string()),
            format: InputFormat::for_extension(&extension).unwrap_or(InputFormat::Csv),
            template: table.template.map(|template| template.text),
            globs: table.globs,
            locations: Default::default(),
        };
        FoundTable {
            name: name.to_string(),
            directory: directory.map(str::to_string),
            odd_files: paths(&table.series.odd_files),
            extent: super::Extent::Series(members),
        }
    }
}

impl Unnamed {
    fn from_path(path: &str, stem: &str) -> Self {
        let words = split_words(stem);
        Unnamed {
            path: path.into(),
            series: Series::default(),
            words,
            template: None,
            globs: Vec::new(),
        }
    }

    fn is_series(&self) -> bool {
        self.series.files.len() > 1
    }
}

/// The first directory of a path with its slash, or nothing.
fn top_directory(path: &str) -> &str {
    path.find('/').map_or("", |at| &path[..=at])
}

fn split_words(name: &str) -> Vec<String> {
    let words = name.split(|letter: char| !letter.is_alphanumeric());
    words.filter(|word| !word.is_empty()).map(str::to_lowercase).collect()
}

fn without_start<'a>(words: &'a [String], start: &[String]) -> &'a [String] {
    words.strip_prefix(start).unwrap_or(words)
}
