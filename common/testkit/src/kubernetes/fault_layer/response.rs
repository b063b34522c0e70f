//! Response bodies from the API server, with pod creation timestamps rewritten to the test's clock.

use std::{
    collections::HashMap,
    sync::{Arc, LazyLock},
};

use bytes::{Bytes, BytesMut};
use futures_util::stream;
use http_body::{Body, Frame};
use http_body_util::{BodyExt, Full, StreamBody, combinators::UnsyncBoxBody};
use jiff::Timestamp;
use parking_lot::Mutex;
use regex::bytes::{Captures, Regex};
use tokio::sync::watch;
use tower::BoxError;

use crate::kubernetes::clock::Clock;

pub(crate) type ResponseBody = UnsyncBoxBody<Bytes, BoxError>;

/// Time on the test's clock at which each pod was first seen, by UID.
#[derive(Clone, Default)]
pub(super) struct CreationTimes(Arc<Mutex<HashMap<Vec<u8>, Timestamp>>>);

impl CreationTimes {
    fn rewrite(&self, text: &[u8], now: Timestamp) -> Bytes {
        // Pattern that matches object metadata as Go serialises it: with the fields in this order and without spaces.
        static CREATION_TIMESTAMP: LazyLock<Regex> = LazyLock::new(|| {
            let found =
                r#"("uid":"([^"]+)","resourceVersion":"[^"]*"(?:,"generation":\d+)?,"creationTimestamp":)"[^"]*""#;
            Regex::new(found).expect("the regular expression is valid")
        });
        let mut seen = self.0.lock();
        let rewritten = CREATION_TIMESTAMP.replace_all(text, |found: &Captures<'_>| {
            let created = seen.entry(found[2].to_vec()).or_insert(now);
            [&found[1], format!("\"{}\"", created.strftime("%Y-%m-%dT%H:%M:%SZ")).as_bytes()].concat()
        });
        rewritten.into_owned().into()
    }
}

fn rewrite_timestamps(text: Bytes, creation_times: Option<&(CreationTimes, Clock)>) -> Bytes {
    match creation_times {
        Some((creation_times, clock)) => creation_times.rewrite(&text, clock.now()),
        None => text,
    }
}

/// Reads a complete response body.
pub(super) async fn read<B>(body: B, creation_times: Option<(CreationTimes, Clock)>) -> Result<Bytes, BoxError>
where
    B: Body<Data = Bytes>,
    B::Error: Into<BoxError>,
{
    let text = body.collect().await.map_err(Into::into)?.to_bytes();
    Ok(rewrite_timestamps(text, creation_times.as_ref()))
}

pub(super) fn full_body(text: impl Into<Bytes>) -> ResponseBody {
    Full::new(text.into()).map_err(|never| match never {}).boxed_unsync()
}

/// Streams a watch response event by event, until the test breaks the watch.
pub(super) fn watch_body<B>(
    body: B,
    creation_times: Option<(CreationTimes, Clock)>,
    watch_breaks: watch::Receiver<u64>,
) -> ResponseBody
where
    B: Body<Data = Bytes> + Send + Unpin + 'static,
    B::Error: Into<BoxError>,
{
    let events = stream::try_unfold(
        (body, BytesMut::new(), watch_breaks),
        move |(mut body, mut rest, mut watch_breaks)| {
            let creation_times = creation_times.clone();
            async move {
                loop {
                    if let Some(end) = rest.iter().position(|byte| *byte == b'\n') {
                        let event = rewrite_timestamps(rest.split_to(end + 1).freeze(), creation_times.as_ref());
                        return Ok(Some((Frame::data(event), (body, rest, watch_breaks))));
                    }
                    tokio::select! {
                        biased;
                        _ = watch_breaks.changed() => return Err(BoxError::from("injected fault: watch closed")),
                        frame = body.frame() => match frame {
                            Some(frame) => rest.extend_from_slice(&frame.map_err(Into::into)?.into_data().unwrap_or_default()),
                            None => return Ok(None),
                        },
                    }
                }
            }
        },
    );
    BodyExt::boxed_unsync(StreamBody::new(events))
}
