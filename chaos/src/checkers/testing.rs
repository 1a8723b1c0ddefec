//! A compact text notation for the histories in the checkers' tests: one line per operation, with times in
//! milliseconds.
//!
//! ```text
//! 0-9 claim a p cidr=10.0.0.1/32 ttl=50 => holds 10.0.0.1/32 7 new @3
//! 5- release a 7                          (never answered)
//! 5-8 release a 7 => unknown              (or: failed)
//! 5-8 get a local=3 => found 10.0.0.1/32 7 @3
//! 5-8 lookup 10.0.0.1/32 => held_by a 7 @3
//! 5-8 batch claim a p ; release b 3 => holds 10.0.0.1/32 7 new ; released 3 @4
//! 5 watching 1 3
//! 6 watched 1 4.0 allocated a 10.0.0.1/32 7
//! 6 watched 1 4 bookmark
//! 7 listed a,b a,c                        (the objects that existed throughout, and those on the pages)
//! 9 digest 1 @4 index=9 abcd
//! 9 claims 1 @4 a=10.0.0.1/32#7
//! ```
//!
//! There are two pools of single addresses: `p` (10.0.0.0/24) and `kept` (10.1.0.0/24), whose grace is 100 ms.

use super::parsed_history::ParsedHistory;
use super::verdict::Findings;
use crate::history::{
    AllocationChange, ClaimedBlock, ClientOp, Consistency, HistoryEvent, HistoryLine, Listing,
    PoolConfig, Reply,
};

pub(crate) fn parse_history_notation(text: &str) -> Vec<HistoryLine> {
    let mut lines = vec![HistoryLine {
        at_us: 0,
        what: HistoryEvent::Run {
            format: 1,
            seed: 1,
            nodes: vec![1, 2, 3],
            pools: vec![
                pool_config("p", "10.0.0.0/24", 0),
                pool_config("kept", "10.1.0.0/24", 100),
            ],
        },
    }];
    let rows = text.lines().map(str::trim).filter(|row| !row.is_empty());
    for (id, row) in (0..).zip(rows) {
        let (times, rest) = row.split_once(' ').expect("times, then what");
        match times.split_once('-') {
            None => lines.push(line_at_ms(times, parse_history_event(rest))),
            Some((invoked, answered)) => {
                parse_and_push_operation(&mut lines, id, (invoked, answered), rest);
            }
        }
    }
    lines.sort_by_key(|line| line.at_us);
    lines
}

/// Parses a table, which must be a valid history, and passes it to `inspect`.
pub(crate) fn with_parsed_history<T>(
    text: &str,
    inspect: impl FnOnce(&ParsedHistory<'_>) -> T,
) -> T {
    let lines = parse_history_notation(text);
    let mut notes = Findings::new("well_formed", "");
    let history = ParsedHistory::read(&lines, &mut notes);
    assert_eq!(notes.messages(), [] as [&str; 0], "{text}");
    inspect(&history)
}

/// A checker's findings for a table.
pub(crate) fn run_checker_on_text(
    text: &str,
    check: impl FnOnce(&super::CheckInput<'_>) -> Findings,
) -> Vec<String> {
    with_parsed_history(text, |history| {
        let notes = check(&super::CheckInput::new(history));
        let messages = notes.messages();
        messages.into_iter().map(str::to_owned).collect()
    })
}

/// Asserts, for two tables with the same beginning, that the checker has one finding with this text for the first and
/// none for the second.
pub(crate) fn assert_checker_detects(
    check: impl Fn(&super::CheckInput<'_>) -> Findings,
    before: &str,
    (bad, expected): (&str, &str),
    good: &str,
) {
    let [bad, good] = [bad, good].map(|rest| format!("{before}{rest}"));
    let messages = run_checker_on_text(&bad, &check);
    assert!(
        messages.len() == 1 && messages[0].contains(expected),
        "{bad}\n{messages:#?}"
    );
    assert_eq!(
        run_checker_on_text(&good, &check),
        [] as [String; 0],
        "{good}"
    );
}

fn pool_config(name: &str, cidr: &str, grace_ms: u64) -> PoolConfig {
    PoolConfig {
        name: name.to_owned(),
        cidrs: vec![cidr.to_owned()],
        prefix_length: 32,
        grace_ms,
    }
}

fn line_at_ms(ms: &str, what: HistoryEvent) -> HistoryLine {
    HistoryLine {
        at_us: parse_number(ms) * 1_000,
        what,
    }
}

fn parse_and_push_operation(
    lines: &mut Vec<HistoryLine>,
    id: u64,
    (invoked, answered): (&str, &str),
    rest: &str,
) {
    let (asked, reply) = match rest.split_once(" => ") {
        None => (rest, None),
        Some((asked, reply)) => (asked, Some(reply.trim())),
    };
    let op = match asked.trim().strip_prefix("batch ") {
        None => parse_op(asked),
        Some(list) => ClientOp::Batch {
            operations: list.split(" ; ").map(parse_op).collect(),
        },
    };
    let is_batch = matches!(op, ClientOp::Batch { .. });
    let invoke = HistoryEvent::Invoke {
        id,
        client: id,
        node: 1,
        op,
    };
    lines.push(line_at_ms(invoked, invoke));
    let code = || String::from("time_out");
    let end = match reply {
        None => return,
        Some("failed") => HistoryEvent::Fail { id, code: code() },
        Some("unknown") => HistoryEvent::Unknown { id, code: code() },
        Some(reply) => {
            let (what, revision) = reply.split_once(" @").expect("a reply has a revision");
            let revision = parse_number(revision);
            let reply = if is_batch && !what.starts_with("refused") {
                Reply::Batch {
                    replies: what
                        .split(" ; ")
                        .map(|one| self::parse_reply(one, revision))
                        .collect(),
                    revision,
                }
            } else {
                self::parse_reply(what, revision)
            };
            HistoryEvent::Ok { id, reply }
        }
    };
    lines.push(line_at_ms(answered, end));
}

fn parse_op(text: &str) -> ClientOp {
    let describe: Vec<&str> = text.split_whitespace().collect();
    let option = |key: &str| describe.iter().find_map(|word| word.strip_prefix(key));
    let name = || describe[1].to_owned();
    let consistency = || match option("local=") {
        None => Consistency::Linearizable,
        Some(least) => Consistency::Local {
            min_revision: parse_number(least),
        },
    };
    match describe[0] {
        "claim" => ClientOp::Claim {
            name: name(),
            pool: describe[2].to_owned(),
            cidr: option("cidr=").map(str::to_owned),
            ttl_ms: option("ttl=").map(parse_number),
        },
        "release" => ClientOp::Release {
            name: name(),
            generation: parse_number(describe[2]),
        },
        "renew" => ClientOp::Renew {
            name: name(),
            generation: parse_number(describe[2]),
            ttl_ms: option("ttl=").map_or(0, parse_number),
        },
        "get" => ClientOp::Get {
            name: name(),
            consistency: consistency(),
        },
        "lookup" => ClientOp::Lookup {
            block: name(),
            consistency: consistency(),
        },
        other => panic!("{other} is no operation"),
    }
}

fn parse_reply(text: &str, revision: u64) -> Reply {
    let describe: Vec<&str> = text.split_whitespace().collect();
    let word = |index: usize| describe[index].to_owned();
    match describe[0] {
        "holds" => Reply::Holds {
            block: word(1),
            generation: parse_number(describe[2]),
            new: describe.get(3) == Some(&"new"),
            revision,
        },
        "found" => Reply::Found {
            block: word(1),
            generation: parse_number(describe[2]),
            revision,
        },
        "held_by" => Reply::HeldBy {
            name: word(1),
            generation: parse_number(describe[2]),
            revision,
        },
        "released" => Reply::Released {
            generation: parse_number(describe[1]),
            revision,
        },
        "renewed" => Reply::Renewed {
            generation: parse_number(describe[1]),
            revision,
        },
        "nothing" => Reply::Nothing { revision },
        "refused" => Reply::Refused {
            code: word(1),
            revision,
        },
        other => panic!("{other} is no reply"),
    }
}

/// Parses one line of a history.
fn parse_history_event(text: &str) -> HistoryEvent {
    let describe: Vec<&str> = text.split_whitespace().collect();
    let at_revision = || parse_number(describe[2].trim_start_matches('@'));
    match describe[0] {
        "watching" => HistoryEvent::Watching {
            watch: parse_number(describe[1]),
            node: 1,
            from_revision: parse_number(describe[2]),
        },
        "watched" => {
            let (revision, ordinal) = describe[2].split_once('.').unwrap_or((describe[2], "0"));
            HistoryEvent::Watched {
                watch: parse_number(describe[1]),
                revision: parse_number(revision),
                ordinal: parse_number(ordinal),
                change: (describe[3] != "bookmark").then(|| AllocationChange {
                    kind: describe[3].to_owned(),
                    name: Some(describe[4].to_owned()),
                    block: describe[5].to_owned(),
                    generation: Some(parse_number(describe[6])),
                }),
            }
        }
        "listed" => HistoryEvent::Listed(Listing {
            list: "claim_list".to_owned(),
            throughout: describe[1].split(',').map(str::to_owned).collect(),
            listed: describe[2].split(',').map(str::to_owned).collect(),
        }),
        "digest" => HistoryEvent::Digest {
            node: parse_number(describe[1]),
            revision: at_revision(),
            index: parse_number(describe[3].trim_start_matches("index=")),
            digest: describe[4].to_owned(),
        },
        "claims" => HistoryEvent::Claims {
            node: parse_number(describe[1]),
            revision: at_revision(),
            claims: describe[3..]
                .iter()
                .map(|text| parse_claimed_block(text))
                .collect(),
        },
        other => panic!("{other} is no line"),
    }
}

fn parse_claimed_block(text: &str) -> ClaimedBlock {
    let (name, rest) = text.split_once('=').expect("name=block#generation");
    let (block, generation) = rest.split_once('#').expect("name=block#generation");
    ClaimedBlock {
        name: name.to_owned(),
        block: block.to_owned(),
        generation: parse_number(generation),
    }
}

fn parse_number(text: &str) -> u64 {
    text.parse()
        .unwrap_or_else(|_| panic!("{text} is no number"))
}
