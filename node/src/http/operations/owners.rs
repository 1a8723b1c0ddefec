//! HTTP handlers that release an owner's blocks in bulk, and reconcile a list of live owners.

use api::problem::Viewer;
use api::requests::query::Mutation;
use api::requests::{OwnerRelease, OwnersReconcile};

use crate::http::answer::HandlerResult;
use crate::http::call::ApiRequest;
use crate::http::observe::count_and_log_claim_outcome;
use crate::http::server::Server;
use crate::http::write::propose_command;

pub(super) async fn owner_release(server: &Server, mut call: ApiRequest) -> HandlerResult {
    let tenant = call.parse_path_name("tenant")?;
    let Mutation { dry_run } = Mutation::parse(call.query())?;
    let body = call.read_json_body(server.limits()).await?;
    let command = OwnerRelease::parse(&body, &tenant)?;
    let written = propose_command(server, &call, command, dry_run).await?;
    if let (Ok(outcome), false) = (&written.answer.result, dry_run) {
        count_and_log_claim_outcome(server, &call, outcome, written.answer.revision);
    }
    written.to_response(Viewer::Tenant(&tenant))
}

pub(super) async fn owners_reconcile(server: &Server, mut call: ApiRequest) -> HandlerResult {
    let tenant = call.parse_path_name("tenant")?;
    let Mutation { dry_run } = Mutation::parse(call.query())?;
    let body = call.read_json_body(server.limits()).await?;
    let (command, tried) = OwnersReconcile::parse(&body, &tenant)?;
    let dry_run = dry_run || tried;
    let written = propose_command(server, &call, command, dry_run).await?;
    if let (Ok(outcome), false) = (&written.answer.result, dry_run) {
        count_and_log_claim_outcome(server, &call, outcome, written.answer.revision);
    }
    written.to_response(Viewer::Tenant(&tenant))
}
