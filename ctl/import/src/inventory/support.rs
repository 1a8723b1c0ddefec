//! Adapts exported facts if the cluster's state version or the caller's access role does not allow recording them
//! exactly.

use api::fields::PoolRef;
use api::problem::Code;
use api::requests::ClaimCreate;
use api::views::ExportedStatus;
use api::vlan::{self, VlanRequest};
use client::Client;
use ctl_core::failure::CliError;
use ctl_core::marks::MarkSupport;
use ctl_core::progress::Progress;
use ipam_types::name::Name;
use ipam_types::view::Phase;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::facts::{Fact, Network, StatedVlan, Subject, drop_exported_status};

/// Caches which features of an export the cluster accepts. Each feature is probed once, for the first fact that needs
/// it.
pub(crate) struct ExportSupport<'a> {
    client: &'a Client,
    tenant: &'a Name,
    progress: &'a Progress,
    accepts_exports: Option<bool>,
    accepts_vlans: Option<bool>,
    marks: MarkSupport,
}

impl<'a> ExportSupport<'a> {
    pub(crate) fn new(client: &'a Client, tenant: &'a Name, progress: &'a Progress) -> Self {
        Self {
            client,
            tenant,
            progress,
            accepts_exports: None,
            accepts_vlans: None,
            marks: MarkSupport::default(),
        }
    }

    pub(crate) async fn fit(&mut self, fact: &mut Fact) -> Result<(), CliError> {
        match &mut fact.subject {
            Subject::Network(Network::Pool(pool)) => {
                if let Some(VlanRequest::Id(id)) = pool.vlan
                    && !self.cluster_accepts_vlans().await?
                {
                    pool.vlan = None;
                    let label = pool.labels.0.entry(vlan::KEY.to_owned());
                    label.or_insert_with(|| id.to_string());
                }
                self.fit_marks(pool).await
            }
            Subject::Network(Network::Subnet(subnet)) => {
                if subnet.vlan != StatedVlan::default() && !self.cluster_accepts_vlans().await? {
                    subnet.vlan = StatedVlan::default();
                }
                Ok(())
            }
            Subject::Host(host) => {
                let claim = &mut host.claim;
                let is_own = claim.pool.as_ref().is_none_or(|it| it.tenant.is_none());
                if is_own && claim.exported.is_some() && !self.cluster_accepts_exports().await? {
                    fact.skip = drop_exported_status(claim).map(Box::new);
                }
                let has_marks =
                    claim.moved.or(claim.taken_in).is_some() || claim.pool_selector.is_some();
                if claim.manager.is_some() || (has_marks && claim.exported.is_some()) {
                    self.fit_marks(claim).await?;
                }
                Ok(())
            }
            _ => Ok(()),
        }
    }

    async fn fit_marks<T: Serialize + DeserializeOwned>(
        &self,
        request: &mut T,
    ) -> Result<(), CliError> {
        if !self.marks.is_confirmed()
            && let Value::Object(mut fields) = json!(request)
        {
            self.marks
                .fit_request(self.client, self.tenant, &mut fields)
                .await?;
            *request = serde_json::from_value(fields.into()).map_err(client::Error::Unwritable)?;
        }
        Ok(())
    }

    async fn cluster_accepts_vlans(&mut self) -> Result<bool, CliError> {
        if let Some(accepts) = self.accepts_vlans {
            return Ok(accepts);
        }
        let pool = Name::new("no-such-pool").expect("it is a name");
        let (client, probe) = (self.client.with_dry_run(), json!({ "vlan": 1 }));
        let is_older = match client.pool_edit(self.tenant, &pool, &probe, None).await {
            Ok(_) => false,
            Err(client::Error::Refused(problem)) => {
                problem.known_code() == Some(Code::VersionRefused)
                    || problem.fields().iter().any(|it| it.field == vlan::KEY)
            }
            Err(error) => return Err(error.into()),
        };
        if is_older {
            self.progress.note("this cluster is older than state version 7: a new pool gets its VLAN as a label, and no VLAN domain");
        }
        Ok(*self.accepts_vlans.insert(!is_older))
    }

    /// Whether the cluster records exported pools and claims as they were. That needs state version 5 and the role `operator`.
    pub(crate) async fn cluster_accepts_exports(&mut self) -> Result<bool, CliError> {
        if let Some(accepts) = self.accepts_exports {
            return Ok(accepts);
        }
        let probe = ClaimCreate {
            name: Some("probe".to_owned()),
            pool: Some(PoolRef {
                tenant: None,
                name: "no-such-pool".to_owned(),
            }),
            cidr: Some("192.0.2.0/32".to_owned()),
            exported: Some(ExportedStatus {
                phase: Phase::Allocated,
                ends_at: None,
            }),
            ..ClaimCreate::default()
        };
        let accepts = match self
            .client
            .with_dry_run()
            .claim_create(self.tenant, &probe)
            .await
        {
            Ok(_) => true,
            Err(client::Error::Refused(problem)) => problem.status == 404,
            Err(error) => return Err(error.into()),
        };
        if !accepts {
            self.progress.note("an exact import needs state version 5 and the role operator: released blocks are skipped, and the policies of the pools apply");
        }
        Ok(*self.accepts_exports.insert(accepts))
    }
}
