//! The runbooks of the Prometheus alerts. They are compiled in from `docs/monitoring.md`, so that an alert can refer to
//! `ipamctl runbook`, which works without a cluster or a web server.

const PAGE: &str = include_str!("../../docs/monitoring.md");

/// The names of the alerts that have a runbook.
pub(crate) fn alerts() -> Vec<&'static str> {
    sections().map(|(alert, _)| alert).collect()
}

/// The runbook of an alert, in Markdown.
pub(crate) fn text(alert: &str) -> Option<String> {
    let (alert, body) = sections().find(|(name, _)| name.eq_ignore_ascii_case(alert))?;
    Some(format!(
        "# {alert}\n\n{}\n\nLinked pages are in docs/ of the source tree or archive, and in /usr/share/doc/ipamd/docs.\n",
        body.trim()
    ))
}

/// A heading of a single word is the name of an alert.
fn sections() -> impl Iterator<Item = (&'static str, &'static str)> {
    let sections = PAGE.split("\n## ").filter_map(|text| text.split_once('\n'));
    sections.filter(|(heading, _)| !heading.contains(' '))
}
