//! Query parameters for deleting a pool (`pool_delete`): `cascade`, its revision fence and its limit.

use ipam_types::cascade::PoolCascade;
use ipam_types::command::Command;
use ipam_types::name::Name;

use super::parameters::QueryParameters;
use crate::problem::Problem;

/// Parameters of `pool_delete`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct PoolDelete {
    /// The parameter `dryRun`: whether to return the result without deleting the pool.
    pub dry_run: bool,
    /// The limits of the deletion if it has `cascade=true`, and otherwise `None`.
    pub cascade: Option<Cascade>,
}

/// The limits of a cascading deletion.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Cascade {
    /// The parameter `asOfRevision`: only blocks that were allocated at or before this revision are released.
    pub as_of_revision: u64,
    /// The parameter `limit`: the maximum number of blocks to release, lowest address first.
    pub limit: Option<u32>,
}

impl PoolDelete {
    /// Parses the query string.
    ///
    /// # Errors
    /// `invalid_parameter`, also for `cascade` without `asOfRevision`, and for `asOfRevision` or `limit` without `cascade`.
    pub fn parse(query: Option<&str>) -> Result<Self, Problem> {
        let parameters = QueryParameters::for_operation("pool_delete", query)?;
        let as_of_revision = parameters.number("asOfRevision");
        let limit: Option<u32> = parameters.number("limit");
        let cascade = match (parameters.flag("cascade"), as_of_revision) {
            (true, Some(as_of_revision)) => Some(Cascade {
                as_of_revision,
                limit,
            }),
            (true, None) => {
                return Err(Problem::invalid_parameter(
                    "asOfRevision",
                    "is required with cascade",
                    "the revision at which the pool was read",
                ));
            }
            (false, _) => {
                let alone = [
                    ("asOfRevision", as_of_revision.is_some()),
                    ("limit", limit.is_some()),
                ];
                if let Some((parameter, _)) = alone.into_iter().find(|(_, stated)| *stated) {
                    return Err(Problem::invalid_parameter(
                        parameter,
                        "has no effect without cascade",
                        "only with cascade=true",
                    ));
                }
                None
            }
        };
        Ok(Self {
            dry_run: parameters.flag("dryRun"),
            cascade,
        })
    }

    /// The command that deletes the pool with these options.
    pub fn command(self, tenant: Name, pool: Name, if_revision: Option<u64>) -> Command {
        match self.cascade {
            None => Command::PoolDelete {
                tenant,
                pool,
                if_revision,
            },
            Some(cascade) => Command::PoolCascade(PoolCascade {
                tenant,
                pool,
                if_revision,
                as_of_revision: cascade.as_of_revision,
                limit: cascade.limit,
            }),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cascade_delete_needs_as_of_revision_and_limit_needs_cascade() {
        let parsed = |query: &str| PoolDelete::parse(Some(query));
        let cascade = parsed("cascade=true&asOfRevision=7&limit=10000&dryRun=true").unwrap();
        let bounds = Cascade {
            as_of_revision: 7,
            limit: Some(10_000),
        };
        assert_eq!((cascade.dry_run, cascade.cascade), (true, Some(bounds)));
        assert_eq!(parsed("cascade=false").unwrap(), PoolDelete::default());
        for (query, parameter) in [
            ("cascade=true", "asOfRevision"),
            ("cascade=yes&asOfRevision=7", "cascade"),
            ("asOfRevision=7", "asOfRevision"),
            ("cascade=false&limit=1", "limit"),
            ("cascade=true&asOfRevision=7&limit=0", "limit"),
            ("cascade=true&asOfRevision=7&limit=10001", "limit"),
            ("cascade=true&asOfRevision=-1", "asOfRevision"),
            ("generation=3", "generation"),
        ] {
            let problem = parsed(query).unwrap_err();
            assert_eq!(problem.code, "invalid_parameter", "{query}");
            assert_eq!(problem.facts["parameter"], parameter, "{query}");
        }
    }
}
