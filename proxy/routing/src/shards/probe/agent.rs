//! HAProxy's agent check, as implemented by signal-sidecar: connect and read one line.

use router_core::agent_check::{self, AgentReply};
use tokio::io::AsyncReadExt;

use super::ProbeError;
use crate::shards::connect::ShardStream;

/// Maximum line length. A complete line with a reason has about 100 bytes.
const MAX_LINE: usize = 1_024;

/// Reads and parses the agent's line. The caller must apply a timeout.
pub(super) async fn probe(mut stream: ShardStream) -> Result<AgentReply, ProbeError> {
    let mut line = [0; MAX_LINE];
    let mut filled = 0;

    loop {
        let read = stream.read(&mut line[filled..]).await.map_err(ProbeError::Io)?;
        let ended = line[filled..filled + read].iter().any(|&byte| matches!(byte, b'\r' | b'\n'));
        filled += read;

        // Like HAProxy, ignore an unterminated line: "weight:10" could be a truncated "weight:100".
        if ended {
            return agent_check::parse(&line[..filled]).map_err(ProbeError::Agent);
        }
        if filled == MAX_LINE {
            return Err(ProbeError::TooLong(MAX_LINE));
        }
        if read == 0 {
            return Err(ProbeError::Closed);
        }
    }
}
