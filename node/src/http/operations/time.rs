//! The HTTP handler that corrects the cluster's wall time when it is ahead of the hosts' clocks.

use allocator::command::Command;
use api::problem::{Problem, Viewer};
use api::requests::query::{Consistency, Mutation, Reading};
use api::scalar::Time;
use api::views::TimeCorrected;
use hyper::StatusCode;

use crate::http::answer::{self, Answered};
use crate::http::call::Call;
use crate::http::read::read;
use crate::http::server::Server;
use crate::http::write::write;

pub(super) async fn time_correct(server: &Server, call: Call) -> Answered {
    let Mutation { dry_run } = Mutation::parse(call.query())?;
    let reading = Reading {
        consistency: Consistency::Linearizable,
        max_staleness_ms: None,
    };
    let look = |state: &allocator::State| {
        let correction = state.time_corrections().last().copied();
        Ok((state.version(), correction))
    };
    let ((version, before), _) = read(server, &call, reading, Viewer::Admin, look).await?;
    if version < Command::TimeCorrect.since() {
        let detail =
            "Correcting the time needs state version 4: run `ipamctl cluster upgrade` first.";
        return Err(Problem::version_refused(detail.to_owned()).into());
    }
    let replica = server.replica();
    let known = replica.wall_ms().zip(replica.time_ahead_ms());
    let (now_ms, ahead_ms) = known.ok_or_else(Problem::no_leader)?;
    let written = write(server, &call, Command::TimeCorrect, dry_run).await?;
    written.document(Viewer::Admin)?;
    let ((_, after), stamp) = read(server, &call, reading, Viewer::Admin, look).await?;
    let step_ms = match after.filter(|_| after != before) {
        Some(correction) => correction.step_ms,
        None if dry_run => ahead_ms,
        // The leader had not heard the clocks of a majority yet.
        None if replica.time_warning().is_some() => return Err(Problem::no_leader().into()),
        None => 0,
    };
    let document = TimeCorrected {
        time: Time(now_ms),
        step_seconds: step_ms / 1_000,
    };
    Ok(answer::json(StatusCode::OK, &document, stamp))
}
