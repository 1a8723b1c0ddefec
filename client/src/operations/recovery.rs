//! Client methods for the recovery after a restore from backup. A recovery claim is an ordinary claim with `recovery: true`.

use api::requests::{PoolCreate, RecoveryReport};
use api::views::{HostReport, Pool, Recovery, TenantRecovery};
use ipam_types::name::Name;

use crate::request::{Request, RetrySafety};
use crate::{Answer, Client, Consistency, Error};

impl Client {
    /// Shows whether a recovery is active, and lists the restores.
    pub async fn recovery_show(&self) -> Result<Answer<Recovery>, Error> {
        self.read(Request::get("/v1/cluster/recovery".to_owned()))
            .await
    }

    /// Opens all closed pools and ends the recovery.
    pub async fn recovery_end(&self) -> Result<Answer<Recovery>, Error> {
        let path = "/v1/cluster/recovery/end".to_owned();
        self.mutate(Request::post(path, RetrySafety::Repeatable))
            .await
    }

    /// Shows the last restore, and which of a tenant's hosts have reported since.
    ///
    /// # Examples
    /// ```no_run
    /// # use ipam_types::name::Name;
    /// # async fn example(client: client::Client, tenant: Name) -> Result<(), Box<dyn std::error::Error>> {
    /// let recovery = client.tenant_recovery_show(&tenant).await?.body;
    /// for host in recovery.hosts {
    ///     println!("{} reported {} conflicts", host.node, host.conflict_count);
    /// }
    /// # Ok(()) }
    /// ```
    pub async fn tenant_recovery_show(
        &self,
        tenant: &Name,
    ) -> Result<Answer<TenantRecovery>, Error> {
        self.read(Request::get(format!("/v1/tenants/{tenant}/recovery")))
            .await
    }

    /// Starts a roll call: makes new pods wait until `ipam-kube controller` has asked every host for its addresses.
    /// Does nothing if the hosts are already being asked, in a roll call or after a restore.
    pub async fn roll_call_start(&self, tenant: &Name) -> Result<(), Error> {
        let client = self.with_consistency(Consistency::Linearizable);
        let state = client.tenant_recovery_show(tenant).await?.body;
        if !state.active && !state.has_roll_call() {
            let report = state.roll_call_report([TenantRecovery::CONTROLLER]);
            self.recovery_report(tenant, &report).await?;
        }
        Ok(())
    }

    /// Reports that a host has recovered its addresses.
    pub async fn recovery_report(
        &self,
        tenant: &Name,
        report: &RecoveryReport,
    ) -> Result<Answer<HostReport>, Error> {
        let path = format!("/v1/tenants/{tenant}/recovery/reports");
        self.mutate(Request::post(path, RetrySafety::Repeatable).json(report)?)
            .await
    }

    /// Creates a pool that is in use and that the backup lacks. It starts closed while a recovery is active.
    pub async fn pool_recover(
        &self,
        tenant: &Name,
        pool: &PoolCreate,
    ) -> Result<Answer<Pool>, Error> {
        let request = Request::post(
            format!("/v1/tenants/{tenant}/pools"),
            RetrySafety::Repeatable,
        );
        self.mutate(request.query("recovery", Some(true)).json(pool)?)
            .await
    }

    /// Opens a closed pool and its node blocks.
    pub async fn pool_open(&self, tenant: &Name, pool: &Name) -> Result<Answer<Pool>, Error> {
        let path = format!("/v1/tenants/{tenant}/pools/{pool}/open");
        self.mutate(Request::post(path, RetrySafety::Repeatable))
            .await
    }
}
