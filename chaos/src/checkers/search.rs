//! The linearizability search: looks for a sequential order of one key's concurrent operations that fits a model.
//!
//! The algorithm (Wing and Gong, with the refinements of Lowe and of Horn and Kroening) comes from `todc_utils`. This
//! module splits the operations wherever the state is certain, to keep each search short. It limits the work, and
//! reports a search that exceeds the limit as undecided. If no order exists, it finds the first response that does not
//! fit, so that the report shows only a few operations.
//!
//! Every operation here has a response, and thus a definite effect. Unknown outcomes are resolved earlier (see
//! `orphans`).

use std::cell::Cell;
use std::fmt::Debug;
use std::hash::Hash;
use std::marker::PhantomData;
use std::rc::Rc;

use todc_utils::specifications::Specification;
use todc_utils::{Action, History, WGLChecker};

/// Maximum number of model steps per search.
pub(super) const SEARCH_STEPS_MAX: u64 = 200_000;
/// Maximum memory of a search, which needs two flags per operation and step.
const SEARCH_MEMORY_BYTES_MAX: u64 = 256 << 20;

/// The sequential model of one key.
pub(super) trait SequentialModel: Debug {
    /// The key's state. The default is the initial state.
    type State: Clone + Eq + Hash + Debug + Default;
    /// An operation with its response.
    type Op: Debug;

    /// The state after an operation; `None` if its response is impossible.
    fn step(state: &Self::State, op: &Self::Op) -> Option<Self::State>;

    /// The state after an operation that overlapped no other, if that follows from the operation and the greatest
    /// earlier generation.
    fn state_after_isolated_op(op: &Self::Op, given: u64) -> Option<Self::State>;

    /// The greatest generation that the operation issues, or 0.
    fn highest_issued_generation(op: &Self::Op) -> u64;
}

/// An operation with the lines between which it took effect.
#[derive(Debug)]
pub(super) struct TimedOperation<M: SequentialModel> {
    pub(super) from: usize,
    pub(super) to: usize,
    /// Whether its interval is inferred from other operations' lines, so that it may come before or after those.
    pub(super) is_inferred: bool,
    /// The operation's index in the history; `None` if it was inferred.
    pub(super) operation: Option<usize>,
    pub(super) op: Rc<M::Op>,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) struct LinearizationReport {
    pub(super) result: SearchResult,
    /// Steps of the model that were tried.
    pub(super) steps: u64,
    /// The number of searches that the key was split into.
    pub(super) searches: usize,
}

/// The result of a search. The numbers are indexes into the sorted operations.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum SearchResult {
    /// There is an order.
    Linearizable,
    /// There is no order: the first response that does not fit.
    Contradiction { culprit: usize },
    /// The search between these operations exceeded its limit.
    Undecided { first: usize, last: usize },
}

/// Looks for an order of a key's operations, and sorts them.
pub(super) fn search_linearization<M: SequentialModel>(
    tasks: &mut [TimedOperation<M>],
) -> LinearizationReport {
    search_with_step_limit(tasks, SEARCH_STEPS_MAX)
}

fn search_with_step_limit<M: SequentialModel>(
    tasks: &mut [TimedOperation<M>],
    steps_max: u64,
) -> LinearizationReport {
    tasks.sort_by_key(TimedOperation::start_sort_key);
    let mut searched = LinearizationReport {
        result: SearchResult::Linearizable,
        steps: 0,
        searches: 0,
    };
    for (range, state) in split_at_known_states(tasks) {
        let segment = &tasks[range.clone()];
        let bound = steps_max.min(SEARCH_MEMORY_BYTES_MAX / (4 * len_to_u64(segment.len() + 2)));
        let (fits, steps) = linearize_first_responses::<M>(&state, segment, segment.len(), bound);
        searched.steps += steps;
        searched.searches += 1;
        searched.result = match fits {
            LinearizationResult::Linearizable => continue,
            LinearizationResult::Abandoned => SearchResult::Undecided {
                first: range.start,
                last: range.end - 1,
            },
            LinearizationResult::NotLinearizable => SearchResult::Contradiction {
                culprit: range.start + first_non_linearizable::<M>(&state, segment, bound),
            },
        };
        return searched;
    }
    searched
}

/// Splits the operations wherever the state is certain. Returns each segment with its initial state.
fn split_at_known_states<M: SequentialModel>(
    tasks: &[TimedOperation<M>],
) -> Vec<(std::ops::Range<usize>, M::State)> {
    let mut segments = Vec::new();
    let (mut start, mut state) = (0, M::State::default());
    let mut before_ends = (0, 0);
    let mut given = 0;
    for (index, task) in tasks.iter().enumerate() {
        given = given.max(M::highest_issued_generation(&task.op));
        let next = tasks.get(index + 1);
        let is_alone = before_ends < task.start_sort_key()
            && next.is_none_or(|next| task.end_sort_key() < next.start_sort_key());
        before_ends = before_ends.max(task.end_sort_key());
        if !is_alone || next.is_none() {
            continue;
        }
        if let Some(settled) = M::state_after_isolated_op(&task.op, given) {
            segments.push((start..index + 1, std::mem::replace(&mut state, settled)));
            start = index + 1;
        }
    }
    if start < tasks.len() {
        segments.push((start..tasks.len(), state));
    }
    segments
}

enum LinearizationResult {
    Linearizable,
    NotLinearizable,
    Abandoned,
}

/// Searches for an order of the first `answered` operations to be answered. Concurrent operations are optional, and later ones
/// are omitted.
fn linearize_first_responses<M: SequentialModel>(
    state: &M::State,
    tasks: &[TimedOperation<M>],
    answered: usize,
    bound: u64,
) -> (LinearizationResult, u64) {
    let left = Rc::new(Cell::new(bound));
    let entry = |kind: SearchEntryKind<M>| SearchEntry::<M> {
        kind: Rc::new(kind),
        steps_left: Rc::clone(&left),
    };
    let mut ends: Vec<(usize, u8)> = tasks.iter().map(TimedOperation::end_sort_key).collect();
    ends.sort_unstable();
    let last = ends[answered - 1];
    // Process numbers are operation indexes plus two, leaving room for the start and end markers.
    let begin = entry(SearchEntryKind::InitialState(state.clone()));
    let over = entry(SearchEntryKind::EndMarker);
    let mut actions = Vec::new();
    let mut open = Vec::new();
    for (index, task) in tasks.iter().enumerate() {
        if task.start_sort_key() > last {
            continue;
        }
        let work = entry(SearchEntryKind::Operation(Rc::clone(&task.op)));
        actions.push((task.start_sort_key(), index + 2, Action::Call(work.clone())));
        if task.end_sort_key() <= last {
            actions.push((task.end_sort_key(), index + 2, Action::Response(work)));
        } else {
            open.push((index + 2, Action::Response(work)));
        }
    }
    actions.sort_by_key(|(at, ..)| *at);
    let whole = [
        vec![
            (0, Action::Call(begin.clone())),
            (0, Action::Response(begin)),
        ],
        actions
            .into_iter()
            .map(|(_, process, action)| (process, action))
            .collect(),
        vec![(1, Action::Call(over.clone())), (1, Action::Response(over))],
        open,
    ];
    let fits =
        WGLChecker::<ModelSpecAdapter<M>>::is_linearizable(History::from_actions(whole.concat()));
    let steps = bound - left.get();
    let end = match (fits, left.get()) {
        (true, _) => LinearizationResult::Linearizable,
        (false, 0) => LinearizationResult::Abandoned,
        (false, _) => LinearizationResult::NotLinearizable,
    };
    (end, steps)
}

/// The first operation whose response cannot be linearized. If a prefix of the responses fits, so does every shorter one.
fn first_non_linearizable<M: SequentialModel>(
    state: &M::State,
    tasks: &[TimedOperation<M>],
    bound: u64,
) -> usize {
    let (mut fits, mut fails) = (0, tasks.len());
    while fails - fits > 1 {
        let middle = usize::midpoint(fits, fails);
        match linearize_first_responses::<M>(state, tasks, middle, bound).0 {
            LinearizationResult::Linearizable => fits = middle,
            LinearizationResult::NotLinearizable | LinearizationResult::Abandoned => fails = middle,
        }
    }
    let mut by_end: Vec<usize> = (0..tasks.len()).collect();
    by_end.sort_by_key(|index| tasks[*index].end_sort_key());
    by_end[fails - 1]
}

impl<M: SequentialModel> TimedOperation<M> {
    fn start_sort_key(&self) -> (usize, u8) {
        (self.from, u8::from(!self.is_inferred))
    }

    fn end_sort_key(&self) -> (usize, u8) {
        (self.to, 1 + u8::from(self.is_inferred))
    }
}

/// The linearizability checker's input for one operation.
#[derive(Debug)]
struct SearchEntry<M: SequentialModel> {
    kind: Rc<SearchEntryKind<M>>,
    /// The remaining steps of the whole search.
    steps_left: Rc<Cell<u64>>,
}

#[derive(Debug)]
enum SearchEntryKind<M: SequentialModel> {
    /// The state at the start of the segment.
    InitialState(M::State),
    Operation(Rc<M::Op>),
    /// The end marker, after which operations still in flight are optional.
    EndMarker,
}

impl<M: SequentialModel> Clone for SearchEntry<M> {
    fn clone(&self) -> Self {
        Self {
            kind: Rc::clone(&self.kind),
            steps_left: Rc::clone(&self.steps_left),
        }
    }
}

struct ModelSpecAdapter<M>(PhantomData<M>);

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
struct SearchState<S> {
    state: S,
    is_over: bool,
}

impl<M: SequentialModel> Specification for ModelSpecAdapter<M> {
    type State = SearchState<M::State>;
    type Operation = SearchEntry<M>;

    fn init() -> Self::State {
        SearchState {
            state: M::State::default(),
            is_over: false,
        }
    }

    fn apply(entry: &Self::Operation, before: &Self::State) -> (bool, Self::State) {
        // With no steps left, every operation fails and the search ends.
        let Some(left) = entry.steps_left.get().checked_sub(1) else {
            return (false, before.clone());
        };
        entry.steps_left.set(left);
        let after = match &*entry.kind {
            SearchEntryKind::InitialState(state) => Some(SearchState {
                state: state.clone(),
                is_over: false,
            }),
            SearchEntryKind::EndMarker => Some(SearchState {
                state: before.state.clone(),
                is_over: true,
            }),
            SearchEntryKind::Operation(_) if before.is_over => Some(before.clone()),
            SearchEntryKind::Operation(op) => M::step(&before.state, op).map(|state| SearchState {
                state,
                is_over: false,
            }),
        };
        let is_possible = after.is_some();
        (is_possible, after.unwrap_or_else(|| before.clone()))
    }
}

fn len_to_u64(count: usize) -> u64 {
    u64::try_from(count).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A read/write register.
    #[derive(Debug)]
    struct Register;

    #[derive(Debug)]
    enum RegisterOp {
        Write(u64),
        Read(u64),
    }

    impl SequentialModel for Register {
        type State = u64;
        type Op = RegisterOp;

        fn step(state: &u64, op: &RegisterOp) -> Option<u64> {
            match op {
                RegisterOp::Write(value) => Some(*value),
                RegisterOp::Read(value) => (value == state).then_some(*state),
            }
        }

        fn state_after_isolated_op(op: &RegisterOp, _: u64) -> Option<u64> {
            match op {
                RegisterOp::Write(value) | RegisterOp::Read(value) => Some(*value),
            }
        }

        fn highest_issued_generation(_: &RegisterOp) -> u64 {
            0
        }
    }

    fn timed_register_op(from: usize, to: usize, op: RegisterOp) -> TimedOperation<Register> {
        TimedOperation {
            from,
            to,
            is_inferred: false,
            operation: None,
            op: Rc::new(op),
        }
    }

    #[test]
    fn search_finds_existing_linearization() {
        let mut tasks = vec![
            timed_register_op(1, 9, RegisterOp::Write(1)),
            timed_register_op(2, 8, RegisterOp::Write(2)),
            timed_register_op(3, 4, RegisterOp::Read(2)),
            timed_register_op(5, 6, RegisterOp::Read(1)),
            timed_register_op(10, 11, RegisterOp::Read(1)),
            timed_register_op(12, 13, RegisterOp::Write(3)),
        ];
        let searched = search_linearization(&mut tasks);
        assert_eq!(searched.result, SearchResult::Linearizable);
        assert_eq!(searched.searches, 2, "the last read stands alone: a cut");
    }

    #[test]
    fn search_reports_first_non_linearizable_response() {
        let mut tasks = vec![
            timed_register_op(1, 2, RegisterOp::Write(1)),
            timed_register_op(3, 20, RegisterOp::Write(2)),
            timed_register_op(4, 5, RegisterOp::Read(2)),
            timed_register_op(6, 7, RegisterOp::Read(1)),
            timed_register_op(8, 9, RegisterOp::Read(3)),
        ];
        let searched = search_linearization(&mut tasks);
        assert_eq!(searched.result, SearchResult::Contradiction { culprit: 3 });
    }

    #[test]
    fn impossible_read_is_blamed_instead_of_read_of_in_flight_write() {
        // The culprit is the read of 9; the write of 2 is under way then, and was read.
        let mut tasks = vec![
            timed_register_op(1, 20, RegisterOp::Write(2)),
            timed_register_op(2, 21, RegisterOp::Write(5)),
            timed_register_op(3, 4, RegisterOp::Read(2)),
            timed_register_op(5, 6, RegisterOp::Read(9)),
        ];
        let SearchResult::Contradiction { culprit, .. } = search_linearization(&mut tasks).result
        else {
            panic!("nobody wrote 9");
        };
        assert_eq!(culprit, 3);
    }

    #[test]
    fn linearization_search_is_undecided_past_its_step_limit() {
        // Concurrent writes and a read of an unwritten value force a search of every subset.
        let mut tasks: Vec<TimedOperation<Register>> = (1..=30)
            .map(|value| timed_register_op(value, 100, RegisterOp::Write(len_to_u64(value))))
            .collect();
        tasks.push(timed_register_op(90, 100, RegisterOp::Read(99)));
        let searched = search_with_step_limit(&mut tasks, 5_000);
        assert_eq!(
            searched.result,
            SearchResult::Undecided { first: 0, last: 30 }
        );
        assert_eq!(searched.steps, 5_000);
    }

    #[test]
    fn inferred_operation_may_be_ordered_at_either_bound() {
        let mut tasks = vec![
            TimedOperation {
                is_inferred: true,
                ..timed_register_op(4, 4, RegisterOp::Write(1))
            },
            timed_register_op(4, 5, RegisterOp::Read(1)),
        ];
        assert_eq!(
            search_linearization(&mut tasks).result,
            SearchResult::Linearizable
        );
    }
}
