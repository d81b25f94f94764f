//! Skip rules: which names are not data files, and the reason that is reported.
//!
//! The rules apply to entries that a directory or a glob selects. A file that the user names is
//! read whatever its name, and a name that no rule knows is read.
//!
//! Invariant: a skipped file that may hold data has a reason that is reported.

use swath_formats::compression::Compression;
use swath_formats::part_names::is_by_product;
use swath_formats::{InputFormat, sqlite};
use swath_storage::archive::is_archive_name;

/// Why an entry was skipped. Notes appear in this order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum SkipReason {
    /// A symbolic link that leads out of the sandbox.
    OutsideSandbox,
    /// A symbolic link to one of its own ancestors.
    LinkLoop,
    /// A symbolic link whose target does not exist.
    BrokenLink,
    /// A symbolic link that is a member of an archive.
    ArchivedLink,
    /// A name that is not valid UTF-8.
    InvalidName,
    /// A pipe or device that was found in a directory.
    SpecialFile,
    /// A file of zero bytes.
    Empty,
    /// A name such as `_old.csv`, or a file in a directory such as `_temporary`.
    Hidden,
    /// A file that is still being written or downloaded.
    Unfinished,
    /// A copy that an editor or a person left behind.
    Backup,
    /// A format that may hold tables but is not supported.
    UnsupportedFormat,
    /// A file that may be an SQLite database, beside other data.
    Database,
    /// A part that a later Databricks job has replaced.
    Replaced,
    /// A part that its Databricks or Spark job did not commit.
    Uncommitted,
    /// A workbook, a JSON file or a member of an archive that the table function cannot read.
    OtherFormat,
    /// A log file.
    Log,
    /// A manifest, schema or other description of the data.
    SideFile,
    /// A member of an archive that was extracted next to the archive.
    Extracted,
    /// A file that several locations match. It is read once.
    Repeated,
    /// A marker, README, checksum, image or program.
    NotData,
}

impl SkipReason {
    /// The reason as notes show it.
    pub(crate) fn describe(self) -> &'static str {
        match self {
            SkipReason::OutsideSandbox => "symbolic link to a path outside the allowed directories",
            SkipReason::LinkLoop => "symbolic link loop",
            SkipReason::BrokenLink => "broken symbolic link",
            SkipReason::ArchivedLink => "symbolic link in an archive",
            SkipReason::InvalidName => "name is not valid UTF-8",
            SkipReason::SpecialFile => "pipe or device",
            SkipReason::Empty => "empty",
            SkipReason::Hidden => "hidden or temporary path",
            SkipReason::Unfinished => "unfinished or temporary file",
            SkipReason::Backup => "backup copy",
            SkipReason::UnsupportedFormat => "unsupported format",
            SkipReason::Database => "database beside other files",
            SkipReason::Replaced => "replaced by a later Databricks job",
            SkipReason::Uncommitted => "not committed by the job that wrote it",
            SkipReason::OtherFormat => "not the format that the function reads",
            SkipReason::Log => "log file",
            SkipReason::SideFile => "manifest or metadata",
            SkipReason::Extracted => "the extracted copy is read instead",
            SkipReason::Repeated => "listed more than once, read once",
            SkipReason::NotData => "not a data file",
        }
    }

    /// Whether a file that was skipped for this reason can be read by naming it.
    pub(crate) fn is_overridden_by_name(self) -> bool {
        use SkipReason::{Backup, Hidden, Log, SideFile, Uncommitted};
        matches!(self, Hidden | Backup | Log | SideFile | Uncommitted)
    }
}

/// What the name of a file says about it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Verdict {
    Read,
    Skip(SkipReason),
    /// Both side files and data have such names, so the other files decide.
    Ambiguous,
}

/// Extensions of text data that no format claims.
const TEXT: &str = "dat psv tab txt";
const UNFINISHED: &str = "!qb !ut _copying_ crdownload download filepart gstmp in-progress \
    incomplete inprogress opdownload part partial temp tmp uploading";
const BACKUP: &str = "backup bak old orig";
/// ORC is not here: a table with some files in that format must be an error.
const UNSUPPORTED: &str = "7z accdb dbf dta duckdb h5 hdf5 mat mdb nc npy npz numbers ods \
    pickle pkl rar rdata rds sas7bdat sav shp tar tbz tbz2 tgz txz tzst xls xlsb \
    xlsm xlsx xml";
const SIDE: &str = "avsc csvt ctl fmt manifest meta metadata schema";
const NOT_DATA: &str = "aria2 asc bat bib bmp cff cfg checksum cksum class conf cpg crc crc32 css \
    dll doc docx done dvc exe flag gif htm html ico ini ipynb jar jpeg jpg js lnk lock markdown md \
    md5 md5sum mov mp3 mp4 odt ok pdf pid png ppt pptx prj properties ps1 py pyc r rmd rproj rst \
    rtf sfv sh sha1 sha256 sha256sum sha512 shx sig sql success svg swo swp tif tiff toml url wav \
    webp xsd yaml yml";
const NOT_DATA_NAMES: &str = "aws-programmatic-access-test-object package-lock.json package.json \
    thumbs.db";
/// Documentation and checksums, if the name has no extension or `.txt`.
const NOT_DATA_STEMS: &str = "changelog checksum checksums copying dockerfile licence license \
    makefile md5 md5sum md5sums read_me readme sha1sums sha256sum sha256sums sha512sums success";
/// The manifests of Redshift, S3 Inventory, DynamoDB, Frictionless Data and Hugging Face.
const SIDE_NAMES: &str = "croissant.json datapackage.json dataset_dict.json dataset_info.json \
    dataset_infos.json manifest manifest-files.json manifest-summary.json manifest.json \
    symlink.txt version-hint.text";
/// Words for a description of data, at the end of a name.
const SIDE_WORDS: &str = "codebook data_dictionary datadictionary manifest metadata readme schema";
/// Whole names of JSON and text files that usually describe data.
const SIDE_STEMS: &str = "about authors citation config description info meta notes notice \
    requirements state terms";
/// Directories of tools. They are not searched for data files to report.
const TOOL_DIRECTORIES: &str = ".dvc .git .github .hg .hoodie .idea .mypy_cache .pytest_cache \
    .ruff_cache .svn .venv .vscode __MACOSX __pycache__ _delta_log _spark_metadata";

fn is_in(words: &str, word: &str) -> bool {
    // The search is much faster than the split, and rules out most words.
    words.contains(word) && words.split(' ').any(|known| known == word)
}

/// The last component of a path.
pub(super) fn file_name(path: &str) -> &str {
    path.rsplit('/').next().unwrap_or(path)
}

/// The extension of a file in lower case, ignoring that of its compression. It may be empty.
pub(crate) fn extension(path: &str) -> String {
    split_name(&file_name(path).to_lowercase()).1.to_string()
}

fn split_name(lower: &str) -> (&str, &str) {
    let name = Compression::strip_extension(lower);
    name.rsplit_once('.').unwrap_or((name, ""))
}

/// Whether a lower-case extension is one of text data that no format claims.
pub(crate) fn is_text(extension: &str) -> bool {
    is_in(TEXT, extension)
}

/// Whether a name contains the extension of a data file, as `a.csv` and `a.csv.1` do.
pub(super) fn has_data_extension(path: &str) -> bool {
    let is_data = |part: &str| InputFormat::is_known_extension(part) || is_text(part);
    is_archive_name(path) || file_name(path).to_lowercase().split('.').skip(1).any(is_data)
}

/// `.git`, `_SUCCESS` and the like; `_year=2024` is a partition.
pub fn is_hidden(name: &str) -> bool {
    name.starts_with('.') || (name.starts_with('_') && !name.contains('='))
}

/// Whether a directory that is found in another one is hidden or still being written.
pub(crate) fn is_skipped_directory(name: &str) -> bool {
    let is_unfinished = |(_, end): (&str, &str)| is_in(UNFINISHED, &end.to_lowercase());
    is_hidden(name) || !name.contains('=') && name.rsplit_once('.').is_some_and(is_unfinished)
}

/// Whether a hidden file or directory is known to hold no data of the user.
pub(super) fn is_marker(name: &str) -> bool {
    is_by_product(name)
        || name.starts_with(".~lock.")
        || name == "_last_checkpoint"
        || is_in(TOOL_DIRECTORIES, name)
}

/// Whether a path below a directory shows by itself that the file holds rows of that directory. A
/// file with an unknown extension is read too, but may be anything.
pub fn is_table_file(path: &str) -> bool {
    let (directories, name) = path.rsplit_once('/').unwrap_or(("", path));
    !directories.split('/').any(is_skipped_directory)
        && !is_hidden(name)
        && classify(name) == Verdict::Read
        && (has_data_extension(name) || extension(name).is_empty())
}

/// The reason to report for a file whose relative path has a hidden or temporary component.
pub(super) fn why_hidden(path: &str) -> SkipReason {
    if path.split('/').any(is_marker) {
        return SkipReason::NotData;
    }
    // Most dot files are settings, but a leading underscore is often meant to order names.
    let may_be_data = has_data_extension(path) || !path.split('/').any(|up| up.starts_with('.'));
    match classify(file_name(path)) {
        _ if !may_be_data => SkipReason::NotData,
        Verdict::Skip(SkipReason::NotData | SkipReason::SideFile) => SkipReason::NotData,
        Verdict::Ambiguous => SkipReason::SideFile,
        Verdict::Read | Verdict::Skip(_) => SkipReason::Hidden,
    }
}

/// Judges a file that a glob matches. `*.log` asks for log files, but `*` does not.
pub(super) fn classify_match(name: &str, glob: &str) -> Verdict {
    let reason = |verdict| match verdict {
        Verdict::Read => None,
        Verdict::Skip(reason) => Some(reason),
        Verdict::Ambiguous => Some(SkipReason::SideFile),
    };
    match classify(name) {
        Verdict::Read => Verdict::Read,
        verdict if reason(verdict) == reason(classify(&glob.replace(['*', '?'], ""))) => {
            Verdict::Read
        }
        verdict => verdict,
    }
}

/// Judges a file by its name, apart from whether that is hidden.
pub(crate) fn classify(name: &str) -> Verdict {
    let lower = name.to_lowercase();
    let (stem, extension) = split_name(&lower);
    let uncompressed = Compression::strip_extension(&lower);
    let is_known = InputFormat::is_known_extension(extension);
    let is_plain_text = matches!(extension, "" | "txt");
    Verdict::Skip(match extension {
        // Office locks an open document with such a file, and Hadoop marks directories in S3.
        _ if lower.starts_with("~$") || lower.ends_with("_$folder$") => SkipReason::NotData,
        _ if uncompressed.ends_with('~') || lower.starts_with('#') && lower.ends_with('#') => {
            SkipReason::Backup
        }
        _ if is_in(NOT_DATA_NAMES, &lower) || is_plain_text && is_in(NOT_DATA_STEMS, stem) => {
            SkipReason::NotData
        }
        _ if is_in(SIDE_NAMES, uncompressed) || is_export_report(stem, extension) => {
            SkipReason::SideFile
        }
        _ if is_known => return read_unless_ambiguous(stem, extension),
        _ if is_unfinished(stem, extension) => SkipReason::Unfinished,
        _ if is_in(BACKUP, extension) => SkipReason::Backup,
        _ if sqlite::EXTENSIONS.contains(&extension) => SkipReason::Database,
        _ if is_journal(extension) => SkipReason::NotData,
        _ if is_in(UNSUPPORTED, extension) => SkipReason::UnsupportedFormat,
        _ if is_in(SIDE, extension) => SkipReason::SideFile,
        _ if is_in(NOT_DATA, extension) => SkipReason::NotData,
        "log" => SkipReason::Log,
        _ => return read_unless_ambiguous(stem, extension),
    })
}

/// The files that SQLite keeps beside a database while it is in use.
fn is_journal(extension: &str) -> bool {
    extension.rsplit_once('-').is_some_and(|(_, end)| is_in("journal shm wal", end))
}

fn is_unfinished(stem: &str, extension: &str) -> bool {
    // The AWS command line downloads to a name such as `a.csv.6eF5b5da`.
    let is_random = extension.len() == 8
        && extension.bytes().all(|byte| byte.is_ascii_hexdigit())
        && extension.bytes().any(|byte| byte.is_ascii_alphabetic());
    is_in(UNFINISHED, extension)
        || stem.ends_with(".inprogress")
        || is_random && has_data_extension(stem)
}

/// Whether a file is the report of an RDS snapshot export, or the list of files of an Athena query.
fn is_export_report(stem: &str, extension: &str) -> bool {
    let is_uuid = |text: &str| {
        text.len() == 36 && text.bytes().all(|byte| byte.is_ascii_hexdigit() || byte == b'-')
    };
    match extension {
        "json" => stem.starts_with("export_info_") || stem.starts_with("export_tables_info_"),
        "csv" => stem.strip_suffix("-manifest").is_some_and(is_uuid),
        _ => false,
    }
}

fn read_unless_ambiguous(stem: &str, extension: &str) -> Verdict {
    let is_document = matches!(extension, "" | "json" | "txt");
    if !is_document && !is_in("csv ods tsv xls xlsx", extension) {
        return Verdict::Read;
    }
    let words = stem.replace(['-', ' ', '.'], "_");
    let is_described_by = |word: &str| {
        // Redshift appends `manifest` to the prefix of an export without a separator.
        let ends = |rest: &str| is_document || rest.is_empty() || rest.ends_with('_');
        // The World Bank names descriptions `Metadata_Country_*.csv`.
        let starts = |rest: &str| rest.starts_with('_') && (is_document || word == "metadata");
        words.strip_suffix(word).is_some_and(ends) || words.strip_prefix(word).is_some_and(starts)
    };
    let is_ambiguous = SIDE_WORDS.split(' ').any(is_described_by)
        || is_document && is_in(SIDE_STEMS, stem)
        || matches!(extension, "" | "txt") && words.starts_with("license_")
        // A sidecar is named after its data file: `a.csv.json`.
        || extension == "json" && stem.rsplit_once('.').is_some_and(|(_, inner)| is_table(inner));
    if is_ambiguous { Verdict::Ambiguous } else { Verdict::Read }
}

fn is_table(extension: &str) -> bool {
    is_in("csv parquet tsv xlsx", extension)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(expected: Verdict, names: &str) {
        for name in names.split_whitespace() {
            assert_eq!(classify(name), expected, "{name}");
        }
    }

    #[test]
    fn names_of_data_are_read() {
        check(Verdict::Read, "a.csv B.CSV c.csv.gz d.txt 000000_0 part-00000 a.csv.1 b.zip");
        check(Verdict::Read, "license.csv license_plates.csv schema_changes.csv notes.csv");
        check(Verdict::Read, "metadata.parquet manifest.jsonl a.csv.20240101 a.tmp.csv x.orc");
    }

    #[test]
    fn other_names_have_a_reason() {
        let skip = |reason, names| check(Verdict::Skip(reason), names);
        skip(SkipReason::Unfinished, "a.csv._COPYING_ a.csv.part a.crdownload a.csv.6eF5b5da");
        skip(SkipReason::Unfinished, "a.parquet.inprogress part-0.inprogress.1f0c a.TMP");
        skip(SkipReason::Backup, "a.csv~ a.csv~.gz #a.csv# a.csv.bak");
        skip(SkipReason::UnsupportedFormat, "a.tar a.tar.gz a.tgz a.txz a.7z a.xml");
        skip(SkipReason::SideFile, "manifest.json.gz datapackage.json.zst");
        skip(SkipReason::SideFile, "q.csv.metadata Manifest.json manifest datapackage.json");
        skip(SkipReason::SideFile, "export_info_x.json manifest-files.json a.avsc symlink.txt");
        skip(SkipReason::NotData, "README README.md LICENSE.txt SHA256SUMS a.csv.md5 ~$a.xlsx");
        check(Verdict::Ambiguous, "report-Manifest.json salesmanifest schema.json metadata.csv");
        check(Verdict::Ambiguous, "a.csv-metadata.json a.csv.json notes.txt README_first.txt");
    }

    #[test]
    fn a_glob_can_ask_for_any_kind_of_file() {
        assert_eq!(classify_match("a.log", "*.log"), Verdict::Read);
        assert_eq!(classify_match("a-manifest.json", "*manifest*.json"), Verdict::Read);
        assert_eq!(classify_match("manifest.json", "*.json"), Verdict::Skip(SkipReason::SideFile));
        assert_eq!(classify_match("a.csv.part", "*.csv*"), Verdict::Skip(SkipReason::Unfinished));
    }

    #[test]
    fn hidden_data_is_reported_and_markers_are_not() {
        for path in ["_old.csv", ".a.csv", ".a.csv.icloud", "_temporary/0/part-0", "_x/a.csv"] {
            assert_eq!(why_hidden(path), SkipReason::Hidden, "{path}");
        }
        for path in ["_SUCCESS", ".a.csv.crc", ".DS_Store", "__MACOSX/._a.csv", ".swath/a.csv"] {
            assert_eq!(why_hidden(path), SkipReason::NotData, "{path}");
        }
    }
}
