//! Translates `errorfile`.

use super::{input::Input, roles::Roles};
use crate::{
    draft::{Draft, quoted},
    report::Report,
    tokens::Tokens,
    verdict::{built_in, carried, not_carried},
};

/// The statuses that `front.error_page` applies to. If they have different pages, the status listed first wins.
const STATUSES: [&str; 3] = ["503", "502", "504"];
/// HAProxy's stock pages are shorter than this.
const STOCK_PAGE_BYTES: usize = 200;

pub(super) fn read(input: &Input<'_>, roles: &Roles, draft: &mut Draft, report: &mut Report) {
    // The body of the page that became `front.error_page`.
    let mut chosen: Option<String> = None;
    for status in STATUSES {
        let sections = roles.shards.iter().chain(&input.frontends);
        for line in sections.filter_map(|at| input.effective(*at, &format!("errorfile {status}"))) {
            report.offer(line, |tokens| {
                let (file, body) = custom_page(tokens, input).ok()??;
                let path = quoted(&(input.context.locate)(file)?.display());
                if let Err(reason) = input.context.check(&format!("front: {{ error_page: {path} }}")) {
                    return Some(not_carried(reason));
                }

                if chosen.is_none() {
                    draft.set("front", "error_page", path);
                }
                let is_chosen = *chosen.get_or_insert_with(|| body.clone()) == body;
                is_chosen.then(|| carried("front.error_page, whose body is sent with the proxy's own 502, 503 and 504"))
            });
        }
    }

    for line in input.proxies().flat_map(|at| input.lines(at)).filter(|line| line.word(0) == "errorfile") {
        report.translate(line, |tokens| match custom_page(tokens, input) {
            Ok(None) => built_in("this is HAProxy's stock page, and Roompin has its own"),
            Ok(Some(_)) => not_carried("Roompin has one error page, front.error_page, and only for 502, 503 and 504"),
            Err(reason) => not_carried(reason),
        });
    }
}

/// Consumes an `errorfile` line, and returns the file and its body unless it is a stock page.
fn custom_page<'a>(tokens: &mut Tokens<'a>, input: &Input<'_>) -> Result<Option<(&'a str, String)>, String> {
    let status = tokens.word();
    let file = tokens.word();

    let text = (input.context.read)(file).map_err(|error| format!("{file} {error}"))?.replace("\r\n", "\n");
    let (head, body) = text.split_once("\n\n").unwrap_or((&text, ""));
    if head.split_whitespace().nth(1) != Some(status) {
        return Err(format!("{file} is not a response with status {status}: use a route with respond or redirect"));
    }

    let is_usual = |header: &str| {
        let header = header.to_ascii_lowercase().replace(' ', "");
        let usual = ["content-type:text/html", "content-length:", "connection:", "cache-control:no-"];
        usual.iter().any(|start| header.starts_with(start))
    };
    for header in head.lines().skip(1).filter(|header| !is_usual(header)) {
        tokens.decide(format!("Roompin sends the page as HTML, and without the header {header}"));
    }

    let is_stock = body.len() < STOCK_PAGE_BYTES && body.starts_with(&format!("<html><body><h1>{status} "));
    Ok((!is_stock).then(|| (file, body.to_owned())))
}
