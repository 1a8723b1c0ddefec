//! Tests that decode a request, apply it to the state machine and encode the response, without a server.

mod controllers;
mod dhcp;
mod diff;
mod edits;
mod marks;
mod past;
mod requests;
mod returns;
mod routers;
mod script;
mod skipped;
mod statuses;
mod vlans;

use allocator::State;
use allocator::rules;
use api::problem::{Problem, Viewer};
use api::reply::Reply;
use api::requests::{
    Batch, ClaimCreate, ClaimPatch, Naming, PoolCreate, PoolPatch, TenantCreate, TenantPatch,
};
use api::views;
use ipam_types::command::{ClaimRelease, Command, Entry, Envelope, Position, Stamp};
use ipam_types::name::Name;
use serde_json::{Value, json};

struct ApiHarness {
    state: State,
    index: u64,
}

impl ApiHarness {
    fn new() -> Self {
        Self::at_version(rules::NEWEST)
    }

    fn at_version(version: u32) -> Self {
        let mut api = Self {
            state: State::new(),
            index: 0,
        };
        for version in rules::FIRST + 1..=version {
            api.apply(Ok(Command::ActivateVersion { version }));
        }
        assert_eq!(api.tenant_create(&json!({ "name": "acme" })).0, 201);
        api
    }

    fn apply(&mut self, command: Result<Command, Problem>) -> (u16, Value) {
        let envelope = match command {
            Ok(command) => Envelope {
                credential: None,
                actor: "".into(),
                source: "".into(),
                command,
            },
            Err(problem) => return (problem.status, serde_json::to_value(problem).unwrap()),
        };
        self.index += 1;
        let at = Position {
            term: 1,
            node: 1,
            index: self.index,
        };
        let entry = Entry {
            stamp: Stamp::default(),
            commands: vec![envelope],
        };
        let answers = self.state.apply(at, &entry);
        self.state.verify_with_pool_statuses().unwrap();
        match Reply::of(&answers[0], Viewer::Tenant(&acme_tenant())) {
            Ok(reply) => (reply.status, serde_json::to_value(reply.body).unwrap()),
            Err(problem) => (problem.status, serde_json::to_value(problem).unwrap()),
        }
    }

    fn tenant_create(&mut self, document: &Value) -> (u16, Value) {
        self.apply(TenantCreate::parse(document.to_string().as_bytes()))
    }

    fn pool_create(&mut self, document: &Value) -> (u16, Value) {
        self.apply(PoolCreate::parse(
            document.to_string().as_bytes(),
            &acme_tenant(),
        ))
    }

    fn claim_create(&mut self, document: &Value) -> (u16, Value) {
        let naming = Naming {
            idempotency_key: None,
            random: &|| 7,
        };
        self.apply(ClaimCreate::parse(
            document.to_string().as_bytes(),
            &acme_tenant(),
            naming,
        ))
    }

    fn tenant_edit(&mut self, patch: &Value) -> (u16, Value) {
        self.apply(TenantPatch::parse(
            patch.to_string().as_bytes(),
            &acme_tenant(),
        ))
    }

    /// Edits the pool `p`.
    fn pool_edit(&mut self, patch: &Value) -> (u16, Value) {
        let (pool, patch) = (Name::new("p").unwrap(), patch.to_string());
        self.apply(PoolPatch::parse(
            patch.as_bytes(),
            &acme_tenant(),
            &pool,
            None,
        ))
    }

    /// Edits the claim `c`.
    fn claim_edit(&mut self, patch: &Value) -> (u16, Value) {
        let (claim, patch) = (Name::new("c").unwrap(), patch.to_string());
        self.apply(ClaimPatch::parse(patch.as_bytes(), &acme_tenant(), &claim))
    }

    fn claim_release(&mut self, claim: &str, generation: Option<u64>) -> (u16, Value) {
        let release = ClaimRelease {
            tenant: acme_tenant(),
            name: Name::new(claim).unwrap(),
            generation,
        };
        self.apply(Ok(Command::ClaimRelease(release)))
    }

    fn apply_batch(&mut self, document: &Value) -> (u16, Value) {
        let read = Batch::parse(document.to_string().as_bytes(), &acme_tenant(), 7);
        match read.and_then(|read| read.split(self.state.revision())) {
            Err(problem) => self.apply(Err(problem)),
            Ok((command, refused)) => {
                let (status, mut body) = self.apply(Ok(command));
                if status == 200 {
                    let answered: Vec<views::BatchResult> =
                        serde_json::from_value(body["results"].take()).unwrap();
                    body["results"] = serde_json::to_value(refused.merge(answered)).unwrap();
                }
                (status, body)
            }
        }
    }
}

fn acme_tenant() -> Name {
    Name::new("acme").unwrap()
}
