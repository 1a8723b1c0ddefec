//! Describes the requests, responses and other lines of a history in a few words, for the drawing of a violation.

use crate::history::{ClientOp, Consistency, HistoryEvent, Reply};

pub(super) fn describe_request(op: &ClientOp) -> String {
    let freshness = |consistency: &Consistency| match consistency {
        Consistency::Linearizable => String::new(),
        Consistency::Local { min_revision: 0 } => " (local)".to_owned(),
        Consistency::Local { min_revision } => {
            format!(" (local, at least revision {min_revision})")
        }
    };
    match op {
        ClientOp::Claim {
            name,
            pool,
            cidr,
            ttl_ms,
        } => {
            let lease = ttl_ms.map_or_else(String::new, |ms| format!(" for {ms} ms"));
            match cidr {
                Some(cidr) => format!("claim {name} as {cidr}{lease}"),
                None => format!("claim {name} from {pool}{lease}"),
            }
        }
        ClientOp::Release { name, generation } => format!("release {name} #{generation}"),
        ClientOp::Renew {
            name,
            generation,
            ttl_ms,
        } => format!("renew {name} #{generation} for {ttl_ms} ms"),
        ClientOp::Batch { operations } => {
            let parts: Vec<String> = operations.iter().map(describe_request).collect();
            format!("batch [{}]", parts.join("; "))
        }
        ClientOp::Get { name, consistency } => format!("get {name}{}", freshness(consistency)),
        ClientOp::Lookup { block, consistency } => {
            format!("look up {block}{}", freshness(consistency))
        }
    }
}

/// Describes any line. For a request or a response, the text names neither the client nor the other half.
pub(super) fn describe_event(event: &HistoryEvent) -> String {
    match event {
        HistoryEvent::Run { .. } => "the run starts".to_owned(),
        HistoryEvent::Invoke { op, .. } => describe_request(op),
        HistoryEvent::Ok { reply, .. } => {
            format!("{} @{}", describe_reply(reply), reply.revision())
        }
        HistoryEvent::Fail { code, .. } => format!("failed: {code}"),
        HistoryEvent::Unknown { code, .. } => format!("unknown: {code}"),
        HistoryEvent::Fault { kind, .. } => format!("fault {kind}"),
        HistoryEvent::Violation { message } => {
            message.lines().next().unwrap_or_default().to_owned()
        }
        HistoryEvent::Leader { term, .. } => format!("leads in term {term}"),
        HistoryEvent::Watching {
            node,
            from_revision,
            ..
        } => format!("starts on node {node} after @{from_revision}"),
        HistoryEvent::Watched {
            revision,
            change: None,
            ..
        } => format!("bookmark @{revision}"),
        HistoryEvent::Watched {
            revision,
            change: Some(change),
            ..
        } => {
            let name = change
                .name
                .as_ref()
                .map_or_else(String::new, |name| format!(" {name}"));
            let generation = change
                .generation
                .map_or_else(String::new, |number| format!(" #{number}"));
            format!(
                "{}{name} {}{generation} @{revision}",
                change.kind, change.block
            )
        }
        HistoryEvent::Listed(listing) => {
            let objects = api::plural::counted(listing.listed.len(), "object");
            format!("{} has {objects}", listing.list)
        }
        HistoryEvent::Digest {
            revision,
            index,
            digest,
            ..
        } => format!("digest {digest} at log index {index} @{revision}"),
        HistoryEvent::Claims {
            revision, claims, ..
        } => {
            format!(
                "final list of {} @{revision}",
                api::plural::counted(claims.len(), "claim")
            )
        }
    }
}

fn describe_reply(reply: &Reply) -> String {
    match reply {
        Reply::Holds {
            block,
            generation,
            new: true,
            ..
        } => format!("allocated {block} #{generation}"),
        Reply::Holds {
            block, generation, ..
        }
        | Reply::Found {
            block, generation, ..
        } => format!("holds {block} #{generation}"),
        Reply::Released { .. } => "released".to_owned(),
        Reply::Renewed { .. } => "renewed".to_owned(),
        Reply::Batch { replies, .. } => {
            let parts: Vec<String> = replies.iter().map(describe_reply).collect();
            format!("[{}]", parts.join("; "))
        }
        Reply::HeldBy {
            name, generation, ..
        } => format!("held by {name} #{generation}"),
        Reply::Nothing { .. } => "nothing".to_owned(),
        Reply::Refused { code, .. } => format!("refused: {code}"),
    }
}
