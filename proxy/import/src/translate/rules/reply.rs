//! Translates the actions with which HAProxy responds itself: `redirect`, `deny` and `return`.

use crate::{
    context::ImportContext,
    draft::{Headers, quoted},
    tokens::Tokens,
};

/// Expressions for the request's path and query.
const REQUEST_TARGET: [&str; 4] = ["%[capture.req.uri]", "%[pathq]", "%[url]", "%HU"];
/// Expressions for the request's host.
const REQUEST_HOST: [&str; 2] = ["https://%[hdr(host)]", "https://%[req.hdr(host)]"];

/// Consumes the arguments of an action, and returns the action of a route as YAML fields. Returns `None` for other
/// actions. The headers of a fixed response are added to `headers`.
pub(super) fn read(
    action: &str,
    tokens: &mut Tokens<'_>,
    headers: &mut Headers,
    context: &ImportContext<'_>,
) -> Option<Result<String, String>> {
    let fields = match action {
        "redirect" => redirect(tokens),
        "deny" => respond(403, tokens, headers, context),
        "return" => respond(200, tokens, headers, context),
        "tarpit" => {
            tokens.decide("the client gets the response without a delay");
            respond(500, tokens, headers, context)
        }
        "reject" | "silent-drop" => {
            tokens.decide("the client gets 403 instead of a closed connection");
            Ok(FORBIDDEN.into())
        }
        _ => return None,
    };

    Some(fields.and_then(|fields| context.check_route(&format!("path: /a, {fields}")).map(|()| fields)))
}

fn redirect(tokens: &mut Tokens<'_>) -> Result<String, String> {
    // Only `http-request redirect` evaluates expressions in its target.
    let is_format = tokens.line.word(0) == "http-request";
    let mut target = None;
    let mut status = 302_u16;
    let mut drop_query = false;
    while let Some(word) = tokens.argument() {
        match word {
            "location" | "prefix" | "scheme" => target = Some((word, tokens.word())),
            "code" => status = tokens.word().parse().map_err(|_| "invalid status code")?,
            "drop-query" => drop_query = true,
            _ => tokens.skip(word),
        }
    }

    let (kind, target) = target.ok_or("this redirect has no target")?;
    let prefix = REQUEST_TARGET.iter().find_map(|suffix| target.strip_suffix(suffix));
    let (target, keep_path) = match (kind, prefix.filter(|_| is_format)) {
        ("scheme", _) if target == "https" => ("https", true),
        ("scheme", _) => return Err("routes redirect only to https".into()),
        ("location", Some(prefix)) if REQUEST_HOST.contains(&prefix.to_ascii_lowercase().as_str()) => ("https", true),
        ("location", Some(prefix)) => (prefix, true),
        _ if target.eq_ignore_ascii_case("https") => return Err("the target is neither a URL nor a path".into()),
        (kind, _) => (target, kind == "prefix"),
    };
    if is_format && target.contains('%') {
        return Err("the target of a route's redirect cannot contain expressions".into());
    }

    if keep_path && drop_query {
        tokens.decide("drop-query: the redirect keeps the query");
    }
    if keep_path && target.ends_with('/') {
        tokens.decide("HAProxy doubles the slash at the end of this prefix, and the route does not");
    }

    let keep_path = if keep_path { "" } else { ", keep_path: false" };
    Ok(format!("redirect: {}{keep_path}, status: {status}", quoted(&target)))
}

fn respond(
    mut status: u16,
    tokens: &mut Tokens<'_>,
    headers: &mut Headers,
    context: &ImportContext<'_>,
) -> Result<String, String> {
    let mut body = None;
    let mut content_type = None;
    while let Some(word) = tokens.argument() {
        match word {
            "status" | "deny_status" => status = tokens.word().parse().map_err(|_| "invalid status code")?,
            "content-type" => content_type = Some(tokens.word()),
            "string" => body = Some(tokens.word().to_owned()),
            "lf-string" if !tokens.peek().contains('%') => body = Some(tokens.word().to_owned()),
            "file" => {
                let file = tokens.word();
                let text = (context.read)(file).map_err(|error| format!("{file} {error}"))?;
                if text.contains(char::REPLACEMENT_CHARACTER) {
                    return Err(format!("{file} is not text"));
                }
                body = Some(text);
            }
            "hdr" => {
                let name = tokens.word();
                let value = tokens.word();
                let route = format!("respond: 200, response_headers: {{ {}: {} }}", quoted(&name), quoted(&value));
                let is_unsupported =
                    value.contains('%') || headers.get(name).is_some() || context.check_route(&route).is_err();
                if is_unsupported {
                    tokens.decide(format!("not translated: hdr {name} {value}"));
                } else {
                    headers.set(name, value);
                }
            }
            "default-errorfiles" => {}
            _ => tokens.skip(word),
        }
    }

    let mut fields = format!("respond: {status}");
    if let Some(body) = body.filter(|body| !body.is_empty()) {
        fields += &format!(", body: {}", quoted(&body));
        fields.extend(content_type.map(|value| format!(", content_type: {}", quoted(&value))));
    }

    // A 403 without a body may become a route's `allow` list or `front.deny`, and neither can add headers.
    if fields == FORBIDDEN && std::mem::take(headers) != Headers::default() {
        tokens.decide("hdr is not translated for status 403 without a body");
    }

    Ok(fields)
}

/// The action of a route that denies a request.
pub(crate) const FORBIDDEN: &str = "respond: 403";
