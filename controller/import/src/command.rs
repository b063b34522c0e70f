//! The `roompin-controller import` command: reads the files, and writes the result and the report.

use std::{
    fs::{File, OpenOptions},
    io::{Read, Write},
    os::unix::fs::OpenOptionsExt,
    path::{Path, PathBuf},
    process::ExitCode,
};

use clap::Args;
use common::text;

use crate::{
    convert::{Validate, convert},
    draft::Imported,
    setting::MAX_BYTES,
    source::Source,
    summary,
};

/// `EX_CANTCREAT` of sysexits.h: the output cannot be written.
const EXIT_CANTCREAT: u8 = 73;
/// `EX_CONFIG` of sysexits.h: the input or the result is invalid.
const EXIT_CONFIG: u8 = 78;

const AFTER_HELP: &str = "\
Examples:
  helm get values RELEASE --all --output yaml >values.yaml
  roompin-controller import values.yaml --out meet.yaml
  roompin-controller import .env --out meet.yaml

The values can also be part of a parent chart's values, or of a file for
Argo CD, Flux, helmfile or a similar tool.

The report goes to stderr. It ends with the decisions to make, who can join,
the ports to open, and the inputs that were not read. Review these before you
apply the result.

Exit codes:
  0   the result was written
  64  invalid command line
  73  the result cannot be written
  78  a file is unreadable or invalid, or the Jitsi would be invalid";

/// Arguments of the command.
#[derive(Args, Debug)]
#[command(after_help = AFTER_HELP)]
pub struct Import {
    /// Values files or .env files of at most 1 MiB each. Later files override earlier ones.
    #[arg(value_name = "FILE", required = true)]
    files: Vec<PathBuf>,
    /// Project that the files configure (default: detected from the files). Its defaults are imported too.
    #[arg(long, value_name = "SOURCE")]
    from: Option<Source>,
    /// Name of the Jitsi.
    #[arg(long, default_value = "meet")]
    name: String,
    /// Output file (default: stdout), readable only by its owner. An existing file is never overwritten.
    #[arg(short, long, value_name = "FILE")]
    out: Option<PathBuf>,
    /// Report only the decisions, the warnings and the summary.
    #[arg(short, long)]
    quiet: bool,
}

impl Import {
    /// Runs the import and writes the report to `err`. If `validate` accepts the resulting Jitsi, the YAML is written
    /// to the file that `--out` names, or else to `out`.
    pub fn run(&self, validate: Validate, out: &mut impl Write, err: &mut impl Write) -> ExitCode {
        let converted = self.convert(validate, err).map_err(|message| (EXIT_CONFIG, message));
        match converted.and_then(|yaml| self.write(&yaml, out).map_err(|message| (EXIT_CANTCREAT, message))) {
            Ok(()) => ExitCode::SUCCESS,
            Err((code, message)) => {
                let _ = writeln!(err, "{message}");
                ExitCode::from(code)
            }
        }
    }

    fn convert(&self, validate: Validate, err: &mut impl Write) -> Result<String, String> {
        let files: Vec<_> = self.files.iter().map(|path| read(path)).collect::<Result<_, _>>()?;
        let converted = convert(self.from, &files, &self.name, validate)?;
        let Imported { jitsi, others, withheld_shards, .. } = &converted.imported;

        let has_passwords =
            others.iter().any(|object| object["stringData"].as_object().is_some_and(|data| !data.is_empty()));
        let mut report = summary::lines(&converted, self.quiet);
        if self.out.is_none() && has_passwords {
            report
                .insert(0, "warning: the result contains passwords; --out writes a file that only you can read".into());
        }
        let _ = writeln!(err, "{}", common::manual::for_this_machine(&report.join("\n")));

        let header =
            withheld_shards.map(|shards| format!("# {}\n", summary::withheld_advice(shards))).unwrap_or_default();
        let documents: Result<Vec<_>, _> = others.iter().chain([jitsi]).map(serde_saphyr::to_string).collect();
        Ok(header + &documents.map_err(|error| error.to_string())?.join("---\n"))
    }

    fn write(&self, yaml: &str, out: &mut impl Write) -> Result<(), String> {
        let Some(path) = &self.out else {
            return out.write_all(yaml.as_bytes()).map_err(|error| format!("stdout: {error}"));
        };

        let file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(path);
        file.and_then(|mut file| file.write_all(yaml.as_bytes()))
            .map_err(|error| format!("{}: {error}; choose another file with --out", path.display()))
    }
}

/// Returns the name and text of a file.
fn read(path: &Path) -> Result<(String, String), String> {
    let name = path.display().to_string();
    let mut bytes = Vec::new();

    let length = File::open(path).and_then(|file| file.take(MAX_BYTES as u64 + 1).read_to_end(&mut bytes));
    if length.map_err(|error| format!("{name}: {error}"))? > MAX_BYTES {
        return Err(format!("{name}: larger than 1 MiB"));
    }

    let text = text::decode(&bytes).map_err(|error| format!("{name}: {error}"))?;
    Ok((name, text))
}
