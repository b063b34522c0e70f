//! Decides how Compose comes to read the override file.

use super::directory::OVERRIDE;

/// The files that Compose reads by itself, in its order of preference.
const MAIN_FILES: [&str; 4] = ["compose.yaml", "compose.yml", "docker-compose.yml", "docker-compose.yaml"];
const OVERRIDE_FILES: [&str; 4] =
    ["compose.override.yml", "compose.override.yaml", "docker-compose.override.yml", "docker-compose.override.yaml"];

/// Returns the lines with which `.env` makes Compose read the override last. Returns `None` if the files that Compose
/// reads without options lack one of Jitsi's `services`, because `.env` then belongs to another application.
pub(super) fn lines(env: &str, services: [&str; 2], read: impl Fn(&str) -> Option<String>) -> Option<String> {
    let lists: Vec<_> = env.lines().filter_map(file_list).collect();
    if lists.last().is_some_and(|list| list.contains(OVERRIDE)) {
        return Some(String::new());
    }

    let existing = |names: [&'static str; 4]| names.into_iter().find(|name| read(name).is_some());
    let (files, list): (Vec<_>, _) = if lists.is_empty() {
        let files: Vec<_> = [existing(MAIN_FILES), existing(OVERRIDE_FILES)].into_iter().flatten().collect();
        let list = files.join(":") + ":";
        (files, list)
    } else {
        let separator = if env.contains("COMPOSE_PATH_SEPARATOR") { "${COMPOSE_PATH_SEPARATOR:-:}" } else { ":" };
        let names = lists.iter().flat_map(|list| list.split([':', ';', ',', '|', '"', '\'', ' ', '\t']));
        (names.collect(), format!("${{COMPOSE_FILE}}{separator}"))
    };

    // The container sees the directory under another path than the host.
    let texts: Vec<_> = files.iter().filter_map(|name| read(name).or_else(|| read(name.rsplit('/').next()?))).collect();
    let is_jitsi = services.iter().all(|service| texts.iter().any(|text| has_key(text, service)));

    is_jitsi
        .then(|| format!("\n# Compose reads only these files. Keep {OVERRIDE} last.\nCOMPOSE_FILE={list}{OVERRIDE}\n"))
}

/// Returns the value of a line that sets `COMPOSE_FILE`.
fn file_list(line: &str) -> Option<&str> {
    let (name, value) = line.split_once(['=', ':'])?;
    let is_list = name.split_whitespace().last() == Some("COMPOSE_FILE") && !name.contains('#');
    value.split(" #").next().filter(|_| is_list)
}

fn has_key(yaml: &str, key: &str) -> bool {
    let mut keys = yaml.lines().filter_map(|line| line.split_once(':'));
    keys.any(|(name, _)| name.trim().trim_matches(['"', '\'']) == key)
}
