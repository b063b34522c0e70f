//! Test fixture for a group.

use std::time::Duration;

use controller_api::GroupKind;

use super::{Basis, GroupModel, Options};

/// Returns an autoscaled group of two to six bridges.
pub(crate) fn bridges() -> GroupModel {
    let options = Options {
        min: 2,
        max: 6,
        up_quantity: 1,
        down_quantity: 1,
        up_threshold: 0.6,
        down_threshold: 0.3,
        period: Duration::from_secs(60),
        up_periods: 2,
        down_periods: 4,
    };
    GroupModel {
        kind: GroupKind::Jvb,
        basis: Basis::Stress,
        options,
        spares: None,
        autoscale: true,
        launch: true,
        scheduler: true,
        reconfigure: true,
        grace: Duration::from_secs(480),
        grace_until: None,
        protected: Duration::from_secs(600),
        protect_launches_until: None,
        count_override: None,
        schedule: None,
    }
}
