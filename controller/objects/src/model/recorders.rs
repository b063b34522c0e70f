//! Desired state of Jibri and Jigasi.

use std::time::Duration;

use controller_plan::scaling::GroupModel;

use super::pod::PodModel;

/// Desired state of Jigasi.
#[derive(Clone, Debug, PartialEq)]
pub struct JigasiModel {
    /// Pod settings.
    pub pod: PodModel,
    /// Scaling settings.
    pub group: GroupModel,
    /// Maximum time that a terminating instance waits for its calls to end.
    pub graceful: Duration,
    /// Name of the Secret with the SIP account.
    pub sip_secret: Option<String>,
}

/// An S3 bucket for recordings.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BucketModel {
    /// URL of the endpoint, including the scheme.
    pub url: String,
    /// Name of the bucket.
    pub name: String,
    /// Region of the bucket.
    pub region: String,
    /// Name of the Secret with `ACCESS_KEY` and `SECRET_KEY`.
    pub secret: String,
}

/// Desired state of the recorders.
#[derive(Clone, Debug, PartialEq)]
pub struct RecordersModel {
    /// Pod settings.
    pub pod: PodModel,
    /// Scaling settings, including the number of spares.
    pub group: GroupModel,
    /// Maximum time that a terminating recorder may take to finish its recording.
    pub deadline: Duration,
    /// The bucket to which recordings are uploaded.
    pub bucket: Option<BucketModel>,
    /// Name of a ConfigMap with a custom `finalize.sh`.
    pub finalize: Option<String>,
}
