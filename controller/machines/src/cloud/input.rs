//! Reading of the operator's files, and cleaning of text that comes from scripts and servers.

use std::{
    fs::File,
    io::{self, Read},
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
};

/// Maximum size of a configuration, key or token file, in bytes.
const MAX_FILE_SIZE: u64 = 4 << 20;
/// Maximum number of characters that an error message quotes from a script or a server.
const MAX_EXCERPT_LENGTH: usize = 300;
/// Maximum length of a group's name, type or region, in bytes. Machine names and tags add a prefix or suffix to such a
/// value, and must fit into 255 characters.
const MAX_FIELD_LENGTH: usize = 200;

/// Why the providers cannot be set up. The message is for the operator.
#[derive(Debug, thiserror::Error)]
pub enum SetupError {
    /// A file cannot be read or run. `what` names it, or the flag that does.
    #[error("{what}: {source}")]
    File { what: String, source: io::Error },
    /// A flag, or the content of a file, is invalid.
    #[error("{0}")]
    Invalid(String),
}

impl From<String> for SetupError {
    fn from(message: String) -> Self {
        Self::Invalid(message)
    }
}

impl From<&str> for SetupError {
    fn from(message: &str) -> Self {
        Self::Invalid(message.to_owned())
    }
}

/// Converts a setting to a path, and replaces a leading `~/` with the home directory.
pub(super) fn path(text: &str) -> PathBuf {
    match (text.strip_prefix("~/"), std::env::home_dir()) {
        (Some(rest), Some(home)) => home.join(rest),
        _ => text.into(),
    }
}

/// Reads a text file.
pub(super) fn read(path: &Path) -> io::Result<String> {
    Ok(common::text::decode(&read_bytes(path)?)?)
}

/// Reads a file of limited size.
pub(super) fn read_bytes(path: &Path) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    File::open(path)?.take(MAX_FILE_SIZE + 1).read_to_end(&mut bytes)?;
    if bytes.len() as u64 > MAX_FILE_SIZE {
        return Err(io::Error::other(format!("the file is larger than {} MiB", MAX_FILE_SIZE >> 20)));
    }
    Ok(bytes)
}

/// Reads a configuration file and parses it. Each error starts with the file's path.
pub(super) fn load<T>(path: &Path, parse: impl FnOnce(&str) -> Result<T, String>) -> Result<T, SetupError> {
    let text = read(path).map_err(|source| SetupError::File { what: path.display().to_string(), source })?;
    Ok(parse(&text).map_err(|error| format!("{}: {error}", path.display()))?)
}

/// Returns the path of an executable file. A name without a slash is searched for in `PATH`.
pub(super) fn program(flag: &str, text: &str) -> Result<PathBuf, SetupError> {
    let check = |path: &Path| {
        let metadata = path.metadata()?;
        let executable = metadata.is_file() && metadata.permissions().mode() & 0o111 != 0;
        if executable { Ok(()) } else { Err(io::Error::other("not an executable file")) }
    };

    if !text.contains('/') {
        return std::env::split_paths(&std::env::var_os("PATH").unwrap_or_default())
            .map(|directory| directory.join(text))
            .find(|path| check(path).is_ok())
            .ok_or_else(|| {
                format!("{flag}: {text} is not in PATH; for a file in the working directory, use ./{text}").into()
            });
    }

    let path = path(text);
    check(&path).map_err(|source| SetupError::File { what: format!("{flag}: cannot run {text}"), source })?;
    Ok(path)
}

/// Checks the limits that all providers place on a name or another field of a group.
pub(super) fn check_text(field: &str, text: &str) -> Result<(), String> {
    if text.chars().any(char::is_control) {
        Err(format!("{field}: control characters are not allowed"))
    } else if text.len() > MAX_FIELD_LENGTH {
        Err(format!("{field}: at most {MAX_FIELD_LENGTH} bytes are allowed"))
    } else {
        Ok(())
    }
}

/// Prepares text for an error message: removes the secrets and control characters, and limits the length.
pub(super) fn excerpt(text: &str, secrets: &[String]) -> String {
    let secrets = secrets.iter().filter(|secret| !secret.is_empty());
    let text = secrets.fold(text.to_owned(), |text, secret| text.replace(secret, "[redacted]"));

    let mut characters = text.trim().chars().map(|c| if c.is_control() { ' ' } else { c });
    let mut excerpt: String = characters.by_ref().take(MAX_EXCERPT_LENGTH).collect();
    if characters.next().is_some() {
        excerpt.push('…');
    }
    excerpt
}
