//! Plots the latency of every operation on a logarithmic scale, as one dot per operation.

use std::collections::BTreeSet;
use std::fmt::Write;

use super::drawing::format_tenths;
use super::stats::{OperationOutcome, OperationTimelinePoint};

/// The distance between two dots. Closer operations with the same outcome share a dot, which bounds the size of the plot.
const DOT_SPACING: u64 = 20;
/// A history with fewer operations gets larger dots, which are easier to find.
const FEW_OPERATIONS: usize = 500;

/// A logarithmic axis from one power of ten to another.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct LatencyScale {
    /// The exponents of the lowest and the highest latency, in microseconds.
    exponents: (u32, u32),
    height: u64,
}

impl LatencyScale {
    /// The scale of this height that covers all operations.
    pub(super) fn covering(operations: &[OperationTimelinePoint], height: u64) -> Self {
        let exponents = operations.iter().map(|one| one.latency_us.max(1).ilog10());
        let (lowest, highest) = (exponents.clone().min(), exponents.max());
        Self {
            exponents: (lowest.unwrap_or(3), highest.unwrap_or(3) + 1),
            height,
        }
    }

    /// Each power of ten, with its label and its distance from the top.
    pub(super) fn ticks(self) -> impl Iterator<Item = (String, u64)> {
        (self.exponents.0..=self.exponents.1).map(move |exponent| {
            let us = 10_u64.saturating_pow(exponent);
            let label = match exponent {
                0..3 => format!("{us} µs"),
                3..6 => format!("{} ms", us / 1_000),
                _ => format!("{} s", us / 1_000_000),
            };
            (label, self.distance_from_top(us))
        })
    }

    #[expect(
        clippy::cast_possible_truncation,
        clippy::cast_precision_loss,
        clippy::cast_sign_loss,
        reason = "the result is a position within the plot"
    )]
    fn distance_from_top(self, latency_us: u64) -> u64 {
        let (lowest, highest) = self.exponents;
        let decades_below_top = f64::from(highest) - (latency_us.max(1) as f64).log10();
        (decades_below_top / f64::from(highest - lowest) * self.height as f64).round() as u64
    }
}

/// Draws the operations with one outcome as a single path. Each dot is at the time when its request was sent.
pub(super) fn latency_dots(
    operations: &[OperationTimelinePoint],
    outcome: OperationOutcome,
    (scale, top): (LatencyScale, u64),
    time_to_x: impl Fn(u64) -> u64,
) -> String {
    let snap = |length: u64| (length + DOT_SPACING / 2) / DOT_SPACING * DOT_SPACING;
    let dots: BTreeSet<(u64, u64)> = operations
        .iter()
        .filter(|one| one.outcome == outcome)
        .map(|one| {
            (
                snap(time_to_x(one.sent_us())),
                top + snap(scale.distance_from_top(one.latency_us)),
            )
        })
        .collect();
    let size = if operations.len() < FEW_OPERATIONS {
        " large"
    } else {
        ""
    };
    let mut path = String::new();
    for (x, y) in dots {
        // A line without length is drawn as its round cap.
        write!(path, "M{} {}h0", format_tenths(x), format_tenths(y))
            .expect("writing to a string does not fail");
    }
    format!(
        "<path class=\"dots {}{size}\" d=\"{path}\"/>",
        outcome.name()
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_operation_is_a_dot_on_a_logarithmic_scale() {
        let operation = |sent_us, latency_us, outcome| OperationTimelinePoint {
            at_us: sent_us + latency_us,
            outcome,
            latency_us,
            is_write: true,
        };
        let operations = [
            operation(100, 1_000, OperationOutcome::Done),
            operation(101, 1_001, OperationOutcome::Done),
            operation(200, 10_000, OperationOutcome::Done),
            operation(300, 100_000, OperationOutcome::Unknown),
        ];
        let scale = LatencyScale::covering(&operations, 3_000);
        let ticks: Vec<String> = scale
            .ticks()
            .map(|(label, y)| format!("{label} at {y}"))
            .collect();
        assert_eq!(
            ticks,
            [
                "1 ms at 3000",
                "10 ms at 2000",
                "100 ms at 1000",
                "1 s at 0"
            ]
        );
        let dots = |outcome| latency_dots(&operations, outcome, (scale, 0), |us| us);
        assert_eq!(
            dots(OperationOutcome::Done),
            r#"<path class="dots done large" d="M10 300h0M20 200h0"/>"#
        );
        assert_eq!(
            dots(OperationOutcome::Unknown),
            r#"<path class="dots unknown large" d="M30 100h0"/>"#
        );
    }
}
