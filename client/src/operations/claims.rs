//! Client methods that create, read, renew and release claims, singly or in batches.

use api::requests::{
    Batch, BatchOperation, ClaimConfirm, ClaimCreate, ClaimRenew, ClaimRestore, generated_name,
};
use api::views::{self, Claim, List};
use ipam_types::name::Name;
use rand::RngExt;
use serde::Serialize;

use super::Filter;
use crate::request::{Request, RetrySafety};
use crate::{Answer, Client, Consistency, Error};

impl Client {
    /// Claims a block. If the claim has no name, the client generates one, so that the request can be retried until its outcome is
    /// known.
    ///
    /// # Examples
    /// ```no_run
    /// # use ipam_types::name::Name;
    /// # async fn example(client: client::Client, tenant: Name) -> Result<(), Box<dyn std::error::Error>> {
    /// use api::requests::ClaimCreate;
    ///
    /// let request = ClaimCreate {
    ///     name: Some("web".to_owned()),
    ///     pool: Some("eu-west".into()),
    ///     prefix_length: Some(26),
    ///     ..ClaimCreate::default()
    /// };
    /// let claim = client.claim_create(&tenant, &request).await?.body;
    /// println!("web has {}", claim.status.allocated_cidr);
    /// # Ok(()) }
    /// ```
    pub async fn claim_create(
        &self,
        tenant: &Name,
        claim: &ClaimCreate,
    ) -> Result<Answer<Claim>, Error> {
        let request = Request::post(
            format!("/v1/tenants/{tenant}/claims"),
            RetrySafety::Repeatable,
        );
        self.mutate(request.json(&with_generated_name(claim))?)
            .await
    }

    /// Lists a tenant's claims by name.
    ///
    /// # Examples
    /// ```no_run
    /// # use ipam_types::name::Name;
    /// # async fn example(client: client::Client, tenant: Name) -> Result<(), Box<dyn std::error::Error>> {
    /// use client::{Filter, Pager};
    ///
    /// let pager = Pager::new(Filter::new().by("pool", "eu-west"));
    /// for claim in pager.collect(async |filter| client.claim_list(&tenant, &filter).await).await? {
    ///     println!("{} has {}", claim.name, claim.status.allocated_cidr);
    /// }
    /// # Ok(()) }
    /// ```
    pub async fn claim_list(
        &self,
        tenant: &Name,
        filter: &Filter,
    ) -> Result<Answer<List<Claim>>, Error> {
        self.read(filter.add_to_query(Request::get(format!("/v1/tenants/{tenant}/claims"))))
            .await
    }

    /// Lists the claims of all tenants, by tenant and name.
    pub async fn claim_list_all(&self, filter: &Filter) -> Result<Answer<List<Claim>>, Error> {
        self.read(filter.add_to_query(Request::get("/v1/claims".to_owned())))
            .await
    }

    /// Shows a claim.
    ///
    /// # Examples
    /// ```no_run
    /// # use ipam_types::name::Name;
    /// # async fn example(client: client::Client, tenant: Name) -> Result<(), Box<dyn std::error::Error>> {
    /// match client.claim_show(&tenant, &Name::new("web")?).await {
    ///     Ok(answer) => println!("web has {}", answer.body.status.allocated_cidr),
    ///     Err(error) if error.code() == Some("claim_not_found") => println!("web has no block"),
    ///     Err(error) => return Err(error.into()),
    /// }
    /// # Ok(()) }
    /// ```
    pub async fn claim_show(&self, tenant: &Name, claim: &Name) -> Result<Answer<Claim>, Error> {
        self.read(Request::get(format!("/v1/tenants/{tenant}/claims/{claim}")))
            .await
    }

    /// Releases the claim's allocation that has the given `generation`. If that allocation has already ended, returns
    /// its last state.
    pub async fn claim_release(
        &self,
        tenant: &Name,
        claim: &Name,
        generation: u64,
    ) -> Result<Answer<Claim>, Error> {
        let request = Request::delete(
            format!("/v1/tenants/{tenant}/claims/{claim}"),
            RetrySafety::Repeatable,
        );
        self.mutate(request.query("generation", Some(generation)))
            .await
    }

    /// Brings back a released claim with its block.
    pub async fn claim_restore(
        &self,
        tenant: &Name,
        claim: &Name,
        request: &ClaimRestore,
    ) -> Result<Answer<Claim>, Error> {
        let path = format!("/v1/tenants/{tenant}/claims/{claim}/restore");
        self.mutate(Request::post(path, RetrySafety::Repeatable).json(request)?)
            .await
    }

    /// Confirms that the holder uses its block. A request without an owner or generation is not retried after an
    /// unknown outcome, because the claim's name may belong to another holder by then.
    pub async fn claim_confirm(
        &self,
        tenant: &Name,
        claim: &Name,
        confirm: &ClaimConfirm,
    ) -> Result<Answer<Claim>, Error> {
        let path = format!("/v1/tenants/{tenant}/claims/{claim}/confirm");
        let safety = retry_safety_if_fenced(confirm.owner.as_deref(), confirm.generation);
        self.mutate(Request::post(path, safety).json(confirm)?)
            .await
    }

    /// Restarts a claim lease from the current time; a retry merely restarts it later. A request without an owner or
    /// generation is not retried after an unknown outcome, because the claim's name may belong to another holder by
    /// then.
    pub async fn claim_renew(
        &self,
        tenant: &Name,
        claim: &Name,
        renew: &ClaimRenew,
    ) -> Result<Answer<Claim>, Error> {
        let path = format!("/v1/tenants/{tenant}/claims/{claim}/renew");
        let safety = retry_safety_if_fenced(renew.owner.as_deref(), renew.generation);
        self.mutate(Request::post(path, safety).json(renew)?).await
    }

    /// Edits a claim with a merge patch (RFC 7396).
    pub async fn claim_edit(
        &self,
        tenant: &Name,
        claim: &Name,
        patch: &impl Serialize,
    ) -> Result<Answer<Claim>, Error> {
        self.mutate(Request::patch(format!("/v1/tenants/{tenant}/claims/{claim}")).json(patch)?)
            .await
    }

    /// Releases the claim's current allocation. It looks up the generation first, so a retry never releases a later allocation
    /// under the same name.
    pub async fn claim_release_current(
        &self,
        tenant: &Name,
        claim: &Name,
    ) -> Result<Answer<Claim>, Error> {
        let shown = self
            .with_consistency(Consistency::Linearizable)
            .claim_show(tenant, claim)
            .await?;
        self.claim_release(tenant, claim, shown.body.status.generation)
            .await
    }

    /// Applies a batch. The client generates names for claims that have none. A batch with a release that has no generation is not
    /// retried after an unknown outcome.
    ///
    /// # Errors
    /// [`Error`]. The problem of a refused atomic batch has `failedIndex` and `results`.
    ///
    /// # Examples
    /// ```no_run
    /// # use ipam_types::name::Name;
    /// # async fn example(client: client::Client, tenant: Name) -> Result<(), Box<dyn std::error::Error>> {
    /// use api::requests::{Batch, BatchOperation, ClaimCreate};
    ///
    /// let operations = ["web", "db"].map(|name| BatchOperation {
    ///     create_claim: Some(ClaimCreate {
    ///         name: Some(name.to_owned()),
    ///         pool: Some("eu-west".into()),
    ///         ..ClaimCreate::default()
    ///     }),
    ///     ..BatchOperation::default()
    /// });
    /// // Both claims get a block, or neither does.
    /// let batch = Batch { atomic: true, operations: operations.into() };
    /// client.batch_apply(&tenant, &batch).await?;
    /// # Ok(()) }
    /// ```
    pub async fn batch_apply(
        &self,
        tenant: &Name,
        batch: &Batch,
    ) -> Result<Answer<views::Batch>, Error> {
        let operations = batch.operations.iter().map(|operation| BatchOperation {
            create_claim: operation.create_claim.as_ref().map(with_generated_name),
            release_claim: operation.release_claim.clone(),
        });
        let batch = Batch {
            atomic: batch.atomic,
            operations: operations.collect(),
        };
        let releases = batch
            .operations
            .iter()
            .filter_map(|operation| operation.release_claim.as_ref());
        let fenced = releases
            .into_iter()
            .all(|release| release.generation.is_some());
        let safety = if fenced {
            RetrySafety::Repeatable
        } else {
            RetrySafety::NotRepeatable
        };
        self.mutate(Request::post(format!("/v1/tenants/{tenant}/batch"), safety).json(&batch)?)
            .await
    }
}

/// Returns whether a request on a claim is safe to retry. It is safe if it names an owner or generation, because a
/// retry then cannot affect another holder's claim of the same name.
fn retry_safety_if_fenced(owner: Option<&str>, generation: Option<u64>) -> RetrySafety {
    if owner.is_some() || generation.is_some() {
        RetrySafety::Repeatable
    } else {
        RetrySafety::NotRepeatable
    }
}

fn with_generated_name(claim: &ClaimCreate) -> ClaimCreate {
    let mut claim = claim.clone();
    claim
        .name
        .get_or_insert_with(|| generated_name(rand::rng().random()).to_string());
    claim
}
