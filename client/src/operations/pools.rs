//! Client methods that create, read, edit and delete pools.

use api::Problem;
use api::headers;
use api::problem::Code;
use api::requests::PoolCreate;
use api::views::{Free, List, Pool, PoolCascaded, PoolCells, PoolMap, PoolTree};
use ipam_types::name::Name;
use ipam_types::prefix::{Address, Prefix};
use serde::Serialize;

use super::owners::bulk_release_retry_safety;
use super::{Filter, FreeBlocks};
use crate::call::CallFailure;
use crate::error::{AttemptFailure, unknown_outcome_error};
use crate::request::{Request, RetrySafety};
use crate::{Answer, Client, Error};

impl Client {
    /// Creates a root or child pool. Safe to retry, because an identical existing pool is not an error.
    ///
    /// # Examples
    /// ```no_run
    /// # use ipam_types::name::Name;
    /// # async fn example(client: client::Client, tenant: Name) -> Result<(), Box<dyn std::error::Error>> {
    /// use api::requests::PoolCreate;
    ///
    /// let request = PoolCreate {
    ///     name: "eu-west".to_owned(),
    ///     cidrs: vec!["10.0.0.0/16".into()],
    ///     ..PoolCreate::default()
    /// };
    /// let answer = client.pool_create(&tenant, &request).await?;
    /// println!("created: {}", answer.is_new());
    /// # Ok(()) }
    /// ```
    pub async fn pool_create(
        &self,
        tenant: &Name,
        pool: &PoolCreate,
    ) -> Result<Answer<Pool>, Error> {
        self.mutate(
            Request::post(
                format!("/v1/tenants/{tenant}/pools"),
                RetrySafety::Repeatable,
            )
            .json(pool)?,
        )
        .await
    }

    /// Lists a tenant's pools by name.
    ///
    /// # Examples
    /// ```no_run
    /// # use ipam_types::name::Name;
    /// # async fn example(client: client::Client, tenant: Name) -> Result<(), Box<dyn std::error::Error>> {
    /// use client::{Filter, Pager};
    ///
    /// let pools = Pager::new(Filter::new().by("labelSelector", "env=prod"))
    ///     .collect(async |filter| client.pool_list(&tenant, &filter).await)
    ///     .await?;
    /// println!("{} pools", pools.len());
    /// # Ok(()) }
    /// ```
    pub async fn pool_list(
        &self,
        tenant: &Name,
        filter: &Filter,
    ) -> Result<Answer<List<Pool>>, Error> {
        self.read(filter.add_to_query(Request::get(format!("/v1/tenants/{tenant}/pools"))))
            .await
    }

    /// Lists the pools of all tenants, by tenant and name.
    pub async fn pool_list_all(&self, filter: &Filter) -> Result<Answer<List<Pool>>, Error> {
        self.read(filter.add_to_query(Request::get("/v1/pools".to_owned())))
            .await
    }

    /// Shows a pool.
    ///
    /// # Examples
    /// ```no_run
    /// # use ipam_types::name::Name;
    /// # async fn example(client: client::Client, tenant: Name) -> Result<(), Box<dyn std::error::Error>> {
    /// let pool = client.pool_show(&tenant, &Name::new("eu-west")?).await?.body;
    /// println!("{} addresses are available", pool.status.capacity.available);
    /// # Ok(()) }
    /// ```
    pub async fn pool_show(&self, tenant: &Name, pool: &Name) -> Result<Answer<Pool>, Error> {
        self.read(Request::get(format!("/v1/tenants/{tenant}/pools/{pool}")))
            .await
    }

    /// Edits a pool with a merge patch (RFC 7396). If `if_revision` is given, the pool must have that revision.
    ///
    /// # Examples
    /// ```no_run
    /// # use ipam_types::name::Name;
    /// # async fn example(client: client::Client, tenant: Name) -> Result<(), Box<dyn std::error::Error>> {
    /// let pool = client.pool_show(&tenant, &Name::new("eu-west")?).await?.body;
    /// // Sets one label and removes another, unless the pool has changed meanwhile.
    /// let patch = serde_json::json!({ "labels": { "env": "prod", "trial": null } });
    /// client.pool_edit(&tenant, &pool.name, &patch, Some(pool.status.revision)).await?;
    /// # Ok(()) }
    /// ```
    pub async fn pool_edit(
        &self,
        tenant: &Name,
        pool: &Name,
        patch: &impl Serialize,
        if_revision: Option<u64>,
    ) -> Result<Answer<Pool>, Error> {
        let request = Request::patch(format!("/v1/tenants/{tenant}/pools/{pool}")).json(patch)?;
        self.mutate(request.header(headers::IF_REVISION, if_revision))
            .await
    }

    /// Deletes an empty pool. If `if_revision` is given, the pool must have that revision. Not retried after an unknown
    /// outcome, because the pool may have been recreated.
    pub async fn pool_delete(
        &self,
        tenant: &Name,
        pool: &Name,
        if_revision: Option<u64>,
    ) -> Result<Answer<Pool>, Error> {
        let request = Request::delete(
            format!("/v1/tenants/{tenant}/pools/{pool}"),
            RetrySafety::NotRepeatable,
        );
        self.mutate(request.header(headers::IF_REVISION, if_revision))
            .await
    }

    /// Deletes a pool and everything allocated in it at or before `as_of_revision`. With a `limit`, releases at most
    /// that many blocks, lowest address first.
    ///
    /// The request is retried after an unknown outcome, because later allocations are not affected. The exception is a
    /// `limit` below the maximum, since a retry would release up to `limit` more blocks. If a retry finds the pool
    /// gone, the result reports the pool as deleted, without counting what the earlier attempt released.
    ///
    /// # Errors
    /// [`Error`]. [`Error::OutcomeUnknown`] if a retry finds a revision other than `if_revision`: the earlier attempt
    /// or another client may have changed the pool.
    pub async fn pool_cascade(
        &self,
        tenant: &Name,
        pool: &Name,
        as_of_revision: u64,
        limit: Option<u32>,
        if_revision: Option<u64>,
    ) -> Result<Answer<PoolCascaded>, Error> {
        let path = format!("/v1/tenants/{tenant}/pools/{pool}");
        let request = Request::delete(path, bulk_release_retry_safety(limit))
            .query("cascade", Some(true))
            .query("asOfRevision", Some(as_of_revision))
            .query("limit", limit)
            .header(headers::IF_REVISION, if_revision);
        match self.mutate_tracking_maybe_applied(request).await {
            Ok(answer) => Ok(answer),
            Err(CallFailure {
                error: Error::Refused(problem),
                maybe_applied: true,
                endpoint,
            }) => interpret_retried_cascade_error(problem, &endpoint),
            Err(failed) => Err(failed.error),
        }
    }

    /// Lists a pool's free blocks.
    pub async fn pool_free(
        &self,
        tenant: &Name,
        pool: &Name,
        which: FreeBlocks,
    ) -> Result<Answer<Free>, Error> {
        let request = Request::get(format!("/v1/tenants/{tenant}/pools/{pool}/free"))
            .query("prefixLength", which.prefix_length)
            .query("limit", which.limit)
            .query("count", which.count.then_some(true));
        self.read(request).await
    }

    /// Shows a pool's layout, starting at an address, in cells of a given prefix length.
    pub async fn pool_map(
        &self,
        tenant: &Name,
        pool: &Name,
        length: Option<u8>,
        from: Option<Address>,
    ) -> Result<Answer<PoolMap>, Error> {
        let request = Request::get(format!("/v1/tenants/{tenant}/pools/{pool}/map"))
            .query("prefixLength", length)
            .query("from", from);
        self.read(request).await
    }

    /// Divides a CIDR of a pool into at most 256 cells and shows the usage of each.
    pub async fn pool_cells(
        &self,
        tenant: &Name,
        pool: &Name,
        within: Option<Prefix>,
        length: Option<u8>,
    ) -> Result<Answer<PoolCells>, Error> {
        let request = Request::get(format!("/v1/tenants/{tenant}/pools/{pool}/cells"))
            .query("within", within)
            .query("prefixLength", length);
        self.read(request).await
    }

    /// Shows a pool with its descendants.
    pub async fn pool_tree(&self, tenant: &Name, pool: &Name) -> Result<Answer<PoolTree>, Error> {
        self.read(Request::get(format!(
            "/v1/tenants/{tenant}/pools/{pool}/tree"
        )))
        .await
    }
}

/// Interprets the error from a retried cascade whose earlier attempt may have been applied.
fn interpret_retried_cascade_error(
    problem: Box<Problem>,
    endpoint: &str,
) -> Result<Answer<PoolCascaded>, Error> {
    match problem.known_code() {
        Some(Code::PoolNotFound) => Ok(Answer {
            status: 200,
            revision: problem.revision,
            body: PoolCascaded {
                released: 0,
                remaining: 0,
                newer: 0,
                deleted: true,
                revision: problem.revision.unwrap_or_default(),
            },
        }),
        Some(Code::RevisionMismatch) => Err(unknown_outcome_error(
            endpoint,
            AttemptFailure::Problem(problem),
        )),
        _ => Err(Error::Refused(problem)),
    }
}
