//! The providers that launch, list and delete machines: a script, DigitalOcean and Oracle Cloud.

mod api;
mod custom;
mod digitalocean;
mod input;
mod oracle;
mod provider;
mod settings;
#[cfg(test)]
mod testing;

pub use self::settings::CloudArgs;
pub(crate) use self::{
    provider::{Capabilities, Cloud, Error, Launch, Machine, Scope, Target},
    settings::Clouds,
};
