//! Registry entries for the string functions, in alphabetical order.

use crate::registry::Property::{
    EquatesArguments, Expensive, PicksValue, ReadsString, RejectsLists, Superlinear,
};
use crate::registry::{Entry, function, unlisted};

#[rustfmt::skip]
pub(crate) static FUNCTIONS: &[Entry] = &[
    function("ascii(string)",
        "Returns the Unicode code point of the first character; for an empty string, ascii returns \
         0 and its aliases -1.",
        "SELECT ascii('é')")
        .aliases(&["unicode", "ord"]),
    function("bar(x, low, high [, width])",
        "Draws x as a bar that is empty at low and has the full width (default 80) at high.",
        "SELECT bar(5, 0, 10, 8)")
        .properties(&[Superlinear]),
    function("bit_length(string)", "Returns the size of a string in bits.",
        "SELECT bit_length('abc')"),
    function("btrim(string [, characters])",
        "Removes spaces, or the given characters, from both ends.",
        "SELECT btrim('--a-b--', '-')")
        .aliases(&["trim"]),
    function("character_length(string)", "Counts the characters of a string.",
        "SELECT character_length('café')")
        .aliases(&["char_length"])
        .properties(&[RejectsLists]),
    function("chr(code_point)", "Returns the character with a Unicode code point.",
        "SELECT chr(65)"),
    function("concat(value, ...)", "Joins values into one string, skipping NULLs.",
        "SELECT concat('a', NULL, 1)")
        .properties(&[RejectsLists]),
    function("concat_ws(separator, value, ...)",
        "Joins values, and the elements of lists, with a separator, skipping NULLs.",
        "SELECT concat_ws('-', 'a', NULL, 'b')"),
    function("contains(string, search)", "Tests whether a string contains a substring.",
        "SELECT contains('desk lamp', 'lamp')")
        .properties(&[EquatesArguments]),
    function("damerau_levenshtein(a, b)",
        "Returns the edit distance, counting a swap of adjacent characters as one edit.",
        "SELECT damerau_levenshtein('lamp', 'lmap')")
        .properties(&[Superlinear]),
    function("decode(blob) or decode(string, encoding)",
        "Reads a BLOB as UTF-8, or decodes a 'hex' or 'base64' string to a BLOB.",
        "SELECT decode('6869', 'hex')"),
    function("digest(value, algorithm)",
        "Hashes a string or BLOB to a BLOB with an algorithm such as 'md5', 'sha256' or 'blake3'.",
        "SELECT digest('abc', 'md5')"),
    function("encode(string) or encode(value, encoding)",
        "Returns the UTF-8 bytes of a string, or encodes a string or BLOB as 'hex', 'base64' \
         (unpadded) or 'base64pad'.",
        "SELECT encode('hi', 'base64')"),
    function("ends_with(string, search)", "Tests whether a string ends with another.",
        "SELECT ends_with('a.csv', '.csv')")
        .aliases(&["suffix"]),
    function("find_in_set(string, items)",
        "Returns the position of a string among comma-separated items, or 0 if it is absent.",
        "SELECT find_in_set('b', 'a,b,c')"),
    function("format(template, value, ...)",
        "Fills the {} placeholders of a template; each may have a format specifier.",
        "SELECT format('{} costs {:.2f}', 'lamp', 9.5)")
        .properties(&[Superlinear]),
    function("format_bytes(bytes)", "Formats a size in binary units (KiB, MiB and so on).",
        "SELECT format_bytes(1536)")
        .aliases(&["formatreadablesize"]),
    function("formatreadabledecimalsize(bytes)",
        "Formats a size in decimal units (kB, MB and so on).",
        "SELECT formatreadabledecimalsize(1500)"),
    function("from_base64(string)", "Decodes a base64 string to a BLOB.",
        "SELECT from_base64('aGk=')"),
    function("hamming(a, b)", "Counts the positions at which two strings of equal length differ.",
        "SELECT hamming('lamp', 'lump')")
        .aliases(&["mismatches"]),
    function("hex(value)",
        "Formats an integer, or the bytes of a string or BLOB, as upper-case hexadecimal.",
        "SELECT hex(255), hex('lo')"),
    function("ilike_escape(string, pattern, escape)",
        "Works like like_escape, but ignores case.",
        "SELECT ilike_escape('A%c', 'a$%C', '$')")
        .properties(&[Superlinear]),
    function("initcap(string)",
        "Converts the first letter of each word to upper case and the rest to lower case.",
        "SELECT initcap('desk LAMP')"),
    function("jaccard(a, b)",
        "Returns the share of the distinct characters of two strings that occur in both.",
        "SELECT jaccard('lamp', 'lump')"),
    function("jaro_similarity(a, b)",
        "Returns the Jaro similarity, from 0 (nothing in common) to 1 (equal).",
        "SELECT jaro_similarity('lamp', 'lump')")
        .properties(&[Superlinear]),
    // Two empty strings are equal, and so give 1. DuckDB gives 0.
    function("jaro_winkler_similarity(a, b)",
        "Returns the Jaro-Winkler similarity, from 0 to 1, which favors a common prefix.",
        "SELECT jaro_winkler_similarity('lamp', 'lump')")
        .properties(&[Superlinear]),
    function("left(string, n)",
        "Returns the first n characters; a negative n drops characters from the end.",
        "SELECT left('swath', 2), left('swath', -2)")
        .properties(&[RejectsLists]),
    function("left_grapheme(string, n)",
        "Works like left, but counts a letter with its combining marks as one character.",
        "SELECT left_grapheme('e' || chr(769) || 'tude', 1)")
        .properties(&[RejectsLists]),
    function("length(value)", "Counts the characters of a string or the elements of a list.",
        "SELECT length('café'), length([1, 2])")
        .aliases(&["len"])
        .properties(&[ReadsString]),
    function("length_grapheme(string)",
        "Counts grapheme clusters, such as a letter with its combining marks or a flag.",
        "SELECT length_grapheme('e' || chr(769))")
        .properties(&[RejectsLists]),
    function("levenshtein(a, b)",
        "Counts the insertions, deletions and substitutions that turn a into b.",
        "SELECT levenshtein('lamp', 'clamps')")
        .aliases(&["editdist3"])
        .properties(&[Superlinear, Expensive]),
    function("like_escape(string, pattern, escape)",
        "Tests whether a string matches a LIKE pattern with the given escape character.",
        "SELECT like_escape('50%', '%$%', '$')")
        .properties(&[Superlinear]),
    function("lower(string)", "Converts a string to lower case.", "SELECT lower('LAMP')")
        .aliases(&["lcase"])
        .properties(&[RejectsLists]),
    function("lpad(string, length [, fill])",
        "Pads a string on the left to a length; a longer string is truncated.",
        "SELECT lpad('7', 3, '0')"),
    function("ltrim(string [, characters])",
        "Removes spaces, or the given characters, from the start.",
        "SELECT ltrim('007', '0')"),
    function("md5(value)", "Returns the MD5 hash as a hexadecimal string.", "SELECT md5('abc')")
        .properties(&[Expensive]),
    function("md5_number(value)", "Returns the MD5 hash as a little-endian DECIMAL(39,0).",
        "SELECT md5_number('abc')")
        .properties(&[Expensive, RejectsLists]),
    function("md5_number_lower(value)",
        "Returns the last 8 bytes of the MD5 hash as a little-endian UBIGINT.",
        "SELECT md5_number_lower('abc')")
        .properties(&[Expensive, RejectsLists]),
    function("md5_number_upper(value)",
        "Returns the first 8 bytes of the MD5 hash as a little-endian UBIGINT.",
        "SELECT md5_number_upper('abc')")
        .properties(&[Expensive, RejectsLists]),
    function("nfc_normalize(string)",
        "Converts a string to Unicode normalization form C, which composes letters and accents.",
        "SELECT nfc_normalize('e' || chr(769)) = 'é'")
        .properties(&[Expensive, RejectsLists]),
    function("not_ilike_escape(string, pattern, escape)", "Negates ilike_escape.",
        "SELECT not_ilike_escape('A%c', 'a$%C', '$')")
        .properties(&[Superlinear]),
    function("not_like_escape(string, pattern, escape)", "Negates like_escape.",
        "SELECT not_like_escape('50%', '%$%', '$')")
        .properties(&[Superlinear]),
    function("octet_length(string)", "Returns the size of a string or BLOB in bytes.",
        "SELECT octet_length('café')")
        .aliases(&["strlen"]),
    // A negative count repeats characters, as in PostgreSQL. DuckDB ignores it.
    function("overlay(string PLACING replacement FROM start [FOR count])",
        "Replaces the characters at a position with another string.",
        "SELECT overlay('lamp' PLACING 'u' FROM 2)"),
    function("parse_dirname(path [, separator])",
        "Returns the top-level directory of a path; the separator is as in parse_path.",
        "SELECT parse_dirname('data/2024/a.csv')")
        .properties(&[RejectsLists]),
    function("parse_dirpath(path [, separator])",
        "Returns a path without its last component; the separator is as in parse_path.",
        "SELECT parse_dirpath('data/2024/a.csv')")
        .properties(&[RejectsLists]),
    function("parse_filename(path [, trim_extension] [, separator])",
        "Returns the last component of a path; the separator is as in parse_path.",
        "SELECT parse_filename('data/2024/a.csv'), parse_filename('data/a.csv', true)")
        .properties(&[RejectsLists]),
    function("parse_formatted_bytes(string)",
        "Converts a size with a unit such as KB or KiB to a number of bytes.",
        "SELECT parse_formatted_bytes('1.5 KiB')"),
    function("parse_path(path [, separator])",
        "Splits a path into a list of components at 'both_slash' (the default), 'forward_slash' \
         or 'backslash'.",
        "SELECT parse_path('/data/2024/a.csv')")
        .properties(&[RejectsLists]),
    function("path_join(path, ...)", "Joins paths with slashes and resolves their . and .. parts.",
        "SELECT path_join('s3://logs/2024', '../2025', 'a.csv')")
        .properties(&[RejectsLists]),
    function("position(search IN string) or position(string, search)",
        "Returns the 1-based position of a substring, or 0 if it is absent.",
        "SELECT position('a' IN 'swath')"),
    function("printf(template, value, ...)", "Formats values with C-style % placeholders.",
        "SELECT printf('%s: %05.1f', 'lamp', 9.5)")
        .properties(&[Superlinear]),
    function("repeat(string, n)", "Repeats a string n times.", "SELECT repeat('ab', 3)"),
    function("replace(string, search, replacement)", "Replaces every occurrence of a substring.",
        "SELECT replace('a-b-c', '-', '+')"),
    function("reverse(string)", "Reverses a string; combining marks stay with their letters.",
        "SELECT reverse('lamp')")
        .properties(&[RejectsLists]),
    function("right(string, n)",
        "Returns the last n characters; a negative n drops characters from the start.",
        "SELECT right('swath', 2), right('swath', -2)")
        .properties(&[RejectsLists]),
    function("right_grapheme(string, n)",
        "Works like right, but counts a letter with its combining marks as one character.",
        "SELECT right_grapheme('cafe' || chr(769), 1)")
        .properties(&[RejectsLists]),
    function("rpad(string, length [, fill])",
        "Pads a string on the right to a length; a longer string is truncated.",
        "SELECT rpad('ab', 4, '.')"),
    function("rtrim(string [, characters])",
        "Removes spaces, or the given characters, from the end.",
        "SELECT rtrim('1.500', '0')"),
    function("sha1(value)", "Returns the SHA-1 hash as a hexadecimal string.", "SELECT sha1('abc')")
        .properties(&[Expensive, RejectsLists]),
    function("sha224(value)", "Returns the SHA-224 hash as a BLOB.", "SELECT sha224('abc')")
        .properties(&[Expensive]),
    function("sha256(value)", "Returns the SHA-256 hash as a hexadecimal string.",
        "SELECT sha256('abc')")
        .properties(&[Expensive]),
    function("sha384(value)", "Returns the SHA-384 hash as a BLOB.", "SELECT sha384('abc')")
        .properties(&[Expensive]),
    function("sha512(value)", "Returns the SHA-512 hash as a BLOB.", "SELECT sha512('abc')")
        .properties(&[Expensive]),
    function("sparkline(list)",
        "Draws a list of numbers as a row of small bars, with a gap for NULL.",
        "SELECT sparkline([1, 4, 2, 8])"),
    // As in PostgreSQL and unlike DuckDB, an empty separator does not split, and n = 0 fails.
    function("split_part(string, separator, n)",
        "Returns the nth part of a split string; a negative n counts from the end.",
        "SELECT split_part('a,b,c', ',', -1)"),
    function("starts_with(string, search)", "Tests whether a string starts with another.",
        "SELECT starts_with('swath', 'sw')")
        .aliases(&["prefix"]),
    // A NULL separator gives NULL. DuckDB gives the whole string.
    function("string_split(string, separator)",
        "Splits a string into a list; an empty separator splits it into characters.",
        "SELECT string_split('a,b', ','), string_split('ab', '')")
        .aliases(&["split", "split_text", "str_split"]),
    // As in PostgreSQL and unlike DuckDB, a NULL separator splits into characters, and an empty
    // string gives `[]`.
    function("string_to_array(string, separator [, null_string])",
        "Splits a string into a list in which parts equal to null_string are NULL.",
        "SELECT string_to_array('a,-,c', ',', '-')")
        .aliases(&["string_to_list"]),
    function("strip_accents(string)", "Removes accents and other combining marks.",
        "SELECT strip_accents('crème brûlée')")
        .properties(&[Expensive, RejectsLists]),
    function("strpos(string, search)",
        "Returns the 1-based position of a substring, or 0 if it is absent.",
        "SELECT strpos('swath', 'a')")
        .aliases(&["instr"]),
    function("substr(string, start [, length])",
        "Returns the characters from a 1-based position on, or before it if length is negative.",
        "SELECT substr('swath', 2, 3)")
        .aliases(&["substring"])
        .properties(&[RejectsLists]),
    function("substr_index(string, separator, n)",
        "Returns everything before the nth separator; a negative n works from the end.",
        "SELECT substr_index('a.b.c', '.', 2), substr_index('a.b.c', '.', -1)")
        .aliases(&["substring_index"]),
    function("substring_grapheme(string, start [, length])",
        "Returns the grapheme clusters from a 1-based position on, or with a negative length \
         those before it.",
        "SELECT substring_grapheme('cafe' || chr(769) || 's', 4, 1)")
        .properties(&[RejectsLists]),
    function("text_slice(string, first, last)",
        "Returns string[first:last]; positions start at 1, and negative ones count from the end.",
        "SELECT text_slice('swath', 2, -2)")
        .properties(&[ReadsString]),
    function("to_base(integer, radix [, min_length])",
        "Formats an integer that is not negative in a base from 2 to 36, padded with zeros.",
        "SELECT to_base(42, 16, 4)")
        .properties(&[Superlinear]),
    function("to_base64(value)", "Encodes a string or BLOB as padded base64.",
        "SELECT to_base64('hi')")
        .aliases(&["base64"]),
    function("to_binary(value)", "Formats an integer, or the bytes of a string or BLOB, in base 2.",
        "SELECT to_binary(10), to_binary('a')")
        .aliases(&["bin"]),
    function("to_hex(integer)", "Formats an integer as lower-case hexadecimal.",
        "SELECT to_hex(255)"),
    function("translate(string, from, to)",
        "Replaces each character in from with the one at the same position in to, or removes it \
         if there is none.",
        "SELECT translate('1.250,5', ',.', '.')"),
    function("unbin(string)", "Decodes a string of binary digits to a BLOB.",
        "SELECT unbin('01100001')")
        .aliases(&["from_binary"]),
    function("unhex(string)", "Decodes a hexadecimal string to a BLOB.", "SELECT unhex('6869')")
        .aliases(&["from_hex"]),
    function("upper(string)", "Converts a string to upper case.", "SELECT upper('lamp')")
        .aliases(&["ucase"])
        .properties(&[RejectsLists]),
    function("url_decode(string)", "Decodes percent-encoded characters.",
        "SELECT url_decode('New%20York')"),
    function("url_encode(string)", "Percent-encodes the characters that are not safe in a URL.",
        "SELECT url_encode('a b/c')"),
    unlisted("swath_number_key").properties(&[PicksValue]),
    unlisted("swath_number_key_and_text").properties(&[PicksValue]),
    unlisted("swath_number_text").properties(&[PicksValue]),
];
