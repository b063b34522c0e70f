//! The key that all replicas share.

use std::fmt;

/// Length of a key, which is also the minimum amount of key material in a file.
const KEY_BYTES: usize = 32;
/// Minimum number of distinct byte values in a key. A random key fails this check with a probability below 1 in 10^20.
const MIN_DISTINCT_BYTES: usize = 10;
/// Context string for domain separation in the key derivation.
const CONTEXT: &str = "roompin 2026 mesh pre-shared key";

/// A 32-byte pre-shared key. Any peer that has it is trusted as a replica.
#[derive(Clone, PartialEq, Eq)]
pub struct MeshKey([u8; KEY_BYTES]);

/// Error in parsing a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum KeyError {
    /// The content is not raw bytes, hex or base64.
    #[error(
        "must contain a random key: 32 raw bytes, 64 hex digits, or at least 32 bytes in base64 (openssl rand -base64 32)"
    )]
    Form,
    /// The key has fewer than 32 bytes.
    #[error("contains a key of {0} bytes, but 32 are required (openssl rand -base64 32)")]
    Short(usize),
    /// The key has too few distinct byte values to be random.
    #[error("contains a key that is not random (generate one with openssl rand -base64 32)")]
    Poor,
}

impl MeshKey {
    /// Parses the content of a key file: exactly 32 raw bytes, 64 hex digits, or at least 32 bytes in base64 (either
    /// alphabet, with or without padding). Whitespace around text is ignored.
    ///
    /// # Errors
    /// Fails if the content has none of these formats or is not random enough.
    pub fn parse(content: &[u8]) -> Result<Self, KeyError> {
        let text = content.trim_ascii();
        let is_text = text.iter().all(u8::is_ascii_graphic);
        let bytes = if content.len() == KEY_BYTES && !is_text {
            content.to_vec()
        } else if is_text && text.iter().all(u8::is_ascii_hexdigit) && text.len().is_multiple_of(2) {
            text.chunks(2).map(|pair| hex_digit(pair[0]) << 4 | hex_digit(pair[1])).collect()
        } else if is_text {
            base64(text).ok_or(KeyError::Form)?
        } else {
            return Err(KeyError::Form);
        };

        if bytes.len() < KEY_BYTES {
            return Err(KeyError::Short(bytes.len()));
        }

        let mut seen = [false; 256];
        bytes.iter().for_each(|byte| seen[usize::from(*byte)] = true);
        if seen.iter().filter(|seen| **seen).count() < MIN_DISTINCT_BYTES {
            return Err(KeyError::Poor);
        }

        Ok(Self(blake3::derive_key(CONTEXT, &bytes)))
    }

    /// Returns the secret key material.
    pub fn bytes(&self) -> &[u8; KEY_BYTES] {
        &self.0
    }
}

impl fmt::Debug for MeshKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("MeshKey(..)")
    }
}

/// The value of a hex digit.
fn hex_digit(c: u8) -> u8 {
    match c {
        b'0'..=b'9' => c - b'0',
        b'a'..=b'f' => c - b'a' + 10,
        _ => c.wrapping_sub(b'A').wrapping_add(10),
    }
}

/// Decodes base64 in either alphabet of RFC 4648. Trailing bits must be 0.
fn base64(text: &[u8]) -> Option<Vec<u8>> {
    let padding = text.iter().rev().take_while(|c| **c == b'=').count();
    if padding > 2 || (padding > 0 && !text.len().is_multiple_of(4)) {
        return None;
    }

    let mut bytes = Vec::new();
    let mut bits = 0_u32;
    let mut bit_count = 0_u32;
    for c in &text[..text.len() - padding] {
        let value = match c {
            b'A'..=b'Z' => c - b'A',
            b'a'..=b'z' => c - b'a' + 26,
            b'0'..=b'9' => c - b'0' + 52,
            b'+' | b'-' => 62,
            b'/' | b'_' => 63,
            _ => return None,
        };

        bits = bits << 6 | u32::from(value);
        bit_count += 6;
        if bit_count >= 8 {
            bit_count -= 8;
            bytes.push((bits >> bit_count).to_le_bytes()[0]);
            bits &= (1 << bit_count) - 1;
        }
    }

    (bits == 0 && bit_count < 6).then_some(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    const HEX: &str = "00112233445566778899aabbccddeeff0f1e2d3c4b5a69788796a5b4c3d2e1f0";
    const BASE64: &str = "ABEiM0RVZneImaq7zN3u/w8eLTxLWml4h5altMPS4fA=";

    fn raw() -> Vec<u8> {
        (0..32).map(|n| u8::from_str_radix(&HEX[2 * n..2 * n + 2], 16).unwrap()).collect()
    }

    #[test]
    fn all_encodings_give_the_same_key() {
        let key = MeshKey::parse(&raw()).unwrap();
        for text in [
            HEX.to_owned(),
            HEX.to_uppercase() + "\n",
            format!("  {BASE64}\r\n"),
            BASE64.trim_end_matches('=').into(),
            BASE64.replace('/', "_"),
        ] {
            assert_eq!(MeshKey::parse(text.as_bytes()).unwrap(), key, "{text}");
        }
        let mut other = raw();
        other[31] ^= 1;
        assert_ne!(MeshKey::parse(&other).unwrap(), key);
    }

    #[test]
    fn all_bytes_of_a_long_key_are_used() {
        let long = "ABEiM0RVZneImaq7zN3u/w8eLTxLWml4h5altMPS4fAB";
        assert_ne!(MeshKey::parse(long.as_bytes()).unwrap(), MeshKey::parse(BASE64.as_bytes()).unwrap());
    }

    #[test]
    fn weak_or_malformed_keys_are_rejected() {
        let error = |content: &[u8]| MeshKey::parse(content).unwrap_err();
        assert_eq!(error(b"0123456789abcdef0123456789abcdef\n"), KeyError::Short(16));
        assert_eq!(error(b"correct-horse-battery-staple-32c"), KeyError::Short(24));
        assert_eq!(error(b"a passphrase of several words"), KeyError::Form);
        assert_eq!(error("0".repeat(64).as_bytes()), KeyError::Poor);
        assert_eq!(error(&[7; 32]), KeyError::Poor);
        assert_eq!(error(&raw()[..31]), KeyError::Form);
        assert_eq!(error(&[raw(), vec![1]].concat()), KeyError::Form);
        assert_eq!(error(BASE64.replace("A=", "B=").as_bytes()), KeyError::Form, "non-zero trailing bits");
        assert_eq!(error(b"\n"), KeyError::Short(0));
    }

    #[test]
    fn debug_output_hides_the_key() {
        assert_eq!(format!("{:?}", MeshKey::parse(HEX.as_bytes()).unwrap()), "MeshKey(..)");
    }
}
