//! Variable-length integer encoding of the peers protocol (doc/peers.txt, "Encoding").

/// Smallest value that takes more than one byte.
const MULTI_BYTE_MIN: u64 = 0xf0;
/// Maximum encoded length of a 64-bit value.
const MAX_BYTES: usize = 10;

/// Appends a variable-length integer.
pub(super) fn put(out: &mut Vec<u8>, value: u64) {
    let byte = |value: u64| value.to_le_bytes()[0];
    if value < MULTI_BYTE_MIN {
        return out.push(byte(value));
    }

    out.push(byte(value) | 0xf0);
    let mut rest = (value - MULTI_BYTE_MIN) >> 4;
    while rest >= 0x80 {
        out.push(byte(rest) | 0x80);
        rest = (rest - 0x80) >> 7;
    }
    out.push(byte(rest));
}

/// Cursor over a byte slice. Reads return `None` on truncated input, after which the reader must not be used.
#[derive(Clone, Copy, Debug)]
pub(super) struct Reader<'a>(pub(super) &'a [u8]);

impl<'a> Reader<'a> {
    /// Reads a variable-length integer. Returns `None` if it is truncated or exceeds 64 bits.
    pub(super) fn number(&mut self) -> Option<u64> {
        let (first, rest) = self.0.split_first()?;
        self.0 = rest;
        let mut value = u128::from(*first);
        if u64::from(*first) < MULTI_BYTE_MIN {
            return value.try_into().ok();
        }

        for index in 0..MAX_BYTES {
            let (next, rest) = self.0.split_first()?;
            self.0 = rest;
            value += u128::from(*next) << (4 + 7 * index);
            if *next < 0x80 {
                return value.try_into().ok();
            }
        }
        None
    }

    /// Reads a big-endian `u32`.
    pub(super) fn u32_be(&mut self) -> Option<u32> {
        let (bytes, rest) = self.0.split_first_chunk()?;
        self.0 = rest;
        Some(u32::from_be_bytes(*bytes))
    }

    /// Reads `count` bytes.
    pub(super) fn bytes(&mut self, count: u64) -> Option<&'a [u8]> {
        let (bytes, rest) = self.0.split_at_checked(usize::try_from(count).ok()?)?;
        self.0 = rest;
        Some(bytes)
    }

    /// Reads a length-prefixed byte string.
    pub(super) fn text(&mut self) -> Option<&'a [u8]> {
        let length = self.number()?;
        self.bytes(length)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn encoded(value: u64) -> Vec<u8> {
        let mut out = Vec::new();
        put(&mut out, value);
        out
    }

    #[test]
    fn encoding_matches_the_specification() {
        assert_eq!(encoded(0x1234), [0xf4, 0x94, 0x01], "the example of doc/peers.txt");
        // Length boundaries from doc/peers-v2.0.txt.
        let lengths = [(239, 1), (240, 2), (2_287, 2), (2_288, 3), (264_431, 3), (264_432, 4), (33_818_863, 4)];
        for (value, length) in lengths.into_iter().chain([(33_818_864, 5), (u64::MAX, 10)]) {
            assert_eq!(encoded(value).len(), length, "{value}");
        }
    }

    #[test]
    fn integers_round_trip_and_truncated_input_fails() {
        let values = (0..64).flat_map(|bit| [1 << bit, (1 << bit) - 1, u64::MAX >> bit]);
        for value in values.chain([239, 240, 2_287, 2_288, 264_431, 264_432]) {
            let bytes = encoded(value);
            let mut reader = Reader(&bytes);
            assert_eq!((reader.number(), reader.0), (Some(value), &[][..]));
            for end in 0..bytes.len() {
                assert_eq!(Reader(&bytes[..end]).number(), None);
            }
        }
        assert_eq!(Reader(&[0xff; 30]).number(), None, "longer than any valid encoding");
        assert_eq!(Reader(&[5, b'a']).text(), None);
    }
}
