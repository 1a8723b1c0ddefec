//! Defines the table columns for each kind of API object.

use api::fields::Labels;
use api::scalar::{Ratio, Time};
use api::views::{Allocation, Blocks, Claim, Class, Holding, Pool, SearchHit, Tenant};
use ipam_types::name::Name;
use ipam_types::view::Purpose;

use super::{Column, Row, age, columns, joined, shown};

impl Row for Tenant {
    const COLUMNS: &'static [Column] =
        columns!("NAME" "POOLS" "CLAIMS" "IPV4" "IPV6/64" "AGE"; wide "LABELS");

    fn name(&self) -> String {
        self.name.to_string()
    }

    fn cells(&self, now_ms: u64) -> Vec<String> {
        let (usage, quota) = (&self.status.usage, &self.quota);
        vec![
            self.name.to_string(),
            format_quota_usage(usage.pools, quota.pools),
            format_quota_usage(usage.claims, quota.claims),
            format_quota_usage(usage.ipv4_addresses, quota.ipv4_addresses),
            format_quota_usage(usage.ipv6_prefixes_64, quota.ipv6_prefixes_64),
            format_age(self.status.created_at, now_ms),
            format_labels(&self.labels),
        ]
    }
}

impl Row for Pool {
    const COLUMNS: &'static [Column] = columns!(
        "NAME" "FAMILY" "CIDRS" "LENGTH" "AVAILABLE" "TOTAL" "FULL" "PHASE" "AGE"
        ; wide "SPACE" "PARENT" "OWNER" "CHILDREN" "CLAIMS" "STRATEGY" "UTIL" "LARGEST" "LABELS"
        ; optional "CLASS" "SCOPE" "DHCP" "MANAGER" "VLAN" "VLAN-DOMAIN" "VLAN-RANGES"
        ; filled "DESCRIPTION"
    );

    fn name(&self) -> String {
        self.name.to_string()
    }

    fn cells(&self, now_ms: u64) -> Vec<String> {
        let status = &self.status;
        let blocks = |count: fn(&Blocks) -> String| shown(status.blocks.as_ref().map(count));
        vec![
            self.name.to_string(),
            status.family.to_string(),
            joined(&status.allocated_cidrs),
            blocks(|blocks| format!("/{}", blocks.prefix_length)),
            blocks(|blocks| blocks.available.to_string()),
            blocks(|blocks| blocks.total.to_string()),
            shown(status.fullness.map(format_percent)),
            status.phase.to_string(),
            format_age(status.created_at, now_ms),
            status.space.to_string(),
            shown(self.parent.as_ref()),
            shown(self.owner.as_ref()),
            status.children.to_string(),
            status.claims.allocated.to_string(),
            self.strategy.to_string(),
            format_percent(status.utilization),
            shown(
                status
                    .largest_free_prefix_length
                    .map(|length| format!("/{length}")),
            ),
            format_labels(&self.labels),
            self.carved_for
                .as_ref()
                .map_or_else(|| self.classes.join(","), Name::to_string),
            format_labels(&self.scope),
            self.dhcp_ranges.join(","),
            shown(status.manager.as_ref()),
            shown(status.vlan),
            shown(status.vlan_domain.as_ref()),
            self.vlan_ranges.join(","),
            self.description.clone(),
        ]
    }

    fn tenant(&self) -> Option<&Name> {
        self.tenant.as_ref()
    }
}

impl Row for Class {
    const COLUMNS: &'static [Column] = columns!(
        "NAME" "FAMILY" "PARENT" "LENGTH" "POOL-PER" "DEFAULT" "OFFERED-BY" "CARVED" "CLAIMS" "AGE"
        ; wide "ROLES" "RECLAIM" "LABELS"
        ; filled "DESCRIPTION"
    );

    fn name(&self) -> String {
        self.name.to_string()
    }

    fn cells(&self, now_ms: u64) -> Vec<String> {
        let status = &self.status;
        let only = self
            .min_prefix_length
            .filter(|_| self.min_prefix_length == self.max_prefix_length);
        let length = self.default_prefix_length.or(only);
        vec![
            self.name.to_string(),
            self.family.to_string(),
            shown(self.parent.as_ref()),
            shown(length.map(|length| format!("/{length}"))),
            self.pool_per.join(","),
            shown(self.default.then_some("yes")),
            status.offering_pools.to_string(),
            status.carved_pools.to_string(),
            status.claims.to_string(),
            format_age(status.created_at, now_ms),
            status.required_roles.join(","),
            shown(self.reclaim_policy.map(|policy| format!("{policy:?}"))),
            format_labels(&self.labels),
            self.description.clone(),
        ]
    }
}

impl Row for SearchHit {
    const COLUMNS: &'static [Column] = columns!(
        "KIND" "NAME" "BLOCK" "POOL" "OWNER" "DESCRIPTION"
        ; wide "SPACE" "LABELS"
        ; optional "UNTIL" "CHANGE"
    );

    fn name(&self) -> String {
        self.name.to_string()
    }

    fn cells(&self, _: u64) -> Vec<String> {
        vec![
            format!("{:?}", self.kind).to_lowercase(),
            self.name.to_string(),
            joined(&self.cidrs),
            shown(self.pool.as_ref()),
            shown(self.owner.as_ref()),
            self.description.clone(),
            shown(self.space.as_ref()),
            format_labels(&self.labels),
            shown(self.until),
            shown(self.ended_by.as_ref()),
        ]
    }

    fn tenant(&self) -> Option<&Name> {
        Some(&self.tenant)
    }
}

impl Row for Claim {
    const COLUMNS: &'static [Column] = columns!(
        "NAME" "POOL" "BLOCK" "OWNER" "PHASE" "EXPIRES" "AGE"
        ; wide "ADDRESS" "GATEWAY" "GENERATION" "LABELS"
        ; optional "CLASS" "SCOPE" "TARGET" "PLACEMENT" "MANAGER" "VLAN"
        ; filled "DESCRIPTION"
    );

    fn name(&self) -> String {
        self.name.to_string()
    }

    fn cells(&self, now_ms: u64) -> Vec<String> {
        let status = &self.status;
        vec![
            self.name.to_string(),
            status.pool.to_string(),
            status.allocated_cidr.to_string(),
            shown(self.owner.as_ref()),
            format!("{:?}", status.phase),
            format_time_remaining(status.expires_at, now_ms),
            // Count the age from the first allocation, unless the block has returned after a release. A rename starts a
            // new generation, but does not make the claim younger.
            format_age(
                if status.returned {
                    status.allocated_at
                } else {
                    status.first_allocated_at
                },
                now_ms,
            ),
            status.address.clone().unwrap_or_default(),
            shown(status.gateway),
            status.generation.to_string(),
            format_labels(&self.labels),
            shown(self.class.as_ref()),
            format_labels(&self.scope),
            shown(self.target.map(|target| format!("{target:?}"))),
            shown(placement(self)),
            shown(status.manager.as_ref()),
            shown(status.vlan),
            self.description.clone(),
        ]
    }

    fn tenant(&self) -> Option<&Name> {
        self.tenant.as_ref()
    }
}

impl Row for Holding {
    const COLUMNS: &'static [Column] = columns!(
        "BLOCK" "POOL" "HOLDER" "FROM" "TO" "REASON" "OWNER"
        ; wide "TENANT" "SPACE" "GENERATION" "REVISIONS"
    );

    fn name(&self) -> String {
        self.cidr.to_string()
    }

    fn cells(&self, _now_ms: u64) -> Vec<String> {
        let number = |revision: Option<u64>| {
            revision.map_or_else(|| "?".to_owned(), |revision| revision.to_string())
        };
        let ended = self.to_revision.map_or_default(|to| to.to_string());
        vec![
            self.cidr.to_string(),
            self.pool.to_string(),
            shown(self.holder_name()),
            self.from.to_string(),
            shown(self.to),
            self.replaced_by
                .map_or_else(|| shown(self.reason), |change| change.to_string()),
            shown(self.owner.as_ref()),
            shown(self.tenant.as_ref()),
            self.space.to_string(),
            self.generation.to_string(),
            format!("{}-{ended}", number(self.from_revision)),
        ]
    }
}

impl Row for Allocation {
    const COLUMNS: &'static [Column] = columns!(
        "BLOCK" "POOL" "PURPOSE" "HOLDER" "OWNER" "PHASE" "GENERATION" "AGE"
        ; wide "SPACE" "REASON" "REVISION"
    );

    fn name(&self) -> String {
        self.cidr.to_string()
    }

    fn cells(&self, now_ms: u64) -> Vec<String> {
        let own = self
            .claim
            .as_ref()
            .or(self.child.as_ref())
            .map(ToString::to_string);
        let other = self.tenant.as_ref();
        // Do not show the tenant as the holder of a reserved block: in a list across all tenants, `tenant` is then only
        // the pool's tenant.
        let other = other.filter(|_| self.purpose != Purpose::Reservation);
        let holder = own.or_else(|| other.map(|tenant| format!("tenant {tenant}")));
        vec![
            self.cidr.to_string(),
            self.pool.to_string(),
            format!("{:?}", self.purpose),
            holder.unwrap_or_default(),
            shown(self.owner.as_ref()),
            format!("{:?}", self.phase),
            self.generation.to_string(),
            format_age(self.allocated_at, now_ms),
            self.space.to_string(),
            self.reason.clone().unwrap_or_default(),
            self.revision.to_string(),
        ]
    }

    fn tenant(&self) -> Option<&Name> {
        self.tenant.as_ref()
    }
}

/// Returns the PLACEMENT cell, which says why a claim may hold an address that its pool reserves. `None` for an
/// ordinary claim.
pub fn placement(claim: &Claim) -> Option<&'static str> {
    claim
        .router
        .then_some("Router")
        .or(claim.in_dhcp_range.then_some("InDhcpRange"))
}

fn format_age(since: Time, now_ms: u64) -> String {
    age::since(since.0, now_ms)
}

/// The time remaining; empty if there is no expiry.
fn format_time_remaining(end: Option<Time>, now_ms: u64) -> String {
    end.map_or_else(String::new, |end| age::since(now_ms, end.0))
}

/// Formats a ratio as a percentage: `0.2500` becomes `25.00%`.
pub(super) fn format_percent(ratio: Ratio) -> String {
    format!("{}.{:02}%", ratio.0 / 100, ratio.0 % 100)
}

/// Formats a quota's usage as `used/limit`, or as `used` if there is no limit.
fn format_quota_usage(used: u64, limit: Option<u64>) -> String {
    match limit {
        Some(limit) => format!("{used}/{limit}"),
        None => used.to_string(),
    }
}

pub(super) fn format_labels(labels: &Labels) -> String {
    let pairs: Vec<String> = labels
        .0
        .iter()
        .map(|(key, value)| format!("{key}={value}"))
        .collect();
    pairs.join(",")
}

#[cfg(test)]
mod tests {
    use expect_test::{Expect, expect};
    use serde_json::{Value, json};

    use super::*;
    use crate::output::table::render;

    /// Five minutes after the times in the samples.
    const NOW_MS: u64 = 1_772_366_700_000;

    fn assert_rendered_tables<T: Row + serde::de::DeserializeOwned>(
        items: Value,
        table: &Expect,
        wide: &Expect,
    ) {
        let items: Vec<T> = serde_json::from_value(items).unwrap();
        let rows: Vec<Vec<String>> = items.iter().map(|item| item.cells(NOW_MS)).collect();
        assert!(rows.iter().all(|row| row.len() == T::COLUMNS.len()));
        table.assert_eq(&render(T::COLUMNS, &rows, false, false));
        wide.assert_eq(&render(T::COLUMNS, &rows, true, false));
    }

    #[test]
    fn tenant_table_has_expected_columns() {
        let tenant = |name: &str, quota: Value| {
            json!({
                "name": name, "labels": { "env": "prod" }, "quota": quota,
                "status": {
                    "usage": { "pools": 1, "claims": 2, "ipv4Addresses": 258, "ipv6Prefixes64": 0 },
                    "revision": 3, "createdAt": "2026-03-01T12:00:00.000Z", "updatedAt": "2026-03-01T12:00:00.000Z",
                },
            })
        };
        let items = json!([
            tenant("acme", json!({ "claims": 100 })),
            tenant("umbrella", json!({}))
        ]);
        assert_rendered_tables::<Tenant>(
            items,
            &expect![[r#"
            NAME       POOLS   CLAIMS   IPV4   IPV6/64   AGE
            acme       1       2/100    258    0         5m
            umbrella   1       2        258    0         5m
        "#]],
            &expect![[r#"
            NAME       POOLS   CLAIMS   IPV4   IPV6/64   AGE   LABELS
            acme       1       2/100    258    0         5m    env=prod
            umbrella   1       2        258    0         5m    env=prod
        "#]],
        );
    }

    #[test]
    fn pool_table_has_expected_columns() {
        let pool = |name: &str, phase: &str, parent: Option<&str>, blocks: Value| {
            let mut pool = json!({
                "name": name, "labels": { "env": "prod" },
                "status": {
                    "phase": phase, "allocatedCIDRs": ["10.0.0.0/16", "10.1.0.0/16"], "cidrs": [], "space": "default",
                    "family": "IPv4", "visibility": "private", "minPrefixLength": 24, "maxPrefixLength": 32,
                    "capacity": {
                        "total": "131072", "allocated": "0", "inUse": "0", "released": "0", "reserved": "0",
                        "available": "131072",
                    },
                    "utilization": "0.2507", "fragmentation": "0.0000", "largestFreePrefixLength": 16, "children": 1,
                    "claims": { "allocated": 2, "inUse": 0, "released": 0 }, "revision": 4, "contentRevision": 9,
                    "createdAt": "2026-03-01T12:00:00.000Z", "updatedAt": "2026-03-01T12:00:00.000Z", "conditions": [],
                },
            });
            if let Some(parent) = parent {
                pool["parent"] = parent.into();
            }
            if !blocks.is_null() {
                pool["status"]["blocks"] = blocks;
                pool["status"]["fullness"] = "0.1250".into();
            }
            pool
        };
        let items = json!([
            pool(
                "p",
                "Ready",
                None,
                json!({ "prefixLength": 24, "total": "512", "available": "384" })
            ),
            pool("child", "Exhausted", Some("p"), Value::Null),
        ]);
        assert_rendered_tables::<Pool>(
            items,
            &expect![[r#"
            NAME    FAMILY   CIDRS                     LENGTH   AVAILABLE   TOTAL   FULL     PHASE       AGE
            p       IPv4     10.0.0.0/16,10.1.0.0/16   /24      384         512     12.50%   Ready       5m
            child   IPv4     10.0.0.0/16,10.1.0.0/16   -        -           -       -        Exhausted   5m
        "#]],
            &expect![[r#"
                NAME    FAMILY   CIDRS                     LENGTH   AVAILABLE   TOTAL   FULL     PHASE       AGE   SPACE     PARENT   OWNER   CHILDREN   CLAIMS   STRATEGY   UTIL     LARGEST   LABELS     DESCRIPTION
                p       IPv4     10.0.0.0/16,10.1.0.0/16   /24      384         512     12.50%   Ready       5m    default   -        -       1          2        FirstFit   25.07%   /16       env=prod   -
                child   IPv4     10.0.0.0/16,10.1.0.0/16   -        -           -       -        Exhausted   5m    default   p        -       1          2        FirstFit   25.07%   /16       env=prod   -
            "#]],
        );
    }

    #[test]
    fn claim_table_has_expected_columns() {
        let claim = |name: &str, owner: Value, address: Value| {
            json!({
                "name": name, "pool": "p", "owner": owner, "labels": { "app": "web", "env": "prod" },
                "status": {
                    "phase": "Allocated", "allocatedCIDR": "10.0.0.7/32", "address": address, "subnet": "10.0.0.0/24",
                    "gateway": "10.0.0.1", "pool": { "tenant": "shared", "name": "p" }, "generation": 17,
                    "returned": false, "allocatedAt": "2026-03-01T12:00:00.000Z", "firstAllocatedAt": "2026-03-01T12:00:00.000Z", "revision": 9, "conditions": [],
                },
            })
        };
        let items = json!([
            claim("web-1", "node-7/eth0".into(), "10.0.0.7/24".into()),
            claim("b", Value::Null, Value::Null),
        ]);
        assert_rendered_tables::<Claim>(
            items,
            &expect![[r#"
            NAME    POOL       BLOCK         OWNER         PHASE       EXPIRES   AGE
            web-1   shared/p   10.0.0.7/32   node-7/eth0   Allocated   -         5m
            b       shared/p   10.0.0.7/32   -             Allocated   -         5m
        "#]],
            &expect![[r#"
                NAME    POOL       BLOCK         OWNER         PHASE       EXPIRES   AGE   ADDRESS       GATEWAY    GENERATION   LABELS             DESCRIPTION
                web-1   shared/p   10.0.0.7/32   node-7/eth0   Allocated   -         5m    10.0.0.7/24   10.0.0.1   17           app=web,env=prod   -
                b       shared/p   10.0.0.7/32   -             Allocated   -         5m    -             10.0.0.1   17           app=web,env=prod   -
            "#]],
        );
    }

    #[test]
    fn allocation_table_has_expected_columns() {
        let allocation = |purpose: &str, holder: (&str, &str)| {
            json!({
                "cidr": "10.0.0.7/32", "family": "IPv4", "space": "default", "pool": "p", "purpose": purpose,
                holder.0: holder.1, "phase": "Allocated", "generation": 17,
                "allocatedAt": "2026-03-01T12:00:00.000Z", "revision": 9,
            })
        };
        let items = json!([
            allocation("Claim", ("claim", "web-1")),
            allocation("Child", ("child", "nodes")),
            allocation("Claim", ("tenant", "umbrella")),
            allocation("Reservation", ("reason", "gateway")),
        ]);
        assert_rendered_tables::<Allocation>(
            items,
            &expect![[r#"
            BLOCK         POOL   PURPOSE       HOLDER            OWNER   PHASE       GENERATION   AGE
            10.0.0.7/32   p      Claim         web-1             -       Allocated   17           5m
            10.0.0.7/32   p      Child         nodes             -       Allocated   17           5m
            10.0.0.7/32   p      Claim         tenant umbrella   -       Allocated   17           5m
            10.0.0.7/32   p      Reservation   -                 -       Allocated   17           5m
        "#]],
            &expect![[r#"
            BLOCK         POOL   PURPOSE       HOLDER            OWNER   PHASE       GENERATION   AGE   SPACE     REASON    REVISION
            10.0.0.7/32   p      Claim         web-1             -       Allocated   17           5m    default   -         9
            10.0.0.7/32   p      Child         nodes             -       Allocated   17           5m    default   -         9
            10.0.0.7/32   p      Claim         tenant umbrella   -       Allocated   17           5m    default   -         9
            10.0.0.7/32   p      Reservation   -                 -       Allocated   17           5m    default   gateway   9
        "#]],
        );
    }
}
