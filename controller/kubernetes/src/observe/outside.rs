//! Reads the addresses of the Service through which machines outside the cluster reach Prosody.

use controller_api::OutsideStatus;
use k8s_openapi::api::core::v1::Service;

/// Returns the status for the Service `NAME-xmpp`.
pub(crate) fn outside_status(service: &Service) -> OutsideStatus {
    let spec = service.spec.clone().unwrap_or_default();
    let balancer = service.status.as_ref().and_then(|status| status.load_balancer.as_ref());
    let ingress = balancer.and_then(|balancer| balancer.ingress.clone()).unwrap_or_default();
    let kind = spec.type_.as_deref();

    let hosts = match kind {
        Some("LoadBalancer") => ingress.into_iter().filter_map(|one| one.hostname.or(one.ip)).collect(),
        Some("NodePort") => Vec::new(),
        _ => spec.cluster_ips.unwrap_or_default(),
    };

    let ports = spec.ports.unwrap_or_default().into_iter();
    let ports: Vec<_> =
        ports.filter_map(|port| if kind == Some("NodePort") { port.node_port } else { Some(port.port) }).collect();

    // Skip IPv6 addresses, because Jitsi's images split each `host:port` entry of `XMPP_SERVER` at its first colon.
    let host = hosts.into_iter().filter(|host| !host.contains(':')).min();
    let xmpp_server = host.map(|host| ports.iter().map(|port| format!("{host}:{port}")).collect::<Vec<_>>().join(","));
    OutsideStatus { xmpp_server, ports }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn xmpp_server_has_a_usable_address_with_every_port() {
        let status = |kind: &str, ingress: Value| {
            let ports = json!([{"port": 5222, "nodePort": 31_000}, {"port": 5223, "nodePort": 30_007}]);
            let service = json!({
                "spec": {"type": kind, "clusterIPs": ["fd00::7", "10.96.0.7"], "ports": ports},
                "status": {"loadBalancer": {"ingress": ingress}},
            });
            json!(outside_status(&serde_json::from_value(service).unwrap()))
        };
        let dual_stack = status("LoadBalancer", json!([{"ip": "2001:db8::7"}, {"ip": "203.0.113.7"}]));
        assert_eq!(dual_stack["xmppServer"], "203.0.113.7:5222,203.0.113.7:5223");
        assert_eq!(status("LoadBalancer", json!([{"hostname": "lb"}]))["xmppServer"], "lb:5222,lb:5223");
        assert_eq!(status("LoadBalancer", json!([])), json!({"ports": [5222, 5223]}));
        assert_eq!(status("ClusterIP", json!([]))["xmppServer"], "10.96.0.7:5222,10.96.0.7:5223");
        assert_eq!(status("NodePort", json!([])), json!({"ports": [31_000, 30_007]}));
    }
}
