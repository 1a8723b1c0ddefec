//! The runbooks of the Prometheus alerts. They are compiled in from `docs/guides/monitoring.md`, so that an alert can
//! refer to `ipamctl runbook`, which works without a cluster or a web server.

const MONITORING_GUIDE: &str = include_str!("../../docs/guides/monitoring.md");

/// The names of the alerts that have a runbook.
pub(crate) fn alert_names() -> Vec<&'static str> {
    runbook_sections().map(|(alert, _)| alert).collect()
}

/// The runbook of an alert, in Markdown.
pub(crate) fn runbook_markdown(alert: &str) -> Option<String> {
    let (alert, body) = runbook_sections().find(|(name, _)| name.eq_ignore_ascii_case(alert))?;
    Some(format!(
        "# {alert}\n\n{}\n\nLinks are relative to docs/guides in the source tree, the archive or /usr/share/doc/ipamd.\n",
        body.trim()
    ))
}

/// Returns the heading and body of each runbook in the monitoring guide. A section is a runbook if its heading is a
/// single word, the alert's name.
fn runbook_sections() -> impl Iterator<Item = (&'static str, &'static str)> {
    let sections = MONITORING_GUIDE
        .split("\n## ")
        .filter_map(|text| text.split_once('\n'));
    sections.filter(|(heading, _)| !heading.contains(' '))
}
