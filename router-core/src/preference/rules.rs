//! Configured rules that derive a [`Preference`] from a request. All replicas have the same rules, except for the
//! region.

use std::collections::HashMap;

use super::Preference;
use crate::{
    room::{self, Request, RoomName, Target},
    shard::{Label, ShardName},
    shard_set::ShardSet,
};

/// Rules that determine a request's preference. The default has no preferences.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Rules {
    /// The live release: the Jitsi release that new rooms prefer unless another rule applies.
    pub release: Option<Label>,
    /// Releases of tenants that do not use the live release, keyed by normalised name ([`RoomName::tenant`]).
    pub tenants: HashMap<String, Label>,
    /// Query parameter with which a request can select a release.
    pub release_parameter: Option<String>,
    /// The region of this replica.
    pub region: Option<Label>,
    /// Separator in room names of the form `<room><separator><shard>`, which select a shard by name.
    pub shard_suffix: Option<String>,
}

/// Releases that take precedence over the live release for one request.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Releases {
    /// The release selected by the request's query parameter.
    pub requested: Option<Label>,
    /// The release configured for the request's tenant.
    pub tenant: Option<Label>,
}

impl Releases {
    /// Returns the first of these that is set: the release that the request selects, `page`, and the tenant's release.
    /// `page` is the release of the shard that served the room's page, and therefore of the scripts that the browser
    /// runs.
    #[must_use]
    pub fn with_page(&self, page: Option<Label>) -> Option<Label> {
        self.requested.clone().or(page).or_else(|| self.tenant.clone())
    }
}

impl Rules {
    /// Returns the releases that apply to a request. A parameter that is not a valid release name is ignored. Requests
    /// for a page's files inherit the release parameter of that page.
    ///
    /// For a request without a room, the tenant is taken from the first path segment (`/acme/libs/app.js`).
    #[must_use]
    pub fn releases_of(&self, target: &Target, request: &Request<'_>) -> Releases {
        if self.release_parameter.is_none() && self.tenants.is_empty() {
            return Releases::default();
        }

        let requested_release = |request: &Request<'_>| {
            let value = room::value(request.query?, self.release_parameter.as_ref()?)?;
            Label::new(str::from_utf8(value).ok()?).ok()
        };
        let from_page =
            || request.page().filter(|_| matches!(target, Target::File(_))).as_ref().and_then(requested_release);

        let tenant = match target {
            _ if self.tenants.is_empty() => None,
            Target::Room(name) | Target::Page(name) | Target::File(name) => self.tenants.get(name.tenant()),
            Target::Roomless | Target::Bridge(_) | Target::Session(_) => {
                room::first_segment(request.path).and_then(|tenant| self.tenants.get(&tenant))
            }
        };

        Releases { requested: requested_release(request).or_else(from_page), tenant: tenant.cloned() }
    }

    /// Returns the placement preference for a request that selects `release`, or the live release if `release` is
    /// `None`. Returns `None` if nothing is preferred.
    #[must_use]
    pub fn preference(
        &self,
        release: Option<&Label>,
        name: Option<&RoomName>,
        shards: &ShardSet,
    ) -> Option<Preference> {
        let preference = Preference {
            shard: name.and_then(|name| self.named_shard(name.room(), shards)),
            release: release.or(self.release.as_ref()).cloned(),
            or_release: self.release.clone().filter(|live| release.is_some_and(|requested| requested != live)),
            region: self.region.clone(),
        };
        (preference != Preference::default()).then_some(preference)
    }

    /// Returns the shard whose name follows the separator at the end of the room's name. The longest match wins:
    /// `r_a_b` selects `a_b` rather than `b`.
    fn named_shard(&self, room: &str, shards: &ShardSet) -> Option<ShardName> {
        let separator = self.shard_suffix.as_deref()?;
        let is_named = |shard: &&ShardName| {
            let halves = room.len().checked_sub(shard.as_str().len()).and_then(|at| room.split_at_checked(at));
            // Room names are normalised to lower case, but shard names are not.
            let matching = halves.filter(|(_, end)| end.eq_ignore_ascii_case(shard.as_str()));
            matching.and_then(|(start, _)| start.strip_suffix(separator)).is_some_and(|own| !own.is_empty())
        };

        let named = shards.iter().map(|shard| &shard.name).filter(is_named);
        named.max_by_key(|name| name.as_str().len()).cloned()
    }
}
