//! Entry points for `fuzz/`, one for each decoder of network or disk input. Each accepts arbitrary bytes and panics if
//! the decoder violates an invariant. A unit test runs the same entry points, so that they keep working between fuzzing
//! runs.

macro_rules! fuzz_targets {
    ($($(#[$doc:meta])* $name:ident = $entry:path;)*) => {
        $($(#[$doc])* pub fn $name(data: &[u8]) {
            $entry(data);
        })*

        /// All fuzz targets by name.
        pub(crate) const ALL: &[(&str, fn(&[u8]))] = &[$((stringify!($name), $name)),*];
    };
}

fuzz_targets! {
    /// Fuzzes the request head parser.
    head = proxy_http::http1::fuzzing::head;
    /// Fuzzes the PROXY protocol header parser.
    proxy_header = proxy_http::http1::fuzzing::proxy_header;
    /// Fuzzes the chunked body decoder.
    chunks = proxy_http::http1::fuzzing::chunks;
    /// Fuzzes the WebSocket frame parser.
    ws_frames = proxy_meetings::xmpp::fuzzing::frames;
    /// Fuzzes the forwarding of a client's request head to a shard.
    upgrade = proxy_http::exchange::fuzzing::upgrade;
    /// Fuzzes the forwarding of a shard's response.
    answer = proxy_http::exchange::fuzzing::answer;
    /// Fuzzes the parser for a shard's response to a health check.
    probe_answer = proxy_routing::shards::http::fuzzing::http;
    /// Fuzzes the decoder for mesh frames between replicas.
    mesh_frames = proxy_routing::replicas::mesh::fuzzing::frames;
    /// Fuzzes the decoder for mesh hello and verdict messages.
    mesh_hello = proxy_routing::replicas::mesh::fuzzing::hello;
    /// Fuzzes the mesh handshake with an unauthenticated peer.
    mesh_handshake = proxy_routing::replicas::mesh::fuzzing::handshake;
    /// Fuzzes the parser for HAProxy's peer hello.
    haproxy_hello = proxy_haproxy::fuzzing::hello;
    /// Fuzzes the decoder for HAProxy's stick table messages.
    haproxy_messages = proxy_haproxy::fuzzing::messages;
    /// Fuzzes the snapshot file reader.
    snapshot = proxy_routing::snapshot::fuzzing::file;
}

#[cfg(test)]
mod tests;
