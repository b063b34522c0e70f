//! HTTP clients for the pods of an installation. They query Jicofo's conferences, the proxies' rooms and tunnels, and
//! the load of bridges and Jigasi. They also send drain and shutdown commands.
//!
//! The responses decide whether pods that may carry calls are removed. A response that is late, truncated, too large or
//! malformed is therefore an error, and a missing number is unknown. Neither is ever treated as zero.

mod bridge;
mod http;
mod jicofo;
mod jigasi;
mod pod_client;
mod proxy;
pub mod recorder;

pub use self::{
    bridge::BridgeClient,
    http::{HttpPodClient, Ports},
    jicofo::JicofoClient,
    jigasi::JigasiClient,
    pod_client::PodClient,
};
