//! Adapts exported claims if the caller's access role does not allow recording them exactly.

use api::fields::PoolRef;
use api::requests::ClaimCreate;
use api::views::ExportedStatus;
use client::Client;
use ctl_core::failure::CliError;
use ctl_core::progress::Progress;
use ipam_types::name::Name;
use ipam_types::view::Phase;

use crate::facts::{Fact, Subject, drop_exported_status};

/// Finds out, for the first exported claim, whether the caller may record it as it was.
pub(crate) struct ExportSupport<'a> {
    client: &'a Client,
    tenant: &'a Name,
    progress: &'a Progress,
    accepts_exports: Option<bool>,
}

impl<'a> ExportSupport<'a> {
    pub(crate) fn new(client: &'a Client, tenant: &'a Name, progress: &'a Progress) -> Self {
        Self {
            client,
            tenant,
            progress,
            accepts_exports: None,
        }
    }

    pub(crate) async fn fit(&mut self, fact: &mut Fact) -> Result<(), CliError> {
        if let Subject::Host(host) = &mut fact.subject
            && host.claim.exported.is_some()
            && host
                .claim
                .pool
                .as_ref()
                .is_none_or(|it| it.tenant.is_none())
            && !self.cluster_accepts_exports().await?
        {
            fact.skip = drop_exported_status(&mut host.claim).map(Box::new);
        }
        Ok(())
    }

    async fn cluster_accepts_exports(&mut self) -> Result<bool, CliError> {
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
            self.progress.note("an exact import needs the role operator: released blocks are skipped, and the policies of the pools apply");
        }
        Ok(*self.accepts_exports.insert(accepts))
    }
}
