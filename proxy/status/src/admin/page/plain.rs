//! Static HTML tables of the current state, for browsers without JavaScript.

use std::fmt::Write;

use common::text::printable;
use proxy_api::status::{Diagnosis, FindingView};

use super::view::PageView;
use crate::findings::list;

/// Renders the tables of shards, replicas, bridges, relayed connections and certificates.
pub(super) fn tables(view: &PageView) -> String {
    let mut html =
        String::from("<p>Without JavaScript this page does not update itself; reload it to see the current state.</p>");
    html.push_str(&findings(&view.diagnosis));

    // Writing to a String does not fail.
    if let Some(notice) = &view.refused_reload {
        let error = escape(&notice.refused.error);
        let _ =
            write!(html, "<div class=\"notice\">The last configuration reload was refused.<pre>{error}</pre></div>");
    }

    let _ = write!(
        html,
        "<p>Participants: {}. Rooms: {} (limit {}). {}</p><section class=\"card\"><table><thead><tr><th>Shard</th><th>State</th>\
         <th class=\"n\">Rooms</th><th class=\"n\">Participants</th></tr></thead><tbody>",
        known(view.own.participants),
        view.shards.iter().map(|shard| shard.rooms).sum::<u32>(),
        view.own.max_rooms,
        escape(view.own.not_ready.as_deref().unwrap_or("This proxy is ready.")),
    );
    for shard in &view.shards {
        let addresses: Vec<_> = shard.addresses.iter().map(ToString::to_string).collect();
        let _ = write!(
            html,
            "<tr><th scope=\"row\">{}<span class=\"why\">{} · {}</span></th><td>{}</td><td class=\"n\">{}</td>\
             <td class=\"n\">{}</td></tr>",
            escape(shard.name.as_str()),
            addresses.join(", "),
            escape(&shard.why),
            shard.state.as_str(),
            shard.rooms,
            known(shard.check.participants),
        );
    }
    html.push_str("</tbody></table></section>");

    if !view.members.is_empty() {
        html.push_str("<section class=\"card\"><table><thead><tr><th>Replica</th><th>State</th><th class=\"n\">Lag</th></tr></thead><tbody>");
        for member in &view.members {
            let lag = member.link.as_ref().map_or_else(|| "–".into(), |link| format!("{} ms", link.lag_ms));
            let _ = write!(
                html,
                "<tr><th scope=\"row\">{}</th><td>{}</td><td class=\"n\">{lag}</td></tr>",
                member.address,
                member.state.as_str()
            );
        }
        html.push_str("</tbody></table></section>");
    }

    if let Some(media) = &view.media {
        html.push_str("<section class=\"card\"><table><thead><tr><th>Bridge</th><th class=\"n\">Open flows</th></tr></thead><tbody>");
        for bridge in &media.bridges {
            let _ = write!(
                html,
                "<tr><th scope=\"row\">{}</th><td class=\"n\">{}</td></tr>",
                bridge.name.as_str(),
                bridge.open
            );
        }
        html.push_str("</tbody></table></section>");
    }

    if !view.relays.is_empty() {
        html.push_str(
            "<section class=\"card\"><table><thead><tr><th>Relayed to</th><th class=\"n\">Open</th>\
             <th class=\"n\">Failed</th></tr></thead><tbody>",
        );
        for relay in &view.relays {
            let _ = write!(
                html,
                "<tr><th scope=\"row\">{}<span class=\"why\">{}</span><span class=\"why\">{}</span></th>\
                 <td class=\"n\">{}</td><td class=\"n\">{}</td></tr>",
                escape(&relay.name),
                escape(&relay.address),
                escape(relay.error.as_deref().unwrap_or_default()),
                relay.open,
                relay.failed,
            );
        }
        html.push_str("</tbody></table></section>");
    }

    if !view.certificates.is_empty() {
        html.push_str(
            "<section class=\"card\"><table><thead><tr><th>Certificate</th><th>Expires</th></tr></thead><tbody>",
        );
        for certificate in &view.certificates {
            let expires =
                certificate.expires_ms.map(|ms| jiff::Timestamp::from_millisecond(ms).unwrap_or(jiff::Timestamp::MAX));
            let _ = write!(
                html,
                "<tr><th scope=\"row\">{}<span class=\"why\">{}</span><span class=\"why\">{}</span></th><td>{}</td></tr>",
                escape(&certificate.names.join(", ")),
                escape(&certificate.file),
                escape(certificate.error.as_deref().unwrap_or_default()),
                expires.map_or_else(|| "not available".into(), |time| time.strftime("%F").to_string()),
            );
        }
        html.push_str("</tbody></table></section>");
    }

    html
}

fn findings(diagnosis: &Diagnosis) -> String {
    let item = |finding: &FindingView| {
        let FindingView { severity, subjects, cause, cure, replicas, link, .. } = finding;
        let source = if replicas.is_empty() { String::new() } else { format!(" Reported by {}.", list(replicas)) };
        let [subjects, text, link] = [&list(subjects), &format!("{cause}. {cure}{source}"), link].map(|it| escape(it));
        let about = if subjects.is_empty() { subjects } else { format!(" <bdi>{subjects}</bdi>") };
        format!("<li>{}{about}: {text} <a href=\"{link}\">Explanation</a></li>", severity.as_str())
    };

    let items: String = diagnosis.findings().iter().chain(&diagnosis.notes).map(item).collect();
    format!("<h2>{}</h2><ul>{items}</ul>", escape(&diagnosis.summary))
}

fn known(count: Option<u64>) -> String {
    count.map_or_else(|| "unknown".into(), |count| count.to_string())
}

/// Escapes markup, and the characters with which text could hide or mirror what follows it.
fn escape(text: &str) -> String {
    let text = text.lines().map(printable).collect::<Vec<_>>().join("\n");
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;").replace('"', "&quot;")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn untrusted_text_is_escaped() {
        assert_eq!(escape("<script>\"a\" & b"), "&lt;script&gt;&quot;a&quot; &amp; b");
        assert_eq!(escape("a\u{202e}b\nc"), "a%E2%80%AEb\nc");
    }
}
