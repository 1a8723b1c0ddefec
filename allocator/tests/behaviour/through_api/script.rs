//! Runs tests that are written as lines of `[TENANT:] VERB NAME [BODY] [=> EXPECTATION; …]`.
//!
//! A body is JSON with single quotes. An expectation is a status, `POINTER=JSON`, or text that the response contains, or lacks
//! after `!`. Without a status, the request must succeed. A request on a claim or block gets its current generation.

use allocator::State;
use allocator::rules;
use allocator::state::RestoreOptions;
use api::problem::Viewer;
use api::{requests as parse, views};
use ipam_types::command::Command;
use ipam_types::name::Name;
use ipam_types::prefix::Prefix;
use serde_json::{Value, json};

use super::ApiHarness;

/// Runs a script in the tenants `acme` and `guest`. `acme` has the pool `lan`.
#[track_caller]
pub(super) fn check(script: &str) -> State {
    check_from_version(rules::NEWEST, script)
}

#[track_caller]
pub(super) fn check_from_version(version: u32, script: &str) -> State {
    let mut api = ApiHarness::at_version(version);
    api.tenant_create(&json!({ "name": "guest" }));
    api.pool_create(&json!({ "name": "lan", "cidrs": ["10.3.0.0/24"], "gateway": "first" }));
    for line in script
        .replace('\'', "\"")
        .lines()
        .map(str::trim)
        .filter(|it| !it.is_empty())
    {
        let (request, expected) = line.split_once(" => ").unwrap_or((line, ""));
        let (status, response) = api.run_line(request);
        let mut statuses = 200..300;
        for expected in expected.split("; ") {
            let is_met = if let Ok(status) = expected.parse::<u16>() {
                statuses = status..status + 1;
                true
            } else if let Some((pointer, value)) = expected.split_once('=') {
                *response.pointer(pointer).unwrap_or(&Value::Null)
                    == serde_json::from_str::<Value>(value).unwrap()
            } else {
                response
                    .to_string()
                    .contains(expected.trim_start_matches('!'))
                    != expected.starts_with('!')
            };
            assert!(is_met, "{line}\nnot {expected}: {response}");
        }
        assert!(statuses.contains(&status), "{line}\n{status}: {response}");
    }
    State::verify_snapshot(&api.state.snapshot()).unwrap();
    api.state
}

impl ApiHarness {
    fn run_line(&mut self, line: &str) -> (u16, Value) {
        let (tenant, line) = line
            .strip_prefix("guest: ")
            .map_or(("acme", line), |rest| ("guest", rest));
        let mut words = line.splitn(3, ' ');
        let (verb, subject) = (words.next().unwrap(), words.next().unwrap_or("none"));
        let mut body: Value = serde_json::from_str(words.next().unwrap_or("{}")).unwrap();
        let (tenant, name) = (Name::new(tenant).unwrap(), Name::new(subject).unwrap());
        let lookup = || {
            let (space, address) = (
                Name::new("default").unwrap(),
                Prefix::single(subject.parse().unwrap()),
            );
            self.state
                .lookup(&tenant, &space, address)
                .unwrap()
                .allocation
        };
        match verb {
            "show" => {
                return (
                    200,
                    json!(views::Pool::from(&self.state.pool(&tenant, &name).unwrap())),
                );
            }
            "lookup" => {
                return lookup().map_or((404, Value::Null), |it| {
                    (
                        200,
                        json!(views::Allocation::of(&it, Viewer::Tenant(&tenant))),
                    )
                });
            }
            "reclaim" => {
                body = lookup()
                    .map(|it| json!({ "cidr": it.cidr.to_string(), "generation": it.generation }))
                    .unwrap();
            }
            "pool" | "claim" => body["name"] = json!(name),
            "claim-move" | "claim-rename" | "grow" => {
                body["generation"] = json!(self.state.claim(&tenant, &name).unwrap().generation);
            }
            "report" => {
                body["node"] = json!(name);
                body["recovered"] = json!(0);
                body["restoreRevision"] =
                    json!(self.state.restores().last().map_or(0, |it| it.revision));
            }
            "restore" => drop(self.state.restore(RestoreOptions {
                keep_tokens: true,
                random: 0,
                wall_ms: 0,
            })),
            "wait" => drop(self.apply(Ok(Command::ClockAdvance {
                ms: subject.parse::<u64>().unwrap() * 1_000,
            }))),
            _ => {}
        }
        let body = &body.to_string().into_bytes();
        let target = parse::PlanTarget {
            tenant: tenant.clone(),
            pool: name.clone(),
            dry_run: false,
        };
        let command = match verb {
            "pool" => parse::PoolCreate::parse(body, &tenant),
            "edit" => parse::PoolPatch::parse(body, &tenant, &name, None),
            "delete" => Ok(Command::PoolDelete {
                tenant,
                pool: name,
                if_revision: None,
            }),
            "open" => Ok(Command::PoolOpen { tenant, pool: name }),
            "report" => parse::RecoveryReport::parse(body, &tenant),
            "end-recovery" => Ok(Command::RecoveryEnd),
            "resize" => parse::PoolResize::parse(body, target),
            "split" => parse::PoolSplit::parse(body, target),
            "merge" => parse::PoolMerge::parse(body, target),
            "move" => parse::PoolMove::parse(body, target),
            "insert" => parse::PoolInsert::parse(body, target),
            "rename" => parse::PoolRename::parse(body, target),
            "claim" => parse::ClaimCreate::parse(
                body,
                &tenant,
                parse::Naming {
                    idempotency_key: None,
                    random: &|| 7,
                },
            ),
            "claim-edit" => parse::ClaimPatch::parse(body, &tenant, &name),
            "claim-move" => parse::ClaimMove::parse(body, &tenant, &name),
            "claim-rename" => parse::ClaimRename::parse(body, &tenant, &name),
            "grow" => parse::ClaimGrow::parse(body, &tenant, &name),
            "release" => Ok(Command::ClaimRelease(ipam_types::command::ClaimRelease {
                tenant,
                name,
                generation: None,
            })),
            "reclaim" => parse::AllocationReclaim::parse(body, &tenant),
            "delete-tenant" => Ok(Command::TenantDelete { tenant }),
            "upgrade" => Ok(Command::ActivateVersion {
                version: self.state.version() + 1,
            }),
            "wait" | "restore" => Ok(Command::Expire { holds_max: 100 }),
            _ => panic!("{line}"),
        };
        self.apply(command)
    }
}
