//! The requests for one tenant, pool or claim, with JSON documents in and out.

use api::problem::Code;
use api::views::List;
use client::{Answer, Client, Filter, Pager};
use ipam_types::name::Name;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::attributes::ResourceKind;
use crate::convert;
use crate::diagnostic::{Diagnostic, ProviderError};
use crate::marker::{self, ObjectOwnership};
use crate::pool_of_block::with_pool_of_block;
use crate::reshape::ReshapeStep;
use crate::session::{ProviderSession, parse_name_attribute};

/// An object in ipamd, which need not exist.
#[derive(Clone)]
pub(crate) struct RemoteObject<'a> {
    pub(crate) session: &'a ProviderSession,
    pub(crate) kind: ResourceKind,
    /// The object's tenant. If the object is a tenant, this is its own name.
    pub(crate) tenant: Name,
    pub(crate) name: Name,
}

impl<'a> RemoteObject<'a> {
    /// The object that these attributes name.
    pub(crate) fn from_attributes(
        session: &'a ProviderSession,
        kind: ResourceKind,
        resource: &Value,
    ) -> Result<Self, Diagnostic> {
        let name = parse_name_attribute("name", &resource["name"])?;
        let tenant = match kind {
            ResourceKind::Tenant => name.clone(),
            ResourceKind::Pool | ResourceKind::Claim => {
                parse_name_attribute("tenant", &resource["tenant"])?
            }
        };
        Ok(Self {
            session,
            kind,
            tenant,
            name,
        })
    }

    /// The object's ID, by which it is imported: a tenant's name, or `TENANT/NAME`.
    pub(crate) fn id(&self) -> String {
        match self.kind {
            ResourceKind::Tenant => self.name.to_string(),
            ResourceKind::Pool | ResourceKind::Claim => format!("{}/{}", self.tenant, self.name),
        }
    }

    /// Converts the object in an API response to a resource's attributes.
    pub(crate) fn to_attributes(&self, object: &Value) -> Value {
        convert::object_to_attributes(self.kind, &self.tenant, object)
    }

    pub(crate) async fn fetch(&self) -> Result<Value, ProviderError> {
        let (client, tenant, name) = (self.session.client()?, &self.tenant, &self.name);
        self.session.record_reachability(match self.kind {
            ResourceKind::Tenant => client.tenant_show(name).await.map(response_to_json),
            ResourceKind::Pool => client.pool_show(tenant, name).await.map(response_to_json),
            ResourceKind::Claim => client.claim_show(tenant, name).await.map(response_to_json),
        })
    }

    /// The object, or `None` if it certainly does not exist.
    pub(crate) async fn fetch_if_exists(&self) -> Result<Option<Value>, ProviderError> {
        let failure = match self.fetch().await {
            Ok(object) => return Ok(Some(object)),
            Err(failure) => failure,
        };
        match failure.code() {
            Some(Code::PoolNotFound | Code::ClaimNotFound) => Ok(None),
            // Trust "tenant not found" only if the caller can see all tenants. A caller without a role in the tenant
            // gets the same response, and Terraform would then drop the resource from the state.
            Some(Code::TenantNotFound) => {
                let caller = self.session.client()?.whoami_show().await?.body;
                if !caller.access_control || caller.roles.iter().any(|role| role.tenant.is_none()) {
                    return Ok(None);
                }
                let detail = format!(
                    "The tenant {} does not exist, or the provider's token has no role in it.",
                    self.tenant
                );
                Err(Diagnostic::new("No such tenant", detail)
                    .at_attribute("tenant")
                    .into())
            }
            _ => Err(failure),
        }
    }

    /// The first revision after the last restore. `None` if no recovery is active.
    pub(crate) async fn active_restore_revision(&self) -> Result<Option<u64>, ProviderError> {
        let client = self.session.client()?;
        let answer = client.tenant_recovery_show(&self.tenant).await;
        let body = self.session.record_reachability(answer)?.body;
        Ok(body.restore_revision.filter(|_| body.active))
    }

    pub(crate) async fn create(&self, request: Value) -> Result<Value, ProviderError> {
        self.send_create(&self.session.client()?, request).await
    }

    async fn send_create(&self, client: &Client, request: Value) -> Result<Value, ProviderError> {
        let tenant = &self.tenant;
        let request = match self.kind {
            ResourceKind::Claim => with_pool_of_block(self.session, tenant, request).await?,
            ResourceKind::Tenant | ResourceKind::Pool => request,
        };
        convert::parse_create_request(self.kind, &request)?;
        self.session.record_reachability(match self.kind {
            ResourceKind::Tenant => client
                .tenant_create(&deserialize_request(request)?)
                .await
                .map(response_to_json),
            ResourceKind::Pool => client
                .pool_create(tenant, &deserialize_request(request)?)
                .await
                .map(response_to_json),
            ResourceKind::Claim => client
                .claim_create(tenant, &deserialize_request(request)?)
                .await
                .map(response_to_json),
        })
    }

    /// Fetches the object with this name, and decides whether it belongs to the resource with this `state`. If the name
    /// is an alias of a renamed pool, `self.name` becomes the pool's new name.
    pub(crate) async fn find_by_name(
        &mut self,
        state: &Value,
    ) -> Result<Option<(Value, ObjectOwnership)>, ProviderError> {
        let mut found = self.fetch_if_exists().await?;
        if let Some([renamed]) = found
            .as_ref()
            .and_then(|object| object["status"]["aliasOf"].as_array())
            .map(Vec::as_slice)
        {
            self.name = parse_name_attribute("name", renamed)?;
            found = self.fetch_if_exists().await?;
            // Also compare the creation time. A pool into which the resource's pool was merged may have gained the
            // resource's marker, but is not its object.
            let is_own = |object: &Value| {
                object["status"]["createdAt"] == state["created_at"]
                    && marker::determine_ownership(state, object, &self.to_attributes(object))
                        == ObjectOwnership::Own
            };
            return Ok(found.map(|object| {
                let relation = if is_own(&object) {
                    ObjectOwnership::Own
                } else {
                    ObjectOwnership::Foreign
                };
                (object, relation)
            }));
        }
        Ok(found.map(|object| {
            let relation = match self.refuse_former_pool_name(&object) {
                Ok(()) => marker::determine_ownership(state, &object, &self.to_attributes(&object)),
                Err(_) => ObjectOwnership::Foreign,
            };
            (object, relation)
        }))
    }

    /// Fails if `object` is not a pool itself, but what ipamd returns for an alias, a pool's former name.
    pub(crate) fn refuse_former_pool_name(&self, object: &Value) -> Result<(), Diagnostic> {
        let pools = &object["status"]["aliasOf"];
        if pools.is_null() {
            return Ok(());
        }
        let detail = format!(
            "{} is a former name of {pools}. Use a current name, or have an operator free the alias.",
            self.name
        );
        Err(Diagnostic::new("The name is an alias", detail).at_attribute("name"))
    }

    /// A dry run of [`RemoteObject::create`].
    pub(crate) async fn dry_run_create(&self, request: Value) -> Result<Value, ProviderError> {
        self.send_create(&self.session.client()?.with_dry_run(), request)
            .await
    }

    /// A dry run of a pool's edit.
    pub(crate) async fn dry_run_pool_edit(&self, patch: &Value) -> Result<(), ProviderError> {
        let client = self.session.client()?.with_dry_run();
        self.session.record_reachability(
            client
                .pool_edit(&self.tenant, &self.name, patch, None)
                .await
                .map(drop),
        )
    }

    /// A dry run of [`RemoteObject::apply_step`].
    pub(crate) async fn dry_run_step(
        &self,
        step: &ReshapeStep,
        state: &Value,
    ) -> Result<(), ProviderError> {
        self.send_step(&self.session.client()?.with_dry_run(), step, state)
            .await
            .map(drop)
    }

    /// Sends one rename, move, resize, growth or handover for the object that has this state. Returns the new
    /// generation of a claim, and `None` for a pool.
    pub(crate) async fn apply_step(
        &self,
        step: &ReshapeStep,
        state: &Value,
    ) -> Result<Option<u64>, ProviderError> {
        self.send_step(&self.session.client()?, step, state).await
    }

    async fn send_step(
        &self,
        client: &Client,
        step: &ReshapeStep,
        state: &Value,
    ) -> Result<Option<u64>, ProviderError> {
        let generation = state["generation"].as_u64().unwrap_or_default();
        // Send the marker only if it is not another workspace's. An imported claim keeps the marker of the workspace
        // that created it, whose state may still have the claim.
        let is_own = marker::creator_workspace(state).is_none_or(|it| self.session.workspace == it);
        let marker = state["marker"].as_str().filter(|_| is_own);
        self.session.record_reachability(
            step.send(client, &self.tenant, &self.name, generation, marker)
                .await,
        )
    }

    /// Edits the object, unless it has changed since it was read as `seen`.
    pub(crate) async fn edit(&self, seen: &Value, patch: &Value) -> Result<Value, ProviderError> {
        let (client, tenant, name) = (self.session.client()?, &self.tenant, &self.name);
        let revision = numeric_status_field(seen, "revision");
        self.session.record_reachability(match self.kind {
            ResourceKind::Tenant => client
                .tenant_edit_if(name, patch, revision)
                .await
                .map(response_to_json),
            ResourceKind::Pool => client
                .pool_edit(tenant, name, patch, Some(revision))
                .await
                .map(response_to_json),
            ResourceKind::Claim => client
                .claim_edit_if(tenant, name, patch, revision)
                .await
                .map(response_to_json),
        })
    }

    /// Deletes the object, unless it has changed since it was read as `seen`.
    pub(crate) async fn delete(&self, seen: &Value) -> Result<(), ProviderError> {
        self.send_delete(&self.session.client()?, seen).await
    }

    /// Whether the caller's role allows deleting the object.
    pub(crate) async fn may_delete(&self) -> Result<bool, ProviderError> {
        let client = self.session.client()?.with_dry_run();
        let tried = self.send_delete(&client, &self.fetch().await?).await;
        Ok(!tried.is_err_and(|failure| failure.code() == Some(Code::Forbidden)))
    }

    async fn send_delete(&self, client: &Client, seen: &Value) -> Result<(), ProviderError> {
        let (tenant, name) = (&self.tenant, &self.name);
        let revision = numeric_status_field(seen, "revision");
        self.session.record_reachability(match self.kind {
            ResourceKind::Tenant => client.tenant_delete_if(name, revision).await.map(drop),
            ResourceKind::Pool => client
                .pool_delete(tenant, name, Some(revision))
                .await
                .map(drop),
            ResourceKind::Claim => client
                .claim_release_if(tenant, name, revision)
                .await
                .map(drop),
        })
    }

    /// Frees blocks of a pool that were allocated when it was read as `seen`, and deletes the pool once it is empty.
    pub(crate) async fn delete_cascade(&self, seen: &Value) -> Result<(), ProviderError> {
        let revision = numeric_status_field(seen, "revision");
        let as_of = numeric_status_field(seen, "contentRevision").max(revision);
        let client = self.session.client()?;
        let step = client.pool_cascade(&self.tenant, &self.name, as_of, None, Some(revision));
        self.session.record_reachability(step.await.map(drop))
    }
}

/// Which of a tenant's lists to read from the API.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Listing {
    Pools,
    Claims,
    History,
}

pub(crate) async fn list_all_pages(
    session: &ProviderSession,
    listing: Listing,
    tenant: &Name,
    filter: Filter,
) -> Result<Vec<Value>, ProviderError> {
    let (client, mut pager, mut items) = (session.client()?, Pager::new(filter), Vec::new());
    while !pager.is_done() {
        let page = match listing {
            Listing::Pools => json_items(
                pager
                    .next_or_restart(|it| client.pool_list(tenant, it))
                    .await,
            ),
            Listing::Claims => json_items(
                pager
                    .next_or_restart(|it| client.claim_list(tenant, it))
                    .await,
            ),
            Listing::History => json_items(
                pager
                    .next_or_restart(|it| client.history_list(Some(tenant), it))
                    .await,
            ),
        };
        if pager.has_restarted() {
            items.clear();
        }
        items.extend(session.record_reachability(page)?);
    }
    Ok(items)
}

fn json_items<T: Serialize, E>(page: Result<Option<List<T>>, E>) -> Result<Vec<Value>, E> {
    let items = page?.into_iter().flat_map(|page| page.items);
    Ok(items.map(|item| json!(item)).collect())
}

/// The body of a response.
pub(crate) fn response_to_json<T: Serialize>(answer: Answer<T>) -> Value {
    let Answer { body, .. } = answer;
    json!(body)
}

fn deserialize_request<T: DeserializeOwned>(request: Value) -> Result<T, Diagnostic> {
    serde_json::from_value(request)
        .map_err(|error| Diagnostic::new("Invalid request", error.to_string()))
}

fn numeric_status_field(object: &Value, field: &str) -> u64 {
    object["status"][field]
        .as_u64()
        .expect("the response was decoded with this field")
}
