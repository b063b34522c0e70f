//! Reader for the `cluster` section.

use std::{net::SocketAddr, path::Path};

use super::listen::{conflict_message, conflicts};
use crate::{
    Cluster, Peer,
    secret::{self, SecretError},
    section::{Field, Section, Switch},
};

pub(crate) const MAX_PEERS: usize = 64;

pub(super) fn read(
    root: &mut Section<'_>,
    listen: &[(Option<Field<'_>>, SocketAddr)],
    admin: SocketAddr,
) -> Option<Cluster> {
    let Switch::On(mut s) = root.switch("cluster") else {
        return None;
    };

    let cluster = Cluster::read_fields(&mut s);
    let address = cluster.listen;
    if let Some((field, other)) = listen.iter().find(|(_, other)| conflicts(address, *other)) {
        let name = field.as_ref().map_or("listen", |field| &field.path);
        s.error("listen", conflict_message(address, name, *other));
    }
    if conflicts(address, admin) {
        s.error("listen", conflict_message(address, "admin.address", admin));
    }

    let has_key = !cluster.key_file.as_os_str().is_empty();
    if !has_key && s.all_valid(&["key_file"]) {
        s.error("key_file", "is missing");
    }
    if cluster.previous_key_file.as_ref() == Some(&cluster.key_file) {
        s.error("previous_key_file", "is the same file as key_file");
    }

    has_key.then_some(cluster)
}

pub(crate) fn peers(s: &mut Section<'_>, name: &'static str) -> Vec<Peer> {
    let given = s.list(name, MAX_PEERS, Field::parsed::<Peer>).unwrap_or_default();
    if given.is_empty() && s.all_valid(&[name]) {
        s.warn(name, "is empty, so this replica waits for other replicas to connect");
    }

    for (n, (field, peer)) in given.iter().enumerate() {
        if given[..n].iter().any(|(_, other)| other == peer) {
            field.error(format!("{peer} is listed more than once"));
        }
    }

    given.into_iter().map(|(_, peer)| peer).collect()
}

/// Validates a mesh key. A valid key is always long enough, so the result suppresses the warning about short secrets.
pub(crate) fn mesh_key(path: &Path) -> Result<usize, SecretError> {
    secret::read_mesh_key(path).map(|_| usize::MAX)
}
