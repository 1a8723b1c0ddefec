//! Client methods that change the address plan, free aliases, and grow, hand over, rename and move claims.
//!
//! A change of the plan is not retried after an unknown outcome. [`Client::with_dry_run`] previews it.

use api::requests::{
    ClaimGrow, ClaimHandover, ClaimMove, ClaimRename, PoolInsert, PoolMerge, PoolMove, PoolRename,
    PoolResize, PoolSplit,
};
use api::views::{Claim, PlanChange, Pool};
use ipam_types::name::Name;
use serde::Serialize;

use crate::request::{Request, RetrySafety};
use crate::{Answer, Client, Error};

impl Client {
    /// Changes a pool's CIDRs.
    pub async fn pool_resize(
        &self,
        tenant: &Name,
        pool: &Name,
        request: &PoolResize,
    ) -> Result<Answer<PlanChange>, Error> {
        self.post_plan_change(tenant, pool, "resize", request).await
    }

    /// Splits a pool into several pools, which replace it.
    pub async fn pool_split(
        &self,
        tenant: &Name,
        pool: &Name,
        request: &PoolSplit,
    ) -> Result<Answer<PlanChange>, Error> {
        self.post_plan_change(tenant, pool, "split", request).await
    }

    /// Merges other pools into `pool`.
    pub async fn pool_merge(
        &self,
        tenant: &Name,
        pool: &Name,
        request: &PoolMerge,
    ) -> Result<Answer<PlanChange>, Error> {
        self.post_plan_change(tenant, pool, "merge", request).await
    }

    /// Moves a pool with everything in it.
    pub async fn pool_move(
        &self,
        tenant: &Name,
        pool: &Name,
        request: &PoolMove,
    ) -> Result<Answer<PlanChange>, Error> {
        self.post_plan_change(tenant, pool, "move", request).await
    }

    /// Creates `pool` as the new parent of the pools and claims that lie in its CIDRs.
    pub async fn pool_insert(
        &self,
        tenant: &Name,
        pool: &Name,
        request: &PoolInsert,
    ) -> Result<Answer<PlanChange>, Error> {
        self.post_plan_change(tenant, pool, "insert", request).await
    }

    /// Renames a pool.
    pub async fn pool_rename(
        &self,
        tenant: &Name,
        pool: &Name,
        request: &PoolRename,
    ) -> Result<Answer<PlanChange>, Error> {
        self.post_plan_change(tenant, pool, "rename", request).await
    }

    /// Frees a former name of a pool.
    pub async fn alias_delete(&self, tenant: &Name, alias: &Name) -> Result<Answer<Pool>, Error> {
        let path = format!("/v1/tenants/{tenant}/aliases/{alias}");
        self.mutate(Request::delete(path, RetrySafety::NotRepeatable))
            .await
    }

    /// Widens a claim's block in place. Safe to retry, because the request names the allocation's generation.
    pub async fn claim_grow(
        &self,
        tenant: &Name,
        claim: &Name,
        grow: &ClaimGrow,
    ) -> Result<Answer<Claim>, Error> {
        let path = format!("/v1/tenants/{tenant}/claims/{claim}/grow");
        self.mutate(Request::post(path, RetrySafety::Repeatable).json(grow)?)
            .await
    }

    /// Gives a claim to another owner. Safe to retry, because the request names the allocation's generation.
    pub async fn claim_handover(
        &self,
        tenant: &Name,
        claim: &Name,
        handover: &ClaimHandover,
    ) -> Result<Answer<Claim>, Error> {
        let path = format!("/v1/tenants/{tenant}/claims/{claim}/handover");
        self.mutate(Request::post(path, RetrySafety::Repeatable).json(handover)?)
            .await
    }

    /// Gives a claim another name. Safe to retry, because the request names the allocation's generation.
    pub async fn claim_rename(
        &self,
        tenant: &Name,
        claim: &Name,
        rename: &ClaimRename,
    ) -> Result<Answer<Claim>, Error> {
        let path = format!("/v1/tenants/{tenant}/claims/{claim}/rename");
        self.mutate(Request::post(path, RetrySafety::Repeatable).json(rename)?)
            .await
    }

    /// Moves a claim to another pool or address. Safe to retry, because the request names the allocation's generation.
    pub async fn claim_move(
        &self,
        tenant: &Name,
        claim: &Name,
        request: &ClaimMove,
    ) -> Result<Answer<Claim>, Error> {
        let path = format!("/v1/tenants/{tenant}/claims/{claim}/move");
        self.mutate(Request::post(path, RetrySafety::Repeatable).json(request)?)
            .await
    }

    async fn post_plan_change(
        &self,
        tenant: &Name,
        pool: &Name,
        verb: &str,
        request: &impl Serialize,
    ) -> Result<Answer<PlanChange>, Error> {
        let path = format!("/v1/tenants/{tenant}/pools/{pool}/{verb}");
        self.mutate(Request::post(path, RetrySafety::NotRepeatable).json(request)?)
            .await
    }
}
