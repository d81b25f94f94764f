//! Registry entries for the table functions, in alphabetical order.

use crate::registry::Parameter::{Item, Other};
use crate::registry::Property::Series;
use crate::registry::{Entry, function};

#[rustfmt::skip]
pub(crate) static FUNCTIONS: &[Entry] = &[
    function("check(location [, option => value, ...])",
        "Reads all the data at a location and lists the problems that it finds.",
        "SELECT * FROM check('testdata/traps/ragged.csv')"),
    function("diff(old, new [, key => columns])",
        "Lists the columns, rows and cells in which two tables, locations or queries differ.",
        "SELECT * FROM diff((SELECT 1 AS id, 'a' AS v), (SELECT 1 AS id, 'b' AS v), key => 'id')"),
    function("files(location [, option => value, ...])",
        "Lists the files of a location with their format and size, and the data files that were \
         skipped.",
        "SELECT * FROM files('testdata/hive/sales')"),
    function("generate_series([start, ] stop [, step])",
        "Generates integers or timestamps up to and including stop: as rows in FROM, and elsewhere \
         as a list.",
        "SELECT * FROM generate_series(1, 3)")
        .generic(&[Item, Item, Other])
        .properties(&[Series]),
    function("glob(pattern)",
        "Lists the paths of all files that match a pattern or a list of patterns, without \
         opening them.",
        "SELECT * FROM glob('testdata/h2o/*.csv')"),
    function("json_each(json [, path])",
        "Returns a row for each element or key of the JSON at a path; the arguments may be \
         columns of an earlier table.",
        r#"SELECT key, value FROM json_each('{"a": 1, "b": [2]}')"#),
    function("json_tree(json [, path])",
        "Returns a row for the JSON at a path and for every value inside it, depth first.",
        r#"SELECT fullkey, atom FROM json_tree('{"a": 1, "b": [2]}')"#),
    function("loads(table)",
        "Lists the files that COPY INTO has loaded into a table or set aside. The argument is a \
         location or the name of a table.",
        "SELECT * FROM loads('testdata/load-record-2/lake')"),
    function("parquet_file_metadata(location)",
        "Lists the writer, row count and size of each Parquet file.",
        "SELECT * FROM parquet_file_metadata('testdata/formats/data.parquet')"),
    function("parquet_full_metadata(location)",
        "Returns a row for each Parquet file with the results of the other metadata functions \
         as lists.",
        "SELECT * FROM parquet_full_metadata('testdata/formats/data.parquet')"),
    function("parquet_kv_metadata(location)",
        "Lists the key-value metadata of Parquet files.",
        "SELECT * FROM parquet_kv_metadata('testdata/formats/data.parquet')"),
    function("parquet_metadata(location)",
        "Lists the row groups and column chunks of Parquet files with their statistics. DuckDB's columns for names, counts, sizes and offsets, such as path_in_schema and total_compressed_size, can be selected by name.",
        "SELECT * FROM parquet_metadata('testdata/formats/data.parquet')"),
    function("parquet_schema(location)",
        "Lists the schema of each Parquet file with its physical and logical types.",
        "SELECT * FROM parquet_schema('testdata/formats/data.parquet')"),
    function("partitions(location [, option => value, ...])",
        "Lists the Hive partitions (key=value directories) of a location.",
        "SELECT * FROM partitions('testdata/hive/sales')"),
    function("query(sql)",
        "Runs a SELECT statement that is given as a constant string.",
        "SELECT * FROM query('SELECT 42 AS answer')"),
    function("query_table(name [, by_name])",
        "Reads the table or location that a string names, or the union of a list of them.",
        "SELECT * FROM query_table('testdata/formats/plain.csv')"),
    function("range([start, ] stop [, step])",
        "Generates integers or timestamps up to but excluding stop: as rows in FROM, and elsewhere \
         as a list.",
        "SELECT * FROM range(0, 10, 5)")
        .generic(&[Item, Item, Other])
        .properties(&[Series]),
    function("read_arrow(location [, option => value, ...])",
        "Reads Arrow IPC files from a path, directory, glob, URL or list of these.",
        "SELECT * FROM read_arrow('testdata/formats/data.arrow')"),
    function("read_blob(location)",
        "Returns the name, bytes, size and modification time of each file.",
        "SELECT filename, size FROM read_blob('testdata/formats/data.parquet')"),
    function("read_csv(location [, option => value, ...])",
        "Reads CSV files from a path, directory, glob, URL or list of these, inferring what the \
         options do not specify.",
        "SELECT * FROM read_csv('testdata/formats/plain.csv', types => {'id': 'VARCHAR'})")
        .aliases(&["read_csv_auto"]),
    function("read_json(location [, option => value, ...])",
        "Reads JSON Lines files or JSON arrays from a path, directory, glob, URL or list of \
         these.",
        "SELECT * FROM read_json('testdata/formats/lines.jsonl')")
        .aliases(&["read_json_auto", "read_ndjson", "read_ndjson_auto"]),
    function("read_json_objects(location [, option => value, ...])",
        "Returns each value of JSON Lines files, or each element of JSON arrays, as a JSON \
         string.",
        "SELECT * FROM read_json_objects('testdata/formats/array.json')")
        .aliases(&["read_json_objects_auto"]),
    function("read_ndjson_objects(location [, option => value, ...])",
        "Returns each value of JSON Lines files as a JSON string.",
        "SELECT * FROM read_ndjson_objects('testdata/formats/lines.jsonl')"),
    function("read_parquet(location [, option => value, ...])",
        "Reads Parquet files from a path, directory, glob, URL or list of these.",
        "SELECT * FROM read_parquet('testdata/formats/data.parquet')")
        .aliases(&["parquet_scan"]),
    function("read_text(location)",
        "Returns the name, UTF-8 text, size and modification time of each file.",
        "SELECT content FROM read_text('testdata/formats/plain.csv')"),
    function("read_xlsx(location [, option => value, ...])",
        "Reads one or several sheets of each Excel or OpenDocument workbook at a path, directory, \
         glob, URL or list of these.",
        "SELECT * FROM read_xlsx('testdata/excel/report.xlsx', sheet => 'Sales')")
        .aliases(&["read_excel"]),
    function("rejects(location [, option => value, ...])",
        "Lists the rows that cannot be read, with their position and the reason.",
        "SELECT * FROM rejects('testdata/traps/ragged.csv')"),
    function("sheets(location)",
        "Lists the sheets of each workbook.",
        "SELECT * FROM sheets('testdata/excel/cells.xlsx')"),
    function("sniff(location [, option => value, ...])",
        "Shows the format, dialect and column types that are inferred for a location.",
        "SELECT * FROM sniff('testdata/formats/plain.csv')"),
    function("sniff_csv(location [, option => value, ...])",
        "Shows the dialect and column types of CSV files in DuckDB's columns.",
        "SELECT * FROM sniff_csv('testdata/formats/plain.csv')"),
    function("summary(table)",
        "Returns the rows of a table or subquery, with a first column that shows each row as a \
         string.",
        "SELECT * FROM summary((SELECT 1 AS a, 'x' AS b))"),
];
