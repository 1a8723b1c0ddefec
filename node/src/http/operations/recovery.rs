//! HTTP handlers for the recovery after a restore from backup: status, hosts' reports and reopening pools.

use api::problem::Viewer;
use api::requests::RecoveryReport;
use api::requests::query::{Mutation, Reading};
use api::scalar::Hex128;
use api::views::{HostReport, Recovery, RestoredTail, TenantRecovery};
use hyper::StatusCode;
use ipam_types::command::Command;

use crate::http::answer::{self, HandlerResult};
use crate::http::call::ApiRequest;
use crate::http::read::read_state;
use crate::http::server::Server;
use crate::http::write::propose_command;

pub(super) async fn recovery_show(server: &Server, call: ApiRequest) -> HandlerResult {
    let reading = Reading::parse(call.query())?;
    let (view, stamp) = read_state(server, &call, reading, Viewer::Admin, |state| {
        Ok(Recovery {
            tail: state.restored_tail().map(Into::into),
            ..Recovery::from(&state.recovery())
        })
    })
    .await?;
    Ok(answer::json_response(StatusCode::OK, &view, stamp))
}

pub(super) async fn recovery_end(server: &Server, call: ApiRequest) -> HandlerResult {
    let Mutation { dry_run } = Mutation::parse(call.query())?;
    propose_command(server, &call, Command::RecoveryEnd, dry_run)
        .await?
        .to_response(Viewer::Admin)
}

pub(super) async fn tenant_recovery_show(server: &Server, call: ApiRequest) -> HandlerResult {
    let tenant = call.parse_path_name("tenant")?;
    let reading = Reading::parse(call.query())?;
    let credential = call.authorization.credential.as_ref();
    let (document, stamp) = read_state(server, &call, reading, Viewer::Tenant(&tenant), |state| {
        let reports = state.host_reports(&tenant, credential);
        let hosts = reports.iter();
        let awaited = state.awaited_hosts(&tenant, credential);
        let tail = state.restored_tail().filter(|_| state.is_recovering());
        Ok(TenantRecovery {
            active: state.is_recovering(),
            restore_revision: state.restores().last().map(|restore| restore.revision),
            restore: state.restores().last().map(Into::into),
            tail: tail.map(|tail| RestoredTail {
                recent_pools: Vec::new(),
                recent_pool_count: 0,
                ..tail.into()
            }),
            cluster_id: state.cluster_id().map(Hex128),
            hosts: hosts.map(|(node, one)| HostReport::of(node, one)).collect(),
            roll_call: Some(state.has_roll_call(&tenant)),
            waiting_for: awaited.iter().map(ToString::to_string).collect(),
        })
    })
    .await?;
    Ok(answer::json_response(StatusCode::OK, &document, stamp))
}

pub(super) async fn recovery_report(server: &Server, mut call: ApiRequest) -> HandlerResult {
    let tenant = call.parse_path_name("tenant")?;
    let Mutation { dry_run } = Mutation::parse(call.query())?;
    let body = call.read_json_body(server.limits()).await?;
    let command = RecoveryReport::parse(&body, &tenant)?;
    propose_command(server, &call, command, dry_run)
        .await?
        .to_response(Viewer::Tenant(&tenant))
}

pub(super) async fn pool_open(server: &Server, call: ApiRequest) -> HandlerResult {
    let (tenant, pool) = (
        call.parse_path_name("tenant")?,
        call.parse_path_name("pool")?,
    );
    let Mutation { dry_run } = Mutation::parse(call.query())?;
    let command = Command::PoolOpen {
        tenant: tenant.clone(),
        pool,
    };
    propose_command(server, &call, command, dry_run)
        .await?
        .to_response(Viewer::Tenant(&tenant))
}
