//! Compares Kubernetes quantities by value: `0.5` equals `500m`, and `1024Mi` equals `1Gi`.

use serde_json::Value;

/// Quantity suffixes and their multipliers.
const UNITS: [(&str, f64); 16] = [
    ("", 1.0),
    ("n", 1e-9),
    ("u", 1e-6),
    ("m", 1e-3),
    ("k", 1e3),
    ("M", 1e6),
    ("G", 1e9),
    ("T", 1e12),
    ("P", 1e15),
    ("E", 1e18),
    ("Ki", 1024.0),
    ("Mi", 1_048_576.0),
    ("Gi", 1_073_741_824.0),
    ("Ti", 1_099_511_627_776.0),
    ("Pi", 1_125_899_906_842_624.0),
    ("Ei", 1_152_921_504_606_846_976.0),
];

/// Returns whether two quantities are equal. For maps of quantities, `live` must have an equal value for every key of
/// `desired`.
pub(crate) fn same(live: &Value, desired: &Value) -> bool {
    if let (Value::Object(live), Value::Object(desired)) = (live, desired) {
        return desired.iter().all(|(name, desired)| live.get(name).is_some_and(|live| same(live, desired)));
    }

    match (amount(live), amount(desired)) {
        // The tolerance is far below any difference that a user would write, and above floating-point rounding errors.
        (Some(live), Some(desired)) => (live - desired).abs() <= 1e-12 * live.abs().max(desired.abs()),
        _ => false,
    }
}

/// Parses a quantity into a number.
pub fn amount(value: &Value) -> Option<f64> {
    let text = match value {
        Value::String(text) => text,
        Value::Number(number) => return number.as_f64(),
        _ => return None,
    };

    // Try a plain number first, because the exponent in `1e3` is not a suffix.
    if let Ok(number) = text.parse::<f64>() {
        return number.is_finite().then_some(number);
    }

    let end = text.find(|letter: char| letter.is_ascii_alphabetic())?;
    let (number, suffix) = text.split_at(end);
    let unit = UNITS.iter().find(|(known, _)| *known == suffix)?.1;
    Some(number.parse::<f64>().ok()? * unit)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn quantities_are_compared_by_value() {
        for (one, other) in [
            (json!("0.5"), json!("500m")),
            (json!("1000m"), json!("1")),
            (json!(2), json!("2")),
            (json!("1024Mi"), json!("1Gi")),
            (json!("1.5Gi"), json!("1536Mi")),
            (json!("1e3"), json!("1k")),
            (json!("0.1"), json!("100m")),
            (json!("0.3"), json!("300m")),
        ] {
            assert!(same(&one, &other) && same(&other, &one), "{one} {other}");
        }
        for (one, other) in [
            (json!("1G"), json!("1Gi")),
            (json!("1"), json!("1m")),
            (json!("x"), json!("x")),
            (json!("1001m"), json!("1")),
            (json!(null), json!("0")),
        ] {
            assert!(!same(&one, &other), "{one} {other}");
        }
    }
}
