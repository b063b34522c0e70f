//! The number of additional shards that a rollout may use.

use std::borrow::Cow;

use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Serialize};

const RULE: &str = "type(self) == int ? self >= 1 && self <= 100 : self.matches('^([1-9][0-9]?|100)%$')";
const ADVICE: &str = "write a number of shards from 1 to 100, or a percentage from '1%' to '100%'";

/// The value of `maxSurge`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "IntOrString", into = "IntOrString")]
pub enum MaxSurge {
    /// A number of shards.
    Shards(u8),
    /// A percentage of the desired shards.
    Percent(u8),
}

impl MaxSurge {
    /// Returns the number of additional shards, given the `desired` number.
    #[must_use]
    pub fn of(self, desired: usize) -> usize {
        match self {
            Self::Shards(number) => desired.min(number.into()),
            Self::Percent(percent) => (desired * usize::from(percent)).div_ceil(100),
        }
    }
}

impl Default for MaxSurge {
    fn default() -> Self {
        Self::Percent(25)
    }
}

impl TryFrom<IntOrString> for MaxSurge {
    type Error = &'static str;

    fn try_from(value: IntOrString) -> Result<Self, Self::Error> {
        let surge = match value {
            IntOrString::Int(number) => number.try_into().ok().map(Self::Shards),
            IntOrString::String(text) => text.strip_suffix('%').and_then(|text| text.parse().ok()).map(Self::Percent),
        };
        surge.filter(|surge| matches!(surge, Self::Shards(1..=100) | Self::Percent(1..=100))).ok_or(ADVICE)
    }
}

impl From<MaxSurge> for IntOrString {
    fn from(surge: MaxSurge) -> Self {
        match surge {
            MaxSurge::Shards(number) => Self::Int(number.into()),
            MaxSurge::Percent(percent) => Self::String(format!("{percent}%")),
        }
    }
}

impl JsonSchema for MaxSurge {
    fn schema_name() -> Cow<'static, str> {
        "MaxSurge".into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({
            "x-kubernetes-int-or-string": true,
            "x-kubernetes-validations": [{ "rule": RULE, "message": ADVICE }],
        })
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn percentage_is_rounded_up_and_invalid_values_are_refused() {
        assert_eq!([1, 4, 5, 100].map(|shards| MaxSurge::default().of(shards)), [1, 1, 2, 25]);

        let of_six = |value| serde_json::from_value(value).ok().map(|surge: MaxSurge| surge.of(6));
        assert_eq!([json!(2), json!(9), json!("1%"), json!("100%")].map(of_six), [2, 6, 1, 6].map(Some));
        assert_eq!([json!(0), json!(-1), json!("2"), json!("0%"), json!("101%")].map(of_six), [None; 5]);
    }
}
