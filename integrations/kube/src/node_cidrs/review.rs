//! Checks the token and the pools for mistakes, before a new Node runs into them.

use anyhow::Result;
use api::node_cidrs::node_cidr_cluster;
use api::problem::Code;
use ipam_types::prefix::Prefix;

use super::names::claim_request;
use super::records::Records;
use crate::reconcile::requests::ClusterClient;

/// The Node name in the dry-run claims that test the token. No real Node can have this name.
const PROBE_NODE: &str = "PROBE";

#[derive(Debug, Default)]
pub(super) struct Review {
    /// Why the token may not claim CIDRs for a new Node. `None` if it may.
    pub(super) forbidden: Option<String>,
    /// Warnings about the pools' settings, which do not stop any assignment.
    pub(super) warnings: Vec<String>,
}

impl Review {
    /// Checks the token with a dry run of a claim in each pool, and checks the pools' settings. The first of
    /// `service_cidrs` must be of the cluster's primary address family.
    pub(super) async fn new(
        ipamd: ClusterClient<'_>,
        records: &Records,
        service_cidrs: &[Prefix],
    ) -> Result<Self> {
        let (mut review, cluster) = (Self::default(), &ipamd.cluster.name);
        for pool in &records.pools.found {
            let (name, request) = (&pool.name, claim_request(ipamd.cluster, PROBE_NODE, pool));
            if let Some(problem) = ipamd.probe(&request).await?
                && problem.known_code() == Some(Code::Forbidden)
            {
                review.forbidden = Some(ipamd.describe_forbidden(name));
            }
            if node_cidr_cluster(pool.manager(), pool.owner.as_ref()).is_none() {
                review.warnings.push(format!(
                    "pool {name} lacks `--owner {cluster} --manager NodeCIDRs`, so other clusters may assign from it"
                ));
            }
        }
        if let (Some(pool), Some(services)) = (records.pools.found.first(), service_cidrs.first())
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
