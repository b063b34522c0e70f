//! Parser for HAProxy's agent check protocol, in which a shard reports its state and weight in one line of text.
//!
//! Source: HAProxy configuration manual, server keyword `agent-check`. Jitsi's signal-sidecar responds on port 6060
//! with lines such as `up ready 100%`.

#[cfg(test)]
mod tests;

use serde::{Deserialize, Serialize};

/// Maximum length of a reply line, in bytes. HAProxy's buffer is larger, but no agent sends that much.
pub const MAX_LINE: usize = 1024;

/// HAProxy's largest weight.
pub const MAX_WEIGHT: u16 = 256;

/// Maximum number of bytes of a token that an error message quotes.
const MAX_QUOTED_LEN: usize = 32;

/// A parsed agent reply. Properties that the reply omits keep their previous value.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AgentReply {
    /// Weight, which determines the shard's share of new rooms.
    pub weight: Option<AgentWeight>,
    /// Administrative state.
    pub admin: Option<AgentAdmin>,
    /// Operational state (up or down).
    pub health: Option<AgentHealth>,
    /// Connection limit. It is parsed because agents send it, but has no effect.
    pub maxconn: Option<u32>,
    /// Error for the first invalid token. The valid tokens still apply, as in HAProxy.
    pub complaint: Option<AgentCheckError>,
}

/// A weight reported by an agent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum AgentWeight {
    /// Percentage of the configured weight, from 0 to HAProxy's cap of 25600.
    Percent(u16),
    /// Replacement for the configured weight, from 0 to 256.
    Absolute(u16),
}

/// An administrative state reported by an agent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum AgentAdmin {
    /// Cancels the agent's earlier `drain` or `maint`.
    Ready,
    /// The shard keeps its existing rooms and gets no new ones.
    Drain,
    /// The shard is in maintenance and serves no rooms.
    Maint,
}

/// An operational state reported by an agent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AgentHealth {
    /// Cancels the agent's earlier `down`.
    Up,
    /// `down`, `fail` or `stopped`.
    Down {
        /// The text after `#`, escaped to printable ASCII.
        reason: Option<String>,
    },
}

/// Error from parsing an agent reply or one of its tokens.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AgentCheckError {
    /// The line has no tokens.
    #[error("the agent's reply is empty")]
    Empty,
    /// The line is longer than [`MAX_LINE`] bytes.
    #[error("the agent's line is longer than {MAX_LINE} bytes")]
    TooLong,
    /// A token is not part of the protocol.
    #[error("the agent sent the unknown keyword {0:?}")]
    UnknownWord(String),
    /// A number is out of range.
    #[error("the agent sent {0:?}, which is out of range")]
    OutOfRange(String),
}

/// Parses one line, up to the first CR or LF or to the end of the input. Tokens are case-insensitive and may come in
/// any order. If two tokens set the same property, the later one wins.
///
/// # Errors
/// Fails if the line is too long or has no valid token.
pub fn parse(line: &[u8]) -> Result<AgentReply, AgentCheckError> {
    let end = line.iter().position(|b| matches!(b, b'\r' | b'\n')).unwrap_or(line.len());
    if end > MAX_LINE {
        return Err(AgentCheckError::TooLong);
    }

    let line = &line[..end];
    let comment_start = line.iter().position(|&b| b == b'#');
    let (tokens, text) = line.split_at(comment_start.unwrap_or(line.len()));

    let mut reply = AgentReply::default();
    let mut has_valid_token = false;
    for token in tokens.split(|b| matches!(b, b' ' | b'\t' | b',')).filter(|w| !w.is_empty()) {
        match apply_token(&mut reply, token) {
            Ok(()) => has_valid_token = true,
            Err(error) => _ = reply.complaint.get_or_insert(error),
        }
    }
    if !has_valid_token {
        return Err(reply.complaint.unwrap_or(AgentCheckError::Empty));
    }

    if let Some(AgentHealth::Down { reason }) = &mut reply.health {
        *reason = text.get(1..).map(printable).filter(|r| !r.is_empty());
    }
    Ok(reply)
}

fn apply_token(reply: &mut AgentReply, raw: &[u8]) -> Result<(), AgentCheckError> {
    let token = raw.to_ascii_lowercase();
    match token.as_slice() {
        b"ready" => reply.admin = Some(AgentAdmin::Ready),
        b"drain" => reply.admin = Some(AgentAdmin::Drain),
        b"maint" => reply.admin = Some(AgentAdmin::Maint),
        b"up" => reply.health = Some(AgentHealth::Up),
        b"down" | b"fail" | b"stopped" => reply.health = Some(AgentHealth::Down { reason: None }),
        other => {
            if let Some(digits) = other.strip_prefix(b"maxconn:") {
                reply.maxconn = Some(number(digits, u32::MAX, raw)?);
            } else if let Some(weight) = other.strip_prefix(b"weight:") {
                reply.weight = Some(match weight.strip_suffix(b"%") {
                    Some(digits) => percent(digits, raw)?,
                    None => AgentWeight::Absolute(saturating_u16(number(weight, MAX_WEIGHT.into(), raw)?)),
                });
            } else if let Some(digits) = other.strip_suffix(b"%") {
                reply.weight = Some(percent(digits, raw)?);
            } else {
                return Err(AgentCheckError::UnknownWord(quote_token(raw)));
            }
        }
    }
    Ok(())
}

fn percent(digits: &[u8], token: &[u8]) -> Result<AgentWeight, AgentCheckError> {
    // HAProxy caps the percentage instead of rejecting it: 25600% turns the smallest weight into the largest.
    Ok(AgentWeight::Percent(saturating_u16(number(digits, u32::MAX, token)?.min(25_600))))
}

/// Parses one or more decimal digits as a number of at most `max`.
fn number(digits: &[u8], max: u32, token: &[u8]) -> Result<u32, AgentCheckError> {
    if digits.is_empty() || !digits.iter().all(u8::is_ascii_digit) {
        return Err(AgentCheckError::UnknownWord(quote_token(token)));
    }

    digits
        .iter()
        .try_fold(0u32, |n, d| n.checked_mul(10)?.checked_add(u32::from(d - b'0')))
        .filter(|&n| n <= max)
        .ok_or_else(|| AgentCheckError::OutOfRange(quote_token(token)))
}

fn saturating_u16(n: u32) -> u16 {
    u16::try_from(n).unwrap_or(u16::MAX)
}

fn quote_token(token: &[u8]) -> String {
    token[..token.len().min(MAX_QUOTED_LEN)].escape_ascii().to_string()
}

fn printable(text: &[u8]) -> String {
    text.trim_ascii().escape_ascii().to_string()
}
