//! Constructors for the stub's HTTP responses.

use std::{convert::Infallible, vec};

use bytes::Bytes;
use futures_util::stream::{self, Iter};
use http_body_util::{Either, Full, StreamBody};
use hyper::{
    Response, StatusCode,
    body::Frame,
    header::{CONTENT_TYPE, HeaderValue},
};

/// Size of a chunk in a response of unknown length, as in nginx's compressed scripts.
const CHUNK_BYTES: usize = 28 << 10;

/// A body of known length, or one that is sent in chunks.
pub(super) type Body = Either<Full<Bytes>, StreamBody<Iter<vec::IntoIter<Result<Frame<Bytes>, Infallible>>>>>;

/// Creates a plain text response.
pub(super) fn plain(status: StatusCode, text: impl Into<Bytes>) -> Response<Body> {
    let mut response = typed("text/plain; charset=utf-8", text);
    *response.status_mut() = status;
    response
}

/// Creates a 200 response with the given content type.
pub(super) fn typed(content_type: &'static str, text: impl Into<Bytes>) -> Response<Body> {
    let mut response = Response::new(Either::Left(Full::new(text.into())));
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(content_type));
    response
}

/// Creates a body of unknown length.
pub(super) fn chunked(content: &Bytes) -> Body {
    let chunks: Vec<_> = content.chunks(CHUNK_BYTES).map(|chunk| Ok(Frame::data(content.slice_ref(chunk)))).collect();
    Either::Right(StreamBody::new(stream::iter(chunks)))
}
