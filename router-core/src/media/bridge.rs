//! Bridge names, which determine the prefixes of the bridges' ICE ufrags.

use std::{borrow::Borrow, cmp::Ordering, collections::BTreeMap, net::SocketAddr};

use serde::{Deserialize, Serialize};

/// The media address of each bridge. Client packets are forwarded only to these addresses.
pub type Bridges = BTreeMap<BridgeName, SocketAddr>;

/// Length of the ufrags that Chrome and Safari generate. Such a ufrag can contain a `+` like a bridge's, so the two are
/// distinguished by length: a bridge's ufrags are always longer.
const BROWSER_UFRAG_LEN: usize = 4;

/// A bridge's name: up to 63 letters, digits, `-`, `_` and `.`, with at least two letters or digits.
///
/// ICE does not allow the punctuation in a ufrag (RFC 8839, section 5.4), so only the letters and digits identify the
/// bridge. `jvb-2` and `jvb2` have the same ufrag prefix, and compare as equal.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct BridgeName {
    name: Box<str>,
    /// The letters and digits of the name.
    key: Box<str>,
}

impl BridgeName {
    /// Returns the name as a string.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.name
    }

    /// Returns the value that the bridge must have as `videobridge.ice.ufrag-prefix`.
    #[must_use]
    pub fn ufrag_prefix(&self) -> String {
        format!("{}+", self.key)
    }
}

impl TryFrom<String> for BridgeName {
    type Error = &'static str;

    fn try_from(name: String) -> Result<Self, Self::Error> {
        let key = name.replace(['-', '_', '.'], "");
        let is_valid = name.len() <= 63 && key.len() >= 2 && key.bytes().all(|byte| byte.is_ascii_alphanumeric());
        if is_valid {
            Ok(Self { name: name.into(), key: key.into() })
        } else {
            Err("must be up to 63 letters, digits, '-', '_' or '.', with at least two letters or digits")
        }
    }
}

impl From<BridgeName> for String {
    fn from(name: BridgeName) -> Self {
        name.name.into()
    }
}

impl PartialEq for BridgeName {
    fn eq(&self, other: &Self) -> bool {
        self.key == other.key
    }
}

impl Eq for BridgeName {}

impl PartialOrd for BridgeName {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for BridgeName {
    fn cmp(&self, other: &Self) -> Ordering {
        self.key.cmp(&other.key)
    }
}

/// Borrows the letters and digits of the name, by which names are compared.
impl Borrow<str> for BridgeName {
    fn borrow(&self) -> &str {
        &self.key
    }
}

/// Returns the bridge that generated this ufrag.
pub(super) fn of_ufrag<'a>(bridges: &'a Bridges, ufrag: &str) -> Option<(&'a BridgeName, &'a SocketAddr)> {
    if ufrag.len() <= BROWSER_UFRAG_LEN {
        return None;
    }

    let (prefix, _) = ufrag.split_once('+')?;
    bridges.get_key_value(prefix)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ufrag_prefix_is_the_name_without_punctuation() {
        let address = SocketAddr::from(([10, 0, 0, 1], 10_000));
        let names = ["jvb1", "jvb-2", "JVB_3.eu", "b4", "shard0jvb1"];
        let bridges: Bridges = names.map(|name| (BridgeName::try_from(name.to_owned()).unwrap(), address)).into();
        let find = |ufrag: &str| of_ufrag(&bridges, ufrag).map(|(name, _)| String::from(name.clone()));
        for (name, prefix) in names.into_iter().zip(["jvb1+", "jvb2+", "JVB3eu+", "b4+", "shard0jvb1+"]) {
            assert_eq!(BridgeName::try_from(name.to_owned()).unwrap().ufrag_prefix(), prefix);
            assert_eq!(find(&format!("{prefix}1f9c")).as_deref(), Some(name));
        }
        assert_eq!(find("b4+x"), None, "a browser's ufrag belongs to no bridge");
        for invalid in ["", "a", "a--", "jvb 1", "jvb+1", "jvb:1", "brücke", &"x".repeat(64)] {
            assert!(BridgeName::try_from(invalid.to_owned()).is_err(), "{invalid}");
        }
    }
}
