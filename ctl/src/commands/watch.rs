//! `ipamctl watch`: streams events from the cluster as they happen.

use api::views::{WatchEvent, WatchObject, WatchType};
use ctl_core::args::{Format, filter, word};
use ctl_core::context::Context;
use ctl_core::failure::CliError;
use ctl_core::output::{self, printable, shown};
use serde::Serialize;

use crate::args::WatchArguments;

/// Prints one line per event, until it is interrupted or stdout is closed.
pub(super) async fn run_watch_command(
    context: &Context,
    command: WatchArguments,
) -> Result<(), CliError> {
    let tenant = if command.all_tenants {
        None
    } else {
        Some(context.tenant()?)
    };
    let filter = filter([
        ("kind", word(command.kind)),
        ("pool", command.pool.map(|pool| pool.to_string())),
        ("owner", command.owner),
        ("labelSelector", command.selector),
    ]);
    let (revision, ordinal) = command.from_revision.unzip();
    let mut watch = context.client.event_watch(tenant, &filter, revision);
    if let Some((revision, ordinal)) = revision.zip(ordinal.flatten()) {
        watch = watch.after_event(format!("{revision}.{ordinal}"));
    }
    let format = context.output.format();
    if format == Format::Table || format == Format::Wide {
        output::write(&format_header_row(command.all_tenants))?;
    }
    let mut left = command.count;
    while left != Some(0) {
        let event = watch.next().await?;
        if event.kind == WatchType::Bookmark {
            continue;
        }
        left = left.map(|left| left - 1);
        let (id, event) = (watch.last_event_id(), &event);
        if !output::write_next(&format_event(
            &PrintedEvent { id, event },
            format,
            command.all_tenants,
        )?)? {
            return Ok(());
        }
    }
    Ok(())
}

/// An event with the id after which a watch resumes.
#[derive(Serialize)]
struct PrintedEvent<'a> {
    #[serde(skip_serializing_if = "Option::is_none")]
    id: Option<&'a str>,
    #[serde(flatten)]
    event: &'a WatchEvent,
}

fn format_event(
    printed: &PrintedEvent<'_>,
    format: Format,
    all_tenants: bool,
) -> Result<String, CliError> {
    let event = printed.event;
    let unwritable = |what: String| CliError::File(format!("cannot write an event: {what}"));
    Ok(match format {
        Format::Json => {
            serde_json::to_string(printed).map_err(|error| unwritable(error.to_string()))? + "\n"
        }
        Format::Yaml => {
            let document = output::yaml(printed)?;
            format!("---\n{document}")
        }
        Format::Name => format!("{}\n", printable(&EventLine::from_event(event).name)),
        Format::Table | Format::Wide => format_event_row(event, all_tenants),
    })
}

/// The fields of one output line.
#[derive(Debug, Default)]
struct EventLine {
    name: String,
    block: String,
    pool: String,
    owner: String,
}

impl EventLine {
    fn from_event(event: &WatchEvent) -> Self {
        match &event.object {
            Some(WatchObject::Claim(claim)) => Self {
                name: claim.name.to_string(),
                block: claim.status.allocated_cidr.to_string(),
                pool: claim.status.pool.to_string(),
                owner: shown(claim.owner.as_ref()),
            },
            Some(WatchObject::Pool(pool)) => Self {
                name: pool.name.to_string(),
                ..Self::default()
            },
            Some(WatchObject::Tenant(tenant)) => Self {
                name: tenant.name.to_string(),
                ..Self::default()
            },
            Some(WatchObject::Class(class)) => Self {
                name: class.name.to_string(),
                ..Self::default()
            },
            Some(WatchObject::Gone { name }) => Self {
                name: name.to_string(),
                ..Self::default()
            },
            Some(WatchObject::Problem(_)) | None => Self::default(),
        }
    }
}

/// Formats one line of the event table. The column widths are fixed, because events are printed one by one; most values
/// fit.
fn format_columns(cells: [&str; 8], all_tenants: bool) -> String {
    const COLUMN_GAP: usize = 3;
    const COLUMN_WIDTHS: [usize; 8] = [24, 9, 13, 12, 24, 18, 12, 0];
    let mut line = String::new();
    for (index, (cell, width)) in cells.into_iter().zip(COLUMN_WIDTHS).enumerate() {
        if index == 3 && !all_tenants {
            continue;
        }
        let cell = if cell.is_empty() { "-" } else { cell };
        let cell = printable(cell);
        let padding = width.saturating_sub(cell.chars().count()) + COLUMN_GAP;
        line.push_str(&cell);
        line.extend(std::iter::repeat_n(' ', padding));
    }
    line.truncate(line.trim_end().len());
    line + "\n"
}

fn format_header_row(all_tenants: bool) -> String {
    let titles = [
        "AT", "REVISION", "EVENT", "TENANT", "NAME", "BLOCK", "POOL", "OWNER",
    ];
    format_columns(titles, all_tenants)
}

fn format_event_row(event: &WatchEvent, all_tenants: bool) -> String {
    let line = EventLine::from_event(event);
    let kind = serde_json::to_value(event.kind).unwrap_or_default();
    let tenant = event.tenant.as_ref().map(ToString::to_string);
    let cells = [
        &*event.at.to_string(),
        &event.revision.to_string(),
        kind.as_str().unwrap_or_default(),
        &tenant.unwrap_or_default(),
        &line.name,
        &line.block,
        &line.pool,
        &line.owner,
    ];
    format_columns(cells, all_tenants)
}

#[cfg(test)]
mod tests {
    use expect_test::expect;
    use serde_json::json;

    use super::*;

    #[test]
    fn event_is_printed_as_one_line() {
        let claim = json!({
            "name": "web-1", "pool": "p", "owner": "node-7/eth0", "labels": {},
            "status": {
                "phase": "Allocated", "allocatedCIDR": "10.0.0.7/32", "subnet": "10.0.0.0/24", "pool": "p",
                "generation": 3, "returned": false, "allocatedAt": "2026-03-01T12:00:00.000Z",
                "firstAllocatedAt": "2026-03-01T12:00:00.000Z", "revision": 9, "conditions": [],
            },
        });
        let event = |kind: &str, object: serde_json::Value| -> WatchEvent {
            let at = "2026-03-01T12:00:00.000Z";
            let event =
                json!({"revision": 9, "at": at, "type": kind, "tenant": "acme", "object": object});
            serde_json::from_value(event).unwrap()
        };
        let allocated = event("allocated", claim);
        let deleted = event("poolDeleted", json!({"name": "p"}));
        let lines = [
            format_header_row(true),
            format_event_row(&allocated, true),
            format_event_row(&deleted, true),
            format_header_row(false),
            format_event_row(&allocated, false),
        ];
        expect![[r#"
            AT                         REVISION    EVENT           TENANT         NAME                       BLOCK                POOL           OWNER
            2026-03-01T12:00:00.000Z   9           allocated       acme           web-1                      10.0.0.7/32          p              node-7/eth0
            2026-03-01T12:00:00.000Z   9           poolDeleted     acme           p                          -                    -              -
            AT                         REVISION    EVENT           NAME                       BLOCK                POOL           OWNER
            2026-03-01T12:00:00.000Z   9           allocated       web-1                      10.0.0.7/32          p              node-7/eth0
        "#]].assert_eq(&lines.concat());
        let deleted = PrintedEvent {
            id: None,
            event: &deleted,
        };
        assert_eq!(format_event(&deleted, Format::Name, true).unwrap(), "p\n");
        let one = format_event(&deleted, Format::Json, false).unwrap();
        assert_eq!(one.lines().count(), 1);
    }
}
