//! Reads the written histories, for rules that random ones do not reach. `chaos/recordings/cases.txt` explains the syntax.

use allocator::rules;
use anyhow::{Context, Result, bail};
use ipam_types::access::TokenHash;
use ipam_types::command::{Command, Operation};
use ipam_types::name::Name;
use serde_json::{Value, json};

use super::builder::HistoryBuilder;
use crate::fuzz::commands::{GUEST_TENANT, OWNER_TENANT, TenantRequest};

/// Each case twice: in the release's newest state version, and in the one before, with the activation at its end.
pub(super) fn case_histories(text: &str, newest: u32) -> Result<Vec<HistoryBuilder>> {
    let mut histories = Vec::new();
    for case in text.split("\n== ").skip(1) {
        let (name, lines) = case.split_once('\n').context("a case has no steps")?;
        for first in rules::FIRST.max(newest - 1)..=newest {
            let mut history =
                HistoryBuilder::new(format!("{name}, from version {first}"), first, newest)?;
            for tenant in [OWNER_TENANT, GUEST_TENANT] {
                let (path, body) = (String::new(), json!({ "name": tenant }));
                let request = TenantRequest {
                    method: "POST",
                    tenant,
                    path,
                    body,
                };
                history.send(request.to_command().context("an invalid tenant")?)?;
            }
            for line in lines.lines().filter(|it| !it.is_empty()) {
                add_line(&mut history, line).with_context(|| format!("{name}: {line}"))?;
            }
            history.upgrade()?;
            histories.push(history);
        }
    }
    Ok(histories)
}

fn add_line(history: &mut HistoryBuilder, line: &str) -> Result<()> {
    history.mono_ms += 1_000;
    let (word, rest) = line.split_once(' ').unwrap_or((line, ""));
    match word {
        "restore" => history.restore()?,
        "token" => history.token = TokenHash([rest.parse()?; 32]),
        "clock-ahead" => history.wall_ahead_ms = rest.parse()?,
        "repeat" => {
            let (count, lines) = rest.split_once(' ').context("nothing to repeat")?;
            for _ in 0..count.parse::<u32>()? {
                lines.split("; ").try_for_each(|it| add_line(history, it))?;
            }
        }
        "command" => {
            let with_hash = |text: String, token: u8| {
                text.replace(&format!("TOKEN{token}"), &format!("{:?}", [token; 32]))
            };
            history.send(serde_json::from_str(
                &(1..10).fold(rest.to_owned(), with_hash),
            )?)?;
        }
        OWNER_TENANT => history.send(parse_request(history, OWNER_TENANT, rest)?)?,
        GUEST_TENANT => history.send(parse_request(history, GUEST_TENANT, rest)?)?,
        _ => bail!("unknown step"),
    }
    Ok(())
}

fn parse_request(history: &HistoryBuilder, tenant: &'static str, text: &str) -> Result<Command> {
    let mut words = text.splitn(3, ' ');
    let (verb, path) = words.next().zip(words.next()).context("no path")?;
    let mut body: Value = serde_json::from_str(
        &words
            .next()
            .unwrap_or("null")
            .replace("FILLER", &"x".repeat(16_000)),
    )?;
    if let ["claims", name, _] = path.split('/').collect::<Vec<_>>()[..] {
        // An older state version may have refused the claim.
        let claim = history.state.claim(&Name::new(tenant)?, &Name::new(name)?);
        body["generation"] = json!(claim.map_or(1, |it| it.generation));
    }
    let method = match verb {
        "POST" | "RECOVER" | "TWICE" => "POST",
        "PATCH" => "PATCH",
        "DELETE" => "DELETE",
        _ => bail!("unknown method"),
    };
    let request = TenantRequest {
        method,
        tenant,
        path: path.to_owned(),
        body,
    };
    Ok(match request.to_command().context("an invalid request")? {
        Command::PoolCreate(spec) if verb == "RECOVER" => Command::PoolRecover(spec),
        Command::ClaimCreate(spec) if verb == "TWICE" => {
            let mut second = spec.clone();
            second.name = Name::new("second")?;
            let operations = [spec, second].map(Operation::CreateClaim).into();
            Command::Batch {
                tenant: Name::new(tenant)?,
                atomic: true,
                operations,
            }
        }
        command => command,
    })
}
