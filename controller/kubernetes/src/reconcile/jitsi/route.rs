//! Reports whether participants can arrive through the Gateway.

use controller_objects::components::proxy::route_name;
use serde_json::Value;

use super::observe::JitsiObservation;
use crate::status::{Fact, kinds};

impl JitsiObservation {
    /// Returns the `RouteAccepted` condition, if the spec asks for an HTTPRoute.
    pub(super) fn route_condition(&self) -> Option<Fact> {
        self.model.edge.as_ref()?.gateway.as_ref()?;
        if !self.kinds.http_route {
            let text = "The HTTPRoute cannot be created. Install the CRDs of the Gateway API, or disable spec.gateway.";
            return Some(Fact::new(kinds::ROUTE, false, "NoGatewayApi", text));
        }

        let route = self.live.get("HTTPRoute", &route_name(&self.model.name));
        let generation = route.and_then(|route| route.metadata.generation);
        let parents = route.and_then(|route| route.data["status"]["parents"].as_array()).into_iter().flatten();

        let mut is_accepted = false;
        for parent in parents {
            for condition in current_conditions(parent, generation) {
                if condition["status"] == "False" {
                    return Some(refusal(parent, condition));
                }
                is_accepted |= condition["type"] == "Accepted" && condition["status"] == "True";
            }
        }

        Some(if is_accepted {
            Fact::new(kinds::ROUTE, true, "Accepted", "A Gateway has accepted the HTTPRoute.")
        } else {
            let text = "No Gateway has accepted the HTTPRoute yet. If this lasts, check spec.gateway.parentRefs.";
            Fact::new(kinds::ROUTE, None, "Pending", text)
        })
    }
}

/// Returns the conditions that a route needs, unless they are about an earlier version of it.
fn current_conditions(parent: &Value, generation: Option<i64>) -> impl Iterator<Item = &Value> {
    parent["conditions"].as_array().into_iter().flatten().filter(move |condition| {
        let is_current = condition["observedGeneration"].as_i64().is_none_or(|observed| Some(observed) >= generation);
        is_current && (condition["type"] == "Accepted" || condition["type"] == "ResolvedRefs")
    })
}

fn refusal(parent: &Value, condition: &Value) -> Fact {
    let [gateway, reason] = [&parent["parentRef"]["name"], &condition["reason"]].map(|it| it.as_str().unwrap_or("?"));
    let text = format!(
        "Gateway {gateway} refuses the HTTPRoute ({reason}). Check the hostname and allowedRoutes of its listeners."
    );
    Fact::new(kinds::ROUTE, false, "RouteRefused", text)
}
