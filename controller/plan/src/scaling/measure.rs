//! Turns the report of a bridge or Jigasi instance into the load by which its group scales.

use super::Step;
use crate::report::Report;

/// The most stress that one participant can cause. An instance that reports more measures something else, such as
/// the other programs on its node.
const MAX_STRESS_PER_PARTICIPANT: f64 = 0.1;
/// The fewest packets per second with which a participant counts, which is half of what Jicofo assumes. A bridge that
/// lacks CPU forwards fewer packets, but keeps its participants.
const MIN_PACKETS_PER_PARTICIPANT: f64 = 250.0;

/// How a group's load is measured.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Measure {
    /// The stress as it is reported, as in jitsi-autoscaler.
    Reported,
    /// The reported stress, as far as the participants explain it.
    Participants {
        /// The packets per second at which a bridge reports a stress of 1, if its stress is its packet rate.
        packet_capacity: Option<f64>,
    },
}

impl Step {
    /// Returns how the load of bridges is measured under this rule.
    #[must_use]
    pub fn measure(self, packet_capacity: Option<f64>) -> Measure {
        match self {
            Self::Fixed => Measure::Reported,
            Self::Proportional => Measure::Participants { packet_capacity },
        }
    }
}

impl Measure {
    /// Returns the load of the instance that sent the report, if it is known.
    #[must_use]
    pub fn load(self, report: &Report) -> Option<f64> {
        let (Self::Participants { packet_capacity }, Some(participants)) = (self, report.endpoints) else {
            return report.stress;
        };
        let participants = f64::from(u32::try_from(participants).unwrap_or(u32::MAX));

        let measured = report.stress.map(|stress| stress.min(participants * MAX_STRESS_PER_PARTICIPANT));
        let least = packet_capacity.map(|capacity| participants * MIN_PACKETS_PER_PARTICIPANT / capacity);
        measured.into_iter().chain(least).reduce(f64::max)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn participants_bound_the_load() {
        let by_packets = Measure::Participants { packet_capacity: Some(50_000.0) };
        let by_unknown_measure = Measure::Participants { packet_capacity: None };

        for (case, measure, stress, endpoints, expected) in [
            ("an ordinary report", by_packets, Some(0.7), Some(60), Some(0.7)),
            ("an empty bridge on a busy node", by_unknown_measure, Some(0.72), Some(0), Some(0.0)),
            ("a wrong report", by_packets, Some(50.0), Some(2), Some(0.2)),
            ("a starved bridge", by_packets, Some(0.1), Some(150), Some(0.75)),
            ("no stress", by_packets, None, Some(150), Some(0.75)),
            ("no stress and no known capacity", by_unknown_measure, None, Some(150), None),
            ("no participant count", by_packets, Some(0.7), None, Some(0.7)),
            ("the rule of jitsi-autoscaler", Measure::Reported, Some(0.72), Some(0), Some(0.72)),
        ] {
            assert_eq!(measure.load(&Report { stress, endpoints, ..Report::default() }), expected, "{case}");
        }
    }
}
