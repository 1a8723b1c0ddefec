//! `ipamctl cluster backup --follow`: polls the cluster's log into a [`backup_dir`], and takes full backups meanwhile.
//!
//! 1. A *mark* is a time up to which the backup is complete. It is the time of the majority of the nodes, or this
//!    host's time if that is earlier. Both are taken before the read index. See [`choose_mark`] for a wrong clock.
//! 2. The cluster learns of a mark only after the mark is synced, and the files that a restore needs are checked.
//! 3. A failure of the cluster is retried forever, with the credentials read again. A failure to write the log ends the
//!    command.

use std::fs::File;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use api::plural::counted;
use api::problem::Code;
use api::requests::query::LogCursor;
use api::scalar::{Hex128, Time};
use backup_dir::{BackupDirError, BackupWriter, Frame};
use client::{Client, Consistency};
use ctl_core::args::Global;
use ctl_core::context::Context;
use ctl_core::failure::CliError;
use ctl_core::settings::Settings;
use ctl_core::{clock, output};
use tempfile::TempPath;
use tokio::signal::unix::{SignalKind, signal};
use tokio::task::{JoinSet, spawn_blocking};
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::backup::copy_backup;

/// The interval between polls of the cluster's log. It bounds both the backup's lag and the number of disk syncs.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// If a poll returns at least this many bytes of entries, the node probably has more, and the next poll follows without
/// a pause.
const BACKLOG_BYTES: usize = 128 << 10;
/// How often an idle cluster is asked for a mark, the time up to which the backup is complete. After a poll that
/// brought entries without a mark, the next poll asks at once.
const MARK_INTERVAL: Duration = Duration::from_millis(900);
const REQUEST_DEADLINE: Duration = Duration::from_secs(4);
const RETRY_INTERVAL: Duration = Duration::from_millis(500);
/// The pause before a failed full backup is tried again. Copying the log continues meanwhile.
const FULL_RETRY_INTERVAL: Duration = Duration::from_mins(1);
/// How far a clock may be behind the last mark (the time up to which the backup is complete) before it counts as having
/// stepped back.
const CLOCK_JITTER_MAX_MS: u64 = 2_000;
/// How far the later of the cluster's and this host's clock may advance the mark while the other clock has stepped
/// back. It must be far less than `--keep-for`, since marks decide which files are pruned.
const UNCONFIRMED_STEP_MAX_MS: u64 = 3_600_000;
const DAY_MS: u64 = 86_400_000;

struct Follower<'a> {
    global: &'a Global,
    root: &'a Path,
    keep_ms: u64,
    client: Client,
    stream: Option<ClusterStream>,
}

/// The state of the continuous backup of one cluster.
struct ClusterStream {
    /// The running download of a full backup, if any. This field and `downloaded` come first, so that they are dropped
    /// before `writer` releases the directory's lock.
    downloads: JoinSet<Result<FullBackup, FollowError>>,
    /// A finished full backup, which is added to the directory once the copied log has reached the backup's index.
    downloaded: Option<FullBackup>,
    writer: BackupWriter,
    mark_due: Instant,
    full_allowed: Instant,
    is_announced: bool,
}

/// A full backup that has been downloaded, verified and synced, but not yet added to the directory.
struct FullBackup {
    _file: TempPath,
    index: u64,
    mark_ms: u64,
    bytes: u64,
}

enum FollowError {
    /// A request to the cluster failed. It is retried, because another attempt or another node may succeed.
    Cluster(CliError),
    Disk(CliError),
}

pub(super) async fn follow_cluster(
    context: &Context,
    global: &Global,
    root: &Path,
    keep_seconds: u64,
) -> Result<(), CliError> {
    if root == Path::new("-") || root.is_file() {
        let reason = format!(
            "--follow needs a directory, and {} is not one",
            root.display()
        );
        return Err(CliError::Usage(reason));
    }
    if keep_seconds == 0 {
        return Err(CliError::Usage(
            "--keep-for must be longer than 0".to_owned(),
        ));
    }
    BackupWriter::create_dir(root).map_err(disk_error)?;
    if !backup_dir::list_files(root).map_err(disk_error)?.is_empty() {
        let reason = format!(
            "{} is the subdirectory of one cluster; name its parent",
            root.display()
        );
        return Err(CliError::Usage(reason));
    }
    let mut terminated = signal(SignalKind::terminate()).map_err(|source| CliError::Local {
        what: "cannot listen for SIGTERM".to_owned(),
        source,
    })?;
    let mut follower = Follower {
        global,
        root,
        keep_ms: keep_seconds.saturating_mul(1_000),
        client: context.client.with_deadline(REQUEST_DEADLINE),
        stream: None,
    };
    tokio::select! {
        error = follower.run(context.settings.token.is_some()) => return Err(error),
        _ = terminated.recv() => {}
    }
    // After SIGTERM, poll once more to record a last mark, if the cluster still answers.
    if let Some(stream) = &mut follower.stream
        && stream.writer.check_files().is_ok()
    {
        stream.mark_due = Instant::now();
        let polled = timeout(MARK_INTERVAL, stream.poll(&follower.client)).await;
        if let Ok(Err(FollowError::Disk(error))) = polled {
            return Err(error);
        }
    }
    Ok(())
}

impl Follower<'_> {
    async fn run(&mut self, has_token: bool) -> CliError {
        let (mut failures, mut reported, mut has_worked) = (0, None, false);
        loop {
            let error = match self.step().await {
                Ok(()) => {
                    has_worked = true;
                    reported.take_if(|_| self.stream.as_ref().is_some_and(|it| it.is_announced));
                    continue;
                }
                Err(FollowError::Disk(error)) => return error,
                Err(FollowError::Cluster(error)) => error,
            };
            let status = refusal(&error).map(|problem| problem.status);
            // Give up if the backup has never worked and the access role is too low or there is no token, because the
            // setup is then wrong. Retry a rejected token, which may be replaced, as after a restore.
            if !has_worked && (status == Some(403) || (status == Some(401) && !has_token)) {
                return error;
            }
            if reported.replace(error.exit_code()) != Some(error.exit_code()) {
                print_retried_error(
                    &error,
                    match status {
                        Some(401) => {
                            "the backup is interrupted until the token file has a valid token"
                        }
                        _ => "the backup is interrupted; retrying",
                    },
                );
            }
            if let Some(stream) = &mut self.stream {
                stream.is_announced = false;
            }
            sleep(RETRY_INTERVAL).await;
            failures += 1;
            // Keep the old client if the settings cannot be loaded: a token file that is being replaced is unreadable
            // for a moment.
            if let Ok(client) = self.reconnect(failures) {
                self.client = client;
            }
        }
    }

    /// Creates a client with freshly read credentials. Its first endpoint rotates with the number of `failures`.
    fn reconnect(&self, failures: usize) -> Result<Client, CliError> {
        let mut settings = Settings::load(self.global)?;
        let first = failures % settings.endpoints.len();
        settings.endpoints.rotate_left(first);
        Ok(settings.client()?.with_deadline(REQUEST_DEADLINE))
    }

    async fn step(&mut self) -> Result<(), FollowError> {
        let Some(stream) = &mut self.stream else {
            return self.start_stream(None).await;
        };
        if let Err(loss) = stream.writer.check_files() {
            output::note(&format!("warning: {loss}; taking a new full backup"));
            let ended = stream.writer.cluster_id();
            return self.start_stream(Some(ended)).await;
        }
        let started = Instant::now();
        let bytes = match stream.poll(&self.client).await {
            Err(FollowError::Cluster(error)) => {
                let gone = refusal(&error).filter(|it| it.known_code() == Some(Code::Compacted));
                let Some(problem) = gone else {
                    return Err(FollowError::Cluster(error));
                };
                output::note(&format!(
                    "the log cannot be continued: {}",
                    output::printable(&problem.detail)
                ));
                let ended = stream.writer.cluster_id();
                return self.start_stream(Some(ended)).await;
            }
            polled => polled?,
        };
        stream.maintain_full_backups(&self.client, self.keep_ms)?;
        if bytes < BACKLOG_BYTES {
            sleep_until(started + POLL_INTERVAL).await;
        }
        Ok(())
    }

    /// Opens the continuous backup of the cluster that answers. Takes a full backup first if there is none, or if
    /// `ended` names that cluster, whose log then cannot be continued.
    async fn start_stream(&mut self, ended: Option<u128>) -> Result<(), FollowError> {
        if let Some(mut stream) = self.stream.take() {
            stream.downloads.shutdown().await;
        }
        let position = read_frame(&self.client, Consistency::Linearizable, None).await?;
        let (cluster_id, mark_ms) = (position.cluster_id, position.mark_ms.unwrap_or(0));
        let mut writer = BackupWriter::open(self.root, cluster_id)?;
        if ended != Some(cluster_id)
            && let Some(damage) = writer.resume(self.keep_ms)?
        {
            output::note(&format!("warning: {damage}; taking a new full backup"));
        }
        if writer.cursor().is_none() {
            let full = download_full(
                self.client.clone(),
                writer.partial_path(),
                cluster_id,
                mark_ms,
            )
            .await?;
            add_full(&mut writer, &full, self.keep_ms)?;
        }
        self.stream = Some(ClusterStream {
            downloads: JoinSet::new(),
            downloaded: None,
            writer,
            mark_due: Instant::now(),
            full_allowed: Instant::now(),
            is_announced: false,
        });
        Ok(())
    }
}

impl ClusterStream {
    fn cursor(&self) -> LogCursor {
        let cursor = self.writer.cursor().expect("a stream has a full backup");
        LogCursor {
            cluster_id: Hex128(self.writer.cluster_id()),
            after: cursor.index,
            checksum: cursor.checksum,
            complete_until: Some(Time(cursor.mark_ms)),
        }
    }

    /// Fetches the next frame of log entries and appends it to the backup. Returns the size of the entries in bytes.
    async fn poll(&mut self, client: &Client) -> Result<usize, FollowError> {
        let now = Instant::now();
        let consistency = if now >= self.mark_due {
            Consistency::Linearizable
        } else {
            Consistency::Local
        };
        let frame = read_frame(client, consistency, Some(self.cursor())).await;
        // After a failure, postpone the next mark, so that the next poll is a local read. Without a quorum there can be
        // no mark, but a local read still gets the last entries.
        let frame = frame
            .inspect_err(|_| self.mark_due = Instant::now() + RETRY_INTERVAL + POLL_INTERVAL * 2)?;
        if frame.mark_ms.is_none() && frame.entries.is_empty() {
            return Ok(0);
        }
        self.writer.append(&frame)?;
        self.mark_due = frame.mark_ms.map_or(now, |_| now + MARK_INTERVAL);
        if frame.mark_ms.is_some() && !std::mem::replace(&mut self.is_announced, true) {
            let (id, dir) = (Hex128(frame.cluster_id), self.writer.dir().display());
            output::note(&format!("following cluster {id} in {dir}"));
        }
        Ok(frame.entries.len())
    }

    fn maintain_full_backups(&mut self, client: &Client, keep_ms: u64) -> Result<(), FollowError> {
        if let Some(joined) = self.downloads.try_join_next() {
            match joined.expect("the download does not panic") {
                Ok(full) => self.downloaded = Some(full),
                Err(FollowError::Cluster(error) | FollowError::Disk(error)) => {
                    print_retried_error(
                        &error,
                        "the log continues; the next full backup follows in a minute",
                    );
                    self.full_allowed = Instant::now() + FULL_RETRY_INTERVAL;
                    prune(&self.writer, keep_ms)?;
                }
            }
        }
        let cursor = self.cursor();
        if let Some(full) = self.downloaded.take_if(|full| full.index <= cursor.after) {
            add_full(&mut self.writer, &full, keep_ms)?;
        }
        let is_idle = self.downloads.is_empty() && self.downloaded.is_none();
        // Start no full backup until the log has caught up, because an old mark would date the full backup too early.
        let is_allowed = self.is_announced && Instant::now() >= self.full_allowed;
        if is_idle && is_allowed && self.writer.is_full_due(keep_ms.min(DAY_MS)) {
            let mark_ms = cursor.complete_until.map_or(0, |time| time.0);
            let path = self.writer.partial_path();
            self.downloads.spawn(download_full(
                client.clone(),
                path,
                cursor.cluster_id.0,
                mark_ms,
            ));
        }
        Ok(())
    }
}

async fn read_frame(
    client: &Client,
    consistency: Consistency,
    cursor: Option<LogCursor>,
) -> Result<Frame, FollowError> {
    let asked_ms = clock::now_ms();
    let bytes = client
        .with_consistency(consistency)
        .backup_log_show(cursor)
        .await?;
    let decoded = Frame::decode(&bytes);
    let (mut frame, _) =
        decoded.map_err(|error| unexpected(client, &format!("the log cannot be read: {error}")))?;
    if cursor.is_some_and(|it| (it.cluster_id.0, it.after) != (frame.cluster_id, frame.after)) {
        return Err(unexpected(
            client,
            "it has other entries than were requested",
        ));
    }
    let last_ms = cursor.and_then(|cursor| cursor.complete_until);
    let last_ms = last_ms.map_or(0, |time| time.0);
    frame.mark_ms = (frame.mark_ms).map(|cluster_ms| choose_mark(last_ms, cluster_ms, asked_ms));
    Ok(frame)
}

/// Chooses the next mark, the time up to which the backup is complete. It is the earlier of the cluster's and this
/// host's time, so that a clock that is ahead cannot overstate how far the backup reaches.
///
/// If the earlier clock has stepped back behind the last mark, and the later clock continues from that mark, the later
/// clock is used.
fn choose_mark(last_ms: u64, cluster_ms: u64, own_ms: u64) -> u64 {
    let (earlier_ms, later_ms) = (cluster_ms.min(own_ms), cluster_ms.max(own_ms));
    if earlier_ms.saturating_add(CLOCK_JITTER_MAX_MS) >= last_ms {
        earlier_ms.max(last_ms)
    } else if (last_ms..last_ms.saturating_add(UNCONFIRMED_STEP_MAX_MS)).contains(&later_ms) {
        later_ms
    } else {
        earlier_ms
    }
}

async fn download_full(
    client: Client,
    path: PathBuf,
    cluster_id: u128,
    mark_ms: u64,
) -> Result<FullBackup, FollowError> {
    let failed = |source| CliError::Local {
        what: format!("cannot write {}", path.display()),
        source,
    };
    // Only the owner may read the file, because a backup has all allocations and the hashes of all tokens.
    let mut options = File::options();
    options.write(true).create(true).truncate(true).mode(0o600);
    let mut file = options.open(&path).map_err(failed)?;
    let partial = TempPath::try_from_path(&path).map_err(failed)?;
    let mut backup = client.backup_show().await?;
    let Some((_, index)) = backup.position().filter(|(id, _)| id.0 == cluster_id) else {
        return Err(unexpected(
            &client,
            "the full backup is from another cluster",
        ));
    };
    copy_backup(&mut backup, &mut file, failed, |_| {}).await?;
    let synced = spawn_blocking(move || file.sync_all()).await;
    synced.expect("the sync does not panic").map_err(failed)?;
    Ok(FullBackup {
        _file: partial,
        index,
        mark_ms,
        bytes: backup.size(),
    })
}

fn add_full(
    writer: &mut BackupWriter,
    full: &FullBackup,
    keep_ms: u64,
) -> Result<(), BackupDirError> {
    writer.add_full(full.index, full.mark_ms, full.bytes)?;
    output::note(&format!("full backup saved, up to entry {}", full.index));
    prune(writer, keep_ms)
}

fn prune(writer: &BackupWriter, keep_ms: u64) -> Result<(), BackupDirError> {
    let count = writer.prune(keep_ms)?;
    if count > 0 {
        output::note(&format!("{} deleted", counted(count, "old file")));
    }
    Ok(())
}

fn refusal(error: &CliError) -> Option<&api::Problem> {
    match error {
        CliError::Client(error) => error.problem(),
        _ => None,
    }
}

fn print_retried_error(error: &CliError, next: &str) {
    // Ignore a failure to write to stderr, because there is nowhere to report it.
    error.print(&mut std::io::stderr().lock()).ok();
    output::note(next);
}

fn unexpected(client: &Client, reason: &str) -> FollowError {
    FollowError::from(client::Error::Unexpected {
        endpoint: client.endpoint_answering().to_owned(),
        status: 200,
        reason: reason.to_owned(),
    })
}

fn disk_error(error: BackupDirError) -> CliError {
    let what = error.to_string();
    match error {
        BackupDirError::Io { source, .. } => CliError::Local { what, source },
        BackupDirError::Locked(_) | BackupDirError::NewerFormat(_) => CliError::File(what),
    }
}

impl From<BackupDirError> for FollowError {
    fn from(error: BackupDirError) -> Self {
        Self::Disk(disk_error(error))
    }
}

impl From<client::Error> for FollowError {
    fn from(error: client::Error) -> Self {
        Self::Cluster(error.into())
    }
}

impl From<CliError> for FollowError {
    fn from(error: CliError) -> Self {
        match error {
            CliError::Local { .. } => Self::Disk(error),
            _ => Self::Cluster(error),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_wrong_clock_changes_no_mark() {
        let (last, now) = (100 * DAY_MS, 100 * DAY_MS + 900);
        for wrong in [
            now + 30 * DAY_MS,
            now + 5_000,
            now - 5_000,
            now - 30 * DAY_MS,
        ] {
            assert_eq!(choose_mark(last, now, wrong), now);
            assert_eq!(choose_mark(last, wrong, now), now);
        }
        // Jitter sets no mark back, but two clocks outvote a wrong last mark.
        assert_eq!(choose_mark(last, last - 5, now), last);
        assert_eq!(choose_mark(last + DAY_MS, now, now + 1), now);
        // With two wrong clocks, the mark understates.
        assert_eq!(choose_mark(last, now - 5_000, now + DAY_MS), now - 5_000);
    }
}
