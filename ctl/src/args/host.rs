//! The flags `--dns-name` and `--mac` of `claim create` and `claim edit`, which set the labels of those names.

use api::host_labels::{DNS_NAME_LABEL, MAC_LABEL, parse_dns_name, parse_mac};
use clap::Args;
use ctl_core::failure::CliError;

/// Flags that set the DNS name and the MAC address of a claim.
#[derive(Debug, Args)]
pub(crate) struct HostFlags {
    /// The host's fully qualified name, stored as the label dns-name; none: no name
    #[arg(long, value_parser = |text: &str| parse_label_or_none(text, parse_dns_name), value_name = "NAME|none")]
    dns_name: Option<OptionalLabel>,
    /// The host's MAC address in any usual notation, stored as the label mac; none: no address
    #[arg(long, value_parser = |text: &str| parse_label_or_none(text, parse_mac), value_name = "MAC|none")]
    mac: Option<OptionalLabel>,
}

/// The value of a label in its stored notation. `None` if the flag's value is `none`, which removes the label.
#[derive(Debug, Clone)]
struct OptionalLabel(Option<String>);

impl HostFlags {
    /// Returns the labels that `--dns-name` and `--mac` change; the value `None` removes a label. Fails if `is_stated`
    /// reports that another flag names the same label.
    pub(crate) fn labels(
        &self,
        is_stated: impl Fn(&str) -> bool,
    ) -> Result<Vec<(String, Option<String>)>, CliError> {
        let mut labels = Vec::new();
        for (key, flag) in [(DNS_NAME_LABEL, &self.dns_name), (MAC_LABEL, &self.mac)] {
            let Some(OptionalLabel(value)) = flag else {
                continue;
            };
            if is_stated(key) {
                return Err(CliError::Usage(format!(
                    "--{key} cannot be combined with another flag for the label {key}"
                )));
            }
            labels.push((key.to_owned(), value.clone()));
        }
        Ok(labels)
    }
}

fn parse_label_or_none(
    text: &str,
    parse: fn(&str) -> Result<String, String>,
) -> Result<OptionalLabel, String> {
    match text {
        "none" => Ok(OptionalLabel(None)),
        text => parse(text).map(Some).map(OptionalLabel),
    }
}
