//! A prediction as the admin API, the status page and `ctl` show it.

use proxy_api::consequences::{Forecast, ForecastGroup};
use proxy_routing::prediction::{ClientImpact, Prediction, Reason};

use super::count;
use crate::variant_name;

/// Describes a prediction. `event` starts the first sentence.
pub(crate) fn forecast(prediction: &Prediction, event: &str) -> Forecast {
    let mut lines = vec![summary(prediction, event)];
    lines.extend(prediction.others.iter().map(|(&reason, &participants)| describe_group(reason, participants)));
    if prediction.is_incomplete {
        lines.push("Not every replica has reported all of its meetings.".into());
    }

    let group = |(&reason, &participants): (&Reason, _)| ForecastGroup {
        participants,
        outcome: variant_name(reason.outcome()),
        reason: variant_name(reason),
    };
    Forecast {
        participants: prediction.participants(),
        continuing: prediction.continuing,
        others: prediction.others.iter().map(group).collect(),
        rooms_losing_rules: prediction.rooms_losing_rules.len() as u64,
        complete: !prediction.is_incomplete,
        lines,
    }
}

fn summary(prediction: &Prediction, event: &str) -> String {
    let participants = prediction.participants();
    if participants == 0 && prediction.has_connections {
        return "The proxies follow no participant's session, so it is not known who would continue.".into();
    }
    if participants == 0 {
        return "No participant is connected through a proxy, so only the setup was checked.".into();
    }

    let rooms = match prediction.rooms_losing_rules.len() {
        0 => "no room would lose its rules".into(),
        1 => "1 room would lose its rules, such as a password".into(),
        rooms => format!("{rooms} rooms would lose their rules, such as a password"),
    };

    let unknown = prediction.count(|reason| reason.outcome() == ClientImpact::Unknown);
    if unknown == participants {
        return format!("{event}, {rooms}. It is not known who would continue.");
    }

    let bound = if unknown > 0 { "at least " } else { "" };
    let participants = count(participants, "participant");
    format!("{event}, {bound}{} of {participants} would continue, and {rooms}.", prediction.continuing)
}

fn describe_group(reason: Reason, participants: u64) -> String {
    let result = match reason.outcome() {
        ClientImpact::Reload => "would reload",
        ClientImpact::LogIn => "would have to log in again",
        ClientImpact::Leave => "would leave",
        ClientImpact::Unknown => "cannot be predicted",
    };
    format!("{participants} {result}, because {reason}.")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unknown_outcomes_are_not_shown_as_losses() {
        let summary = |continuing, reason| {
            let prediction = Prediction { continuing, others: [(reason, 2)].into(), ..Prediction::default() };
            forecast(&prediction, "Then").lines.remove(0)
        };

        assert!(summary(0, Reason::OldProcess).ends_with("It is not known who would continue."));
        assert!(summary(1, Reason::OldProcess).starts_with("Then, at least 1 of 3 participants would continue"));
        assert!(summary(0, Reason::Bosh).starts_with("Then, 0 of 2 participants would continue"));
    }
}
