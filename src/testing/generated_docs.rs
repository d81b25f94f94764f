//! Keeps the generated sections of the manual in sync with the code.
//!
//! A section lies between `<!-- begin generated NAME -->` and `<!-- end generated NAME -->`.
//! `SWATH_UPDATE_DOCS=1 cargo test` rewrites the sections that differ.

/// Fails unless the section `name` of a page is as expected. `path` starts at the repository.
pub fn check_section(path: &str, name: &str, expected: &str) {
    // Several tests may rewrite sections of one page.
    static WRITING: parking_lot::Mutex<()> = parking_lot::Mutex::new(());
    let _writing = WRITING.lock();
    let file = crate::repository_path(path);
    let page = std::fs::read_to_string(&file).expect("the page exists");
    let [begin, end] = ["begin", "end"].map(|mark| format!("<!-- {mark} generated {name} -->"));
    let (before, rest) = page.split_once(&begin).expect("the page has the opening marker");
    let (_, after) = rest.split_once(&end).expect("the page has the closing marker");
    let current = format!("{before}{begin}\n\n{}\n\n{end}{after}", expected.trim());
    if std::env::var_os("SWATH_UPDATE_DOCS").is_some() {
        std::fs::write(file, current).expect("the page is writable");
    } else {
        assert!(page == current, "{path} is out of date: run SWATH_UPDATE_DOCS=1 cargo test");
    }
}

/// A Markdown table. Cells are Markdown; pipes and line breaks in them are escaped.
pub fn table<const N: usize>(
    header: [&str; N],
    rows: impl IntoIterator<Item = [String; N]>,
) -> String {
    let line = |cells: [String; N]| {
        let cells = cells.map(|cell| cell.replace('|', "\\|").replace('\n', " "));
        format!("| {} |\n", cells.join(" | "))
    };
    let header = line(header.map(str::to_string)) + &"|---".repeat(N) + "|\n";
    header + &rows.into_iter().map(line).collect::<String>()
}
