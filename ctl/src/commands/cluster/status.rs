//! `ipamctl cluster status`: the members, and what an operator should do about them.

use api::views::{BackupStatus, Cluster, Member, MemberRole};
use ctl_core::context::Context;
use ctl_core::failure::CliError;
use ctl_core::output::{Column, age, columns, shown, table};

pub(super) fn print_cluster_status(context: &Context, cluster: &Cluster) -> Result<(), CliError> {
    print_status_with_readiness(context, cluster, &[])
}

/// Prints the status, with each node's readiness.
pub(super) fn print_status_with_readiness(
    context: &Context,
    cluster: &Cluster,
    readiness_lines: &[String],
) -> Result<(), CliError> {
    let ids: Vec<String> = cluster
        .members
        .iter()
        .map(|member| member.id.to_string())
        .collect();
    context.output.document(cluster, &ids.join("\n"), |wide| {
        format_cluster_status(cluster, readiness_lines, wide)
    })
}

const MEMBER_COLUMNS: &[Column] =
    columns!("ID" "ROLE" "ADDRESS" "MATCHED" "CONTACT" "KNOWS" "VERSION"; wide "HTTP");

fn format_cluster_status(cluster: &Cluster, readiness_lines: &[String], wide: bool) -> String {
    let id = cluster
        .cluster_id
        .map_or_else(|| "not formed yet".to_owned(), |id| id.to_string());
    let leader = cluster
        .leader
        .map_or_else(|| "none".to_owned(), |leader| format!("node {leader}"));
    let rows: Vec<Vec<String>> = cluster
        .members
        .iter()
        .map(|member| member_table_cells(member, cluster.leader))
        .collect();
    let state = cluster
        .state_version
        .map(|active| format_state_version(cluster, active));
    let backup = cluster.backup.filter(|_| cluster.cluster_id.is_some());
    let mut advice = cluster_warnings(cluster);
    advice.extend_from_slice(readiness_lines);
    advice.extend(backup.and_then(backup_warning).map(str::to_owned));
    let advice = if advice.is_empty() {
        String::new()
    } else {
        format!("\n{}\n", advice.join("\n"))
    };
    format!(
        "Cluster:  {id}\nLeader:   {leader}, term {}\n{}{}Seen by:  node {}, applied {} of {}, revision {}\n\n{}{}",
        cluster.term,
        state.unwrap_or_default(),
        backup.map_or_default(format_backup_status),
        cluster.node,
        cluster.applied_index,
        cluster.last_log_index,
        cluster.revision,
        table::render(MEMBER_COLUMNS, &rows, wide, false),
        advice
    )
}

fn format_backup_status(backup: BackupStatus) -> String {
    let full = backup.last_full_age_ms.map(|ms| age::since(0, ms));
    let text = match (backup.follower_lag_ms.map(|ms| age::since(0, ms)), full) {
        (Some(lag), Some(full)) => format!("continuous, lag {lag}; last full backup {full} ago"),
        (Some(lag), None) => format!("continuous, lag {lag}"),
        (None, Some(full)) => format!("last full backup {full} ago; not continuous"),
        (None, None) => "none; 'ipamctl cluster backup --follow DIR' keeps one".to_owned(),
    };
    format!("Backup:   {text}\n")
}

/// The lag of a backup follower at which the status shows a warning: from a minute to a week. After a week the follower
/// counts as retired. The Prometheus alerts have the same limits.
const BACKUP_LAG_WARNING_MS: std::ops::Range<u64> = 60_000..7 * 86_400_000;
const BACKUP_AGE_WARNING_MS: u64 = 26 * 3_600_000;

fn backup_warning(backup: BackupStatus) -> Option<&'static str> {
    let lag_ms = backup.follower_lag_ms;
    if lag_ms.is_some_and(|ms| BACKUP_LAG_WARNING_MS.contains(&ms)) {
        return Some(
            "The continuous backup is behind: check that 'ipamctl cluster backup --follow' runs, and check its log and its clock.",
        );
    }
    let age_ms = lag_ms.into_iter().chain(backup.last_full_age_ms).min()?;
    (age_ms > BACKUP_AGE_WARNING_MS)
        .then_some("The last backup is more than a day old: check the job that takes it.")
}

/// How long a member may be silent before the status warns about it.
const LAST_CONTACT_WARNING_MS: u64 = 10_000;
/// How long a voter may be silent before the status stops counting it towards the quorum. Members report every second.
const QUORUM_CONTACT_TIMEOUT_MS: u64 = 3_000;
/// How many log entries a member may lag behind before the status warns about it.
const LAG_WARNING_ENTRIES: u64 = 10_000;

/// The problems of the cluster, each with its remedy.
fn cluster_warnings(cluster: &Cluster) -> Vec<String> {
    let is_voter = |member: &&Member| member.role == MemberRole::Voter;
    let voters = cluster.members.iter().filter(is_voter).count();
    let responsive = cluster.members.iter().filter(is_voter);
    let responsive: Vec<u64> = responsive
        .filter(|member| {
            member
                .last_contact_ms
                .is_some_and(|ms| ms <= QUORUM_CONTACT_TIMEOUT_MS)
        })
        .map(|member| member.id)
        .collect();
    let reachable_leader = cluster
        .leader
        .filter(|id| *id != cluster.node && responsive.contains(id));
    // Determine the quorum from the responsive voters, because a node still names the last leader after the quorum is
    // lost.
    let has_quorum = responsive.len() * 2 > voters;
    let mut advice = Vec::new();
    if cluster.cluster_id.is_none() {
        advice.push(
            "This node is not in a cluster yet. A new cluster forms once all listed members are running, if none of them has data."
                .to_owned(),
        );
    } else if let Some(leader) = reachable_leader.filter(|_| !has_quorum) {
        advice.push(format!(
            "Node {} reaches only {} of {voters} voters. Writes work if the leader reaches a majority: ask node {leader}.",
            cluster.node, responsive.len()
        ));
    } else if !has_quorum && voters > 0 {
        let misconfigured = cluster.members.iter().any(|member| {
            member
                .connection_error
                .as_ref()
                .is_some_and(|error| error.contains("TLS"))
        });
        advice.push(format!(
            "No leader with a majority, so nothing can be written through node {}: it needs {} of {voters} voters.",
            cluster.node,
            voters / 2 + 1
        ));
        if !misconfigured {
            advice.push(
                "Start the members that do not answer. If they are running, this node may be cut off: ask one of them. If they have new addresses, name those in --cluster. If their disks are lost, follow \"A majority has lost its disks\" in docs/guides/backup.md."
                    .to_owned(),
            );
        }
    } else if cluster.leader.is_none() && voters > 0 {
        advice.push(
            "No leader yet, so nothing can be written. If this lasts, see the members' logs."
                .to_owned(),
        );
    }
    if voters == 2 {
        advice
            .push("Two voters: if either is lost, nothing can be written. Add a third.".to_owned());
    }
    for member in &cluster.members {
        advice.extend(member_warning(member, cluster, has_quorum));
    }
    advice
}

fn member_warning(member: &Member, cluster: &Cluster, has_quorum: bool) -> Option<String> {
    let id = member.id;
    if let Some(error) = &member.connection_error {
        return Some(format!(
            "Node {} has no connection to node {id}: {error}.",
            cluster.node
        ));
    }
    let silent = member
        .last_contact_ms
        .filter(|ms| *ms > LAST_CONTACT_WARNING_MS);
    if let Some(ms) = silent {
        // Suggest `cluster replace` only if there is a quorum, because replacing a member needs a leader.
        let replace = has_quorum
            .then(|| format!(" If its disk or machine is lost: ipamctl cluster replace {id}"));
        return Some(format!(
            "Node {id} has not responded for {}: check that it is running and that node {} can reach it, and check its log.{}",
            age::span(ms / 1_000),
            cluster.node,
            replace.unwrap_or_default()
        ));
    }
    let lag = cluster.last_log_index.saturating_sub(member.matched_index?);
    if lag > LAG_WARNING_ENTRIES {
        return Some(format!(
            "Node {id} is {lag} entries behind. If the lag grows, its disk or network is too slow."
        ));
    }
    (member.role == MemberRole::Learner).then(|| {
        format!("Node {id} has caught up and is not a voter: ipamctl cluster promote {id}")
    })
}

/// Formats the "State:" line of the status: the active state version, the revision that activated it, and whether a
/// newer version is available.
fn format_state_version(cluster: &Cluster, active: u32) -> String {
    let since = cluster.state_version_revision;
    let since = since.map_or_else(String::new, |revision| {
        format!(", since revision {revision}")
    });
    let known = cluster
        .members
        .iter()
        .map(|member| member.knows_state_version);
    let known = known.min().flatten().filter(|known| *known > active);
    let newer = known.map_or_else(String::new, |known| {
        format!("; all members support version {known}: 'ipamctl cluster upgrade' activates it")
    });
    format!("State:    version {active}{since}{newer}\n")
}

fn member_table_cells(member: &Member, leader: Option<u64>) -> Vec<String> {
    let role = if leader == Some(member.id) {
        "leader".to_owned()
    } else {
        member.role.to_string()
    };
    let contact = member.last_contact_ms.map(|ms| match ms {
        0..10_000 => format!("{ms}ms ago"),
        _ => format!("{} ago", age::span(ms / 1_000)),
    });
    vec![
        member.id.to_string(),
        role,
        member.address.clone(),
        shown(member.matched_index),
        contact.unwrap_or_default(),
        shown(
            member
                .knows_state_version
                .map(|version| format!("version {version}")),
        ),
        member.version.clone().unwrap_or_default(),
        member.http_url.clone().unwrap_or_default(),
    ]
}

#[cfg(test)]
mod tests {
    use expect_test::expect;
    use serde_json::json;

    use super::*;

    #[test]
    fn stale_backups_get_a_warning() {
        let hours = |hours: u64| Some(hours * 3_600_000);
        for (last_full_age_ms, follower_lag_ms, expected) in [
            (hours(30), Some(2_000), None),
            (hours(1), None, None),
            (hours(1), hours(200), None),
            (hours(1), hours(1), Some("The continuous")),
            (hours(27), None, Some("The last backu")),
            (hours(200), hours(200), Some("The last backu")),
        ] {
            let backup = BackupStatus {
                last_full_age_ms,
                follower_lag_ms,
                ..BackupStatus::default()
            };
            assert_eq!(backup_warning(backup).map(|it| &it[..14]), expected);
        }
    }

    #[test]
    fn node_that_reaches_only_its_leader_reports_no_outage() {
        let members = [(1, 0), (2, 20), (3, 5_000), (4, 5_000), (5, 5_000)].map(
            |(id, ms)| json!({ "id": id, "role": "voter", "address": "", "lastContactMs": ms }),
        );
        let warnings_under = |leader: u64| {
            let cluster = json!({
                "clusterId": "00000000000000000000000000000007", "node": 1, "leader": leader, "term": 3, "lastLogIndex": 40,
                "appliedIndex": 40, "revision": 17, "members": members,
            });
            cluster_warnings(&serde_json::from_value(cluster).unwrap())
        };
        assert_eq!(
            warnings_under(2),
            [
                "Node 1 reaches only 2 of 5 voters. Writes work if the leader reaches a majority: ask node 2."
            ]
        );
        for leader in [1, 3] {
            assert!(warnings_under(leader)[0].contains("nothing can be written through node 1"));
        }
    }

    #[test]
    fn status_shows_leader_and_member_progress() {
        let member = |id: u64, role: &str, rest: serde_json::Value| {
            let mut member =
                json!({ "id": id, "role": role, "address": format!("10.0.0.{id}:7401") });
            member
                .as_object_mut()
                .unwrap()
                .extend(rest.as_object().unwrap().clone());
            member
        };
        let cluster: Cluster = serde_json::from_value(json!({
            "clusterId": "00000000000000000000000000000007", "node": 1, "leader": 1, "term": 3, "lastLogIndex": 40,
            "appliedIndex": 39, "revision": 17, "stateVersion": 1,
            "members": [
                member(1, "voter", json!({ "matchedIndex": 40, "lastContactMs": 0, "httpUrl": "http://10.0.0.1:7400", "knowsStateVersion": 2, "version": "0.3.0" })),
                member(2, "voter", json!({ "matchedIndex": 39, "lastContactMs": 125, "knowsStateVersion": 2 })),
                member(4, "learner", json!({ "lastContactMs": 200_000, "knowsStateVersion": 2 })),
            ],
        }))
        .unwrap();
        let alone = Cluster {
            cluster_id: None,
            leader: None,
            members: Vec::new(),
            state_version: Some(2),
            state_version_revision: Some(9),
            ..cluster.clone()
        };
        expect![[r#"
            Cluster:  00000000000000000000000000000007
            Leader:   node 1, term 3
            State:    version 1; all members support version 2: 'ipamctl cluster upgrade' activates it
            Seen by:  node 1, applied 39 of 40, revision 17

            ID   ROLE      ADDRESS         MATCHED   CONTACT     KNOWS       VERSION   HTTP
            1    leader    10.0.0.1:7401   40        0ms ago     version 2   0.3.0     http://10.0.0.1:7400
            2    voter     10.0.0.2:7401   39        125ms ago   version 2   -         -
            4    learner   10.0.0.4:7401   -         3m20s ago   version 2   -         -

            Two voters: if either is lost, nothing can be written. Add a third.
            Node 4 has not responded for 3m20s: check that it is running and that node 1 can reach it, and check its log. If its disk or machine is lost: ipamctl cluster replace 4

            Cluster:  not formed yet
            Leader:   none, term 3
            State:    version 2, since revision 9
            Seen by:  node 1, applied 39 of 40, revision 17

            ID   ROLE   ADDRESS   MATCHED   CONTACT   KNOWS   VERSION

            This node is not in a cluster yet. A new cluster forms once all listed members are running, if none of them has data.
            http://10.0.0.1:7400 is not ready: waiting
        "#]]
        .assert_eq(&format!(
            "{}\n{}",
            format_cluster_status(&cluster, &[], true),
            format_cluster_status(
                &alone,
                &["http://10.0.0.1:7400 is not ready: waiting".to_owned()],
                false
            )
        ));
    }
}
