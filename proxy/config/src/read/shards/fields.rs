//! Reads the fields that all sources of shards have.

use router_core::shard::Labels;

use crate::{
    defaults,
    section::{Field, Section},
};

/// Maximum weight, the same as in HAProxy.
pub(super) const MAX_WEIGHT: u16 = 256;

pub(super) fn weight(s: &mut Section<'_>) -> u16 {
    s.number("weight", defaults::WEIGHT, 0, MAX_WEIGHT)
}

pub(super) fn labels(s: &mut Section<'_>) -> Labels {
    Labels { release: s.optional("release", Field::label), region: s.optional("region", Field::label) }
}

pub(super) fn port(s: &mut Section<'_>, name: &'static str) -> Option<u16> {
    s.optional(name, |field| field.number(1, u16::MAX))
}
