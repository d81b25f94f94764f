//! Registry entries for the table functions, in alphabetical order.

use crate::functions::registry::Property::Series;
use crate::functions::registry::{Entry, function};

#[rustfmt::skip]
pub(crate) static FUNCTIONS: &[Entry] = &[
    function("check(location [, option => value, ...])",
        "Reads all the data at a location and lists the problems that it finds.",
        "SELECT * FROM check('testdata/traps/ragged.csv')"),
    function("files(location [, option => value, ...])",
        "Lists the files of a location with their format and size, and the data files that were \
         skipped.",
        "SELECT * FROM files('testdata/hive/sales')"),
    function("generate_series([start, ] stop [, step])",
        "Generates numbers or timestamps up to and including stop: as rows in FROM, and elsewhere \
         as a list.",
        "SELECT * FROM generate_series(1, 3)")
        .properties(&[Series]),
    function("glob(pattern)", "Lists the paths of the data files that match a pattern.",
        "SELECT * FROM glob('testdata/h2o/*.csv')")
        .macros(&[
            "glob(pattern) AS TABLE SELECT file FROM files(pattern, ignore_table_log => true)",
        ]),
    function("parquet_metadata(location)",
        "Lists the row groups and column chunks of Parquet files with their statistics.",
        "SELECT * FROM parquet_metadata('testdata/formats/data.parquet')"),
    function("partitions(location [, option => value, ...])",
        "Lists the Hive partitions (key=value directories) of a location.",
        "SELECT * FROM partitions('testdata/hive/sales')"),
    function("range([start, ] stop [, step])",
        "Generates numbers or timestamps up to but excluding stop: as rows in FROM, and elsewhere \
         as a list.",
        "SELECT * FROM range(0, 10, 5)")
        .properties(&[Series]),
    function("read_arrow(location [, option => value, ...])",
        "Reads Arrow IPC files from a path, directory, glob, URL or list of these.",
        "SELECT * FROM read_arrow('testdata/formats/data.arrow')"),
    function("read_csv(location [, option => value, ...])",
        "Reads CSV files from a path, directory, glob, URL or list of these, inferring what the \
         options do not specify.",
        "SELECT * FROM read_csv('testdata/formats/plain.csv', types => {'id': 'VARCHAR'})")
        .aliases(&["read_csv_auto"]),
    function("read_json(location [, option => value, ...])",
        "Reads JSON Lines files or JSON arrays from a path, directory, glob, URL or list of \
         these.",
        "SELECT * FROM read_json('testdata/formats/lines.jsonl')")
        .aliases(&["read_json_auto", "read_ndjson"]),
    function("read_parquet(location [, option => value, ...])",
        "Reads Parquet files from a path, directory, glob, URL or list of these.",
        "SELECT * FROM read_parquet('testdata/formats/data.parquet')"),
    function("read_xlsx(location [, option => value, ...])",
        "Reads one sheet of each Excel or OpenDocument workbook at a path, directory, glob, URL or \
         list of these.",
        "SELECT * FROM read_xlsx('testdata/excel/report.xlsx', sheet => 'Sales')")
        .aliases(&["read_excel"]),
    function("rejects(location [, option => value, ...])",
        "Lists the CSV rows that cannot be read, with their position and the reason.",
        "SELECT * FROM rejects('testdata/traps/ragged.csv')"),
    function("sniff(location [, option => value, ...])",
        "Shows the format, dialect and column types that are inferred for a location.",
        "SELECT * FROM sniff('testdata/formats/plain.csv')"),
];
