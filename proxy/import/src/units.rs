//! Durations and sizes in HAProxy's and Roompin's notation.

/// Parses a duration into milliseconds: `5s`, `300ms`, `1d`, or a plain number (HAProxy configuration manual, 2.5).
pub(crate) fn parse_duration(text: &str) -> Option<u64> {
    let digits = text.find(|c: char| !c.is_ascii_digit()).unwrap_or(text.len());
    let (number, unit) = text.split_at(digits);
    let number: u64 = number.parse().ok()?;
    match unit {
        "us" => Some(number.div_ceil(1_000)),
        "" | "ms" => Some(number),
        "s" => number.checked_mul(1_000),
        "m" => number.checked_mul(60_000),
        "h" => number.checked_mul(3_600_000),
        "d" => number.checked_mul(86_400_000),
        _ => None,
    }
}

/// Parses a size such as `200k` (HAProxy configuration manual, 2.6).
pub(crate) fn size(text: &str) -> Option<u64> {
    let (number, factor) = match text.to_ascii_lowercase() {
        text if text.ends_with('k') => (text.trim_end_matches('k').to_owned(), 1 << 10),
        text if text.ends_with('m') => (text.trim_end_matches('m').to_owned(), 1 << 20),
        text if text.ends_with('g') => (text.trim_end_matches('g').to_owned(), 1 << 30),
        text => (text, 1),
    };
    number.parse::<u64>().ok()?.checked_mul(factor)
}

/// Formats a duration for Roompin's configuration.
pub(crate) fn format_duration(millis: u64) -> String {
    let units = [(86_400_000, "d"), (3_600_000, "h"), (60_000, "m"), (1_000, "s")];
    match units.iter().find(|(unit, _)| millis > 0 && millis.is_multiple_of(*unit)) {
        Some((unit, name)) => format!("{}{name}", millis / unit),
        None => format!("{millis}ms"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_and_sizes_are_parsed_and_formatted() {
        assert_eq!(
            ["5s", "300", "1d", "1h", "3m", "900us", "x", "5y"].map(parse_duration).map(Option::unwrap_or_default),
            [5_000, 300, 86_400_000, 3_600_000, 180_000, 1, 0, 0]
        );
        assert_eq!(["200k", "2M", "7", "k"].map(size), [Some(204_800), Some(2 << 20), Some(7), None]);
        assert_eq!([5_000, 1_500, 86_400_000].map(format_duration), ["5s", "1500ms", "1d"]);
    }
}
