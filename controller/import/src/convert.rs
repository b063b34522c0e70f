//! Converts files into a Jitsi that the controller accepts.

use serde_json::Value;

use crate::{
    draft::Imported,
    report::{Origin, Report, SettingVerdict},
    source::{self, Source},
    translate::{Rejected, translate},
};

/// Maximum number of attempts to build a valid Jitsi. Each retry omits at least one more setting that the controller
/// has rejected.
const MAX_ATTEMPTS: usize = 32;

/// The controller's findings about a valid Jitsi.
pub struct Accepted {
    /// Warnings, each in the form `FIELD: MESSAGE`.
    pub warnings: Vec<String>,
    /// The login that the Jitsi requires.
    pub access: Access,
    /// Whether `access` is certain. It is not if the login depends on something that the controller cannot evaluate,
    /// such as a variable with an unknown value or a mounted configuration file.
    pub is_access_certain: bool,
    /// The ports that must be open, as a sentence.
    pub ports: String,
}

/// The login that participants need. The string in a variant describes the credential, such as "a valid token".
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Access {
    /// No login is needed to start a meeting.
    Anybody,
    /// A meeting is started with this login, and guests can then join it.
    Guests(&'static str),
    /// Every participant needs this login.
    Login(&'static str),
}

/// Validates a Jitsi. Each error has the form `FIELD: MESSAGE`.
pub(crate) type Validate = fn(&Value) -> Result<Accepted, Vec<String>>;

pub(crate) struct Converted {
    pub(crate) source: Source,
    pub(crate) imported: Imported,
    pub(crate) accepted: Accepted,
}

/// Converts the files, each given as its name and text, into a Jitsi called `name`. A setting that the controller
/// rejects is left out, and the report asks the operator to decide about it.
pub(crate) fn convert(
    source: Option<Source>,
    files: &[(String, String)],
    name: &str,
    validate: Validate,
) -> Result<Converted, String> {
    let input = source::load(source, files)?;
    let mut rejected = Rejected::new();
    let mut attempts = 0;

    loop {
        let imported = translate(&input, name, &rejected);
        let errors = match validate(&imported.intended_jitsi()) {
            Ok(accepted) => return Ok(Converted { source: input.source, imported, accepted }),
            Err(errors) => errors,
        };

        let already_rejected = rejected.len();
        for error in &errors {
            let reason = format!("not imported, because the controller rejects it ({error})");
            rejected.extend(causes(error, &imported.report).into_iter().map(|origin| (origin.clone(), reason.clone())));
        }

        attempts += 1;
        if rejected.len() == already_rejected || attempts == MAX_ATTEMPTS {
            let errors: Vec<_> = errors.iter().map(|error| locate(error, &imported.report)).collect();
            return Err(format!(
                "nothing was written, because the controller would reject the Jitsi:\n{}",
                errors.join("\n")
            ));
        }
    }
}

/// Returns the input settings that produced the field which `problem` is about. `problem` is a validation error or
/// warning of the form `FIELD: MESSAGE`.
fn causes<'a>(problem: &str, report: &'a Report) -> Vec<&'a Origin> {
    let (subject, advice) = problem.split_once(": ").unwrap_or((problem, ""));
    let contains = |outer: &str, inner: &str| {
        inner.strip_prefix(outer).is_some_and(|rest| rest.is_empty() || rest.starts_with(['.', '[']))
    };

    let is_cause = |origin: &Origin, field: &str| {
        // An error in the login settings has all of `spec.variables` as its subject. A setting that counts as the cause
        // of an error is left out of the result, which could weaken the login, so none counts here.
        if subject == "spec.variables" {
            false
        } else if field.ends_with(".env") {
            contains(field, subject) && origin.name.rsplit('.').next().is_some_and(|name| advice.contains(name))
        } else {
            contains(field, subject) || contains(subject, field) && subject.matches('.').count() > 1
        }
    };

    let carried = report
        .iter()
        .filter(|(origin, verdict)| matches!(verdict, SettingVerdict::Carried(field) if is_cause(origin, field)));
    carried.map(|(origin, _)| origin).collect()
}

/// Prefixes a validation error or warning with the input settings that caused it, if there are one or two of them.
pub(crate) fn locate(problem: &str, report: &Report) -> String {
    match causes(problem, report)[..] {
        [origin] => format!("{origin}: {problem}"),
        [first, second] => format!("{first} and {second}: {problem}"),
        _ => problem.to_owned(),
    }
}
