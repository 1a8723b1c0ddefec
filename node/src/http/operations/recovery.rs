//! HTTP handlers for the recovery after a restore from backup: status, hosts' reports and reopening pools.

use allocator::command::Command;
use api::problem::Viewer;
use api::requests::RecoveryReport;
use api::requests::query::{Mutation, Reading};
use api::views::{HostReport, Recovery, TenantRecovery};
use hyper::StatusCode;

use crate::http::answer::{self, Answered};
use crate::http::call::Call;
use crate::http::read::read;
use crate::http::server::Server;
use crate::http::write::write;

pub(super) async fn recovery_show(server: &Server, call: Call) -> Answered {
    let reading = Reading::parse(call.query())?;
    let (view, stamp) = read(server, &call, reading, Viewer::Admin, |state| {
        Ok(state.recovery())
    })
    .await?;
    Ok(answer::json(StatusCode::OK, &Recovery::from(&view), stamp))
}

pub(super) async fn recovery_end(server: &Server, call: Call) -> Answered {
    let Mutation { dry_run } = Mutation::parse(call.query())?;
    write(server, &call, Command::RecoveryEnd, dry_run)
        .await?
        .reply(Viewer::Admin)
}

pub(super) async fn tenant_recovery_show(server: &Server, call: Call) -> Answered {
    let tenant = call.path_name("tenant")?;
    let reading = Reading::parse(call.query())?;
    let credential = call.admitted.credential.as_ref();
    let (document, stamp) = read(server, &call, reading, Viewer::Tenant(&tenant), |state| {
        let reports = state.host_reports(&tenant, credential);
        let hosts = reports.iter();
        Ok(TenantRecovery {
            active: state.is_recovering(),
            restore_revision: state.restores().last().map(|restore| restore.revision),
            hosts: hosts.map(|(node, one)| HostReport::of(node, one)).collect(),
        })
    })
    .await?;
    Ok(answer::json(StatusCode::OK, &document, stamp))
}

pub(super) async fn recovery_report(server: &Server, mut call: Call) -> Answered {
    let tenant = call.path_name("tenant")?;
    let Mutation { dry_run } = Mutation::parse(call.query())?;
    let body = call.body(server.limits()).await?;
    let command = RecoveryReport::parse(&body, &tenant)?;
    write(server, &call, command, dry_run)
        .await?
        .reply(Viewer::Tenant(&tenant))
}

pub(super) async fn pool_open(server: &Server, call: Call) -> Answered {
    let (tenant, pool) = (call.path_name("tenant")?, call.path_name("pool")?);
    let Mutation { dry_run } = Mutation::parse(call.query())?;
    let command = Command::PoolOpen {
        tenant: tenant.clone(),
        pool,
    };
    write(server, &call, command, dry_run)
        .await?
        .reply(Viewer::Tenant(&tenant))
}
