//! The shape of a CSV file is read rightly, or stops an aggregate with an option for each reading.

use std::path::Path;

use swath::Engine;

/// The number of rows with these options, or the error and its hints.
fn count(engine: &Engine, path: &Path, options: &str) -> Result<String, String> {
    let sql = format!("SELECT count(*) FROM read_csv('{}'{options})", path.display());
    match engine.query(&sql) {
        Ok(answer) => Ok(crate::slt::rows(&answer).concat().concat()),
        Err(error) => Err(format!("{error}\n{}", error.hints().join("\n"))),
    }
}

/// Without readings, the file has `row_count` rows. Otherwise it can only be listed, and the error
/// offers each of the options, which give their number of rows. A slash represents a line break.
#[track_caller]
fn check(text: &str, row_count: usize, readings: &[(&str, usize)]) {
    let dir = tempfile::tempdir().expect("a directory");
    let path = dir.path().join("t.csv");
    std::fs::write(&path, text.replace('/', "\n")).expect("written");
    let engine = Engine::builder().threads(1).build().expect("an engine");
    let start = &text[..text.len().min(80)];
    let listing = engine.query(&format!("FROM '{}'", path.display())).expect(start);
    assert_eq!(listing.row_count(), row_count, "{start}");
    let counted = count(&engine, &path, "");
    if readings.is_empty() {
        assert_eq!(counted, Ok(row_count.to_string()), "{start}");
        return;
    }
    let error = counted.expect_err(start);
    for (options, expected) in readings {
        assert!(error.contains(&format!(", {options})")), "{start}: {error}");
        let counted = count(&engine, &path, &format!(", {options}"));
        assert_eq!(counted, Ok(expected.to_string()), "{start}: {options}");
    }
}

fn many_rows(count: usize) -> String {
    (0..count).map(|n| format!("{n},{}.5/", n % 7)).collect()
}

#[test]
fn a_table_is_found_below_titles_and_details() {
    let titles = "Sales report/North region/March 2024/Printed on Monday";
    check(&format!("{titles}/item,n/pen,2/"), 1, &[]);
    check(&format!("{titles}/item;color/pen;red/"), 1, &[]);
    check(&format!("Model,Scope/Interval,0.5/Unit,V/Second,Value/{}", many_rows(12)), 12, &[]);
    check("Name,Ann/Opening,10.50/Closing,20.50//day,text,n,m/1,a,2,3/2,b,4,7/", 2, &[]);
    check("id,Which pets?,,/,Cat,Dog,Fish/11,Cat,,/12,,Dog,Fish/", 2, &[]);
}

#[test]
fn a_second_row_of_names_or_dashes_is_no_data() {
    check("Details,Values/city,people/Oslo,51/Rome,54/Bern,20/", 4, &[("skip => 1", 3)]);
    check("city,people/,-/Oslo,51/Rome,54/Bern,20/", 3, &[]);
}

#[test]
fn words_in_ordinary_rows_are_no_doubt() {
    check("name/Ann/Bob/Cy/Miller, Carl/Smith, Dora/", 5, &[]);
    check("setting,value/model,Scope/source,left/unit,V/scale,2/offset,0/rate,1000/", 6, &[]);
    check("setting,value/name,Scope/scale,2/offset,0/type,7/", 4, &[]);
    check("size,n/M,/38,4/40,5/", 3, &[]);
    check("a,b/--,/1,2/3,4/", 3, &[]);
    check("k,n,m/a,1,2/b,few,many/c,3,4/d,5,9/", 4, &[]);
    check("k,n/a,1/b,5//k,n/c,3/d,7/", 4, &[]);
    check("k,n/a,1/b,5//c,3/d,7/", 4, &[]);
}

#[test]
fn a_later_header_is_a_doubt() {
    let station = "Station,Oslo/Latitude,59.9/d,t/2024-01-01,5/2024-01-02,7/";
    check(station, 4, &[("skip => 2", 2), ("skip_footer => 0", 4)]);
    let skip = "skip => 2, header => false, names => ['k', 'n']";
    check("k,n/,m/1,2/3,4/", 3, &[(skip, 2), ("skip_footer => 0", 3)]);
}

#[test]
fn stacked_tables_are_a_doubt() {
    let stacked = "item,sold/pen,10/ink,20/pad,5//person,age/Ana,41/Bo,37/";
    check(stacked, 6, &[("skip_footer => 4", 3), ("skip => 5", 2), ("skip_footer => 0", 6)]);
    let above = "id,n/1,5/2,7//d,x,y,z/1,2,3,4/5,6,7,9/2,2,2,2/";
    check(above, 3, &[("skip => 0, skip_footer => 5", 2), ("skip => 3", 3)]);
    let late = format!("id,n/{}/person,age/Ana,41/Bo,37/", many_rows(10_000));
    check(&late, 10_003, &[("skip_footer => 4", 10_000), ("skip => 10002", 2)]);
}

#[test]
fn a_quote_that_swallows_rows_is_a_doubt() {
    let stray = "id,name/1,\"Old/2,plain/3,pipe 12\"/4,plain/";
    check(stray, 2, &[("quote => ''", 4), ("quote => '\"'", 2)]);
    check("id,address/1,\"12 Main St/Springfield, IL\"/2,x/", 2, &[]);
}

#[test]
fn equally_good_delimiters_are_a_doubt() {
    check("a,b;c/d,e;f/g,h;i/", 2, &[("delim => ','", 2), ("delim => ';'", 2)]);
    check("name;city, state/Ann;Austin, TX/Bo;Reno, NV/", 2, &[]);
    check("1,a|b/2,c|d/3,e|f/", 3, &[]);
}
