//! Reader for the `tls` section.

use std::path::{Path, PathBuf};

use jiff::Timestamp;
use rustls::pki_types::PrivateKeyDer;

use super::acme;
use crate::{
    CertificateFiles, Tls, TlsVersion, certificate,
    certificate::{Certificate, CertificateError},
    secret,
    section::{Field, Section, Switch},
};

const MAX_CERTIFICATES: usize = 256;
pub(crate) const VERSIONS: [(&str, TlsVersion); 2] = [("1.2", TlsVersion::Tls12), ("1.3", TlsVersion::Tls13)];

pub(super) fn read(mut s: Section<'_>, has_cluster: bool) -> Tls {
    let tls = Tls::read_fields(&mut s);
    if tls.listen.is_empty() && s.all_valid(&["listen"]) {
        s.error("listen", "must list the top-level listen addresses that use TLS");
    }

    let sections = s.sections("certificates", MAX_CERTIFICATES);
    let acme = if let Switch::On(section) = s.switch("acme") { Some(acme::read(section, has_cluster)) } else { None };
    if sections.is_empty() && acme.is_none() && s.all_valid(&["certificates"]) {
        s.error(
            "certificates",
            "must list at least one certificate, such as {chain: tls.crt, key: tls.key}, unless acme is set",
        );
    }

    let is_only_source = sections.len() == 1 && acme.is_none();
    let certificates = sections.into_iter().filter_map(|section| files(section, is_only_source)).collect();
    Tls { certificates, acme, ..tls }
}

/// Reads a TLS version, which HAProxy and nginx write as `TLSv1.2`.
pub(crate) fn version(field: &Field<'_>) -> Result<TlsVersion, String> {
    let number = field.text()?.trim_start_matches(|c: char| "TLSVtlsv ".contains(c));
    VERSIONS.iter().find(|(name, _)| *name == number).map_or_else(|| field.choice(&VERSIONS), |found| Ok(found.1))
}

/// Reads one certificate entry and loads its files, so that their errors are reported with all other errors.
fn files(mut s: Section<'_>, is_only_source: bool) -> Option<CertificateFiles> {
    if s.field("directory").is_some() {
        return directory(s, is_only_source);
    }

    let files = CertificateFiles::read_fields(&mut s);
    let chain = s.require("chain", |field| pem(field, certificate::read_chain));
    let key = match s.field("key") {
        Some(_) => s.require("key", |field| pem(field, certificate::read_key)),
        None => chain.as_ref().and_then(|(chain, _)| default_key(&s, chain)),
    };
    if let Some((path, _)) = key.as_ref().filter(|(path, _)| secret::is_world_readable(path)) {
        s.warn("key", format!("{} is world-readable; restrict it with chmod o-r", path.display()));
    }

    let (chain_path, chain) = chain?;
    let (key_path, key) = key?;
    match Certificate::new(chain, key) {
        Ok(certificate) => {
            for problem in problems(&certificate) {
                s.warn("chain", format!("{} {problem}", chain_path.display()));
            }
        }
        Err(error) => {
            let (name, path) = match error {
                CertificateError::Certificate(_) => ("chain", &chain_path),
                _ => ("key", &key_path),
            };
            s.error(name, format!("{}: {error}", path.display()));
            return None;
        }
    }

    Some(CertificateFiles { chain: chain_path, key: key_path, ..files })
}

/// Finds the key of an entry without `key` as HAProxy does: in the chain's file, or else in `FILE.key`.
fn default_key(s: &Section<'_>, chain: &Path) -> Option<(PathBuf, PrivateKeyDer<'static>)> {
    let path = certificate::find_key(chain);
    let key = certificate::read_key(&path).map_err(|error| match error {
        CertificateError::NoKey if path == chain => format!(
            "is missing; the chain's file has no private key, and {} does not exist",
            certificate::separate_key(chain).display()
        ),
        error => format!("{}: {error}", path.display()),
    });
    Some((path, key.map_err(|error| s.error("key", error)).ok()?))
}

/// Reads an entry that names a directory, and loads its certificates. An empty directory is an error if
/// `is_only_source` is set, and otherwise causes a warning.
fn directory(mut s: Section<'_>, is_only_source: bool) -> Option<CertificateFiles> {
    for name in ["chain", "key", "names"] {
        if s.field(name).is_some() {
            s.error(name, "cannot be combined with directory");
        }
    }

    let path = s.require("directory", |field| {
        let path = field.file()?;
        let chains = certificate::list(&path).map_err(|error| format!("{}: {error}", path.display()))?;
        match (chains.is_empty(), is_only_source) {
            (true, true) => return Err(format!("{} has no certificate files", path.display())),
            (true, false) => field.warn(format!("{} has no certificate files", path.display())),
            (false, _) => chains.iter().for_each(|chain| check_listed(field, chain)),
        }
        Ok(path)
    })?;
    Some(CertificateFiles { chain: path.clone(), key: path, directory: true, ..CertificateFiles::default() })
}

/// Reports the problems of one certificate in a directory.
fn check_listed(field: &Field<'_>, chain: &Path) {
    let key = certificate::find_key(chain);
    match Certificate::load(chain, &key) {
        Ok(certificate) => {
            if secret::is_world_readable(&key) {
                field.warn(format!("{} is world-readable; restrict it with chmod o-r", key.display()));
            }
            for problem in problems(&certificate) {
                field.warn(format!("{} {problem}", chain.display()));
            }
        }
        Err((path, error)) => field.error(format!("{}: {error}", path.display())),
    }
}

/// Returns the reasons for which clients refuse a certificate, or soon will.
fn problems(certificate: &Certificate) -> Vec<String> {
    let mut problems = Vec::from_iter(describe_expiry(certificate));
    if certificate.lacks_intermediate() {
        problems.push("lacks the intermediate certificate, so mobile apps refuse it; use fullchain.pem".into());
    }
    problems
}

/// Returns a description if a certificate has expired or expires soon. `days_left` is rounded down, so it is -1 during
/// the first day after expiry.
fn describe_expiry(certificate: &Certificate) -> Option<String> {
    let now = Timestamp::now().as_second();
    let days_left = certificate.days_left(now);
    (now > certificate.expiring_from()).then(|| match days_left {
        2.. => format!("expires in {days_left} days"),
        1 => "expires in 1 day".into(),
        0 => "expires in less than a day".into(),
        -1 => "expired less than a day ago".into(),
        -2 => "expired 1 day ago".into(),
        _ => format!("expired {} days ago", -days_left - 1),
    })
}

fn pem<T>(field: &Field<'_>, read: fn(&Path) -> Result<T, CertificateError>) -> Result<(PathBuf, T), String> {
    let path = field.file()?;
    let content = read(&path).map_err(|error| format!("{}: {error}", path.display()))?;
    Ok((path, content))
}
