//! Renders a fault test's report as one HTML page with a timeline, in light and dark colour schemes.

use std::collections::BTreeSet;

use super::stats::{Outcome, Stats};
use super::svg::{escape, svg};
use super::text::{summary, text};
use crate::checkers::Verdict;

const STYLE: &str = include_str!("page.css");

pub(super) fn page(title: &str, figures: &Stats, verdict: &Verdict) -> String {
    let title = escape(title);
    let class = if verdict.is_ok() { "ok" } else { "wrong" };
    let outcomes =
        Outcome::ALL.map(|outcome| (outcome.name().to_owned(), outcome.name().to_owned()));
    let leaders: BTreeSet<u64> = figures.reigns.iter().map(|reign| reign.node).collect();
    let leaders = leaders.into_iter();
    let leaders = leaders.map(|node| (format!("n{}", node % 6), format!("node {node} leads")));
    let legend = outcomes.into_iter().chain(leaders);
    let legend =
        legend.map(|(class, what)| format!("<span><i class=\"{class}\"></i>{what}</span>"));
    format!(
        "<!doctype html>\n<html lang=\"en\">\n<head>\n<meta charset=\"utf-8\">\n\
         <meta name=\"viewport\" content=\"width=device-width, initial-scale=1\">\n\
         <title>{title}</title>\n<style>\n{STYLE}</style>\n</head>\n<body>\n<h1>{title}</h1>\n\
         <p class=\"verdict {class}\">{}</p>\n<p class=\"legend\">{}</p>\n<figure>{}</figure>\n\
         <pre>{}</pre>\n</body>\n</html>\n",
        summary(verdict),
        legend.collect::<Vec<String>>().join(" "),
        svg(figures, verdict),
        escape(&text(figures, verdict))
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_page_is_whole_and_takes_nothing_from_elsewhere() {
        let page = page("run <7>", &Stats::default(), &Verdict::default());
        assert!(page.starts_with("<!doctype html>") && page.ends_with("</html>\n"));
        assert!(page.contains("<title>run &lt;7&gt;</title>"));
        for outside in ["http://", "https://", "<script", "@import", "url("] {
            assert!(!page.contains(outside), "{outside}");
        }
        assert!(page.contains("OK: every promise was kept."));
    }
}
