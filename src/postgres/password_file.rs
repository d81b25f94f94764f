//! libpq's password file, whose lines are `host:port:database:user:password`.

use std::path::Path;

use swath_common::platform::access::is_private;

use super::parameters::{Host, SOCKET_DIRECTORIES, Server};

/// The password for one host.
pub(crate) fn find_password(server: &Server, host: &Host) -> Option<String> {
    if find_ignored_file(server).is_some() {
        return None;
    }
    let bytes = std::fs::read(server.get("passfile")?).ok()?;
    let is_default_socket = SOCKET_DIRECTORIES.contains(&host.name.as_str());
    let name = if is_default_socket { "localhost" } else { &host.name };
    let port = host.port.to_string();
    let wanted = [name, &port, server.database(), server.get("user").unwrap_or_default()];
    let text = String::from_utf8_lossy(&bytes);
    text.lines().filter(|line| !line.starts_with('#')).find_map(|line| {
        let fields = split_fields(line);
        let matches = fields.iter().zip(wanted).all(|(it, wanted)| it == "*" || it == wanted);
        if matches { fields.into_iter().nth(wanted.len()) } else { None }
    })
}

/// The path of the file, if it does not count because other users have access to it.
pub(crate) fn find_ignored_file(server: &Server) -> Option<&str> {
    server.get("passfile").filter(|path| matches!(is_private(Path::new(path)), Ok(false)))
}

fn split_fields(line: &str) -> Vec<String> {
    let mut fields = Vec::new();
    let mut field = String::new();
    let mut characters = line.chars();
    while let Some(character) = characters.next() {
        match character {
            '\\' => field.extend(characters.next()),
            ':' => fields.push(std::mem::take(&mut field)),
            _ => field.push(character),
        }
    }
    fields.push(field);
    fields
}
