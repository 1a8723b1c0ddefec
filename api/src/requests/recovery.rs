//! The request body with which a host reports its recovered addresses after a restore.

use ipam_types::command::Command;
use ipam_types::name::Name;
use ipam_types::recovery::{self, CONFLICT_MESSAGE_BYTES_MAX};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::problem::Problem;
use crate::validation::RequestValidator;
use crate::views::{HostDetails, HostReport, TenantRecovery};
use crate::{json, parse};

/// A host's report that it has recovered the addresses that it uses. The report replaces the host's previous report.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct RecoveryReport {
    /// The host's name.
    pub node: String,
    /// The tenant's `restoreRevision` when the host began to recover, or 0 if it has none.
    pub restore_revision: u64,
    /// Number of addresses that the host recovered.
    pub recovered: u64,
    /// An error message for each address that the host could not recover. ipamd keeps the first 256 bytes of each
    /// message.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub conflicts: Vec<String>,
    /// Further facts about the host, such as the gateways of its pods.
    #[serde(default, skip_serializing_if = "HostDetails::is_empty")]
    pub details: HostDetails,
    /// The hosts to wait for in a roll call, in which hosts report the addresses of their running pods. A list of hosts
    /// starts or continues the roll call, during which the CNI plugin gets no new address from a pool that has not been
    /// opened. An empty list ends the roll call and opens the tenant's pools. Needs the role `operator` and state
    /// version 6.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<Vec<String>>)]
    pub roll_call: Option<Vec<Name>>,
}

impl TenantRecovery {
    /// The name under which `ipam-kube controller` reports.
    pub const CONTROLLER: &str = "ipamd-controller";

    /// Whether a roll call is in progress, in which the tenant's hosts must report their addresses.
    pub fn has_roll_call(&self) -> bool {
        self.roll_call == Some(true)
    }

    /// The stored report of a host.
    pub fn report_of(&self, node: &str) -> Option<&HostReport> {
        self.hosts.iter().find(|host| host.node.as_str() == node)
    }

    /// Builds the report that makes the roll call wait for `hosts`, or ends the roll call if `hosts` is empty. Invalid
    /// names are left out, because no host can report under them.
    pub fn roll_call_report<'a>(&self, hosts: impl IntoIterator<Item = &'a str>) -> RecoveryReport {
        RecoveryReport {
            node: Self::CONTROLLER.to_owned(),
            restore_revision: self.restore_revision.unwrap_or(0),
            roll_call: Some(hosts.into_iter().flat_map(Name::new).collect()),
            ..RecoveryReport::default()
        }
    }

    /// Builds the report that sets the conflicts of the host `node` to `conflicts`. Returns `None` if the stored report
    /// already has them.
    pub fn conflict_report(&self, node: &str, conflicts: Vec<String>) -> Option<RecoveryReport> {
        let stored = self.report_of(node);
        // Compare by count and by prefix, because the server may have stored only some of the messages, and truncates
        // each.
        let is_stored = stored.map_or(conflicts.is_empty(), |host| {
            let mut pairs = conflicts.iter().zip(&host.conflicts);
            usize::try_from(host.conflict_count) == Ok(conflicts.len())
                && pairs.all(|(new, old)| new.starts_with(old.as_str()))
        });
        (!is_stored).then(|| RecoveryReport {
            node: node.to_owned(),
            restore_revision: self.restore_revision.unwrap_or(0),
            recovered: stored.map_or(0, |host| host.recovered),
            conflicts,
            ..RecoveryReport::default()
        })
    }
}

impl RecoveryReport {
    /// Parses the body into a command for `tenant`.
    pub fn parse(body: &[u8], tenant: &Name) -> Result<Command, Problem> {
        let document: Self = json::decode_body(body)?;
        let mut check = RequestValidator::default();
        let node = check.parse_field("node", &document.node, parse::name);
        let shortened = |text: &String| {
            let end = text.floor_char_boundary(CONFLICT_MESSAGE_BYTES_MAX);
            Box::from(&text[..end])
        };
        let gateways = document.details.gateways.into_iter();
        let report = recovery::RecoveryReport {
            tenant: tenant.clone(),
            node: check.finish(node)?,
            restore_revision: document.restore_revision,
            recovered: document.recovered,
            conflicts: document.conflicts.iter().map(shortened).collect(),
            details: recovery::HostDetails {
                gateways: gateways
                    .map(|one| (one.pool, one.subnet.0, one.address))
                    .collect(),
                other_host_ids: document.details.other_host_ids,
                first_install: document.details.first_install,
            },
            roll_call: document.roll_call,
        };
        Ok(Command::RecoveryReport(Box::new(report)))
    }
}
