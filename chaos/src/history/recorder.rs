//! Collects a fault test's history from concurrent clients, and writes and reads it as JSON lines.

use std::io::{BufRead, Write};
use std::sync::Arc;

use anyhow::{Context, Result};
use parking_lot::{Mutex, MutexGuard};

use super::{ClientOp, HistoryEvent, HistoryLine};

/// Takes lines from many clients; clones write to the same history.
#[derive(Debug, Clone, Default)]
pub struct HistoryRecorder(Arc<Mutex<HistoryRecorderState>>);

#[derive(Debug, Default)]
struct HistoryRecorderState {
    lines: Vec<HistoryLine>,
    next_id: u64,
}

impl HistoryRecorder {
    /// Appends a line.
    pub fn record(&self, at_us: u64, what: HistoryEvent) {
        self.lock().lines.push(HistoryLine { at_us, what });
    }

    /// Records a request, and returns its id for the response.
    pub fn record_invocation(&self, at_us: u64, client: u64, node: u64, op: ClientOp) -> u64 {
        let mut recorded = self.lock();
        let id = recorded.next_id;
        recorded.next_id += 1;
        let what = HistoryEvent::Invoke {
            id,
            client,
            node,
            op,
        };
        recorded.lines.push(HistoryLine { at_us, what });
        id
    }

    /// All lines so far.
    pub fn lines(&self) -> Vec<HistoryLine> {
        self.lock().lines.clone()
    }

    fn lock(&self) -> MutexGuard<'_, HistoryRecorderState> {
        self.0.lock()
    }
}

/// Writes a history.
pub fn write_history(lines: &[HistoryLine], mut to: impl Write) -> Result<()> {
    for line in lines {
        serde_json::to_writer(&mut to, line)?;
        to.write_all(b"\n")?;
    }
    to.flush().map_err(Into::into)
}

/// Reads a history.
///
/// # Errors
/// A line that is not one, with its number.
pub fn read_history(from: impl BufRead) -> Result<Vec<HistoryLine>> {
    from.lines()
        .enumerate()
        .map(|(number, line)| {
            serde_json::from_str(&line?)
                .with_context(|| format!("line {} of the history", number + 1))
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::{Consistency, Reply};

    #[test]
    fn recorded_history_round_trips() -> Result<()> {
        let recorder = HistoryRecorder::default();
        let op = ClientOp::Get {
            name: "a".to_owned(),
            consistency: Consistency::Linearizable,
        };
        let id = recorder.record_invocation(5, 1, 2, op);
        let reply = Reply::Found {
            block: "10.0.0.0/32".to_owned(),
            generation: 7,
            revision: 9,
        };
        recorder.record(8, HistoryEvent::Ok { id, reply });
        let mut text = Vec::new();
        write_history(&recorder.lines(), &mut text)?;
        assert_eq!(
            String::from_utf8(text.clone())?,
            "{\"at_us\":5,\"event\":\"invoke\",\"id\":0,\"client\":1,\"node\":2,\
             \"op\":{\"do\":\"get\",\"name\":\"a\",\"consistency\":{\"read\":\"linearizable\"}}}\n\
             {\"at_us\":8,\"event\":\"ok\",\"id\":0,\
             \"reply\":{\"was\":\"found\",\"block\":\"10.0.0.0/32\",\"generation\":7,\"revision\":9}}\n"
        );
        assert_eq!(read_history(text.as_slice())?, recorder.lines());
        assert!(read_history(&b"{}\n"[..]).is_err());
        Ok(())
    }
}
