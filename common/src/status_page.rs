//! Static files and event streams for the status pages of the proxy and the controller. Each program supplies the data
//! that its page shows.
//!
//! The files are served unchanged, with no build step. They use no external resources and no inline code, and the
//! content security policy makes the browser refuse both.

mod stream;
mod trends;

use axum::{
    body::Body,
    http::{HeaderMap, HeaderName, HeaderValue, header},
    response::{IntoResponse, Response},
};

pub use self::{
    stream::{MAX_VIEWERS, Viewers},
    trends::Trends,
};

const JAVASCRIPT_TYPE: &str = "text/javascript; charset=utf-8";
const STYLE_CSS: File = File("style.css", "text/css; charset=utf-8", include_str!("../assets/style.css"));
const COMMON_JS: File = File("common.js", JAVASCRIPT_TYPE, include_str!("../assets/common.js"));
const HEALTH_JS: File = File("health.js", JAVASCRIPT_TYPE, include_str!("../assets/health.js"));
const ICON_SVG: File = File("icon.svg", "image/svg+xml", include_str!("../assets/icon.svg"));

/// The proxy's status page.
pub const PROXY: Page = Page {
    index: include_str!("../assets/proxy.html"),
    files: &[
        STYLE_CSS,
        COMMON_JS,
        HEALTH_JS,
        File("checks.js", JAVASCRIPT_TYPE, include_str!("../assets/checks.js")),
        File("counts.js", JAVASCRIPT_TYPE, include_str!("../assets/counts.js")),
        File("orders.js", JAVASCRIPT_TYPE, include_str!("../assets/orders.js")),
        File("proxy.js", JAVASCRIPT_TYPE, include_str!("../assets/proxy.js")),
        File("rooms.js", JAVASCRIPT_TYPE, include_str!("../assets/rooms.js")),
        ICON_SVG,
    ],
};

/// The controller's status page.
pub const CONTROLLER: Page = Page {
    index: include_str!("../assets/controller.html"),
    files: &[
        STYLE_CSS,
        COMMON_JS,
        HEALTH_JS,
        File("controller.js", JAVASCRIPT_TYPE, include_str!("../assets/controller.js")),
        ICON_SVG,
    ],
};

/// Headers sent with every file. They allow a page to load only these files and to connect only to its own origin.
const HEADERS: [(HeaderName, &str); 5] = [
    (
        header::CONTENT_SECURITY_POLICY,
        "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; \
         base-uri 'none'; form-action 'none'; frame-ancestors 'none'",
    ),
    (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
    (header::X_FRAME_OPTIONS, "DENY"),
    (header::REFERRER_POLICY, "no-referrer"),
    // File names stay the same across releases, so browsers must revalidate.
    (header::CACHE_CONTROL, "no-cache"),
];

/// A static file: name, content type and content.
#[derive(Clone, Copy, Debug)]
struct File(&'static str, &'static str, &'static str);

/// A status page: the HTML served at `/`, and the files under `/page/` that it loads.
#[derive(Clone, Copy, Debug)]
pub struct Page {
    /// The page's HTML. The server may substitute values into it before serving it.
    pub index: &'static str,
    files: &'static [File],
}

impl Page {
    /// Builds the response to `GET /`, with `text` as its HTML body.
    pub fn html(text: impl Into<Body>) -> Response {
        static_response("text/html; charset=utf-8", text.into())
    }

    /// Builds the response to `GET /page/{name}`, or returns `None` if the page has no such file.
    #[must_use]
    pub fn file(&self, name: &str) -> Option<Response> {
        let File(_, content_type, content) = self.files.iter().find(|File(file, ..)| *file == name)?;
        Some(static_response(content_type, Body::from(*content)))
    }
}

fn static_response(content_type: &'static str, body: Body) -> Response {
    let all = HEADERS.into_iter().chain([(header::CONTENT_TYPE, content_type)]);
    let headers: HeaderMap = all.map(|(name, value)| (name, HeaderValue::from_static(value))).collect();
    (headers, body).into_response()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn page_serves_only_its_own_files_with_security_headers() {
        for page in [PROXY, CONTROLLER] {
            let named = page.index.split(['"', '\'']).filter_map(|part| part.strip_prefix("page/"));
            for name in named {
                assert!(page.file(name).is_some(), "{name}");
            }
            for File(name, ..) in page.files {
                let headers = page.file(name).expect("the page serves its own file").headers().clone();
                assert_eq!(headers["x-content-type-options"], "nosniff");
                assert!(
                    headers["content-security-policy"]
                        .to_str()
                        .is_ok_and(|policy| policy.contains("default-src 'none'"))
                );
            }
            assert!(page.file("../proxy.html").is_none() && page.file("").is_none());
        }
        assert!(CONTROLLER.file("orders.js").is_none(), "the controller's page is read-only");
        assert_eq!(Page::html("x").headers()["content-type"], "text/html; charset=utf-8");
    }
}
