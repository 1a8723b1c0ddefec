//! Parses the durations, prefix lengths and times that people type. Every flag of one kind uses the same rule.
//!
//! 1. A bare number is never a time: it is seconds, a prefix length or a revision.
//! 2. A time without an offset is in UTC, like every time that `ipamctl` prints. A day without a time means its start.

use api::scalar::Time;

use crate::clock;

const DAY_SECONDS: u64 = 86_400;

/// The units of a duration with their lengths in seconds, largest first. A year has 365 days, as it does in the ages
/// that tables show.
const DURATION_UNITS: [(char, u64); 6] = [
    ('y', 365 * DAY_SECONDS),
    ('w', 7 * DAY_SECONDS),
    ('d', DAY_SECONDS),
    ('h', 3_600),
    ('m', 60),
    ('s', 1),
];

/// The value of a flag that takes a time.
#[derive(Debug, Clone)]
pub struct TimeFlag {
    typed: String,
    /// The instant that a short form such as `yesterday` stands for. `None` if the API accepts the text as it was
    /// typed.
    instant: Option<Time>,
}

impl TimeFlag {
    /// Returns the text to send to the API. For a short form such as `yesterday`, also calls `note` with a message that
    /// says which instant is meant.
    pub fn resolve(&self, flag: &str, note: fn(&str)) -> String {
        let Some(instant) = self.instant else {
            return self.typed.clone();
        };
        note(&format!("{flag} {} means {instant}", self.typed));
        instant.to_string()
    }
}

/// Parses a duration into seconds: `90`, `90m` or `1h30m`.
pub fn duration<T: TryFrom<u64>>(text: &str) -> Result<T, String> {
    let seconds = text.parse().ok().or_else(|| parse_duration_units(text));
    let seconds = seconds.ok_or(
        "expected seconds, or whole numbers with the units y, w, d, h, m and s, such as 7d or 1h30m",
    )?;
    T::try_from(seconds).map_err(|_| "the duration is too long".to_owned())
}

/// Parses a prefix length: `26` or `/26`.
pub fn prefix_length(text: &str) -> Result<u8, String> {
    let length = text.strip_prefix('/').unwrap_or(text).parse().ok();
    length
        .filter(|length| *length <= 128)
        .ok_or_else(|| "expected a prefix length from 0 to 128, such as 26 or /26".to_owned())
}

/// Parses a time: RFC 3339, a day with an optional time of day, `now`, or a duration before now.
pub fn time(text: &str) -> Result<TimeFlag, String> {
    let typed = text.to_owned();
    let instant = match text.parse::<Time>() {
        Ok(_) => None,
        Err(_) => Some(parse_time_shorthand(text, clock::now_ms()).ok_or(
            "expected a time such as yesterday, '2h ago', 2026-12-01, '2026-12-01 14:30' (UTC) or 2026-12-01T14:30:00+01:00",
        )?),
    };
    Ok(TimeFlag { typed, instant })
}

/// Parses a revision, or a time as [`time`] does.
pub fn revision_or_time(text: &str) -> Result<TimeFlag, String> {
    match text.parse::<u64>() {
        Ok(_) => Ok(TimeFlag {
            typed: text.to_owned(),
            instant: None,
        }),
        Err(_) => time(text).map_err(|expected| format!("{expected}, or a revision")),
    }
}

/// Parses a duration with units, such as `1h30m`, into seconds. Each unit may appear once, and larger units must come
/// first.
fn parse_duration_units(text: &str) -> Option<u64> {
    let (mut rest, mut seconds) = (text, 0_u64);
    for (unit, size) in DURATION_UNITS {
        if let Some((count, after)) = rest.split_once(unit) {
            seconds = seconds.checked_add(count.parse::<u64>().ok()?.checked_mul(size)?)?;
            rest = after;
        }
    }
    (rest.is_empty() && !text.is_empty()).then_some(seconds)
}

fn parse_time_shorthand(text: &str, now_ms: u64) -> Option<Time> {
    let ago = |seconds: u64| now_ms.checked_sub(seconds.checked_mul(1_000)?).map(Time);
    if let Some(seconds) = parse_duration_units(text.strip_suffix(" ago").unwrap_or(text)) {
        return ago(seconds);
    }
    let (day, clock) = text.split_once([' ', 'T']).unwrap_or((text, "00:00"));
    let day = match day {
        "now" if day == text => return ago(0),
        "today" => ago(0)?.to_string()[..10].to_owned(),
        "yesterday" => ago(DAY_SECONDS)?.to_string()[..10].to_owned(),
        date => date.to_owned(),
    };
    // Accept only the usual forms `YYYY-MM-DD` and `HH:MM`. ISO 8601 would read the typing error 2026-121 as a day of
    // the year, and 14.30 as 14:18.
    let is_usual = day.get(7..8) == Some("-") && clock.get(2..3) == Some(":");
    let time = format!("{day}T{clock}Z").parse().ok();
    time.filter(|_| is_usual)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_are_seconds_or_have_units() {
        for (text, seconds) in [
            ("0", 0),
            ("60", 60),
            ("45s", 45),
            ("90m", 5_400),
            ("1h30m", 5_400),
            ("90d", 7_776_000),
            ("1y2w3d", 33_004_800),
        ] {
            assert_eq!(duration::<u32>(text), Ok(seconds), "{text}");
        }
        let bad = "|d|1.5d|1h30|30m1h|1h1h|1M|500ms|-1h|1 h|137y|999999999999999999d";
        for text in bad.split('|') {
            assert!(duration::<u32>(text).is_err(), "{text}");
        }
    }

    #[test]
    fn time_shorthands_parse_as_utc_and_dates_as_midnight() {
        let Time(now_ms) = "2027-01-01T00:30:00Z".parse().unwrap();
        for (text, expected) in [
            ("now", "2027-01-01T00:30:00Z"),
            ("today", "2027-01-01T00:00:00Z"),
            ("yesterday", "2026-12-31T00:00:00Z"),
            ("yesterday 14:30", "2026-12-31T14:30:00Z"),
            ("2h", "2026-12-31T22:30:00Z"),
            ("1w ago", "2026-12-25T00:30:00Z"),
            ("2026-12-01", "2026-12-01T00:00:00Z"),
            ("2026-12-01 14:30", "2026-12-01T14:30:00Z"),
            ("2026-12-01T14:30:15", "2026-12-01T14:30:15Z"),
        ] {
            let expected = expected.parse().unwrap();
            assert_eq!(parse_time_shorthand(text, now_ms), Some(expected), "{text}");
        }
        let bad = "|60|2026-12|2026-121|2026-02-30|01/12/2026|2026-12-01 14.30|today 25:00|now 12:00|\
                   today 12:00+01:00|1969-12-31|99y|é";
        for text in bad.split('|') {
            assert_eq!(parse_time_shorthand(text, now_ms), None, "{text}");
        }
    }
}
