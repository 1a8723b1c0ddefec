//! The HTTP handler that corrects the cluster's wall time when it is ahead of the hosts' clocks.

use api::problem::{Problem, Viewer};
use api::requests::query::{Consistency, Mutation, Reading};
use api::scalar::Time;
use api::views::TimeCorrected;
use hyper::StatusCode;
use ipam_types::command::Command;

use crate::http::answer::{self, HandlerResult};
use crate::http::call::ApiRequest;
use crate::http::read::read_state;
use crate::http::server::Server;
use crate::http::write::propose_command;

pub(super) async fn time_correct(server: &Server, call: ApiRequest) -> HandlerResult {
    let Mutation { dry_run } = Mutation::parse(call.query())?;
    let reading = Reading {
        consistency: Consistency::Linearizable,
        max_staleness_ms: None,
    };
    let read_fn = |state: &allocator::State| Ok(state.time_corrections().last().copied());
    let (before, _) = read_state(server, &call, reading, Viewer::Admin, read_fn).await?;
    let replica = server.replica();
    let known = replica
        .majority_wall_time_ms()
        .zip(replica.state_time_ahead_ms());
    let (now_ms, ahead_ms) = known.ok_or_else(Problem::no_leader)?;
    let written = propose_command(server, &call, Command::TimeCorrect, dry_run).await?;
    written.to_reply(Viewer::Admin)?;
    let (after, stamp) = read_state(server, &call, reading, Viewer::Admin, read_fn).await?;
    let step_ms = match after.filter(|_| after != before) {
        Some(correction) => correction.step_ms,
        None if dry_run => ahead_ms,
        // The leader had not heard the clocks of a majority yet.
        None if replica.state_time_warning().is_some() => return Err(Problem::no_leader().into()),
        None => 0,
    };
    let document = TimeCorrected {
        time: Time(now_ms),
        step_seconds: step_ms / 1_000,
    };
    Ok(answer::json_response(StatusCode::OK, &document, stamp))
}
