//! Fuzz target for HTTP request bodies: parses them into commands and applies those to a state.

use allocator::State;
use allocator::rules;
use api::problem::{Problem, Viewer};
use api::reply::Reply;
use api::requests::{
    AllocationReclaim, Batch, ClaimConfirm, ClaimCreate, ClaimPatch, ClaimRenew, ClockAdvance,
    MemberAdd, Naming, OwnerRelease, OwnersReconcile, PoolCreate, PoolPatch, SettingsPatch,
    TenantCreate, TenantPatch,
};
use ipam_types::answer::Answer;
use ipam_types::command::{Command, Entry, Envelope, Position, Stamp};
use ipam_types::name::Name;
use raft_store::types::Payload;

/// The request bodies that create the initial state: a tenant, two pools and a claim.
const SETUP_REQUEST_BODIES: [(u8, &str); 5] = [
    (0, r#"{"name": "acme"}"#),
    (
        2,
        r#"{"name": "racks", "cidrs": ["10.0.0.0/22"], "graceSeconds": 60}"#,
    ),
    (
        2,
        r#"{"name": "six", "cidrs": ["2001:db8::/56"], "defaultPrefixLength": 64}"#,
    ),
    (
        4,
        r#"{"name": "web", "pool": "racks", "prefixLength": 28, "owner": "rack/1"}"#,
    ),
    (
        4,
        r#"{"name": "leased", "pool": "racks", "prefixLength": 30, "ttlSeconds": 60}"#,
    ),
];

/// The first byte selects the route for the rest. A parsed command must fit into the log and leave the state
/// consistent, and its result must be renderable.
pub(super) fn fuzz_request_body(input: &[u8]) -> bool {
    let Some((kind, body)) = input.split_first() else {
        return false;
    };
    let Ok(command) = parse_request_body(*kind, body) else {
        return false;
    };
    let mut state = initial_state();
    let answer = apply_command(&mut state, command);
    let viewer = Name::new("acme").expect("a name");
    let shown = match Reply::of(&answer, Viewer::Tenant(&viewer)) {
        Ok(reply) => serde_json::to_string(&reply.body),
        Err(problem) => serde_json::to_string(&problem),
    };
    shown.expect("the result can be rendered");
    state.verify().expect("the state is consistent");
    true
}

fn initial_state() -> State {
    let mut state = State::new();
    for version in rules::FIRST + 1..=rules::NEWEST {
        let answer = apply_command(&mut state, Command::ActivateVersion { version });
        answer.result.expect("the version is the next one");
    }
    for (kind, body) in SETUP_REQUEST_BODIES {
        let command = parse_request_body(kind, body.as_bytes()).expect("the request is valid");
        let answer = apply_command(&mut state, command);
        answer.result.expect("the command succeeds");
    }
    state
}

fn apply_command(state: &mut State, command: Command) -> Answer {
    let entry = Entry {
        stamp: Stamp::default(),
        commands: vec![Envelope {
            credential: None,
            actor: "somebody".into(),
            source: "fuzz".into(),
            command,
        }],
    };
    let payload = Payload::encode(&entry).expect("the command fits into the log");
    let decoded = payload.decode().expect("the entry decodes");
    assert_eq!(decoded, entry, "the log has another entry");
    let at = Position {
        term: 1,
        node: 1,
        index: state.revision() + 1,
    };
    let mut answers = state.apply(at, &entry);
    answers.pop().expect("an answer to each command")
}

fn parse_request_body(kind: u8, body: &[u8]) -> Result<Command, Problem> {
    let name = |text| Name::new(text).expect("a name");
    let (acme, racks, web) = (name("acme"), name("racks"), name("web"));
    let naming = |idempotency_key| Naming {
        idempotency_key,
        random: &|| 7,
    };
    match kind {
        0 => TenantCreate::parse(body),
        1 => TenantPatch::parse(body, &acme),
        2 => PoolCreate::parse(body, &acme),
        3 => PoolPatch::parse(body, &acme, &racks, None),
        4 => ClaimCreate::parse(body, &acme, naming(None)),
        5 => ClaimCreate::parse(body, &acme, naming(Some(b"a key"))),
        6 => ClaimPatch::parse(body, &acme, &web),
        7 => ClaimConfirm::parse(body, &acme, &web),
        8 => ClaimRenew::parse(body, &acme, &name("leased")),
        9 => AllocationReclaim::parse(body, &acme),
        10 => ClockAdvance::parse(body),
        11 => OwnerRelease::parse(body, &acme),
        12 => OwnersReconcile::parse(body, &acme).map(|(command, _)| command),
        13 => SettingsPatch::parse(body),
        14 => MemberAdd::parse(body).map(|_| Command::Tick),
        _ => Batch::parse(body, &acme, 7)?
            .split(1)
            .map(|(command, _)| command),
    }
}
