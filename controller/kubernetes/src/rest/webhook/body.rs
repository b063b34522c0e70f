//! Parsing of the webhook request body.

use std::time::Duration;

use axum::body::{Body, to_bytes};
use controller_plan::{recorders::outcome::SessionOutcome, report::Report};
use serde::Deserialize;

use super::Refusal;
use crate::clients::recorder::Health;

/// Maximum body size in bytes. Jibri sends about 300 bytes, plus health details.
pub(super) const MAX_BODY_SIZE: usize = 16 * 1024;
/// Timeout for reading the body. Jibri itself gives up on the request after 2 s.
const READ_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct RawPayload {
    #[serde(rename = "jibriId")]
    _id: String,
    #[serde(flatten)]
    health: Health,
    #[serde(default)]
    recording_waits: Option<WaitReason>,
    outcome: Option<SessionOutcome>,
    site_error: Option<u8>,
    bucket_error: Option<u16>,
}

/// Reason why a finished recording is still in its pod. It is sent by Roompin's finalize script, not by Jibri.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub(super) enum WaitReason {
    /// No bucket is configured.
    NoBucket,
    /// The upload to the bucket has not succeeded yet.
    NotTaken,
    /// The finalize script has failed.
    ScriptFailed,
}

/// Parsed body of a webhook request.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Payload {
    pub(super) report: Report,
    pub(super) waits: Option<WaitReason>,
    /// Outcome of the session, from the pod's supervisor script.
    pub(super) outcome: Option<SessionOutcome>,
    /// Exit code of curl when the pod's supervisor script checked that Jitsi's public URL is reachable. Zero means that
    /// it is reachable again.
    pub(super) site_error: Option<u8>,
    /// The same for the bucket, or the HTTP status with which it refused an upload.
    pub(super) bucket_error: Option<u16>,
}

/// Reads and parses the body. The caller sets the report's timestamp.
pub(super) async fn read(body: Body) -> Result<Payload, Refusal> {
    let bytes = match tokio::time::timeout(READ_TIMEOUT, to_bytes(body, MAX_BODY_SIZE)).await {
        Err(_) => return Err(Refusal::TooSlow),
        // The body is too large or the client disconnected. One error serves for both cases, because a disconnected
        // client never sees the response.
        Ok(Err(_)) => return Err(Refusal::TooLong),
        Ok(Ok(bytes)) => bytes,
    };

    let hook: RawPayload = serde_json::from_slice(&bytes).map_err(|_| Refusal::Malformed)?;
    Ok(Payload {
        report: hook.health.report(),
        waits: hook.recording_waits,
        outcome: hook.outcome,
        site_error: hook.site_error,
        bucket_error: hook.bucket_error,
    })
}

#[cfg(test)]
mod tests {
    use controller_plan::report::Busy;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn only_well_formed_jibri_reports_are_accepted() {
        let busy = |text: &str| {
            let body = Body::from(text.to_owned());
            async move { read(body).await.map(|payload| payload.report.busy) }
        };
        let good = r#"{"jibriId":"x","status":{"busyStatus":"BUSY","health":{"healthStatus":"HEALTHY","details":{}}}}"#;
        assert_eq!(busy(good).await, Ok(Some(Busy::Busy)));
        for malformed in
            ["", "[]", r#"{"status":{"busyStatus":"BUSY"}}"#, r#"{"jibriId":"x","status":{"busyStatus":"DONE"}}"#]
        {
            assert_eq!(busy(malformed).await, Err(Refusal::Malformed), "{malformed}");
        }
        assert_eq!(busy(&" ".repeat(MAX_BODY_SIZE + 1)).await, Err(Refusal::TooLong));
        let never = Body::from_stream(futures_util::stream::pending::<Result<String, std::io::Error>>());
        assert_eq!(read(never).await, Err(Refusal::TooSlow));
    }
    /// The finalize script sends Jibri's format with the additional field `recordingWaits`.
    #[tokio::test]
    async fn wait_reason_is_parsed() {
        let script = include_str!("../../../../src/components/jibri/finalize.sh");
        for (reason, waits) in [
            ("NO_BUCKET", WaitReason::NoBucket),
            ("NOT_TAKEN", WaitReason::NotTaken),
            ("SCRIPT_FAILED", WaitReason::ScriptFailed),
        ] {
            assert!(script.contains(reason), "{reason}");
            let text =
                format!(r#"{{"jibriId":"finalize","status":{{"busyStatus":"BUSY"}},"recordingWaits":"{reason}"}}"#);
            let payload = read(Body::from(text)).await.unwrap();
            assert_eq!((payload.waits, payload.report.busy), (Some(waits), Some(Busy::Busy)));
        }
    }
}
