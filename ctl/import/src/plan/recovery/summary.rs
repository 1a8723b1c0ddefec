//! Describes how a recovery interprets each file: as an export, a Terraform state, or holders, fixed hosts and
//! sightings.

use std::collections::BTreeMap;

use api::plural::counted;
use api::views::TenantRecovery;
use ctl_core::output::age;

use super::exports::ExportAge;
use crate::facts::origin::{Authority, ExportStamp};
use crate::facts::servers::ServerFacts;
use crate::facts::{Fact, Item, Subject};

/// Maximum number of files that the summary describes. A directory of the host-local plugin has a file for each
/// address.
const FILES_SHOWN_MAX: usize = 100;

#[derive(Debug, Default)]
struct FileSummary {
    /// The number of the file's facts of each kind, such as "holder".
    counts: BTreeMap<&'static str, usize>,
    /// The age and stamp of the exports in the file. There can be several, because files may have been concatenated.
    exports: BTreeMap<ExportAge, Option<ExportStamp>>,
    is_state: bool,
}

/// Returns a line for each file that says how the recovery interprets it.
pub(crate) fn describe_files(
    items: &[Item],
    servers: &ServerFacts,
    recovery: &TenantRecovery,
) -> Vec<String> {
    let mut files = BTreeMap::<&str, FileSummary>::new();
    for item in items {
        let Some(source) = item.source() else {
            continue;
        };
        let file = files.entry(&source.file).or_default();
        let Some(Fact {
            origin, subject, ..
        }) = item.fact()
        else {
            continue;
        };
        file.is_state |= origin.terraform.is_some();
        file.exports
            .extend(ExportAge::of(origin, recovery).map(|it| (it, origin.stamp())));
        file.count(
            match subject {
                Subject::Network(_) => "network",
                _ if origin.is_dynamic_range() => "dynamic range",
                Subject::Reservation(..) => "reservation",
                Subject::Host(_) | Subject::Range(_) => noun_of(origin.authority),
            },
            1,
        );
    }
    for subnet in &servers.subnets {
        let file = files.entry(&subnet.at.file).or_default();
        file.count("network", 1);
        file.count("dynamic range", subnet.ranges.len());
        file.count("reservation", subnet.reserved.len());
    }
    for host in servers
        .hosts
        .iter()
        .map(|it| &it.1)
        .chain(servers.unresolved.iter().map(|it| &it.1))
    {
        files
            .entry(&host.at.file)
            .or_default()
            .count(noun_of(servers.authority(host)), 1);
    }
    let shown = files.iter().take(FILES_SHOWN_MAX);
    let more = (files.len() > FILES_SHOWN_MAX).then(|| {
        format!(
            "and {}",
            counted(files.len() - FILES_SHOWN_MAX, "more file")
        )
    });
    shown
        .map(|(name, it)| it.describe(name, recovery))
        .chain(more)
        .collect()
}

impl FileSummary {
    fn count(&mut self, noun: &'static str, count: usize) {
        if count > 0 {
            *self.counts.entry(noun).or_default() += count;
        }
    }

    fn describe(&self, name: &str, recovery: &TenantRecovery) -> String {
        let counts: Vec<String> = self
            .counts
            .iter()
            .map(|(noun, count)| counted(*count, noun))
            .collect();
        let counts = counts.join(", ");
        let Some((age, stamp)) = self.exports.first_key_value() else {
            return match counts.as_str() {
                "" => format!("{name} counts as nothing: it shows no address in use"),
                _ if self.is_state => format!("{name} counts as a Terraform state: {counts}"),
                _ => format!("{name} counts as {counts}"),
            };
        };
        let what = match (age, stamp.zip(recovery.restore)) {
            (ExportAge::OfRestoredCluster, _) => "nothing: it is an export of the restored cluster".to_owned(),
            (ExportAge::Unknown, _) | (_, None) => format!("an export of unknown age: {counts}. Without a stamp, only you know whether it shows the lost cluster's last state"),
            (ExportAge::OfOtherCluster, _) => format!("an export of another cluster than the backup's: {counts}. It opens no pool, and releases nothing"),
            (ExportAge::Older, Some((stamp, restore))) => format!("nothing: it is an export of revision {}, older than the restored state ({})", stamp.revision, restore.backup_revision),
            (ExportAge::Same, _) => "nothing: it is an export of the backup's own revision. If the lost cluster allocated nothing later, run 'ipamctl cluster recover --end'".to_owned(),
            (ExportAge::Newer, Some((ExportStamp { time, revision, filtered, .. }, restore))) => {
                let part = if filtered { "a filtered" } else { "an" };
let gap = age::since(time.0, restore.restored_at.0);
                return format!("{name} counts as {part} export of {time} (revision {revision}): {counts}. It leaves {gap} until the restore uncovered");
            }
        };
        format!("warning: {name} counts as {what}")
    }
}

fn noun_of(authority: Authority) -> &'static str {
    match authority {
        Authority::Holder => "holder",
        Authority::FixedHost => "fixed host",
        Authority::Sighting => "sighting",
    }
}
