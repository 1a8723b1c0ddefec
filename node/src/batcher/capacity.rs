//! Backpressure for the batcher: limits the number and total size of the commands waiting for the Raft log.

use std::sync::Arc;

use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// The limit on the number and total size of queued commands.
#[derive(Debug, Clone)]
pub(super) struct QueueCapacity {
    commands: Arc<Semaphore>,
    bytes: Arc<Semaphore>,
}

/// A reserved slot in the queue, released on drop.
#[derive(Debug)]
pub(super) struct QueuePermit {
    _command: OwnedSemaphorePermit,
    _bytes: OwnedSemaphorePermit,
}

impl QueueCapacity {
    /// Creates the capacity for up to `commands_max` commands with a total size of `bytes_max`.
    pub(super) fn new(commands_max: usize, bytes_max: usize) -> QueueCapacity {
        QueueCapacity {
            commands: Arc::new(Semaphore::new(commands_max.min(Semaphore::MAX_PERMITS))),
            bytes: Arc::new(Semaphore::new(bytes_max.min(Semaphore::MAX_PERMITS))),
        }
    }

    /// Reserves a slot for a command of `bytes` bytes, without waiting. Returns `None` if the queue is full.
    pub(super) fn try_reserve(&self, bytes: usize) -> Option<QueuePermit> {
        let bytes = u32::try_from(bytes).ok()?;
        Some(QueuePermit {
            _command: Arc::clone(&self.commands).try_acquire_owned().ok()?,
            _bytes: Arc::clone(&self.bytes).try_acquire_many_owned(bytes).ok()?,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn queue_is_bounded_by_count_and_bytes() {
        let capacity = QueueCapacity::new(3, 100);
        let large = capacity.try_reserve(99);
        assert!(large.is_some());
        let small = capacity.try_reserve(1);
        assert!(small.is_some());
        assert!(capacity.try_reserve(1).is_none(), "no bytes are left");
        drop(large);
        let (one, two) = (capacity.try_reserve(1), capacity.try_reserve(1));
        assert!(one.is_some() && two.is_some());
        assert!(capacity.try_reserve(1).is_none(), "the queue is full");
        drop(small);
        assert!(
            capacity.try_reserve(97).is_some(),
            "a refusal keeps nothing"
        );
        assert!(capacity.try_reserve(usize::MAX).is_none());
    }
}
