//! The nginx file that routes visitors to their nodes. `proxy/tests/proxy/visitors.rs` runs it in nginx.

use super::objects::host;
use crate::{components::prosody::objects::HTTP_PORT, model::ShardModel};

/// Key of the file in the web servers' ConfigMap.
pub(crate) const KEY: &str = "visitors.conf";
/// Mount path of the file in the web servers.
pub(crate) const PATH: &str = "/config/nginx-custom/visitors.conf";

/// Returns the content of the file, if the shard has visitor nodes.
pub(crate) fn content(model: &ShardModel) -> Option<String> {
    let nodes: Vec<_> = (0..model.visitors.as_ref()?.nodes).map(|node| node.to_string()).collect();
    let address = format!("{}:{HTTP_PORT}", host(model, "${roompin_node}"));
    Some(include_str!("visitors.conf").replace("@NODES@", &nodes.join("|")).replace("@ADDRESS@", &address))
}
