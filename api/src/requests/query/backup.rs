//! The query of a continuous backup for the next log entries.

use super::Reading;
use super::parameters::QueryParameters;
use crate::parse::{self, ParseError};
use crate::problem::Problem;
use crate::scalar::{Hex128, Time};

/// Parameters of `GET /v1/cluster/backup/log`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct BackupLog {
    /// The read's consistency options.
    pub reading: Reading,
    /// Where the continuous backup's log ends. `None` if the request gives no position.
    pub cursor: Option<LogCursor>,
}

/// The end of a continuous backup's log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LogCursor {
    /// The parameter `clusterId`: the cluster that the backup belongs to.
    pub cluster_id: Hex128,
    /// The parameter `after`: the log index of the backup's last entry.
    pub after: u64,
    /// The parameter `checksum`: the checksum of the backup's last entry, or 0 if it is unknown.
    pub checksum: u32,
    /// The parameter `completeUntil`: the time up to which the backup is complete and synced to disk.
    pub complete_until: Option<Time>,
}

impl BackupLog {
    /// Parses the query string.
    pub fn parse(query: Option<&str>) -> Result<Self, Problem> {
        let parameters = QueryParameters::for_operation("backup_log_show", query)?;
        let id = |text: &str| {
            text.parse()
                .map_err(|_| ParseError::new(text, "32 hex digits"))
        };
        let cluster_id = parameters.parse_value("clusterId", id)?;
        let complete_until = parameters.parse_value("completeUntil", parse::time)?;
        let checksum = parameters.number("checksum");
        let cursor = match (cluster_id, parameters.number("after")) {
            (Some(cluster_id), Some(after)) => Some(LogCursor {
                cluster_id,
                after,
                checksum: checksum.unwrap_or(0),
                complete_until: complete_until.map(Time),
            }),
            (None, None) if checksum.is_none() && complete_until.is_none() => None,
            (id, _) => {
                let missing = if id.is_none() { "clusterId" } else { "after" };
                let allowed = "clusterId and after together, or no position";
                return Err(Problem::invalid_parameter(missing, "is missing", allowed));
            }
        };
        Ok(Self {
            reading: parameters.read_consistency(),
            cursor,
        })
    }
}
