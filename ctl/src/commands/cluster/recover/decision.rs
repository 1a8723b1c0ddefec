//! Decides whether restored pools may be opened, by asking whether the old cluster went on serving after the time of
//! the restored state.

use std::io::{self, IsTerminal};

use api::scalar::Time;
use api::views::RestoredTail;
use clap::ValueEnum;
use ctl_core::failure::CliError;

use crate::args::KeptServing;
use crate::confirm::ask;

const ANSWERS: &str = "  no        it stopped then, give or take two seconds
  yes       it went on
  unknown   nobody knows
  recorded  it went on, but agents or files have reported all that it allocated";

const WAYS_FORWARD: &str = "No pool was opened, because ipamd could allocate addresses that are still in use. In order of preference:
  1. If no pool has been opened since the restore, restore again, with every copy of the backup and every surviving disk's data directory as a source.
     'ipamd restore --from DIR --from DIR ...' restores the source that reaches furthest.
  2. Record the addresses that were allocated later, with 'ipamctl cluster recover --keep-closed FILE' (docs/guides/recover-from-files.md).
     When all are recorded, repeat this command with '--kept-serving recorded'";

const RECORD_FIRST: &str = "If a client got an address or a longer lease after the restored time, or in the two seconds before it, ipamd can allocate that address again. First list such addresses in a CSV file with the columns name, cidr, pool, owner and ttlSeconds, and pass it to 'ipamctl --tenant TENANT cluster recover --keep-closed FILE'.";

/// Succeeds if the restored state lacks no writes after `complete_until`, or if the operator says that they have been
/// recorded. Prompts the operator unless `answer` is given.
pub(super) async fn require_nothing_missing(
    complete_until: Time,
    tail: Option<&RestoredTail>,
    answer: Option<KeptServing>,
) -> Result<(), CliError> {
    let refusal = |reason: &str| Err(CliError::Partial(format!("{reason}. {WAYS_FORWARD}")));
    if answer != Some(KeptServing::Recorded) && tail.is_some_and(|tail| tail.omits_entries) {
        return refusal("the backup shows that the old cluster went on after the restored state");
    }
    let answer = match answer {
        Some(answer) => answer,
        None => ask_operator(complete_until).await?,
    };
    match answer {
        KeptServing::No | KeptServing::Recorded => Ok(()),
        KeptServing::Yes | KeptServing::Unknown => refusal(&format!(
            "the restored state may lack writes after {complete_until}"
        )),
    }
}

async fn ask_operator(complete_until: Time) -> Result<KeptServing, CliError> {
    let question = format!("Did the old cluster go on serving after {complete_until}?\n{ANSWERS}");
    if !io::stdin().is_terminal() {
        return Err(CliError::Usage(format!(
            "stdin is not a terminal, so answer with --kept-serving ANSWER\n{question}"
        )));
    }
    let line = ask(format!("{question}\nAnswer: ")).await?;
    KeptServing::from_str(line.trim(), true).map_err(|_| {
        CliError::Usage("that is not one of the four answers, so no pool was opened".to_owned())
    })
}

/// Returns a message that names the pools written in the last minute of the restored state. They are the most likely to
/// lack writes from just before the old cluster was lost.
pub(super) fn describe_recent_pools(tail: &RestoredTail) -> String {
    let named = tail.recent_pools.join(", ");
    let unnamed = tail
        .recent_pool_count
        .saturating_sub(tail.recent_pools.len() as u64);
    let pools = match unnamed {
        0 if named.is_empty() => "none".to_owned(),
        0 => format!("{named}. {RECORD_FIRST}"),
        more => format!("{named} and {more} more. {RECORD_FIRST}"),
    };
    format!(
        "The last moments before a loss can be missing. Pools written in the last minute: {pools}"
    )
}
