//! Loads a [`Config`] from a file and collects all errors in it.

use std::{
    cell::{OnceCell, RefCell},
    fs::File,
    io::{self, Read},
    path::Path,
};

use crate::{
    Admin, Config, defaults,
    lookalikes::{self, Lookalikes},
    node, read,
    report::{At, ConfigErrors, FILE_NOT_OPENED, Finding, Report},
    section::{Context, Field, Section},
};

/// Maximum size of the configuration file. A file with 4,000 shards is a tenth of this size.
pub const MAX_FILE_BYTES: usize = 1024 * 1024;

/// A valid configuration and its warnings.
#[derive(Clone, Debug, PartialEq)]
pub struct Loaded {
    /// The configuration.
    pub config: Config,
    /// Warnings about settings that are valid but probably unintended, in file order.
    pub warnings: Vec<Finding>,
    /// Omitted settings that would have another default under systemd.
    pub systemd_defaults: Vec<&'static str>,
}

impl Config {
    /// Reads and validates a file, including the token and key files that it refers to. Relative paths are resolved
    /// against the file's directory.
    ///
    /// Blocks on file I/O, so call it before serving or on a blocking thread.
    ///
    /// # Errors
    /// Returns all errors in the file, or the reason why it cannot be read.
    pub fn load(path: &Path) -> Result<Loaded, ConfigErrors> {
        Self::parse(&read_text(path)?, path)
    }

    /// Parses and validates the text of a file. `path` appears in messages, and relative paths are resolved against its
    /// directory.
    ///
    /// # Errors
    /// Returns all errors in the text.
    pub fn parse(source: &str, path: &Path) -> Result<Loaded, ConfigErrors> {
        let named_files = RefCell::default();
        let result = explaining_lookalikes(source, path, |source| {
            let report = Report::default();
            let config = read_source(source, path, &report);
            named_files.swap(&report.named_files);
            let systemd_defaults = report.systemd_defaults.take();
            match (config, report.finish()) {
                (Some(config), (errors, warnings)) if errors.is_empty() => {
                    Ok(Loaded { config, warnings, systemd_defaults })
                }
                (_, (errors, _)) => Err(errors),
            }
        });

        let (loaded, warnings) = result.map_err(|errors| ConfigErrors { named_files: named_files.take(), ..errors })?;
        Ok(loaded.with_warnings(warnings))
    }
}

impl Loaded {
    fn with_warnings(mut self, warnings: impl IntoIterator<Item = Finding>) -> Self {
        self.warnings.extend(warnings);
        self.warnings.sort_by_key(|warning| warning.at);
        self
    }
}

impl Admin {
    /// Reads only the address and the token file's path, for a client of the admin port. Errors in other fields are
    /// ignored, because the proxy may still be running with an earlier version of the file.
    pub fn load(path: &Path) -> Result<Self, ConfigErrors> {
        let read = |source: &str| {
            let report = Report::default();
            let admin = with_root(source, path, &report, |root| {
                let mut s = root.section("admin");
                Self {
                    address: s.guard("address", Field::bind_address).unwrap_or(defaults::ADMIN_ADDRESS),
                    token_file: s.optional("token_file", Field::file),
                    ..Self::default()
                }
            });

            let (mut errors, _) = report.finish();
            errors.retain(|error| ["", "admin", "admin.address", "admin.token_file"].contains(&error.field.as_str()));
            if errors.is_empty() { admin.ok_or(errors) } else { Err(errors) }
        };

        explaining_lookalikes(&read_text(path)?, path, read).map(|(admin, _)| admin)
    }
}

/// Returns the errors and the warnings of a configuration that is meant for another machine, without opening the files
/// that the configuration names.
pub fn check_without_files(source: &str) -> (Vec<Finding>, Vec<Finding>) {
    let mut report = Report::default();
    report.without_files = true;
    read_source(source, Path::new(""), &report);

    let (errors, mut warnings) = report.finish();
    let (files, mut errors): (Vec<_>, Vec<_>) =
        errors.into_iter().partition(|error| error.message.contains(FILE_NOT_OPENED));

    // Drop the findings about a section that names a file, because it may only seem incomplete while the file is
    // unread.
    let contains_file = |finding: &Finding| {
        files.iter().filter_map(|file| file.field.strip_prefix(&finding.field)).any(|rest| rest.starts_with(['.', '[']))
    };
    errors.retain(|error| !contains_file(error));
    warnings.retain(|warning| !contains_file(warning));
    (errors, warnings)
}

/// Runs `read`, and returns its result with a warning for each invisible character.
///
/// A look-alike or invisible character causes misleading errors, often on another line. If `read` fails, it is
/// therefore run again with such characters corrected. If that changes the errors, the characters themselves are
/// reported, together with the errors of the corrected text.
fn explaining_lookalikes<T>(
    source: &str,
    path: &Path,
    read: impl Fn(&str) -> Result<T, Vec<Finding>>,
) -> Result<(T, Vec<Finding>), ConfigErrors> {
    let errors = |findings| ConfigErrors { file: path.to_owned(), findings, named_files: Vec::new() };
    if source.len() > MAX_FILE_BYTES {
        return Err(errors(vec![Finding { at: Some(At::START), ..file_level_finding("larger than 1MiB".into()) }]));
    }

    let Lookalikes { invisible, visible, corrected } = lookalikes::scan(source);
    let original = match read(source) {
        Ok(value) => return Ok((value, invisible)),
        Err(original) if invisible.is_empty() && visible.is_empty() => return Err(errors(original)),
        Err(original) => original,
    };

    let remaining = read(&corrected).err().unwrap_or_default();
    if remaining == original {
        return Err(errors(original));
    }

    let mut findings = [invisible, visible, remaining].concat();
    findings.sort_by_key(|finding| finding.at);
    Err(errors(findings))
}

/// Reads as much of the configuration as possible. Returns `None` only after adding an error to `report`.
pub(crate) fn read_source(source: &str, path: &Path, report: &Report) -> Option<Config> {
    with_root(source, path, report, read::config)
}

/// Parses the YAML and passes its top-level section to `read`.
fn with_root<T>(source: &str, path: &Path, report: &Report, read: impl FnOnce(&mut Section<'_>) -> T) -> Option<T> {
    let root = node::parse(source).map_err(|(at, message)| report.error(at, "", message)).ok()?;
    let base = path.parent().unwrap_or(Path::new(""));
    let listen = OnceCell::new();
    let mut section = Section::root(&root, Context { report, base, file: path, listen: &listen })?;
    Some(read(&mut section))
}

fn read_text(path: &Path) -> Result<String, ConfigErrors> {
    read_bounded(path).map_err(|error| ConfigErrors {
        named_files: Vec::new(),
        file: path.to_owned(),
        findings: vec![file_level_finding(error.to_string())],
    })
}

fn read_bounded(path: &Path) -> io::Result<String> {
    let file = File::open(path)?;
    if file.metadata()?.is_dir() {
        return Err(io::Error::other("is a directory, not a file"));
    }

    let mut bytes = Vec::new();
    file.take(MAX_FILE_BYTES as u64 + 1).read_to_end(&mut bytes)?;
    if bytes.len() > MAX_FILE_BYTES {
        return Err(io::Error::other("larger than 1MiB"));
    }
    Ok(common::text::decode(&bytes)?)
}

fn file_level_finding(message: String) -> Finding {
    Finding { at: None, field: String::new(), message }
}
