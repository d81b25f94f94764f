//! CSV files beside their siblings: verification misses nothing, and weak evidence follows them.

use std::io::Write;

use swath::Engine;

use crate::slt::rows;
use crate::support::with_slashes;

/// The rows and the notes of a statement in which `$d` is a directory of these files.
fn run(engine: &Engine, files: &[impl AsRef<[u8]>], sql: &str) -> (String, String) {
    let dir = tempfile::tempdir().expect("a directory");
    for (idx, text) in files.iter().enumerate() {
        std::fs::write(dir.path().join(format!("{idx:04}.csv")), text).expect("written");
    }
    let path = with_slashes(dir.path());
    let answer = engine.query(&sql.replace("$d", &path)).unwrap_or_else(|it| panic!("{sql}: {it}"));
    let notes: Vec<String> = answer.notes().iter().map(|note| note.message.clone()).collect();
    (rows(&answer).concat().join(" ").replace(&path, ""), notes.join("\n"))
}

/// `note` is a part of the notes; if it is empty, there are none.
#[track_caller]
fn check(files: &[impl AsRef<[u8]>], sql: &str, expected: &str, note: &str) {
    let (found, notes) = run(&Engine::builder().build().expect("an engine"), files, sql);
    assert_eq!(found, expected, "{notes}");
    assert!(notes.contains(note) && notes.is_empty() == note.is_empty(), "{notes}");
}

fn gzip(text: &str) -> Vec<u8> {
    let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    encoder.write_all(text.as_bytes()).expect("compressed");
    encoder.finish().expect("compressed")
}

#[test]
fn a_verified_file_is_read_as_it_is_alone() {
    let engine = Engine::builder().build().expect("an engine");
    let header = "item,qty,price,day\n";
    let body = "nut,1210,2.5,2024-01-02\nbolt,3425,7.25,2024-01-03\npin,987,1.5,2024-01-04\n";
    let plain = format!("{header}{body}");
    let lines = [
        "",
        "\n",
        ",,,\n",
        "Total,5622,11.25,\n",
        "World,5622,11.25,2024-01-05\n",
        "Source: the shop,,,\n",
        "(3 rows)\n",
        ",pcs,EUR,\n",
        "---,---,---,---\n",
        header,
        "cog,1.5,2,2024-01-05 10:00:00+02:00\n",
        "cog,007,\"1,200.50\",13/01/2024\n",
        "\"a \\\"b\\\"\",NA,,\n",
    ];
    let placed =
        lines.iter().flat_map(|it| [format!("{plain}{it}"), format!("{header}{it}{body}")]);
    let others = [
        plain.replace(',', ";"),
        plain.replace('\n', "\r\n"),
        plain.replace("qty", "n"),
        plain.replace("2024-01-0", "1/31/4"),
        plain.replace("nut", "'nut'").replace("bolt", "'bolt'").replace("pin", "'pin'"),
        plain.trim_end().to_string(),
        format!("\u{feff}{plain}"),
        format!("Sales of today\n{plain}"),
        format!("{header}{}Total,5622000,11250,\n", body.repeat(1000)),
    ];
    let encoded = [gzip(&plain), [plain.as_bytes(), b"K\xf6ln,1,2,\n"].concat()];
    for file in placed.chain(others).map(String::into_bytes).chain(encoded) {
        // The larger file is searched.
        let sibling = format!("{header}{}", body.repeat(file.len() / body.len() + 2)).into_bytes();
        let [alone, beside] = ["$d/0001.csv", "$d"].map(|location| {
            let sql = format!(
                "SELECT * EXCLUDE (file, call, notes), regexp_replace(notes, '\\S*0001', '', 'g')
                 FROM sniff('{location}') WHERE file LIKE '%1.csv'"
            );
            run(&engine, &[&sibling, &file], &sql).0
        });
        assert_eq!(beside, alone);
    }
}

#[test]
fn the_last_of_many_files_decides_a_type() {
    let mut files: Vec<String> = (0..600).map(|n| format!("a,b,c\n{n},{n},01/02/2024\n")).collect();
    files.push("a,b,c\n1.5,07,1/13/2024\n".into());
    let sql = "SELECT typeof(max(a)), min(b) FILTER (a = 1.5), min(c), count(*) FROM '$d'";
    check(&files, sql, "DOUBLE 07 2024-01-02 601", "");
    let compressed = [gzip("a,b\n1,2\n3,4\n"), gzip(&format!("a,b\n{}", "5,6\n".repeat(70_000)))];
    check(&compressed, "SELECT sum(a) FROM '$d'", "350004", "");
}

#[test]
fn a_weak_header_follows_the_siblings() {
    let count = "SELECT count(*) FROM '$d'";
    for first in ["dog,", "dog,NA", "dog,2020"] {
        for rows in ["", "eel,5\nfox,8\ngnu,7\nhen,6\n"] {
            let files = ["ant,3\nbee,4\ncat,9\n".to_string(), format!("{first}\n{rows}")];
            let engine = Engine::builder().build().expect("an engine");
            let expected = (4 + rows.lines().count()).to_string();
            assert_eq!(run(&engine, &files, count).0, expected, "{files:?}");
        }
    }
    let report = "Sales report\nDay 1\nitem,qty,v\na,1,3\nb,2,4\n";
    for title in ["Day 2", "Day 2, on which the shop was closed for repairs"] {
        check(&[report, &format!("Sales report\n{title}\nitem,qty,v\n")], count, "2", "skipped");
    }
    check(&["Q1,Q2\nA2,B2\nA3,B3\nA4,B4\n", "Q1,Q2\nA5,B1\n"], count, "4", "");
    check(&["a,b\n1,x\n2,y\n", "a,b\n", "a,b\n3, z\n"], count, "3", "");
    check(&["a,b\n1,x\n2,y\n", "a,b\n3, the largest file\n"], count, "3", "");
    let codes = "Chad,148\nChile,152\nAngola,024\nAruba,533\n";
    check(&["Albania,008\n", codes], count, "5", "first line as data");
    let sum = "SELECT sum(qty) FROM '$d'";
    check(&["pet,qty\nant,3\n", "bee,4\ncat,9\n"], sum, "16", "took the column names");
    check(&["pet,qty\nant,3\n", "4,bee\n9,cat\n"], sum, "3", "but not its header");
}

#[test]
fn a_weak_dialect_follows_the_siblings() {
    let sql = "SELECT s FROM '$d' WHERE n = 9";
    let (escaped, open) = ("n,s\n1,\"a \\\"b\\\"\"\n", "n,s\n9,\"c\\\\d\"\n");
    check(&[escaped, open], sql, "c\\d", "");
    check(&[escaped, open, "n,s\n2,\"a \"\"b\"\"\"\n"], sql, "c\\\\d", "");
    check(&["n,s\n1,'tis\n2,so\n", "n,s\n9,'n'\n"], sql, "'n'", "");
    // Windows-1251 has the Russian letters in the order of Unicode.
    let byte = |c: char| if c.is_ascii() { c as u8 } else { (u32::from(c) - 0x350) as u8 };
    let encode = |text: &str| Vec::from_iter(text.chars().map(byte));
    let russian = encode("n,s\n1,Москва столица России\n2,большой город на реке\n");
    check(&[&russian, &encode("n,s\n9,ЮЖД\n")], sql, "ЮЖД", "windows-1251");
    check(&[&russian[..], b"n,s\n9,K\xf6ln\n"], sql, "Köln", "guessed");
}

#[test]
fn a_doubtful_first_line_is_reported() {
    let (count, hint) = ("SELECT count(*) FROM '$d'", "header => true");
    for (text, note) in [
        ("dose,0.5,1,2\na,10,20,30\nb,11,19,35\nc,9,25,31\n", hint),
        ("dose,0.5,1,2\nmice,0.4,1.7,2.2\nrats,0.7,0.9,1.9\ndogs,0.2,1.1,3.1\n", hint),
        ("Q1,Q2\nA2,B2\nA3,B3\nA4,B4\n", hint),
        ("A1,B1\nA2,B2\nA3,B3\nA4,B4\n", ""),
        ("Ada,1,2,3\nBo,2,2,1\nCy,3,1,2\nDi,1,3,3\n", ""),
        ("Ada,17,42,93\nBo,52,12,98\nCy,13,61,27\nDi,41,33,38\n", ""),
    ] {
        check(&[text], count, "4", note);
    }
}

#[test]
fn spellings_that_become_one_value_are_reported() {
    let (sql, note) = ("SELECT count(DISTINCT v) FROM '$d'", "'3.1' and '3.10'");
    check(&["n,v\n1,3.1\n2,3.9\n3,3.10\n"], sql, "2", note);
    check(&["n,v\n1,3.1\n2,3.9\n", "n,v\n3,3.10\n"], sql, "2", note);
    check(&["n,v\n1,3.10\n2,2.5\n3,4\n4,4.0\n5,4.00\n"], sql, "3", "");
    let quoted = |count: usize| format!("\"n\",\"v\"\n{}", "\"1\",\"2.5\"\n".repeat(count));
    for count in [1, 10_000] {
        let first = quoted(count).replacen("2.5", "3.10", 1);
        check(&[first.clone(), quoted(count) + "\"2\",\"3.1\"\n"], sql, "3", "read as VARCHAR");
        check(&[first, quoted(count + 1)], sql, "2", "");
    }
}

#[test]
fn caches_keep_the_readings_of_a_file_apart() {
    let dir = tempfile::tempdir().expect("a directory");
    let long = format!("dog,\n{}", "a long name of an eel,5\n".repeat(12_000));
    for (name, text) in [("a.csv", "ant,3\nbee,4\n"), ("b.csv", &long)] {
        let mut file = std::fs::File::create(dir.path().join(name)).expect("created");
        file.write_all(text.as_bytes()).expect("written");
        file.set_modified(std::time::UNIX_EPOCH).expect("dated");
    }
    // A file is not cached in the clock tick of its last change.
    std::thread::sleep(std::time::Duration::from_millis(60));
    let engine = Engine::builder().cache_dir(dir.path().join("cache")).build().expect("an engine");
    for (name, expected) in [("b", "12000"), ("*", "12003")].repeat(2) {
        let sql = format!("SELECT count(*) FROM '{}/{name}.csv'", with_slashes(dir.path()));
        assert_eq!(rows(&engine.query(&sql).expect("a count")).concat(), [expected]);
    }
}
