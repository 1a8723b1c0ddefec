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
    /// Where the backup's log ends, if it has one.
    pub cursor: Option<LogCursor>,
}

/// The end of a continuous backup's log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LogCursor {
    /// `clusterId`.
    pub cluster_id: Hex128,
    /// `after`: the index of its last entry.
    pub after: u64,
    /// `checksum` of that entry; 0 if unknown.
    pub checksum: u32,
    /// `completeUntil`: its last synced mark.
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
