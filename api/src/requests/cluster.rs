//! The request body that adds a member to the cluster.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::json;
use crate::parse::quote_truncated;
use crate::problem::Problem;
use crate::validation::RequestValidator;

/// Longest address or URL of a member, in bytes.
const MEMBER_ADDRESS_BYTES_MAX: usize = 512;

/// A node to add to the cluster, as a learner.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct MemberAdd {
    /// The `host:port` at which the other nodes reach the new node's peer port.
    #[schema(example = "10.0.0.4:7401")]
    pub address: String,
    /// The URL at which clients reach the new node. Defaults to the URL that the node advertises.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(example = "http://10.0.0.4:7400")]
    pub http_url: Option<String>,
}

impl MemberAdd {
    /// Parses and validates the body.
    pub fn parse(body: &[u8]) -> Result<Self, Problem> {
        let document: Self = json::decode_body(body)?;
        let mut check = RequestValidator::default();
        if !is_host_and_port(&document.address) {
            check.record_problem(
                "address",
                format_args!("is {}", quote_truncated(&document.address)),
                "host:port",
            );
        }
        if let Some(url) = &document.http_url
            && !is_http_url(url)
        {
            check.record_problem(
                "httpUrl",
                format_args!("is {}", quote_truncated(url)),
                "http://host:port or https://host:port",
            );
        }
        check.finish(Ok(document))
    }
}

fn is_host_and_port(text: &str) -> bool {
    text.len() <= MEMBER_ADDRESS_BYTES_MAX
        && text.rsplit_once(':').is_some_and(|(host, port)| {
            let host_fits = !host.is_empty()
                && host
                    .bytes()
                    .all(|byte| byte.is_ascii_graphic() && byte != b'/');
            host_fits && port.parse::<u16>().is_ok_and(|port| port > 0)
        })
}

fn is_http_url(text: &str) -> bool {
    let rest = text
        .strip_prefix("http://")
        .or_else(|| text.strip_prefix("https://"));
    text.len() <= MEMBER_ADDRESS_BYTES_MAX
        && rest.is_some_and(|rest| {
            let host = rest.strip_suffix('/').unwrap_or(rest);
            !host.is_empty()
                && host
                    .bytes()
                    .all(|byte| byte.is_ascii_graphic() && byte != b'/')
        })
}
