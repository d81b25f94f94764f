//! The syntax of Windows paths and names, as pure functions that are tested on every system.

/// Windows removes these from the end of a name.
pub(super) const TRIMMED: [char; 2] = ['.', ' '];
const FORBIDDEN: &str = "\"*:<>?\\|";

pub(super) fn has_drive(path: &str) -> bool {
    matches!(path.as_bytes(), [letter, b':', ..] if letter.is_ascii_alphabetic())
}

pub(super) fn without_verbatim_prefix(path: &str) -> String {
    match (path.strip_prefix(r"\\?\UNC\"), path.strip_prefix(r"\\?\")) {
        (Some(share), _) => format!(r"\\{share}"),
        (_, Some(rest)) if has_drive(rest) => rest.to_string(),
        _ => path.to_string(),
    }
}

pub(super) fn with_slashes(path: &str) -> String {
    let mut path = without_verbatim_prefix(path).replace('\\', "/");
    // People double backslashes out of habit, and the result must not look like a URL.
    while has_drive(&path) && path.contains("//") {
        path = path.replace("//", "/");
    }
    path
}

/// The length of `C:/`, `C:`, `//server/share/` or `/` at the start of a path with slashes.
pub(super) fn root_len(path: &str) -> usize {
    if path.starts_with("//") {
        return path.match_indices('/').nth(3).map_or(path.len(), |(idx, _)| idx + 1);
    }
    let drive_len = if has_drive(path) { 2 } else { 0 };
    drive_len + usize::from(path[drive_len..].starts_with('/'))
}

/// Converts what follows `file://`. A host is the server of a share.
pub(super) fn from_url_path(path: &str) -> String {
    let path = with_slashes(path.strip_prefix('/').filter(|rest| has_drive(rest)).unwrap_or(path));
    if root_len(&path) > 0 || path.starts_with('.') { path } else { format!("//{path}") }
}

/// For a path with slashes. `/??/` starts a name in the namespace of the kernel.
pub(super) fn is_share_or_device(path: &str) -> bool {
    path.starts_with("//")
        || path.starts_with("/??/")
        || path[root_len(path)..].split('/').any(is_device_name)
}

/// Such a name means a device in every directory, and with every extension.
fn is_device_name(name: &str) -> bool {
    let stem = name.split(['.', ':']).next().unwrap_or(name).trim_end_matches(' ');
    let stem = stem.to_ascii_lowercase();
    match stem.strip_prefix("com").or_else(|| stem.strip_prefix("lpt")) {
        Some(port) => matches!(port.parse::<char>(), Ok('0'..='9' | '¹' | '²' | '³')),
        None => matches!(stem.as_str(), "aux" | "con" | "conin$" | "conout$" | "nul" | "prn"),
    }
}

pub(super) fn escape_name(name: &str) -> String {
    let mut escaped = String::with_capacity(name.len());
    for (idx, character) in name.char_indices() {
        if FORBIDDEN.contains(character)
            || idx == 0 && is_device_name(name)
            || idx + 1 == name.len() && TRIMMED.contains(&character)
        {
            escaped += &format!("%{:02X}", u32::from(character));
        } else {
            escaped.push(character);
        }
    }
    escaped
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn typed_paths_get_slashes_and_a_root() {
        for (typed, root, rest) in [
            (r"C:\data\*.csv", "C:/", "data/*.csv"),
            (r"c:\\data\\k=1\\", "c:/", "data/k=1/"),
            ("C://data", "C:/", "data"),
            ("C:a.csv", "C:", "a.csv"),
            (r"\\?\C:\data", "C:/", "data"),
            (r"\\host\share\**\[ab].csv", "//host/share/", "**/[ab].csv"),
            (r"\\?\UNC\host\share", "//host/share", ""),
            (r"\data", "/", "data"),
            (r"..\ä.zip\a.csv", "", "../ä.zip/a.csv"),
            ("", "", ""),
        ] {
            let path = with_slashes(typed);
            assert_eq!(path.split_at(root_len(&path)), (root, rest));
        }
        assert!(!has_drive("s3://bucket"));
    }

    #[test]
    fn file_urls_name_drives_and_shares() {
        let paths = ["/C:/a", r"C:\a", "host/share/a", "/a", "./a"].map(from_url_path);
        assert_eq!(paths, ["C:/a", "C:/a", "//host/share/a", "/a", "./a"]);
    }

    #[test]
    fn shares_and_devices_are_recognized() {
        let special = ["//host/share", "/??/UNC/host", "C:nul", "data/Con .csv", "COM1:"];
        assert!(special.into_iter().all(is_share_or_device));
        assert!(!["C:/data", "/data", "com10/console.csv"].into_iter().any(is_share_or_device));
    }

    #[test]
    fn forbidden_names_are_escaped() {
        for (name, escaped) in [
            ("k=<a|b>", "k=%3Ca%7Cb%3E"),
            ("k=Inc.", "k=Inc%2E"),
            ("k=..", "k=.%2E"),
            ("k=a b ", "k=a b%20"),
            ("nul", "%6Eul"),
            ("LPT1.x=1", "%4CPT1.x=1"),
            ("con=nul", "con=nul"),
            ("k=%3Aä", "k=%3Aä"),
        ] {
            assert_eq!(escape_name(name), escaped);
        }
    }
}
