//! Reader for the `tls.acme` section.

use std::{net::IpAddr, path::PathBuf};

use super::systemd::systemd_default;
use crate::{
    Acme, ExternalAccount,
    account_key::{AccountKey, CREATE_COMMAND, read_hmac_key},
    acme::LETS_ENCRYPT,
    certificate,
    hosts::is_dns_name,
    report::clip,
    secret,
    section::{Field, Section, Switch},
};

/// Maximum number of names, each of which gets a certificate.
pub(crate) const MAX_DOMAINS: usize = 100;

/// Reads the section. `has_cluster` is whether the proxy is one of several replicas.
pub(super) fn read(mut s: Section<'_>, has_cluster: bool) -> Acme {
    let mut acme = Acme::read_fields(&mut s);

    acme.account_key = s.optional("account_key", |field| account_key(field, has_cluster));
    if has_cluster && acme.account_key.is_none() && s.all_valid(&["account_key"]) {
        s.error("account_key", "is required with cluster, because any replica may receive the challenge");
    }

    if acme.state.is_none() {
        acme.state = systemd_default(&s, "tls.acme.state", "STATE_DIRECTORY").map(|directory| directory.join("acme"));
    }
    acme
}

pub(crate) fn domains(s: &mut Section<'_>, key: &'static str) -> Vec<String> {
    let mut domains: Vec<String> = Vec::new();
    for (field, name) in s.list(key, MAX_DOMAINS, domain).unwrap_or_default() {
        if domains.contains(&name) {
            field.error(format!("{name} is listed more than once"));
        }
        domains.push(name);
    }
    if domains.is_empty() && s.all_valid(&[key]) {
        s.error(key, "must list at least one DNS name, such as meet.example.org");
    }
    domains
}

pub(crate) fn ca_file(field: &Field<'_>) -> Result<PathBuf, String> {
    let path = field.file()?;
    certificate::read_chain(&path).map_err(|error| format!("{}: {error}", path.display()))?;
    Ok(path)
}

pub(crate) fn external_account(acme: &mut Section<'_>, name: &'static str) -> Option<ExternalAccount> {
    let Switch::On(mut s) = acme.switch(name) else { return None };
    Some(ExternalAccount::read_fields(&mut s))
}

pub(crate) fn hmac_key_file(field: &Field<'_>) -> Result<PathBuf, String> {
    let path = field.file()?;
    read_hmac_key(&path).map_err(|error| error.to_string())?;
    if secret::is_world_readable(&path) {
        field.warn(format!("{} is world-readable; restrict it with chmod o-r", path.display()));
    }
    Ok(path)
}

/// Reads the path of the account key and checks the file. A single proxy creates the file if it is missing. With
/// `has_cluster` the file must exist, because each replica would create a different key.
fn account_key(field: &Field<'_>, has_cluster: bool) -> Result<PathBuf, String> {
    let path = field.file()?;
    match AccountKey::read(&path) {
        Ok(_) if secret::is_world_readable(&path) => {
            field.warn(format!("{} is world-readable; restrict it with chmod o-r", path.display()));
        }
        Ok(_) => {}
        Err(error) if !error.is_missing() => return Err(format!("{}: {error}", path.display())),
        Err(_) if has_cluster => {
            return Err(format!(
                "{} does not exist; create it once and copy it to all replicas: {CREATE_COMMAND}",
                path.display()
            ));
        }
        Err(_) => {}
    }
    Ok(path)
}

fn domain(field: &Field<'_>) -> Result<String, String> {
    let text = field.text()?;
    if text.starts_with('*') {
        return Err("must not be a wildcard, which needs the DNS-01 challenge; list each name, or use certbot".into());
    }
    if !is_dns_name(text) || text.parse::<IpAddr>().is_ok() {
        return Err(format!("must be a DNS name such as meet.example.org, not \"{}\"", clip(text)));
    }
    Ok(text.trim_end_matches('.').to_ascii_lowercase())
}

pub(crate) fn email(field: &Field<'_>) -> Result<String, String> {
    let text = field.text_up_to(254)?;
    let text = text.strip_prefix("mailto:").unwrap_or(text);
    let is_local_part = |part: &str| !part.is_empty() && part.chars().all(|c| c.is_ascii_graphic() && c != ',');
    match text.split_once('@') {
        Some((local, domain)) if is_local_part(local) && is_dns_name(domain) => Ok(text.to_owned()),
        _ => Err(format!("must be an email address such as admin@example.org, not \"{}\"", clip(text))),
    }
}

pub(crate) fn directory(field: &Field<'_>) -> Result<String, String> {
    let text = field.text()?;
    match text.parse::<http::Uri>() {
        Ok(url) if url.scheme_str() == Some("https") && url.host().is_some() => Ok(text.to_owned()),
        _ => Err(format!("must be an https URL such as {LETS_ENCRYPT}, not \"{}\"", clip(text))),
    }
}
