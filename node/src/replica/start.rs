//! Starts a replica: opens the store, listens for peers, and starts Raft and the background tasks.

use std::panic::AssertUnwindSafe;
use std::sync::Arc;

use allocator::rules;
use futures::FutureExt;
use parking_lot::Mutex;
use raft_store::StoreOptions;
use raft_store::env::Env;
use tokio::runtime::Handle;
use tokio::sync::{OnceCell, Semaphore, watch};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use super::backup_times::BackupTracker;
use super::damage::StateCheckResult;
use super::dedicated_runtime::DedicatedRuntime;
use super::freshness::FreshnessTracker;
use super::maintenance;
use super::memory_report::LastMemoryCheck;
use super::observer::StoreMetricsObserver;
use super::read_index_batch::ReadIndexBatcher;
use super::rebuild_stage::StateRebuildProgress;
use super::reports::PeerReports;
use super::second_cluster::SecondClusterMark;
use super::service::PeerService;
use super::state_check;
use super::stopping_nodes::ShutdownLock;
use super::{
    PeerListen, Placement, Replica, ReplicaInner, ReplicaOptions, StartError, StoreKeepAlive,
};
use crate::batcher::{Batcher, BatcherDriverDependencies};
use crate::clock::LogClock;
use crate::consensus::Consensus;
use crate::consensus::route::LeaderRouter;
use crate::formation::{ClusterFormation, FormationState, LocalNode};
use crate::members::MembershipLock;
use crate::peers::{Listener, LocalIdentity, Net, PeerLinkRegistry, PeerServer, TokioListener};
use crate::tls::LogThrottle;

/// Maximum concurrent dry runs for peers; further ones are refused as too busy.
const CONCURRENT_DRY_RUNS_MAX: usize = 64;

impl Replica {
    /// Opens the store, listens for peers, and begins to form or join the cluster. Returns once the tasks are running,
    /// without waiting for a leader. [`Replica::health`] reports the progress.
    ///
    /// # Errors
    /// The data directory or the address cannot be used; the error says why and what to do.
    pub async fn start(
        env: Arc<dyn Env>,
        net: Arc<dyn Net>,
        options: ReplicaOptions,
    ) -> Result<Replica, StartError> {
        validate_options(&options)?;
        let own_runtime = match options.placement {
            Placement::OwnThread => {
                Some(DedicatedRuntime::start("raft").map_err(StartError::Thread)?)
            }
            Placement::Caller => None,
        };
        let runtime = own_runtime
            .as_ref()
            .map_or_else(Handle::current, |own| own.handle().clone());
        let runtimes = ReplicaRuntimes {
            raft: runtime.clone(),
            request_runtime: Handle::current(),
        };
        let starting = start_replica(env, net, options, runtimes, own_runtime);
        // Run the rest of the start on Raft's runtime, so that the sockets and timers that it creates belong to that
        // runtime.
        match runtime.spawn(starting).await {
            Ok(started) => started,
            Err(error) => Err(StartError::Raft(error.to_string())),
        }
    }
}

fn validate_options(options: &ReplicaOptions) -> Result<(), StartError> {
    if options.node_id == 0 {
        return Err(StartError::Options(
            "the node id must be above 0".to_owned(),
        ));
    }
    Ok(())
}

/// The runtimes of a replica.
struct ReplicaRuntimes {
    /// The runtime for Raft and the peer connections.
    raft: Handle,
    /// The runtime of the replica's callers, such as the HTTP handlers.
    request_runtime: Handle,
}

async fn start_replica(
    env: Arc<dyn Env>,
    net: Arc<dyn Net>,
    options: ReplicaOptions,
    runtimes: ReplicaRuntimes,
    own_runtime: Option<DedicatedRuntime>,
) -> Result<Replica, StartError> {
    let ReplicaRuntimes {
        raft: runtime,
        request_runtime,
    } = runtimes;
    let backups = BackupTracker::load(Arc::clone(&env), options.store.dir.clone());
    let second_cluster_mark = SecondClusterMark {
        fs: env.fs(),
        dir: options.store.dir.clone(),
    };
    let store_options = StoreOptions {
        observer: Arc::new(StoreMetricsObserver),
        ..options.store
    };
    let mut store = raft_store::open(&env, store_options).map_err(StartError::Store)?;
    let is_second_cluster = second_cluster_mark.exists().map_err(StartError::Mark)?;
    let first = options.cluster.keys().next().copied();
    if store.restored.is_some() && first != Some(options.node_id) {
        return Err(StartError::RestoredElsewhere {
            node: options.node_id,
            first: first.unwrap_or(1),
        });
    }
    store.keep_answers_only_of(options.node_id);
    let replayed = store.replay_committed().await;
    replayed.map_err(|error| StartError::Raft(error.to_string()))?;
    let listener = listen_for_peers(net.as_ref(), options.peer_listen).await?;
    let applied = Arc::clone(&store.applied);
    let local = Arc::new(LocalNode::new(
        store.identity,
        options.http_url,
        options.cluster.clone(),
        Arc::clone(&applied),
        store.restored.as_ref(),
    ));

    let stop = CancellationToken::new();
    let tasks = TaskTracker::new();
    let peers = Arc::new(PeerLinkRegistry::new(
        Arc::clone(&net),
        Arc::clone(&local) as Arc<dyn LocalIdentity>,
        runtime.clone(),
        tasks.clone(),
        stop.clone(),
    ));
    let started = Consensus::start(
        options.node_id,
        options.timers,
        options.allow_log_reversion,
        Arc::clone(&peers),
        store.log,
        store.machine,
        store.control.clone(),
    );
    let (consensus, raft_tasks) = started
        .await
        .map_err(|error| StartError::Raft(error.reason))?;
    local.attach_raft_status(consensus.status_watch());

    let patience = options.timers.outage_min();
    let clock = Arc::new(LogClock::new(Arc::clone(&env), options.node_id, patience));
    let silence_max = options.timers.lease() + options.timers.heartbeat() * 2;
    let router = Arc::new(LeaderRouter::new(
        options.node_id,
        consensus.clone(),
        Arc::clone(&peers),
        silence_max,
    ));
    let cluster_of = Arc::clone(&local);
    let (members_of, infos_of) = (consensus.clone(), Arc::clone(&peers));
    let me = options.node_id;
    let parts = BatcherDriverDependencies {
        node_id: options.node_id,
        consensus: consensus.clone(),
        router: Arc::clone(&router),
        clock: Arc::clone(&clock),
        applied: Arc::clone(&applied),
        cluster: Box::new(move || cluster_of.cluster_id()),
        supported_version: Box::new(move || {
            let members = Arc::clone(&members_of.status().members);
            let mut others = members.all.keys().filter(|id| **id != me);
            others.try_fold(rules::NEWEST, |known, id| {
                Some(known.min(infos_of.peer_node_info(*id)?.state_known))
            })
        }),
        timers: options.timers,
    };
    let (batcher, driver) = Batcher::new(options.queue_commands_max, parts);
    let (read_index, read_index_task) =
        ReadIndexBatcher::new(local.instance_id(), consensus.clone(), Arc::clone(&router));
    let freshness = FreshnessTracker::default();
    let (formation_state, formation_watch) = watch::channel(FormationState::Waiting(
        "looking for the other members".to_owned(),
    ));
    let formation = ClusterFormation {
        env,
        net,
        local: Arc::clone(&local),
        consensus: consensus.clone(),
        initial_members: options.cluster,
        pending_restore: store.restored,
        store: store.control.clone(),
        state: formation_state,
    };

    let (crashed, crashed_watch) = watch::channel(None);

    let inner = Arc::new(ReplicaInner {
        crashed: crashed_watch,
        local: Arc::clone(&local),
        applied,
        failure: store.control.failure_watch(),
        consensus,
        router,
        peers,
        batcher,
        read_index: read_index.clone(),
        freshness: freshness.clone(),
        clock,
        reports: PeerReports::default(),
        backups: Arc::new(backups),
        shutdown_lock: ShutdownLock::default(),
        active_tenants: Arc::default(),
        check: StateCheckResult::default(),
        rebuild: StateRebuildProgress::default(),
        second_cluster_mark,
        memory: LastMemoryCheck::default(),
        members: Arc::new(MembershipLock::default()),
        append_queue: tokio::sync::Mutex::default(),
        formation_state: formation_watch,
        started: Instant::now(),
        resign_requested: stop.child_token(),
        resigned: OnceCell::new(),
        stop: stop.clone(),
        tasks: tasks.clone(),
        runtime: runtime.clone(),
        request_runtime,
        dry_runs: Arc::new(Semaphore::new(CONCURRENT_DRY_RUNS_MAX)),
        own_runtime: Mutex::new(own_runtime),
        store: Mutex::new(Some(StoreKeepAlive {
            control: store.control,
            tasks: store.tasks,
        })),
    });
    if is_second_cluster {
        inner.refuse_requests_as_second_cluster("the file second-cluster in the data directory");
    }
    let server = Arc::new(PeerServer {
        local,
        service: Arc::new(PeerService(Arc::downgrade(&inner))),
        tasks: tasks.clone(),
        stop: stop.clone(),
        refusal_log: LogThrottle::default(),
    });
    let run = TaskSpawner {
        tasks,
        runtime,
        stop: stop.clone(),
        crashed,
    };
    // The next two tasks end by themselves: the first when Raft stops, and the batcher also when all command senders
    // are dropped.
    run.spawn_essential("Raft status", raft_tasks);
    run.spawn_essential("batcher", driver.run());
    run.spawn_until_stop("read rounds", read_index_task.run());
    run.spawn_until_stop(
        "freshness",
        freshness.run(read_index, Arc::clone(&inner.applied)),
    );
    run.spawn_until_stop("formation", formation.run());
    run.spawn_until_stop(
        "upkeep",
        maintenance::run_maintenance(Arc::downgrade(&inner)),
    );
    let checks =
        state_check::run_state_checks(Arc::downgrade(&inner), options.state_check_interval);
    run.spawn_until_stop("state check", checks);
    run.spawn_until_stop("peers", server.run(listener));
    // openraft keeps itself alive, so stop it when the replica is dropped.
    let consensus = inner.consensus.clone();
    let stopped = stop.clone();
    run.spawn_essential("end of Raft", async move {
        stopped.cancelled().await;
        consensus.shutdown().await;
    });
    Ok(Replica {
        inner,
        _ends_tasks: Arc::new(stop.drop_guard()),
    })
}

/// Starts the replica's tasks.
struct TaskSpawner {
    tasks: TaskTracker,
    runtime: Handle,
    stop: CancellationToken,
    crashed: watch::Sender<Option<String>>,
}

impl TaskSpawner {
    /// Spawns a task that the node cannot work without. If the task panics, the panic is reported as fatal, so that the
    /// process exits.
    fn spawn_essential(&self, name: &'static str, task: impl Future<Output = ()> + Send + 'static) {
        let crashed = self.crashed.clone();
        let guarded = async move {
            // `AssertUnwindSafe` is sound here, because nothing of the task is used again after a panic.
            if AssertUnwindSafe(task).catch_unwind().await.is_err() {
                crashed.send_replace(Some(format!("the task `{name}` panicked")));
            }
        };
        self.tasks.spawn_on(guarded, &self.runtime);
    }

    /// Runs an essential task until the replica stops.
    fn spawn_until_stop(
        &self,
        name: &'static str,
        task: impl Future<Output = ()> + Send + 'static,
    ) {
        let stop = self.stop.clone();
        self.spawn_essential(name, async move {
            stop.run_until_cancelled_owned(task).await;
        });
    }
}

async fn listen_for_peers(net: &dyn Net, on: PeerListen) -> Result<Box<dyn Listener>, StartError> {
    match on {
        PeerListen::Address(address) => net
            .listen(&address)
            .await
            .map_err(|source| StartError::Listen { address, source }),
        PeerListen::Bound(listener) => {
            let bound = TokioListener::from_std(listener);
            let listener = bound.map_err(|source| StartError::Listen {
                address: "the given listener".to_owned(),
                source,
            })?;
            Ok(Box::new(listener))
        }
    }
}
