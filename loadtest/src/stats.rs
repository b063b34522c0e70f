//! Medians and ratios of small samples.

/// Returns the median, or `None` for an empty slice. NaN sorts as the largest value.
pub(crate) fn median(values: &[f64]) -> Option<f64> {
    let mut sorted = values.to_vec();
    sorted.sort_by(f64::total_cmp);
    let middle = sorted.len() / 2;
    match sorted.len() {
        0 => None,
        odd if odd % 2 == 1 => Some(sorted[middle]),
        _ => Some(f64::midpoint(sorted[middle - 1], sorted[middle])),
    }
}

/// Returns the ratio `ours / theirs` and its lower and upper quartiles, or `None` for empty input or a zero divisor.
///
/// If the slices have equal length, their values are paired by round, and the result is the median of the per-round
/// ratios. This cancels out temporary slowness of the machine. If the lengths differ, the result is the ratio of the
/// medians.
pub(crate) fn ratio(ours: &[f64], theirs: &[f64]) -> Option<(f64, [f64; 2])> {
    let divide = |a: f64, b: f64| (b != 0.0).then(|| a / b);
    let mut ratios = if ours.len() == theirs.len() {
        ours.iter().zip(theirs).map(|(&a, &b)| divide(a, b)).collect::<Option<Vec<_>>>()?
    } else {
        vec![divide(median(ours)?, median(theirs)?)?]
    };
    ratios.sort_by(f64::total_cmp);
    let cut = ratios.len() / 4;
    Some((median(&ratios)?, [ratios[cut], ratios[ratios.len() - 1 - cut]]))
}
