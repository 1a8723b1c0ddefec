//! Formats durations as kubectl does: `5s`, `3m12s`, `4h`, `2d3h`.

const MINUTE: u64 = 60;
const HOUR: u64 = 60 * MINUTE;
const DAY: u64 = 24 * HOUR;
const YEAR: u64 = 365 * DAY;

/// Formats a number of seconds. Uses two units while the count of the larger unit is small (`3m12s`), and otherwise one
/// unit (`45m`).
pub fn span(seconds: u64) -> String {
    match seconds {
        0..120 => format!("{seconds}s"),
        120..600 => format_in_two_units(seconds, MINUTE, "m", 1, "s"),
        600..10_800 => format!("{}m", seconds / MINUTE),
        10_800..28_800 => format_in_two_units(seconds, HOUR, "h", MINUTE, "m"),
        28_800..172_800 => format!("{}h", seconds / HOUR),
        172_800..691_200 => format_in_two_units(seconds, DAY, "d", HOUR, "h"),
        691_200..63_072_000 => format!("{}d", seconds / DAY),
        _ => format_in_two_units(seconds, YEAR, "y", DAY, "d"),
    }
}

/// The age of a timestamp. A future time counts as 0 seconds, because clocks differ.
pub fn since(then_ms: u64, now_ms: u64) -> String {
    span(now_ms.saturating_sub(then_ms) / 1_000)
}

fn format_in_two_units(
    seconds: u64,
    large: u64,
    large_unit: &str,
    small: u64,
    small_unit: &str,
) -> String {
    match seconds % large / small {
        0 => format!("{}{large_unit}", seconds / large),
        rest => format!("{}{large_unit}{rest}{small_unit}", seconds / large),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_are_formatted_in_largest_units() {
        for (seconds, expected) in [
            (0, "0s"),
            (119, "119s"),
            (120, "2m"),
            (192, "3m12s"),
            (600, "10m"),
            (10_799, "179m"),
            (10_800, "3h"),
            (12_600, "3h30m"),
            (28_800, "8h"),
            (172_799, "47h"),
            (172_800, "2d"),
            (183_600, "2d3h"),
            (691_200, "8d"),
            (63_072_000, "2y"),
            (63_331_200, "2y3d"),
        ] {
            assert_eq!(span(seconds), expected, "{seconds}");
        }
        assert_eq!(since(5_000, 9_999), "4s");
        assert_eq!(since(9_000, 5_000), "0s");
    }
}
