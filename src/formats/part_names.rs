//! The names of the files that swath writes to a directory. They are a stored format, and the only
//! sign of the writer in a directory that was written once, which has no journal.

/// These infixes follow the stem of a replaced file. They sort next to its extension, so files keep
/// their order.
pub const PATCH: &str = ".patch-";
pub const COMPACTED: &str = ".compacted-";
/// Follows the stem of a file that was added to the others, and so is not replaced by a later run
/// of the write that made those.
pub const APPENDED: &str = ".append";
/// The digits to which the number of a file is padded.
const NUMBER_LEN: usize = 5;

/// Whether swath has named the file at a path or URL.
pub(crate) fn has_own_name(path: &str) -> bool {
    let name = path.rsplit(['/', '\\']).next().unwrap_or(path);
    name.contains(COMPACTED) || is_own_stem(original_stem(name).trim_end_matches(APPENDED))
}

/// A file name without its extension, and without what UPDATE and DELETE have added to it.
pub fn original_stem(name: &str) -> &str {
    let plain = name.trim_end_matches(".gz").trim_end_matches(".zst");
    plain.split_once(PATCH).or_else(|| plain.rsplit_once('.')).map_or(plain, |(stem, _)| stem)
}

/// The name of the file that a change has replaced by the file `name`.
pub fn original_name(name: &str) -> Option<String> {
    let (stem, rest) = name.split_once(PATCH)?;
    let (id, extension) = rest.split_once('.')?;
    id.contains('-').then(|| format!("{stem}.{extension}"))
}

/// Whether a stem is `part-N`, or `part-ID-N` with the ID of a local commit or of an upload.
pub fn is_own_stem(stem: &str) -> bool {
    let is_hex = |text: &str| text.bytes().all(|byte| byte.is_ascii_hexdigit());
    let parts: Vec<&str> = stem.split('-').collect();
    match parts[..] {
        ["part", number] => number.len() == NUMBER_LEN && is_number(number),
        ["part", uuid, number] => {
            uuid.len() == 32 && is_hex(uuid) && number.len() >= NUMBER_LEN && is_number(number)
        }
        ["part", nanos, process, count, number] => {
            nanos.len() == 16
                && [nanos, process, count].into_iter().all(is_hex)
                && is_number(number)
        }
        _ => false,
    }
}

/// Whether a stem is DuckDB's `data_N`, or has a number that is either ours or a month, such as
/// `part-202401`.
pub fn may_be_earlier_output(stem: &str) -> bool {
    let long_number = stem.strip_prefix("part-").filter(|number| number.len() == NUMBER_LEN + 1);
    stem.strip_prefix("data_").or(long_number).is_some_and(is_number)
}

/// Whether a file name has only the counters and IDs of a writer, such as swath, DuckDB, Spark or
/// pyarrow, and so says nothing about its rows.
pub fn is_generated_name(name: &str) -> bool {
    let stem = original_stem(name).trim_end_matches(APPENDED);
    let counter = ["part-", "part.", "data_"].iter().find_map(|prefix| stem.strip_prefix(*prefix));
    // Four digits may be a year.
    let is_counter = counter.is_some_and(|it| is_number(it) && it.len() < 4);
    let plain = counter.unwrap_or(stem).split('.').next().unwrap_or_default();
    let lens: Vec<usize> = plain.split('-').map(str::len).collect();
    let has_uuid = matches!(
        lens[..],
        [32] | [32, 1..=3] | [8, 4, 4, 4, 12] | [NUMBER_LEN, 8, 4, 4, 4, 12, ..]
    ) && plain.bytes().all(|byte| byte == b'-' || byte.is_ascii_hexdigit());
    name.contains(COMPACTED) || is_own_stem(stem) || is_counter || has_uuid
}

/// Whether a file or directory is a by-product of writing or browsing the data beside it, and so
/// may be deleted with that data.
pub fn is_by_product(name: &str) -> bool {
    const PREFIXES: [&str; 4] = ["._", "_SUCCESS", "_committed", "_started"];
    const NAMES: &str = ".DS_Store .gitkeep .ipynb_checkpoints Thumbs.db _DONE _common_metadata \
        _metadata desktop.ini";
    PREFIXES.iter().any(|prefix| name.starts_with(prefix))
        || NAMES.split(' ').any(|known| known == name)
        || name.contains(".swath")
        || name.ends_with(".crc")
        || name.ends_with("_$folder$")
}

fn is_number(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
}
