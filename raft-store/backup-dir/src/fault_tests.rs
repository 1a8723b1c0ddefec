//! Checks invariants 5 and 6 on the simulated disk of the WAL: failed and short writes, failed syncs that lose their pages, power loss,
//! deleted and truncated files, and restarts.

use std::fmt::Debug;
use std::io::{self, Read};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use raft_store::env::sim::SimFs;
use raft_store::env::{File, Fs};
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};

use crate::disk::{AppendFile, Disk};
use crate::files::{cluster_dir, has_valid_checksum_on, list_files_on};
use crate::timelines::find_furthest_timeline_on;
use crate::{BackupWriter, Frame, LogReader};

const CLUSTER: u128 = 7;
const ROOT: &str = "/backups";
/// A full backup is its index and a checksum.
const FULL_BYTES: u64 = 12;
const STEPS: usize = 120;

/// The disk as one process sees it. Any change can fail, or be the moment at which the process dies.
#[derive(Debug, Clone)]
struct FaultyDisk {
    fs: SimFs,
    /// `None` once the process is dead.
    random: Arc<Mutex<Option<StdRng>>>,
    fault_percent: u32,
}

impl FaultyDisk {
    fn new(fs: &SimFs, seed: u64, fault_percent: u32) -> Self {
        Self {
            fs: fs.clone(),
            random: Arc::new(Mutex::new(Some(StdRng::seed_from_u64(seed)))),
            fault_percent,
        }
    }

    /// Makes a change, unless the process dies first. Sometimes `arm_fault` first makes the change fail.
    fn change<T>(
        &self,
        arm_fault: fn(&SimFs, u32),
        change: impl FnOnce() -> io::Result<T>,
    ) -> io::Result<T> {
        let mut random = self.random.lock().unwrap();
        random.take_if(|random| random.random_ratio(self.fault_percent, 400));
        let random = random.as_mut().ok_or(io::Error::other("killed"))?;
        let is_faulty = random.random_ratio(self.fault_percent, 100);
        arm_fault(&self.fs, is_faulty.into());
        let result = change();
        arm_fault(&self.fs, 0);
        result
    }
}

impl Disk for FaultyDisk {
    fn create_dir(&self, dir: &Path) -> io::Result<()> {
        self.change(|_, _| (), || self.fs.create_dir_all(dir))
    }

    fn lock(&self, path: &Path) -> io::Result<Box<dyn Debug + Send + Sync>> {
        Ok(Box::new(self.fs.lock(path)?))
    }

    fn create(&self, path: &Path) -> io::Result<Box<dyn AppendFile>> {
        let file = self.change(|_, _| (), || self.fs.create(path))?;
        Ok(Box::new((self.clone(), file)))
    }

    fn open(&self, path: &Path) -> io::Result<Box<dyn Read>> {
        let mut bytes = vec![0; usize::try_from(self.size(path)?).unwrap()];
        self.fs.open(path)?.read_exact_at(0, &mut bytes)?;
        Ok(Box::new(io::Cursor::new(bytes)))
    }

    fn size(&self, path: &Path) -> io::Result<u64> {
        self.fs.open(path)?.size()
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<PathBuf>> {
        let names = self.fs.list(dir)?;
        Ok(names.iter().map(|name| dir.join(name)).collect())
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.change(|_, _| (), || self.fs.rename(from, to))
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        self.change(SimFs::fail_removals, || self.fs.remove(path))
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        self.change(SimFs::fail_syncs, || self.fs.sync_dir(dir))
    }
}

impl AppendFile for (FaultyDisk, Arc<dyn File>) {
    fn append_durably(&mut self, bytes: &[u8]) -> io::Result<()> {
        let (disk, file) = self;
        let arm_fault = [SimFs::fail_writes, SimFs::tear_writes][usize::from(bytes.len() > 64)];
        disk.change(arm_fault, || file.write_at(file.size()?, bytes))?;
        disk.change(SimFs::fail_syncs, || file.sync_data())
    }
}

/// A safeguard that a run leaves out, to show that the check finds its absence.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Without {
    Nothing,
    CheckingFiles,
    CopyingTheLastFrame,
}

/// A cluster whose entries are their own indexes, and a follower that works like `ipamctl cluster backup --follow`.
struct Run {
    fs: SimFs,
    random: StdRng,
    without: Without,
    now_ms: u64,
    /// When each entry was acknowledged, from entry 1 on.
    acknowledged_ms: Vec<u64>,
    follower: Option<Follower>,
    reported_ms: u64,
    reports: usize,
}

struct Follower {
    disk: FaultyDisk,
    writer: BackupWriter,
    /// The index and mark of a full backup that waits for the log.
    downloaded: Option<(u64, u64)>,
}

type Stopped = Box<dyn std::error::Error>;

impl Run {
    /// The number of reported times, or the first one that a replay contradicts.
    fn check(seed: u64, without: Without) -> Result<usize, String> {
        let mut run = Self {
            fs: SimFs::new(seed),
            random: StdRng::seed_from_u64(seed),
            without,
            now_ms: 1_800_000_000_000,
            acknowledged_ms: Vec::new(),
            follower: None,
            reported_ms: 0,
            reports: 0,
        };
        run.fs.create_dir_all(ROOT.as_ref()).unwrap();
        run.fs.sync_dir("/".as_ref()).unwrap();
        for step in 0..STEPS {
            run.serve_writes();
            run.lose_file();
            run.stop_follower();
            let follower = run.follower.take();
            let follower = follower.map_or_else(|| run.start_follower(), Ok);
            let Ok((mut follower, mark_ms)) = follower.and_then(|it| run.confirm(it)) else {
                continue;
            };
            if mark_ms > run.reported_ms {
                (run.reported_ms, run.reports) = (mark_ms, run.reports + 1);
                let checked = run.check_reported_time();
                checked.map_err(|error| format!("seed {seed}, step {step}: {error}"))?;
            }
            run.lose_file();
            run.follower = run.poll(&mut follower).ok().map(|()| follower);
        }
        Ok(run.reports)
    }

    fn last_index(&self) -> u64 {
        self.acknowledged_ms.len() as u64
    }

    fn serve_writes(&mut self) {
        for _ in 0..self.random.random_range(0..4) {
            self.now_ms += 1;
            self.acknowledged_ms.push(self.now_ms);
        }
        self.now_ms += self.random.random_range(1..900);
    }

    fn stop_follower(&mut self) {
        if self.random.random_ratio(3, 100) {
            self.follower = None;
        }
        if self.random.random_ratio(2, 100) {
            self.follower = None;
            self.fs.crash();
        }
    }

    fn lose_file(&mut self) {
        let files = self.fs.files();
        let file = files.choose(&mut self.random);
        match (self.random.random_range(0..100), file) {
            (0..2, Some((path, _))) => self.fs.remove(path).unwrap(),
            (2, Some((path, size @ 1..))) => {
                let file = self.fs.open(path).unwrap();
                file.set_len(self.random.random_range(0..*size)).unwrap();
                file.sync_all().unwrap();
            }
            _ => {}
        }
    }

    fn start_follower(&mut self) -> Result<Follower, Stopped> {
        let disk = FaultyDisk::new(&self.fs, self.random.random(), 4);
        let mut writer = BackupWriter::open_on(Arc::new(disk.clone()), ROOT.as_ref(), CLUSTER)?;
        // Sometimes the nodes have purged the next entry, and the follower must begin a new timeline.
        let is_resumed = self.random.random_ratio(19, 20);
        if is_resumed && self.without == Without::CopyingTheLastFrame {
            drop(writer.load_timeline()?);
            if let Some(log) = list_files_on(&disk, writer.dir())?.pop() {
                self.fs.open(&log.path)?.sync_all()?;
            }
        } else if is_resumed {
            writer.resume(self.random.random_range(1..30_000))?;
        }
        Ok(Follower {
            disk,
            writer,
            downloaded: None,
        })
    }

    /// The follower, and the time that it reports next.
    fn confirm(&mut self, mut follower: Follower) -> Result<(Follower, u64), Stopped> {
        if self.without != Without::CheckingFiles {
            drop(follower.writer.check_files());
        }
        if follower.writer.cursor().is_none() {
            self.download_full(&follower)?;
            follower.downloaded = None;
            follower
                .writer
                .add_full(self.last_index(), self.now_ms, FULL_BYTES)?;
        }
        let mark_ms = follower.writer.cursor().unwrap().mark_ms;
        Ok((follower, mark_ms))
    }

    fn download_full(&self, follower: &Follower) -> io::Result<()> {
        let (path, index) = (follower.writer.partial_path(), self.last_index());
        drop(self.fs.remove(&path));
        let checksum = crc32c::crc32c(&index.to_le_bytes());
        let bytes = [&index.to_le_bytes()[..], &checksum.to_le_bytes()].concat();
        follower.disk.create(&path)?.append_durably(&bytes)
    }

    fn poll(&mut self, follower: &mut Follower) -> Result<(), Stopped> {
        let after = follower.writer.cursor().unwrap().index;
        let last = (after + self.random.random_range(0..9)).min(self.last_index());
        let has_mark = last == self.last_index() && self.random.random_bool(0.7);
        follower.writer.append(&Frame {
            cluster_id: CLUSTER,
            after,
            last,
            last_checksum: 0,
            mark_ms: has_mark.then_some(self.now_ms),
            entries: (after + 1..=last).flat_map(u64::to_le_bytes).collect(),
        })?;
        let is_reached = |full: &mut (u64, u64)| full.0 <= last && self.random.random_bool(0.5);
        if let Some((index, mark_ms)) = follower.downloaded.take_if(is_reached) {
            follower.writer.add_full(index, mark_ms, FULL_BYTES)?;
            follower.writer.prune(self.random.random_range(1..30_000))?;
        } else if follower.downloaded.is_none() && follower.writer.is_full_due(8_000) {
            self.download_full(follower)?;
            let mark_ms = follower.writer.cursor().unwrap().mark_ms;
            follower.downloaded = Some((self.last_index(), mark_ms));
        }
        Ok(())
    }

    /// Replays the directory as it is, and as a power loss would leave it.
    fn check_reported_time(&mut self) -> Result<(), Stopped> {
        let is_needed = |at_ms: &u64| *at_ms < self.reported_ms;
        let needed = self.acknowledged_ms.partition_point(is_needed) as u64;
        let after_power_loss = self.fs.fork(self.random.random());
        after_power_loss.crash();
        for fs in [&self.fs, &after_power_loss] {
            let (index, mark_ms) = replay(&FaultyDisk::new(fs, 0, 0))?;
            if index < needed || mark_ms < self.reported_ms {
                let reported = format!("entry {needed} at {}", self.reported_ms);
                return Err(format!("reported {reported}, restored {index} at {mark_ms}").into());
            }
        }
        Ok(())
    }
}

/// The last entry and the last mark of a restore, which any damage stops.
fn replay(disk: &dyn Disk) -> Result<(u64, u64), Stopped> {
    let files = list_files_on(disk, &cluster_dir(ROOT.as_ref(), CLUSTER))?;
    let timeline =
        find_furthest_timeline_on(disk, &files, |_, _| false)?.ok_or("no full backup")?;
    let mut fulls = files.iter().filter(|file| file.is_full());
    let full = fulls.rfind(|file| file.timeline == timeline).unwrap();
    if !has_valid_checksum_on(disk, &full.path)? {
        return Err("the full backup is damaged".into());
    }
    let mut index = u64::from_le_bytes(*disk.read(&full.path)?.first_chunk().unwrap());
    let mut reader =
        LogReader::on(disk, &files, full, Some(CLUSTER)).with_overlapping_logs(&files, full);
    while let Some(frame) = reader.next_frame()? {
        for entry in frame.entries.as_chunks().0 {
            index += u64::from(u64::from_le_bytes(*entry) == index + 1);
        }
    }
    match reader.damage.pop() {
        Some(damage) => Err(damage.into()),
        None => Ok((index, reader.mark_ms)),
    }
}

fn check_seeds(seeds: Range<u64>) {
    for seed in seeds {
        let reports = Run::check(seed, Without::Nothing).unwrap();
        assert!(reports > 20, "seed {seed} reported only {reports} times");
    }
}

#[test]
fn a_replay_has_every_write_before_each_reported_time() {
    check_seeds(0..100);
}

#[test]
#[ignore = "takes ten seconds"]
fn a_replay_has_every_write_in_900_more_runs() {
    check_seeds(100..1_000);
}

#[test]
fn without_either_safeguard_a_time_is_reported_although_the_log_has_a_gap() {
    for without in [Without::CheckingFiles, Without::CopyingTheLastFrame] {
        let mut failures = (0..100).filter_map(|seed| Run::check(seed, without).err());
        assert!(failures.any(|error| error.contains("gap")), "{without:?}");
    }
}
