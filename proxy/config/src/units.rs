//! Parsing and formatting of durations, sizes and switches.

use std::time::Duration;

/// A unit's factor and its names. The first name is used for output.
type Unit = (u64, &'static [&'static str]);

/// Units of time in milliseconds, largest first.
const TIME_UNITS: [Unit; 5] = [
    (86_400_000, &["d", "day", "days"]),
    (3_600_000, &["h", "hr", "hrs", "hour", "hours"]),
    (60_000, &["m", "min", "mins", "minute", "minutes"]),
    (1_000, &["s", "sec", "secs", "second", "seconds"]),
    (1, &["ms", "msec", "millisecond", "milliseconds"]),
];
/// Units of size in bytes, largest first. All spellings are powers of 1024, as in HAProxy and nginx.
const SIZE_UNITS: [Unit; 4] = [
    (1 << 30, &["GiB", "Gi", "GB", "G"]),
    (1 << 20, &["MiB", "Mi", "MB", "M"]),
    (1 << 10, &["KiB", "Ki", "KB", "K"]),
    (1, &["", "B", "bytes"]),
];

/// Parses a duration such as `10s`, `1.5h`, `1m30s`, `5 minutes` or `0`. The units must be in descending order.
pub fn parse_duration(text: &str) -> Option<Duration> {
    if !text.is_empty() && text.bytes().all(|byte| byte == b'0') {
        return Some(Duration::ZERO);
    }

    let mut rest = text;
    let mut total = 0_u64;
    let mut previous_factor = u64::MAX;
    loop {
        let (millis, factor, after) = quantity(rest, &TIME_UNITS)?;
        if factor >= previous_factor {
            return None;
        }

        rest = after;
        total = total.saturating_add(millis);
        previous_factor = factor;
        if rest.is_empty() {
            return Some(Duration::from_millis(total));
        }
    }
}

/// Parses a size such as `16KiB`, `16k`, `1.5MB` or a plain number of bytes.
pub(crate) fn parse_size(text: &str) -> Option<u64> {
    let (bytes, _, rest) = quantity(text, &SIZE_UNITS)?;
    rest.is_empty().then_some(bytes)
}

/// Parses the number and unit at the start of `text`. Returns the value in the smallest unit, the factor of the given
/// unit, and the remaining text. Fails if the value is not a whole multiple of the smallest unit.
fn quantity<'t>(text: &'t str, units: &[Unit]) -> Option<(u64, u64, &'t str)> {
    let take = |text: &'t str, matches: fn(char) -> bool| {
        let (taken, rest) = text.split_at(text.find(|c| !matches(c)).unwrap_or(text.len()));
        (taken, rest.trim_start_matches(' '))
    };

    let (number, rest) = take(text, |c| c.is_ascii_digit() || c == '.');
    let (unit, rest) = take(rest, |c| c.is_ascii_alphabetic());
    let (factor, _) = units.iter().find(|(_, names)| names.iter().any(|name| name.eq_ignore_ascii_case(unit)))?;

    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    let scale = 10_u128.checked_pow(u32::try_from(fraction.len()).ok()?)?;
    let scaled = format!("{whole}{fraction}").parse::<u128>().ok()?.checked_mul(u128::from(*factor))?;
    scaled.is_multiple_of(scale).then(|| (u64::try_from(scaled / scale).unwrap_or(u64::MAX), *factor, rest))
}

/// Formats a duration with the largest unit that represents it exactly.
pub(crate) fn format_duration(duration: Duration) -> String {
    with_largest_unit(duration.as_millis(), &TIME_UNITS).unwrap_or_else(|| "0s".into())
}

/// Formats a size with the largest unit that represents it exactly.
pub(crate) fn format_size(size: usize) -> String {
    with_largest_unit(size as u128, &SIZE_UNITS).unwrap_or_else(|| "0".into())
}

fn with_largest_unit(value: u128, units: &[Unit]) -> Option<String> {
    let (factor, names) = units.iter().find(|(factor, _)| value > 0 && value.is_multiple_of(u128::from(*factor)))?;
    Some(format!("{}{}", value / u128::from(*factor), names.first()?))
}

/// Words that enable or disable a setting, in any case.
const ON_WORDS: [&str; 4] = ["true", "on", "yes", "enabled"];
const OFF_WORDS: [&str; 5] = ["false", "off", "no", "disabled", "none"];

/// Parses a word such as `true`, `Off` or `YES`.
pub(crate) fn parse_switch(text: &str) -> Option<bool> {
    let is_one_of = |words: &[&str]| words.iter().any(|word| word.eq_ignore_ascii_case(text));
    if is_one_of(&ON_WORDS) { Some(true) } else { is_one_of(&OFF_WORDS).then_some(false) }
}

pub(crate) const MILLISECOND: Duration = Duration::from_millis(1);
pub(crate) const SECOND: Duration = Duration::from_secs(1);
pub(crate) const MINUTE: Duration = Duration::from_secs(60);
pub(crate) const HOUR: Duration = Duration::from_secs(3600);
pub(crate) const DAY: Duration = Duration::from_secs(86_400);

pub(crate) const KIB: usize = 1 << 10;
pub(crate) const MIB: usize = 1 << 20;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn common_spellings_of_durations_are_parsed() {
        for text in ["90s", "90000ms", "1m30s", "1m 30s", "1.5m", "90 S", "1 minute 30 seconds", "0h1min30sec"] {
            assert_eq!(parse_duration(text), Some(Duration::from_secs(90)), "{text}");
        }
        for text in ["", "s", ".s", "90", "1m30", "30s1m", "1s1s", "-1s", "1,5s", "1.2.3s", "0.5ms", "1 month"] {
            assert_eq!(parse_duration(text), None, "{text}");
        }
    }

    #[test]
    fn common_spellings_of_sizes_are_parsed() {
        for text in ["16384", "16384 B", "16KiB", "16k", "16 KB", "16Ki", "0.015625MiB"] {
            assert_eq!(parse_size(text), Some(16_384), "{text}");
        }
        for text in ["", "k", "16k1", "16.384", "16,384", "16 kbit"] {
            assert_eq!(parse_size(text), None, "{text}");
        }
    }
}
