//! Defines the table columns of tokens, bindings and the audit log.

use api::views::{Binding, Change, PassStatus, Role, Token};

use super::{Column, Row, columns, shown};

/// Formats access roles for a table cell, such as `user@acme (pools lab web), viewer`.
pub fn roles(roles: &[Role]) -> String {
    let text = |role: &Role| {
        let tenant = role.tenant.as_ref().map(|tenant| format!("@{tenant}"));
        let node = role.node.as_ref().map(|node| format!(" as {node}"));
        let pools = match role.pools.len() {
            0 => String::new(),
            1 => format!(" (pool {})", role.pools.concat()),
            _ => format!(" (pools {})", role.pools.join(" ")),
        };
        format!(
            "{}{}{}{pools}",
            role.role,
            tenant.unwrap_or_default(),
            node.unwrap_or_default()
        )
    };
    roles.iter().map(text).collect::<Vec<_>>().join(", ")
}

fn credential_status_cells(status: &PassStatus) -> Vec<String> {
    vec![
        shown(status.expires_at),
        shown(status.last_used_at),
        status.created_at.to_string(),
        shown(status.created_by.as_ref()),
    ]
}

impl Row for Token {
    const COLUMNS: &'static [Column] =
        columns!("NAME" "ROLES" "EXPIRES" "LAST USED"; wide "CREATED" "BY");

    fn name(&self) -> String {
        self.name.to_string()
    }

    fn cells(&self, _: u64) -> Vec<String> {
        [
            vec![self.name.to_string(), roles(&self.roles)],
            credential_status_cells(&self.status),
        ]
        .concat()
    }
}

impl Row for Binding {
    const COLUMNS: &'static [Column] =
        columns!("NAME" "FOR" "ROLES" "EXPIRES" "LAST USED"; wide "CREATED" "BY" "ISSUER");

    fn name(&self) -> String {
        self.name.to_string()
    }

    fn cells(&self, _: u64) -> Vec<String> {
        let bearers = [
            (
                self.jwt_claim.as_deref().unwrap_or("subject"),
                &self.subject,
            ),
            (self.jwt_claim.as_deref().unwrap_or("group"), &self.group),
            ("certificate", &self.certificate),
        ];
        let mut bearer = bearers
            .into_iter()
            .filter_map(|(kind, name)| Some(format!("{kind} {}", name.as_ref()?)));
        let first = vec![
            self.name.to_string(),
            bearer.next().unwrap_or_default(),
            roles(&self.roles),
        ];
        [
            first,
            credential_status_cells(&self.status),
            vec![shown(self.issuer.as_ref())],
        ]
        .concat()
    }
}

impl Row for Change {
    const COLUMNS: &'static [Column] = columns!("TIME" "ACTOR" "WHAT" "TENANT" "POOL" "CLAIM" "BLOCK"; wide "SOURCE" "REVISION" "GENERATION");

    fn name(&self) -> String {
        self.revision.to_string()
    }

    fn cells(&self, _: u64) -> Vec<String> {
        let kind = serde_json::to_value(self.kind).unwrap_or_default();
        let kind = kind.as_str().unwrap_or_default();
        let of = self.name.as_ref().map(|name| format!(" {name}"));
        let of = of.or_else(|| self.part_of.map(|change| format!(" ({change})")));
        vec![
            self.at.to_string(),
            shown(self.actor.as_ref()),
            format!("{kind}{}", of.unwrap_or_default()),
            shown(self.tenant.as_ref()),
            shown(self.pool.as_ref()),
            shown(self.claim.as_ref()),
            shown(self.cidr),
            shown(self.source.as_ref()),
            self.revision.to_string(),
            shown(self.generation),
        ]
    }
}
