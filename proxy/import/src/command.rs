//! The `roompin-proxy import FILE…` command: reads the input, and writes the result and the report.

use std::{
    fs,
    io::{self, Read, Write},
    net::{IpAddr, ToSocketAddrs},
    path::{self, Path, PathBuf},
    process::ExitCode,
};

use clap::Args;
use common::manual;
use proxy_config::{
    Config,
    new_site::{Key, NewFiles, WriteError, Written},
};

use crate::{
    Imported,
    context::{ImportContext, Selection},
    draft, import,
    limits::{FileError, ImportError, MAX_CONFIG_BYTES, MAX_MAP_BYTES},
    next_steps,
    verdict::{LineVerdict, printable},
};

/// `EX_CANTCREAT` of sysexits.h: the output file cannot be written.
const EXIT_CANTCREAT: u8 = 73;

/// Note on how routes match requests differently from HAProxy. It applies to every route, so it is printed once instead
/// of for each line.
const MATCHING_NOTE: &str = "note: HAProxy matches the path and the Host header as the client sent them. Routes match the \
    normalised path (//admin and /%61dmin are /admin), forward no path with . or .. segments, and ignore the host's \
    case and port.";

/// Arguments of the command.
#[derive(Args, Debug)]
pub struct Import {
    /// HAProxy configuration, as given to `haproxy -f`: files, or directories of .cfg files. Render templates first.
    #[arg(value_name = "HAPROXY.CFG", required = true)]
    files: Vec<PathBuf>,
    /// Output file (default: stdout). Missing keys are created beside it. An existing file is never overwritten.
    #[arg(short, long, value_name = "FILE")]
    out: Option<PathBuf>,
    /// Enable the haproxy section, to join the running HAProxy. NAME is this replica's name in HAProxy's peers section.
    #[arg(long, value_name = "NAME")]
    join: Option<String>,
    /// Backend whose servers become the shards (default: the one that selects its servers by room).
    #[arg(long, value_name = "NAME")]
    backend: Option<String>,
    /// Write the configuration of a second instance for this backend, if HAProxy serves several Jitsis.
    #[arg(long, value_name = "BACKEND", conflicts_with = "backend")]
    instance: Option<String>,
    /// Jitsi's domain, which enables the meeting check and the silent rejoin (default: found in the input, if certain).
    #[arg(long, value_name = "HOST")]
    domain: Option<String>,
    /// Report only the lines that need a decision.
    #[arg(short, long)]
    quiet: bool,
}

/// Writes the converted configuration to `out` or a file, and the report to `err`.
///
/// # Errors
/// Returns a message if the input cannot be read or converted.
pub fn run(args: &Import, out: &mut impl Write, err: &mut impl Write) -> Result<ExitCode, String> {
    let mut report = Vec::new();
    let result = convert(args, out, &mut report);

    let _ = write!(err, "{}", manual::for_this_machine(&String::from_utf8_lossy(&report)));
    result.map_err(|message| manual::for_this_machine(&message))
}

fn convert(args: &Import, out: &mut impl Write, err: &mut impl Write) -> Result<ExitCode, String> {
    let files = expand_directories(&args.files)?;
    let with_path = |path: &Path, error: io::Error| format!("{}: {error}", path.display());
    let texts: Vec<String> = files
        .iter()
        .map(|path| read(path, MAX_CONFIG_BYTES).map_err(|error| with_path(path, error)))
        .collect::<Result<_, _>>()?;

    let directory = files.first().and_then(|path| path.parent()).unwrap_or(Path::new(""));
    // HAProxy resolves paths against its working directory, which is often the directory of the configuration.
    let resolve = |name: &str| if Path::new(name).exists() { PathBuf::from(name) } else { directory.join(name) };
    // Relative paths in the result are resolved against the output file's directory.
    let output_path = args.out.clone().unwrap_or_else(|| "roompin.yaml".into());
    let context = ImportContext {
        environment: &|name| std::env::var(name).ok(),
        read: &|name| read_referenced(&resolve(name)),
        output_path: &output_path,
        domain: args.domain.as_deref(),
        locate: &|name| path::absolute(resolve(name)).ok().filter(|path| path.is_file() || path.is_dir()),
        resolve: &addresses_of,
    };

    let texts: Vec<&str> = texts.iter().map(String::as_str).collect();
    let file_names: Vec<_> = files.iter().map(|path| path.display().to_string()).collect();
    let selection =
        args.instance.as_deref().map(Selection::Instance).or(args.backend.as_deref().map(Selection::Backend));
    let selection = selection.unwrap_or(Selection::Automatic);

    let imported = import(&texts, &file_names.join(", "), args.join.as_deref(), selection, &context);
    let Imported { yaml, refused, notes, shards, routes, lacks_certificate, keys, is_closed, domain } = imported
        .map_err(|error| match error {
            ImportError::IfDepth { file, line } => {
                format!("{}:{line}: {error}", file_names.get(file).map_or("", String::as_str))
            }
            ImportError::OtherProxy { file, .. } | ImportError::ConfigMap { file } => {
                format!("nothing was written: {}: {error}", file_names.get(file).map_or("", String::as_str))
            }
            _ => format!("nothing was written: {error}"),
        })?;

    for note in notes.iter().filter(|note| !args.quiet || note.verdict.needs_decision()) {
        let _ = writeln!(err, "{}:{note}", file_names.get(note.file).map_or("", String::as_str));
    }
    for value in &refused {
        let _ = writeln!(err, "NOT carried over: {}", printable(value));
    }

    let Some(yaml) = yaml else {
        return Err(match shards {
            _ if lacks_certificate => {
                "nothing was written: Roompin needs the web site's certificate; follow the steps above".into()
            }
            (0, 0) => "nothing was written: no server of an HTTP backend qualifies as a shard".into(),
            _ => "nothing was written: the result would be unusable for the last reason above".into(),
        });
    };

    let result = draft::complete(&yaml);
    let written = match &args.out {
        Some(path) => write_site(path, &result, &keys)
            .map(|written| next_steps::copy_keys(&written))
            .map_err(|error| error.to_string()),
        None => out
            .write_all(result.as_bytes())
            .map(|()| next_steps::create_keys(&keys))
            .map_err(|error| format!("stdout: {error}")),
    };
    let key_notes = match written {
        Ok(notes) => notes,
        Err(message) => {
            let _ = writeln!(err, "{message}");
            return Ok(ExitCode::from(EXIT_CANTCREAT));
        }
    };

    if let Ok(loaded) = Config::parse(&yaml, &output_path) {
        let _ = proxy_config::report_warnings(&output_path, &loaded.warnings, err);
        if args.join.is_some() && loaded.config.haproxy.is_none() {
            let _ = writeln!(
                err,
                "--join: NOT possible yet: HAProxy needs a peers section and a stick table of rooms \
                 (docs/migrate-haproxy.md); add them and import again"
            );
        }
    }
    if routes > 0 {
        let _ = writeln!(err, "{MATCHING_NOTE}");
    }

    let _ = write!(err, "{key_notes}");
    if !keys.contains(&Key::Room) {
        let _ = writeln!(err, "{}", next_steps::BUILT_IN_ROOM_KEY);
    }
    let _ = writeln!(err, "{}", next_steps::surviving_meetings(domain.as_deref()));
    if is_closed {
        let _ = writeln!(err, "warning: {}", next_steps::closed());
    }

    let carried = notes.iter().filter(|note| matches!(note.verdict, LineVerdict::Carried(_))).count();
    let decisions = notes.iter().filter(|note| note.verdict.needs_decision()).count() + refused.len();
    let _ = writeln!(
        err,
        "{}; {}; {} carried over; {} a decision",
        describe_shards(shards),
        pluralize(routes, "route"),
        pluralize(carried, "line"),
        pluralize(decisions, "line") + if decisions == 1 { " needs" } else { " need" }
    );
    Ok(ExitCode::SUCCESS)
}

fn write_site(path: &Path, yaml: &str, keys: &[Key]) -> Result<Written, WriteError> {
    let mut files = NewFiles::beside(path)?;
    files.add_keys(keys)?;
    files.finish(yaml)
}

/// Resolves a name with the system's resolver. Like HAProxy, it returns only one address family, so that the IPv4 and
/// IPv6 addresses of one machine do not become two shards. IPv4 is preferred.
fn addresses_of(name: &str) -> Vec<IpAddr> {
    let mut addresses: Vec<IpAddr> = (name, 0).to_socket_addrs().into_iter().flatten().map(|it| it.ip()).collect();
    if addresses.iter().any(IpAddr::is_ipv4) {
        addresses.retain(IpAddr::is_ipv4);
    }
    addresses.sort();
    addresses.dedup();
    addresses
}

fn describe_shards((servers, names): (usize, usize)) -> String {
    match (servers, names) {
        (servers, 0) => pluralize(servers, "shard"),
        (0, names) => pluralize(names, "SRV name"),
        (servers, names) => format!("{} and {}", pluralize(servers, "shard"), pluralize(names, "SRV name")),
    }
}

fn pluralize(count: usize, noun: &str) -> String {
    if count == 1 { format!("1 {noun}") } else { format!("{count} {noun}s") }
}

/// Replaces each directory by its `.cfg` files, in the order that HAProxy reads them.
fn expand_directories(paths: &[PathBuf]) -> Result<Vec<PathBuf>, String> {
    let mut files = Vec::new();
    for path in paths {
        if !path.is_dir() {
            files.push(path.clone());
            continue;
        }

        let with_path = |error: io::Error| format!("{}: {error}", path.display());
        let entries = fs::read_dir(path).map_err(with_path)?.collect::<Result<Vec<_>, _>>().map_err(with_path)?;
        let is_config_file = |path: &PathBuf| {
            let name = path.file_name().unwrap_or_default().to_string_lossy();
            name.ends_with(".cfg") && !name.starts_with('.') && path.is_file()
        };
        let mut config_files: Vec<_> = entries.into_iter().map(|entry| entry.path()).filter(is_config_file).collect();
        config_files.sort();

        if config_files.is_empty() {
            return Err(format!("{}: contains no .cfg file", path.display()));
        }
        files.append(&mut config_files);
    }
    Ok(files)
}

/// Reads a map or CA file. It must be a regular file, because opening a FIFO would block.
fn read_referenced(path: &Path) -> Result<String, FileError> {
    if !path.is_file() {
        return Err(FileError::Unreadable);
    }
    let text = read(path, MAX_MAP_BYTES).map_err(|error| error.downcast().unwrap_or(FileError::Unreadable))?;

    // The entries behind it were meant to apply, but never did, so only the operator can decide.
    if text.lines().any(|line| line.trim_end().contains('\r')) { Err(FileError::CarriageReturn) } else { Ok(text) }
}

/// Reads at most `limit` bytes of text.
fn read(path: &Path, limit: u64) -> io::Result<String> {
    let file = fs::File::open(path)?;
    let size = file.metadata()?.len();
    if size > limit {
        return Err(io::Error::other(FileError::TooLarge { size, limit }));
    }

    // A pipe reports no size, so the limit is also enforced while reading.
    let mut bytes = Vec::new();
    if file.take(limit + 1).read_to_end(&mut bytes)? as u64 > limit {
        return Err(io::Error::other(format!("exceeds the limit of {} MiB", limit >> 20)));
    }
    common::text::decode(&bytes).map_err(|error| io::Error::other(FileError::InvalidText(error)))
}
