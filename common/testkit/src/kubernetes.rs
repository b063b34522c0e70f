//! A real Kubernetes control plane: a namespace for each test, simulated nodes, an accelerated clock, and fault
//! injection between clients and the API server.

mod clock;
mod cluster;
mod command;
mod control_plane;
mod fault_layer;
mod json;
mod node;
mod stubs;
mod workloads;

pub use self::{
    cluster::Cluster,
    command::{NoCluster, cluster_command},
    control_plane::ControlPlane,
    fault_layer::{Fault, FaultLayer, each_crash_point, request::RequestInfo},
    json::{JSON_PATCH, Json, MERGE, Reply},
    node::Nodes,
    stubs::serve_stubs,
};
