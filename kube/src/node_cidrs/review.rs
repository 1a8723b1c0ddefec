//! Finds mistakes in the token and the pools before a new Node meets them.

use anyhow::Result;
use api::node_cidrs::node_cidr_cluster;
use api::problem::Code;
use ipam_types::prefix::Prefix;

use super::records::{ClusterClient, Records, split_refusal};

/// No Node has this name.
const PROBE_NODE: &str = "PROBE";

#[derive(Debug, Default)]
pub(super) struct Review {
    /// Why ipamd would refuse the claims of a new Node.
    pub(super) forbidden: Option<String>,
    /// They stop nothing.
    pub(super) warnings: Vec<String>,
}

impl Review {
    /// `service_cidrs` begin with that of the cluster's primary family.
    pub(super) async fn new(
        ipamd: ClusterClient<'_>,
        records: &Records,
        service_cidrs: &[Prefix],
    ) -> Result<Self> {
        let (mut review, cluster) = (Self::default(), &ipamd.cluster.name);
        for pool in &records.pools {
            let (name, dry_run) = (&pool.name, ipamd.client.with_dry_run());
            let request = ipamd.cluster.claim_request(PROBE_NODE, pool);
            if !pool.is_closed()
                && let Err(problem) =
                    split_refusal(dry_run.claim_create(ipamd.tenant, &request).await)?
                && problem.known_code() == Some(Code::Forbidden)
            {
                review.forbidden = Some(format!(
                    "the token may not claim from pool {name} for cluster {cluster}: create one with `--role node@{} --node {cluster}`",
                    ipamd.tenant
                ));
            }
            if node_cidr_cluster(pool.manager(), pool.owner.as_ref()).is_none() {
                review.warnings.push(format!(
                    "pool {name} lacks `--owner {cluster} --manager NodeCIDRs`, so other clusters may assign from it"
                ));
            }
        }
        if let (Some(pool), Some(services)) = (records.pools.first(), service_cidrs.first())
            && pool.status.family != services.family()
        {
            review.warnings.push(format!(
                "the first pool, {}, is not of the cluster's primary address family, whose Services have {services}",
                pool.name
            ));
        }
        Ok(review)
    }
}
