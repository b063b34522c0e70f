//! A generated stand-in for Jitsi Meet's web application, and the responses with which Jitsi's nginx serves it.

use std::{
    io::{Read as _, Write as _},
    iter,
    sync::LazyLock,
};

use bytes::Bytes;
use flate2::{Compression, read::GzDecoder, write::GzEncoder};
use hyper::{
    Request, Response,
    header::{ACCEPT_ENCODING, HeaderValue},
};
use rand::{RngExt, SeedableRng, rngs::StdRng};

use super::response::{Body, chunked, typed};

/// The large files and their sizes. The page refers to them with [`VERSION`].
const VERSIONED: [(&str, usize); 3] =
    [("libs/app.bundle.min.js", 3_500_000), ("libs/lib-jitsi-meet.min.js", 1_000_000), ("css/all.css", 300_000)];
const VERSION: &str = "?v=9000";
/// Number and size of the sounds and translations.
const SMALL_FILES: usize = 20;
const SMALL_FILE_BYTES: usize = 10_000;
/// Size of the configuration that nginx inserts into the page.
const INLINE_SCRIPT_BYTES: usize = 20_000;
/// The level at which zlib-ng compresses about as well as zlib does at nginx's default level of 1.
const GZIP_LEVEL: u32 = 2;

/// The page, followed by the 23 files that it loads, which total 5 MB. All processes generate the same content.
pub static FILES: LazyLock<Vec<File>> = LazyLock::new(|| {
    let mut rng = StdRng::seed_from_u64(1);
    let tags = VERSIONED.map(|(path, _)| format!("<link rel=\"preload\" href=\"{path}{VERSION}\">\n")).concat();
    let page = format!("<!doctype html>\n{tags}<script>{}</script>\n", script(&mut rng, INLINE_SCRIPT_BYTES));

    let large = VERSIONED.map(|(path, size)| (path.to_owned(), VERSION, size));
    let small = (0..SMALL_FILES).map(|number| {
        let path = if number < 4 { format!("lang/{number}.json") } else { format!("sounds/{number}.mp3") };
        (path, "", SMALL_FILE_BYTES)
    });
    let files =
        large.into_iter().chain(small).map(|(path, query, size)| File::new(path, query, script(&mut rng, size)));
    iter::once(File::new("index.html".into(), "", page)).chain(files).collect()
});

/// A file of the application.
pub struct File {
    /// Path below the site's root.
    pub path: String,
    /// The query with which a browser requests the file, including the question mark.
    pub query: &'static str,
    /// The uncompressed content.
    pub content: Bytes,
    content_type: &'static str,
    /// The compressed content, if Jitsi's nginx compresses this type.
    gzip: Option<Bytes>,
}

impl File {
    fn new(path: String, query: &'static str, content: String) -> Self {
        let content_type = match path.rsplit('.').next() {
            Some("html") => "text/html",
            Some("js") => "application/javascript",
            Some("css") => "text/css",
            Some("json") => "application/json",
            _ => "audio/mpeg",
        };
        let gzip = (content_type != "audio/mpeg").then(|| {
            let mut encoder = GzEncoder::new(Vec::new(), Compression::new(GZIP_LEVEL));
            let compressed = encoder.write_all(content.as_bytes()).and_then(|()| encoder.finish());
            compressed.expect("invariant: writing into a Vec cannot fail").into()
        });
        Self { path, query, content: content.into(), content_type, gzip }
    }

    /// Returns whether a client that accepts gzip has received this file, in the encoding that nginx chooses.
    pub fn matches(&self, encoding: Option<&HeaderValue>, body: &[u8]) -> bool {
        let Some(gzip) = &self.gzip else { return encoding.is_none() && self.content == body };
        let mut plain = Vec::new();

        // Decompressing a stub's responses would make the load generator the bottleneck.
        encoding.is_some_and(|encoding| encoding == "gzip")
            && (gzip == body || GzDecoder::new(body).read_to_end(&mut plain).is_ok() && self.content == plain)
    }
}

/// Responds to a GET or HEAD request for a file, or for a room's page. hyper omits the body for HEAD.
pub(super) fn respond<B>(request: &Request<B>) -> Response<Body> {
    let path = request.uri().path().trim_start_matches('/');
    let file = FILES.iter().find(|file| file.path == path).unwrap_or(&FILES[0]);
    let accepted = request.headers().get(ACCEPT_ENCODING).and_then(|value| value.to_str().ok());
    let gzip = file.gzip.as_ref().filter(|_| accepted.is_some_and(|accepted| accepted.contains("gzip")));
    // Server-side includes remove the length and the validators.
    let has_includes = matches!(file.content_type, "text/html" | "application/javascript");
    let is_versioned = request.uri().query().is_some_and(|query| query.starts_with("v="));

    let content = gzip.unwrap_or(&file.content);
    let is_chunked = has_includes || gzip.is_some();
    let mut response = typed(file.content_type, content.clone());
    if is_chunked {
        *response.body_mut() = chunked(content);
    }
    for (is_sent, name, value) in [
        (true, "server", "nginx"),
        (!has_includes, "last-modified", "Thu, 01 Jan 2026 00:00:00 GMT"),
        (file.gzip.is_some(), "vary", "Accept-Encoding"),
        (!has_includes, "etag", if gzip.is_some() { "W/\"6955b900-2710\"" } else { "\"6955b900-2710\"" }),
        (is_versioned, "expires", "Thu, 31 Dec 2037 23:55:55 GMT"),
        (is_versioned, "cache-control", "max-age=31536000"),
        (file.path.contains('/'), "access-control-allow-origin", "*"),
        (gzip.is_some(), "content-encoding", "gzip"),
        (!is_chunked, "accept-ranges", "bytes"),
    ] {
        if is_sent {
            response.headers_mut().insert(name, HeaderValue::from_static(value));
        }
    }
    response
}

/// Generates text that gzip compresses about as well and as fast as minified JavaScript.
fn script(rng: &mut StdRng, size: usize) -> String {
    const SYNTAX: &str =
        "function( ){return ;const ,e= =>{ }), (t, this. ?.length ===void ||{} &&n. );if( ]=r. ,{ :!0,";
    let syntax: Vec<_> = SYNTAX.split(' ').collect();
    let mut text = String::with_capacity(size);

    while text.len() < size {
        // Code repeats names and phrases, mostly from nearby. The distances are roughly log-uniform.
        let reach = 64_usize << rng.random_range(0..12);
        let distance = rng.random_range(32..reach);
        match text.len().checked_sub(distance) {
            Some(start) if rng.random_ratio(3, 4) => text.extend_from_within(start..start + rng.random_range(4..24)),
            _ => {
                text += syntax[rng.random_range(0..syntax.len())];
                text.extend((0..rng.random_range(1..6)).map(|_| rng.random_range('a'..='z')));
            }
        }
    }
    text.truncate(size);
    text
}
