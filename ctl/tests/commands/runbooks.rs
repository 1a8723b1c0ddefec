//! `ipamctl runbook`, to which the Prometheus alerts refer.

use crate::run_ipamctl;

const ALERT_RULES_YAML: &str = include_str!("../../../deploy/prometheus/alerts.yaml");
/// Nothing listens here.
const UNREACHABLE_ENDPOINT: &str = "http://127.0.0.1:1";

#[tokio::test]
async fn every_alert_names_a_command_that_prints_its_runbook() {
    let rules: Vec<&str> = ALERT_RULES_YAML.split("- alert: ").skip(1).collect();
    assert!(rules.len() > 20);
    for rule in rules {
        let alert = rule.lines().next().unwrap();
        let command = format!("runbook {alert}");
        assert!(rule.contains(&format!("`ipamctl {command}`")), "{alert}");
        let outcome = run_ipamctl(UNREACHABLE_ENDPOINT, &command, &[]).await;
        assert_eq!(outcome.code, 0, "{}", outcome.stderr);
        assert!(outcome.stdout.starts_with(&format!("# {alert}\n\n")));
        assert!(!outcome.stdout.contains("\n## "), "{}", outcome.stdout);
    }
}

#[tokio::test]
async fn an_unknown_alert_is_refused_with_the_list_of_alerts() {
    let outcome = run_ipamctl(UNREACHABLE_ENDPOINT, "runbook Monitoring", &[]).await;
    assert_eq!(outcome.code, 2);
    assert!(outcome.stderr.contains("IPAMNoLeader"));
}
