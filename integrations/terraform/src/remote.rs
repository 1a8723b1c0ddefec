//! The requests for one tenant, pool or claim, with JSON documents in and out.

use allocator::name::Name;
use api::problem::Code;
use client::{Answer, Client};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::attributes::Kind;
use crate::convert;
use crate::diagnostic::{Diagnostic, Failure};
use crate::marker::{self, Relation};
use crate::reshape::Step;
use crate::session::{Session, name_at};

/// An object in ipamd, which need not exist.
pub(crate) struct Remote<'a> {
    session: &'a Session,
    pub(crate) kind: Kind,
    /// For a tenant, its own name.
    pub(crate) tenant: Name,
    pub(crate) name: Name,
}

impl<'a> Remote<'a> {
    /// The object that these attributes name.
    pub(crate) fn of(
        session: &'a Session,
        kind: Kind,
        resource: &Value,
    ) -> Result<Self, Diagnostic> {
        let name = name_at("name", &resource["name"])?;
        let tenant = match kind {
            Kind::Tenant => name.clone(),
            Kind::Pool | Kind::Claim => name_at("tenant", &resource["tenant"])?,
        };
        Ok(Self {
            session,
            kind,
            tenant,
            name,
        })
    }

    /// Its ID, by which it is imported.
    pub(crate) fn id(&self) -> String {
        match self.kind {
            Kind::Tenant => self.name.to_string(),
            Kind::Pool | Kind::Claim => format!("{}/{}", self.tenant, self.name),
        }
    }

    /// The attributes of a response.
    pub(crate) fn flatten(&self, object: &Value) -> Value {
        convert::flatten(self.kind, &self.tenant, object)
    }

    pub(crate) async fn show(&self) -> Result<Value, Failure> {
        let (client, tenant, name) = (self.session.client()?, &self.tenant, &self.name);
        self.session.observe(match self.kind {
            Kind::Tenant => client.tenant_show(name).await.map(body),
            Kind::Pool => client.pool_show(tenant, name).await.map(body),
            Kind::Claim => client.claim_show(tenant, name).await.map(body),
        })
    }

    /// The object, or `None` if it certainly does not exist.
    pub(crate) async fn find(&self) -> Result<Option<Value>, Failure> {
        let failure = match self.show().await {
            Ok(object) => return Ok(Some(object)),
            Err(failure) => failure,
        };
        match failure.code() {
            Some(Code::PoolNotFound | Code::ClaimNotFound) => Ok(None),
            // A caller without a role in the tenant gets the same response, and must not lose its state to it.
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
                    .at("tenant")
                    .into())
            }
            _ => Err(failure),
        }
    }

    pub(crate) async fn create(&self, request: Value) -> Result<Value, Failure> {
        self.post(&self.session.client()?, request).await
    }

    async fn post(&self, client: &Client, request: Value) -> Result<Value, Failure> {
        let tenant = &self.tenant;
        convert::parse(self.kind, &request)?;
        self.session.observe(match self.kind {
            Kind::Tenant => client.tenant_create(&typed(request)?).await.map(body),
            Kind::Pool => client.pool_create(tenant, &typed(request)?).await.map(body),
            Kind::Claim => client
                .claim_create(tenant, &typed(request)?)
                .await
                .map(body),
        })
    }

    /// The object under this name, and how it relates to a resource's state. If the pool was renamed, `self` follows it.
    pub(crate) async fn find_for(
        &mut self,
        state: &Value,
    ) -> Result<Option<(Value, Relation)>, Failure> {
        let mut found = self.find().await?;
        if let Some([renamed]) = found
            .as_ref()
            .and_then(|object| object["status"]["aliasOf"].as_array())
            .map(Vec::as_slice)
        {
            self.name = name_at("name", renamed)?;
            found = self.find().await?;
            // A pool that has absorbed this one has not taken over its resource.
            let is_own = |object: &Value| {
                marker::relation(state, object, &self.flatten(object)) == Relation::Own
            };
            return Ok(found.map(|object| {
                let relation = if is_own(&object) {
                    Relation::Own
                } else {
                    Relation::Foreign
                };
                (object, relation)
            }));
        }
        Ok(found.map(|object| {
            let relation = match self.alias_check(&object) {
                Ok(()) => marker::relation(state, &object, &self.flatten(&object)),
                Err(_) => Relation::Foreign,
            };
            (object, relation)
        }))
    }

    /// Refuses the view that ipamd shows for a pool's former name.
    pub(crate) fn alias_check(&self, object: &Value) -> Result<(), Diagnostic> {
        let pools = &object["status"]["aliasOf"];
        if pools.is_null() {
            return Ok(());
        }
        let detail = format!(
            "{} is a former name of {pools}. Use a current name, or have an operator free the alias.",
            self.name
        );
        Err(Diagnostic::new("The name is an alias", detail).at("name"))
    }

    /// A dry run of [`Remote::create`].
    pub(crate) async fn try_create(&self, request: Value) -> Result<(), Failure> {
        self.post(&self.session.client()?.with_dry_run(), request)
            .await
            .map(drop)
    }

    /// A dry run of a pool's edit.
    pub(crate) async fn try_pool_edit(&self, patch: &Value) -> Result<(), Failure> {
        let client = self.session.client()?.with_dry_run();
        self.session.observe(
            client
                .pool_edit(&self.tenant, &self.name, patch, None)
                .await
                .map(drop),
        )
    }

    /// A dry run of [`Remote::step`].
    pub(crate) async fn try_step(&self, step: &Step, state: &Value) -> Result<(), Failure> {
        self.send(&self.session.client()?.with_dry_run(), step, state)
            .await
            .map(drop)
    }

    /// Reshapes the object that has this state, and returns a claim's new generation.
    pub(crate) async fn step(&self, step: &Step, state: &Value) -> Result<Option<u64>, Failure> {
        self.send(&self.session.client()?, step, state).await
    }

    async fn send(
        &self,
        client: &Client,
        step: &Step,
        state: &Value,
    ) -> Result<Option<u64>, Failure> {
        let generation = state["generation"].as_u64().unwrap_or_default();
        self.session.observe(
            step.send(client, &self.tenant, &self.name, generation)
                .await,
        )
    }

    /// Edits the object, unless it has changed since it was read as `seen`.
    pub(crate) async fn edit(&self, seen: &Value, patch: &Value) -> Result<Value, Failure> {
        let (client, tenant, name) = (self.session.client()?, &self.tenant, &self.name);
        let revision = status_number(seen, "revision");
        self.session.observe(match self.kind {
            Kind::Tenant => client.tenant_edit_if(name, patch, revision).await.map(body),
            Kind::Pool => client
                .pool_edit(tenant, name, patch, Some(revision))
                .await
                .map(body),
            Kind::Claim => client
                .claim_edit_if(tenant, name, patch, revision)
                .await
                .map(body),
        })
    }

    /// Deletes the object, unless it has changed since it was read as `seen`.
    pub(crate) async fn delete(&self, seen: &Value) -> Result<(), Failure> {
        let (client, tenant, name) = (self.session.client()?, &self.tenant, &self.name);
        let revision = status_number(seen, "revision");
        self.session.observe(match self.kind {
            Kind::Tenant => client.tenant_delete_if(name, revision).await.map(drop),
            Kind::Pool => client
                .pool_delete(tenant, name, Some(revision))
                .await
                .map(drop),
            Kind::Claim => client
                .claim_release_if(tenant, name, revision)
                .await
                .map(drop),
        })
    }

    /// Frees blocks of a pool that were allocated when it was read as `seen`, and deletes the pool once it is empty.
    pub(crate) async fn cascade(&self, seen: &Value) -> Result<(), Failure> {
        let revision = status_number(seen, "revision");
        let as_of = status_number(seen, "contentRevision").max(revision);
        let client = self.session.client()?;
        let step = client.pool_cascade(&self.tenant, &self.name, as_of, None, Some(revision));
        self.session.observe(step.await.map(drop))
    }
}

/// The body of a response.
pub(crate) fn body<T: Serialize>(answer: Answer<T>) -> Value {
    let Answer { body, .. } = answer;
    json!(body)
}

fn typed<T: DeserializeOwned>(request: Value) -> Result<T, Diagnostic> {
    serde_json::from_value(request)
        .map_err(|error| Diagnostic::new("Invalid request", error.to_string()))
}

fn status_number(object: &Value, field: &str) -> u64 {
    object["status"][field]
        .as_u64()
        .expect("the response was decoded with this field")
}
