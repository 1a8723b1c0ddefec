//! The reader's tenant, and the random changes of its claims and its address plan.

use anyhow::{Context, Result, ensure};
use rand::RngExt;
use rand::seq::IndexedRandom;
use serde_json::{Value, json};

use crate::users::session::Session;

/// The name of a pool and of a claim that are only edited, so that their change logs keep their paths.
pub(super) const FIXED_NAME: &str = "fixed";
/// The number of claims at the start. They are spread over the lower half of the tenant's /24.
const CLAIM_COUNT: usize = 16;
/// The number of classes, tokens and bindings, and of edits of the fixed pool and claim, at the start.
const SMALL_LIST_LENGTH: usize = 6;

/// No grace period ends by itself. One command would then write events of several tenants, and the workload's watches
/// would seem to skip events.
const GRACE_SECONDS: u32 = 86_400;

/// A tenant with one /24.
#[derive(Debug)]
pub(super) struct ChangingTenant {
    pub(super) name: String,
    /// The first three octets of the tenant's addresses, with a trailing dot.
    pub(super) network: String,
    /// Counts the names and addresses that were used. No address is used twice, so it identifies an allocation.
    serial: usize,
    /// Every name that a pool has had.
    pools: Vec<String>,
}

impl ChangingTenant {
    pub(super) async fn create(session: &mut Session, number: u64) -> Result<Self> {
        let mut tenant = Self {
            name: format!("reader-{number}"),
            network: format!("100.{}.{}.", 64 + number / 256 % 64, number % 256),
            serial: 0,
            pools: vec!["p".to_owned(), FIXED_NAME.to_owned()],
        };
        let (network, path) = (tenant.network.clone(), tenant.path(""));
        let pool = |name, cidr| json!({ "name": name, "cidrs": [format!("{network}{cidr}")], "graceSeconds": GRACE_SECONDS });
        let claims: Vec<_> = (0..CLAIM_COUNT)
            .map(|_| json!({ "createClaim": tenant.new_claim(session) }))
            .collect();
        let fixed = json!({ "name": FIXED_NAME, "pool": FIXED_NAME });
        let mut requests = vec![
            (
                "POST",
                "/v1/tenants".to_owned(),
                json!({ "name": tenant.name }),
            ),
            ("POST", format!("{path}pools"), pool("p", "0/25")),
            ("POST", format!("{path}pools"), pool(FIXED_NAME, "128/25")),
            ("POST", format!("{path}claims"), fixed),
            (
                "POST",
                format!("{path}batch"),
                json!({ "atomic": true, "operations": claims }),
            ),
        ];
        for index in 0..SMALL_LIST_LENGTH {
            let (name, roles) = (format!("n{index}"), json!([{ "role": "viewer" }]));
            let edit = json!({ "labels": { "edit": name } });
            requests.extend([
                (
                    "POST",
                    format!("{path}classes"),
                    json!({ "name": name, "family": "IPv4" }),
                ),
                ("PATCH", format!("{path}pools/{FIXED_NAME}"), edit.clone()),
                ("PATCH", format!("{path}claims/{FIXED_NAME}"), edit),
            ]);
            if number == 1 {
                let binding = json!({ "name": name, "certificate": name, "roles": roles });
                requests.extend([
                    (
                        "POST",
                        "/v1/tokens".to_owned(),
                        json!({ "name": name, "roles": roles }),
                    ),
                    ("POST", "/v1/bindings".to_owned(), binding),
                ]);
            }
        }
        for (method, path, body) in requests {
            let answer = session.send(method, &path, &body).await?;
            // A token whose first request got no answer exists already.
            let is_made = answer.is_success() || answer.body["code"] == "already_exists";
            ensure!(is_made, "{method} {path}: {}", answer.body);
        }
        Ok(tenant)
    }

    pub(super) async fn delete(self, session: &mut Session) -> Result<()> {
        session.delete_tenant(&self.name, &self.pools).await
    }

    /// Tries one random change, which the cluster may refuse. Returns false if the change's outcome is unknown.
    pub(super) async fn change(&mut self, session: &mut Session) -> Result<bool> {
        let pools = self.list(session, "pools?").await?;
        let claims = self.list(session, "claims?").await?;
        let pool = pools.choose(&mut session.random).context("a pool")?;
        let other = pools.choose(&mut session.random).context("a pool")?;
        let claim = claims.choose(&mut session.random).unwrap_or(&Value::Null);
        let path_of = |kind, object: &Value, action| {
            let name = object["name"].as_str().unwrap_or("none");
            format!("{kind}/{name}{action}")
        };
        let (on_pool, on_claim) = (
            |action| path_of("pools", pool, action),
            |action| path_of("claims", claim, action),
        );
        let cidr = pool["status"]["allocatedCIDRs"][0].as_str();
        let (first, length) = cidr.and_then(|it| it.split_once('/')).context("a CIDR")?;
        let half_length = length.parse::<u8>()? + 1;
        let generation = &claim["status"]["generation"];
        let (method, path, body) = match session.random.random_range(0..13) {
            0 | 1 => {
                let body = json!({ "name": self.new_pool_name(session) });
                ("POST", on_pool("/rename"), body)
            }
            2 => {
                let names = [self.new_pool_name(session), self.new_pool_name(session)];
                let body = json!({ "prefixLength": half_length, "names": names });
                ("POST", on_pool("/split"), body)
            }
            3 => (
                "POST",
                on_pool("/merge"),
                json!({ "pools": [other["name"]] }),
            ),
            4 => {
                let body =
                    json!({ "parent": pool["name"], "cidrs": [format!("{first}/{half_length}")] });
                (
                    "POST",
                    format!("pools/{}/insert", self.new_pool_name(session)),
                    body,
                )
            }
            5 | 6 => {
                let body = json!({ "name": self.new_name(session), "generation": generation });
                ("POST", on_claim("/rename"), body)
            }
            7 => {
                let body = json!({ "owner": self.new_name(session), "generation": generation });
                ("POST", on_claim("/handover"), body)
            }
            8 => {
                let cidr = self.new_claim(session)["cidr"].take();
                let body = json!({ "pool": "p", "cidr": cidr, "generation": generation });
                ("POST", on_claim("/move"), body)
            }
            9 => ("DELETE", on_claim(""), Value::Null),
            10 => ("POST", "claims".to_owned(), self.new_claim(session)),
            11 => {
                let released = self.list(session, "allocations?phase=Released&").await?;
                let block = released.choose(&mut session.random).unwrap_or(&Value::Null);
                let body = json!({ "cidr": block["cidr"], "generation": block["generation"] });
                ("POST", "allocations/reclaim".to_owned(), body)
            }
            _ => {
                let kind = ["pools", "claims"][session.random.random_range(..2_usize)];
                let body = json!({ "labels": { "edit": self.new_name(session) } });
                ("PATCH", format!("{kind}/{FIXED_NAME}"), body)
            }
        };
        let answer = session
            .send_at_most_once(method, &self.path(&path), &body)
            .await?;
        Ok(answer.is_some())
    }

    /// The objects of a list that may change. `list` is a path that further query parameters can follow.
    async fn list(&self, session: &mut Session, list: &str) -> Result<Vec<Value>> {
        let path = self.path(&format!("{list}limit=1000&consistency=linearizable"));
        let mut page = session.send("GET", &path, &Value::Null).await?.body;
        let mut items: Vec<Value> = serde_json::from_value(page["items"].take())?;
        items.retain(|item| item["name"] != FIXED_NAME);
        Ok(items)
    }

    fn new_claim(&mut self, session: &mut Session) -> Value {
        let name = self.new_name(session);
        // The step is odd, so the first 128 serial numbers give different addresses.
        let cidr = format!("{}{}/32", self.network, self.serial * 37 % 128);
        json!({ "name": name, "description": name, "owner": name, "pool": "p", "cidr": cidr })
    }

    fn new_pool_name(&mut self, session: &mut Session) -> String {
        let name = self.new_name(session);
        self.pools.push(name.clone());
        name
    }

    /// A name that sorts at a random place.
    fn new_name(&mut self, session: &mut Session) -> String {
        self.serial += 1;
        format!("{}{}", session.random.random_range('a'..='z'), self.serial)
    }

    fn path(&self, rest: &str) -> String {
        format!("/v1/tenants/{}/{rest}", self.name)
    }
}
