//! Links to the manual.

const URL: &str = "https://github.com/roompin/roompin/blob/HEAD/docs/";
/// The directory in which the Debian package installs the manual.
const DIRECTORY: &str = "/usr/share/doc/roompin/";

/// Replaces each reference of the form `docs/PAGE` with the page's URL.
#[must_use]
pub fn with_urls(text: &str) -> String {
    let mut parts = text.split("docs/");
    let mut result = String::from(parts.next().unwrap_or_default());

    for part in parts {
        let starts_word = result.is_empty() || result.ends_with([' ', '(', '\n']);
        result += if starts_word { URL } else { "docs/" };
        result += part;
    }
    result
}

/// Like [`with_urls`], but names the installed manual if this machine has one, because that matches the release.
#[must_use]
pub fn for_this_machine(text: &str) -> String {
    let text = with_urls(text);
    if std::path::Path::new(DIRECTORY).join("alerts.md").exists() { text.replace(URL, DIRECTORY) } else { text }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_references_to_the_manual_become_urls() {
        let linked = with_urls("docs/a.md (docs/b.md#c), but not /srv/docs/d.pem");

        assert_eq!(linked, format!("{URL}a.md ({URL}b.md#c), but not /srv/docs/d.pem"));
        assert_eq!(with_urls(&linked), linked);
    }
}
