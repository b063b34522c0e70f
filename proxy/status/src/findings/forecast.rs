//! A prediction as the admin API, the status page and `ctl` show it.

use proxy_routing::prediction::{Outcome, Prediction, Reason};
use serde::Serialize;

use super::count;

#[derive(Debug, Serialize)]
pub(crate) struct Forecast {
    pub(crate) participants: u64,
    continuing: u64,
    others: Vec<Group>,
    rooms_losing_rules: u64,
    complete: bool,
    /// The same as sentences.
    pub(crate) lines: Vec<String>,
}

/// The participants who would not continue for the same reason.
#[derive(Debug, Serialize)]
struct Group {
    participants: u64,
    outcome: Outcome,
    reason: Reason,
}

impl Forecast {
    /// `event` starts the first sentence.
    pub(crate) fn new(prediction: &Prediction, event: &str) -> Self {
        let group = |(&reason, &participants): (&Reason, _)| Group { participants, outcome: reason.outcome(), reason };
        let mut forecast = Self {
            participants: prediction.participants(),
            continuing: prediction.continuing,
            others: prediction.others.iter().map(group).collect(),
            rooms_losing_rules: prediction.rooms_losing_rules.len() as u64,
            complete: !prediction.is_incomplete,
            lines: Vec::new(),
        };

        forecast.lines.push(forecast.summary(event));
        forecast.lines.extend(forecast.others.iter().map(Group::describe));
        if prediction.is_incomplete {
            forecast.lines.push("Not every replica has reported all of its meetings.".into());
        }
        forecast
    }

    fn summary(&self, event: &str) -> String {
        if self.participants == 0 {
            return "No participant is connected through a proxy, so only the setup was checked.".into();
        }

        let rooms = match self.rooms_losing_rules {
            0 => "no room would lose its rules".into(),
            1 => "1 room would lose its rules, such as a password".into(),
            rooms => format!("{rooms} rooms would lose their rules, such as a password"),
        };

        let unknown = self.others.iter().filter(|group| group.outcome == Outcome::Unknown);
        let unknown: u64 = unknown.map(|group| group.participants).sum();
        if unknown == self.participants {
            return format!("{event}, {rooms}. It is not known who would continue.");
        }

        let bound = if unknown > 0 { "at least " } else { "" };
        let participants = count(self.participants, "participant");
        format!("{event}, {bound}{} of {participants} would continue, and {rooms}.", self.continuing)
    }
}

impl Group {
    fn describe(&self) -> String {
        let result = match self.outcome {
            Outcome::Reload => "would reload",
            Outcome::LogIn => "would have to log in again",
            Outcome::Leave => "would leave",
            Outcome::Unknown => "cannot be predicted",
        };
        format!("{} {result}, because {}.", self.participants, self.reason)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unknown_outcomes_are_not_shown_as_losses() {
        let summary = |continuing, reason| {
            let prediction = Prediction { continuing, others: [(reason, 2)].into(), ..Prediction::default() };
            Forecast::new(&prediction, "Then").lines.remove(0)
        };

        assert!(summary(0, Reason::OldProcess).ends_with("It is not known who would continue."));
        assert!(summary(1, Reason::OldProcess).starts_with("Then, at least 1 of 3 participants would continue"));
        assert!(summary(0, Reason::Bosh).starts_with("Then, 0 of 2 participants would continue"));
    }
}
