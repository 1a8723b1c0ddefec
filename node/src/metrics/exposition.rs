//! Writes the Prometheus text format, for gauges that are computed from the state at scrape time.

use std::fmt::Write;

/// Builds text in the Prometheus format. All samples of a metric must directly follow its header.
#[derive(Debug, Default)]
pub(super) struct PrometheusTextWriter {
    text: String,
}

impl PrometheusTextWriter {
    /// Creates a writer that appends to `text`.
    pub(super) fn appending_to(text: String) -> Self {
        Self { text }
    }

    /// Begins a metric.
    pub(super) fn begin_metric(&mut self, name: &str, kind: &str, help: &str) {
        self.write(format_args!("# HELP {name} {help}\n# TYPE {name} {kind}\n"));
    }

    /// Writes one sample of the metric that was begun last.
    pub(super) fn write_sample(&mut self, name: &str, labels: &[(&str, &str)], value: f64) {
        self.text.push_str(name);
        let mut open = '{';
        for (label, text) in labels {
            self.write(format_args!("{open}{label}=\""));
            for character in text.chars() {
                match character {
                    '\\' => self.text.push_str("\\\\"),
                    '"' => self.text.push_str("\\\""),
                    '\n' => self.text.push_str("\\n"),
                    other => self.text.push(other),
                }
            }
            self.text.push('"');
            open = ',';
        }
        if !labels.is_empty() {
            self.text.push('}');
        }
        self.write(format_args!(" {value}\n"));
    }

    pub(super) fn into_text(self) -> String {
        self.text
    }

    fn write(&mut self, arguments: std::fmt::Arguments<'_>) {
        self.text
            .write_fmt(arguments)
            .expect("writing to a String cannot fail");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn metric_labels_are_escaped() {
        let mut exposition = PrometheusTextWriter::appending_to("before 1\n".to_owned());
        exposition.begin_metric("ipam_x", "gauge", "What it is.");
        exposition.write_sample("ipam_x", &[("tenant", "a\"b\\c\nd"), ("pool", "p")], 0.5);
        exposition.write_sample("ipam_x", &[], 3.0);
        expect_test::expect![[r#"
            before 1
            # HELP ipam_x What it is.
            # TYPE ipam_x gauge
            ipam_x{tenant="a\"b\\c\nd",pool="p"} 0.5
            ipam_x 3
        "#]]
        .assert_eq(&exposition.into_text());
    }
}
