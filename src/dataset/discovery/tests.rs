use std::fs;

use super::*;
use crate::listing::strip_extensions;

/// The tables of a directory `d`. Each line of `files` has a header and then the paths that have it.
fn describe(files: &str) -> String {
    let root = tempfile::tempdir().expect("a directory");
    for (header, paths) in files.lines().filter_map(|line| line.trim().split_once(": ")) {
        let row = Vec::from_iter(header.split(',').map(|_| "1")).join(",");
        for path in paths.split(' ').map(|path| root.path().join(path)) {
            fs::create_dir_all(path.parent().expect("a parent")).expect("created");
            fs::write(path, format!("{header}\n{row}\n")).expect("written");
        }
    }
    let list_entries = || {
        let paths = fs::read_dir(root.path()).expect("entries").flatten().map(|entry| entry.path());
        let named = paths.filter_map(|path| {
            let name = path.file_name()?.to_str()?.to_lowercase();
            let stem = strip_extensions(&name);
            (path.is_dir() || stem != name).then(|| (stem.to_string(), path.clone()))
        });
        named.collect()
    };
    let search = Search {
        root: root.path(),
        root_name: "d",
        storage: &StorageContext::default(),
        layouts: &Arc::default(),
        thread_count: 1,
    };
    let (_, found) = find_tables(&search, list_entries);
    let lines = found.tables.iter().map(|table| {
        let odd = table.odd_files.iter().map(|path| format!(" without {path}"));
        format!("{} = {}{}", table.name, found.format_source(table, "d"), String::from_iter(odd))
    });
    Vec::from_iter(lines).join("\n")
}

fn check(files: &str, expected: &str) {
    let expected = Vec::from_iter(expected.lines().map(str::trim)).join("\n");
    assert_eq!(describe(files), expected, "{files}");
}

#[test]
fn the_part_of_a_name_that_varies_is_a_key() {
    for (paths, name, template) in [
        ("sales_2023.csv sales_2024.csv", "sales", "sales_{year}.csv"),
        ("2024-01-30.csv 2024-01-31.csv", "d", "{day}.csv"),
        ("d_01-30-2024.csv d_01-31-2024.csv", "d", "d_{day}.csv"),
        ("log20240130.csv log20240131.csv", "log", "log{day}.csv"),
        ("Sales-2024-01.tsv Sales-2024-02.tsv", "sales", "Sales-{month}.tsv"),
        ("m_2024-01-31T10-00.csv m_2024-01-31T11-00.csv", "m", "m_{time}.csv"),
        ("week1.csv week2.csv week10.csv", "week", "week{number}.csv"),
        ("sales_q1.csv sales_q2.csv", "sales", "sales_q{number}.csv"),
        ("sales_jan.csv sales_february.csv", "sales", "sales_{period}.csv"),
        ("yob1880.txt yob1881.txt", "yob", "yob{year}.txt"),
        ("Sales_2023.csv sales_2024.CSV", "sales", "*_{year}.*"),
        ("e-3f9a1c02.csv e-77b0e4d1.csv", "e", "e-{part}.csv"),
        ("2023/12/31.csv 2024/01/01.csv", "d", "**/{year}/{month}/{day}.csv"),
        ("2023/t_2023.csv 2024/t_2024.csv", "t", "**/{year}/t_*.csv"),
        ("sales_north.csv sales_south.csv sales_far_east.csv", "sales", "sales_{part}.csv"),
        ("rank_70s.csv rank_80s.csv rank_current.csv", "rank", "rank_{part}.csv"),
        ("oslo.csv rome.csv new_york.csv", "d", "{part}.csv"),
        ("oslo/t.csv rome/t.csv bern/t.csv", "t", "**/{part}/t.csv"),
        ("t_oslo_2023.csv t_rome_2024.csv", "t", "t_{part}_{year}.csv"),
        ("t_oslo_2023.csv t_rome_2024.csv t_new_york_2024.csv", "t", "t_*_{year}.csv"),
    ] {
        let expected = format!("{name} = read_csv('d', path_keys => '{template}')");
        check(&format!("city,amount: {paths}"), &expected);
    }
}

#[test]
fn letters_are_no_key() {
    check("id,n: a.csv\n id,n,more: b.csv", "d = read_csv('d')");
}

#[test]
fn a_key_hides_no_column() {
    let expected = "t = read_csv('d', path_keys => 't_{file_year}.csv')";
    check("Year,amount: t_2023.csv t_2024.csv", expected);
}

#[test]
fn files_that_may_be_different_tables_stay_apart() {
    for files in [
        "id,name: dim_color.csv dim_size.csv dim_brand.csv",
        "week,state,n: cases_age.csv deaths_age.csv",
        "name,city,phone: customers.csv suppliers.csv",
        "name,city,phone: customers.csv suppliers.csv staff.csv\n sku,price: products.csv",
        "day,amount: sales_north.csv sales_total.csv",
        "day,amount: sales_2024.csv sales_2024_old.csv sales.csv",
        "day,cases: cases_country.csv\n day,state,cases: cases_state.csv",
        "a,b: table_1.csv\n c,d: table_2.csv\n e,f: table_3.csv",
        "day,amount: a-b.csv a_b.csv",
    ] {
        let found = describe(files);
        assert_eq!(found.lines().count(), files.matches(".csv").count(), "{found}");
    }
}

#[test]
fn a_glob_matches_only_the_files_of_its_table() {
    check(
        "winner,loser: m_2023.csv m_2024.csv m_junior_2023.csv m_junior_2024.csv m_amateur.csv
         id,born: players.csv",
        "m = read_csv('d/m_[0-9]*.csv', path_keys => 'm_{year}.csv')
         m_junior = read_csv('d/m_junior_*.csv', path_keys => 'm_junior_{year}.csv')
         m_amateur = 'd/m_amateur.csv'
         players = 'd/players.csv'",
    );
    check(
        "day,amount: t_2023.csv t_2024.csv t_2024_old.csv t.csv",
        "t_by_year = read_csv('d/t_????.csv', path_keys => 't_{year}.csv')
         t = 'd/t.csv'
         t_2024_old = 'd/t_2024_old.csv'",
    );
}

#[test]
fn columns_may_change_but_a_file_of_others_is_named() {
    check(
        "Country/Region,Last Update: 01.csv
         Country_Region,Last_Update,lat,long: 02.csv 04.csv
         error,message: 03.csv",
        "d = read_csv(['d/01.csv', 'd/02.csv', 'd/04.csv'], path_keys => '{number}.csv') without 03.csv
         03 = 'd/03.csv'",
    );
}

#[test]
fn a_series_takes_the_name_of_its_directory_only_from_unrelated_files() {
    check(
        "day,amount: 2023.csv 2024.csv\n id,city: stores.csv",
        "d = read_csv('d/[0-9]*.csv', path_keys => '{year}.csv')
         stores = 'd/stores.csv'",
    );
    check(
        "day,amount: 2023.csv 2024.csv late.csv",
        "d_by_year = read_csv('d/[0-9]*.csv', path_keys => '{year}.csv')
         late = 'd/late.csv'",
    );
}

#[test]
fn a_subdirectory_is_one_table_or_has_several() {
    check(
        "day,amount: orders/o_2023.csv orders/o_2024.csv events/day=1/a.csv parts/part-0.csv
         day,amount: halves/first.csv halves/second.csv
         day,cases: live/country.csv
         day,state,cases: live/states.csv",
        "orders = read_csv('d/orders', path_keys => 'o_{year}.csv')
         events = 'd/events'
         halves = 'd/halves'
         live_country = 'd/live/country.csv'
         live_states = 'd/live/states.csv'
         parts = 'd/parts'",
    );
}
