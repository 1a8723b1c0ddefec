//! The flags that say which namespaces may use a pool, and which pools serve a Service that asks for none.
//!
//! The policy is not stored in ipamd, because clusters share pools but not namespaces, and a restore must not revert a permission.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context, Result, ensure};
use ipam_types::name::Name;

use crate::ipamd::parse_name;

const NAMESPACE_BYTES_MAX: usize = 63;

/// The values of `--namespaces` and `--auto-assign`. Every pool that they name is one of `--pools`.
#[derive(Debug, Default)]
pub(super) struct Policy {
    /// The allowed namespaces, by the name of the pool.
    pub(super) namespaces: BTreeMap<String, Namespaces>,
    /// The names of the pools that a Service without a request tries, in order.
    pub(super) auto_assign: Vec<String>,
}

/// The namespaces whose Services may get addresses from a pool.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Namespaces {
    /// Every namespace may use the pool. The operator writes `*` to confirm that a restriction of MetalLB is dropped on
    /// purpose.
    All,
    Only(BTreeSet<String>),
}

impl Policy {
    pub(super) fn new(
        pools: &[Name],
        namespaces: &[(Name, Namespaces)],
        auto_assign: &[Name],
    ) -> Result<Self> {
        let mut policy = Self::default();
        for (pool, allowed) in namespaces {
            ensure!(
                pools.contains(pool),
                "--namespaces has the pool {pool}, which is not in --pools"
            );
            let earlier = policy.namespaces.insert(pool.to_string(), allowed.clone());
            ensure!(
                earlier.is_none(),
                "--namespaces has the pool {pool} twice: separate its namespaces by commas"
            );
        }
        for pool in auto_assign {
            ensure!(
                pools.contains(pool),
                "--auto-assign has the pool {pool}, which is not in --pools"
            );
            policy.auto_assign.push(pool.to_string());
        }
        Ok(policy)
    }
}

impl Namespaces {
    pub(super) fn contains(&self, namespace: &str) -> bool {
        match self {
            Self::All => true,
            Self::Only(names) => names.contains(namespace),
        }
    }
}

/// Parses a value of `--namespaces`: `POOL=NAMESPACE,NAMESPACE` or `POOL=*`.
pub(super) fn parse_pool_namespaces(text: &str) -> Result<(Name, Namespaces)> {
    let (pool, list) = text
        .split_once('=')
        .context("write POOL=NAMESPACE,NAMESPACE or POOL=*")?;
    let pool = parse_name(pool)?;
    if list == "*" {
        return Ok((pool, Namespaces::All));
    }
    let names = list.split(',').map(|name| {
        ensure!(
            is_namespace(name),
            "{name:?} is not the name of a namespace"
        );
        Ok(name.to_owned())
    });
    Ok((pool, Namespaces::Only(names.collect::<Result<_>>()?)))
}

/// Whether the text is a DNS label, as Kubernetes requires of a namespace's name.
fn is_namespace(text: &str) -> bool {
    let is_allowed = |it: char| it.is_ascii_lowercase() || it.is_ascii_digit() || it == '-';
    (1..=NAMESPACE_BYTES_MAX).contains(&text.len())
        && text.chars().all(is_allowed)
        && text.trim_matches('-') == text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn flag_that_could_have_no_effect_is_refused() {
        let policy = |namespaces: &str, auto_assign: &str| {
            let entries = namespaces.split_whitespace().map(parse_pool_namespaces);
            let order = auto_assign.split_whitespace().map(parse_name);
            Policy::new(
                &[parse_name("public")?],
                &entries.collect::<Result<Vec<_>>>()?,
                &order.collect::<Result<Vec<_>>>()?,
            )
        };
        assert!(policy("public=a,b-1", "public").is_ok());
        assert!(policy("public=*", "").is_ok());
        for (namespaces, auto_assign, expected) in [
            ("public", "", "write POOL="),
            ("public=", "", "\"\" is not the name"),
            ("public=*,a", "", "\"*\" is not the name"),
            ("public=team-*", "", "\"team-*\" is not the name"),
            ("public=Ingress", "", "\"Ingress\" is not the name"),
            ("pubilc=a", "", "--namespaces has the pool pubilc, which"),
            (
                "public=a public=b",
                "",
                "--namespaces has the pool public twice",
            ),
            ("", "spare", "--auto-assign has the pool spare, which"),
        ] {
            let message = policy(namespaces, auto_assign).unwrap_err().to_string();
            assert!(message.starts_with(expected), "{message}");
        }
    }
}
