//! The rules that let a reader understand the responses of other releases.

/// Declares a module's response objects, in which every field may be missing. In tests, `OBJECTS` lists their fields
/// for the reference page.
macro_rules! responses {
    ($(
        $(#[$attribute:meta])*
        pub struct $name:ident $(<$parameter:ident $(= $default:ty)?>)? {$(
            $(#[doc = $doc:literal])*
            $(#[serde($($option:tt)*)])?
            pub $field:ident: $type:ty,
        )*}
    )*) => {
        $(
            $(#[$attribute])*
            #[derive(Clone, Debug, Default, PartialEq, serde::Deserialize, serde::Serialize)]
            #[serde(default)]
            pub struct $name $(<$parameter $(= $default)?>)? {$(
                $(#[doc = $doc])*
                $(#[serde($($option)*)])?
                pub $field: $type,
            )*}
        )*

        #[cfg(test)]
        pub(crate) const OBJECTS: &[crate::reference::Object] = &[$(
            crate::reference::Object {
                name: stringify!($name),
                fields: &[$(crate::reference::Field {
                    name: stringify!($field),
                    description: concat!($($doc),*),
                    serde_options: stringify!($($($option)*)?),
                }),*],
            }
        ),*];
    };
}

/// Declares an enum that is a string in JSON, and that a later release may extend.
macro_rules! open_enum {
    (
        $(#[$attribute:meta])*
        pub enum $name:ident { $($(#[$doc:meta])* $variant:ident = $text:literal,)* }
    ) => {
        $(#[$attribute])*
        #[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, serde::Deserialize, serde::Serialize)]
        pub enum $name {
            $($(#[$doc])* #[serde(rename = $text)] $variant,)*
            /// A value that this release does not know. It is empty if the field is missing.
            #[serde(untagged)]
            Unknown(String),
        }

        impl $name {
            #[must_use]
            pub fn as_str(&self) -> &str {
                match self {
                    $(Self::$variant => $text,)*
                    Self::Unknown(text) => text,
                }
            }

            #[must_use]
            pub fn is_known(&self) -> bool {
                !matches!(self, Self::Unknown(_))
            }
        }

        impl From<&str> for $name {
            fn from(text: &str) -> Self {
                match text {
                    $($text => Self::$variant,)*
                    _ => Self::Unknown(text.into()),
                }
            }
        }

        impl std::fmt::Display for $name {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.write_str(self.as_str())
            }
        }

        impl Default for $name {
            fn default() -> Self {
                Self::Unknown(String::new())
            }
        }
    };
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use crate::shards::{MeetingCheck, ShardState, ShardView};

    #[test]
    fn response_of_another_release_is_read_without_inventing_facts() {
        let json = json!({"state": "paused", "discovery": "down", "meeting_check": {"result": "skipped"}, "new": 1});
        let shard: ShardView = serde_json::from_value(json).unwrap();

        assert_eq!((shard.state.as_str(), shard.state.is_known()), ("paused", false));
        assert_eq!((shard.discovery, shard.meeting_check), (ShardState::Down, Some(MeetingCheck::Pending)));
        assert!(!shard.health.is_known());
        assert_eq!([shard.rooms, shard.tunnels, shard.tunnels_in_cluster], [None; 3]);
    }
}
