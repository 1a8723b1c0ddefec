//! Random histories of a writer with crashes, read back whole, torn and damaged.

use std::assert_matches;
use std::fs::{self, File};
use std::io::Write;
use std::path::Path;

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use super::*;

const CLUSTER: u128 = 7;
const START_MS: u64 = 1_800_000_000_000;

/// A cluster whose entries are their own indexes, and its follower.
struct History {
    writer: BackupWriter,
    index: u64,
    now_ms: u64,
    /// Each mark, with the entry that it needs.
    marks: Vec<(u64, u64)>,
}

impl History {
    fn random(root: &Path, random: &mut StdRng) -> Self {
        let mut it = Self {
            writer: BackupWriter::open(root, CLUSTER).unwrap(),
            index: 5,
            now_ms: START_MS,
            marks: Vec::new(),
        };
        it.add_full();
        for _ in 0..random.random_range(5..40) {
            it.now_ms += random.random_range(1..900);
            match random.random_range(0..20) {
                0 => it.add_full(),
                1 => {
                    drop(it.writer);
                    it.writer = BackupWriter::open(root, CLUSTER).unwrap();
                    it.index += 100;
                    it.add_full();
                }
                2 => {
                    let keep_ms = random.random_range(0..5_000);
                    let oldest_ms = it.writer.cursor().unwrap().mark_ms - keep_ms;
                    let reaches = |files: Vec<BackupFile>| {
                        files.iter().any(|it| it.is_full() && it.at_ms <= oldest_ms)
                    };
                    let before = reaches(it.files());
                    it.writer.prune(keep_ms).unwrap();
                    assert_eq!(reaches(it.files()), before);
                }
                3..6 => it = it.crash(root, random),
                _ => {
                    let frame = it.frame(random);
                    it.writer.append(&frame).unwrap();
                    it.index = frame.last;
                    it.marks.extend(frame.mark_ms.map(|ms| (ms, frame.last)));
                }
            }
        }
        it
    }

    fn files(&self) -> Vec<BackupFile> {
        list_files(self.writer.dir()).unwrap()
    }

    fn frame(&self, random: &mut StdRng) -> Frame {
        let last = self.index + random.random_range(0..3);
        Frame {
            cluster_id: CLUSTER,
            after: self.index,
            last,
            last_checksum: 0,
            mark_ms: random.random_bool(0.6).then_some(self.now_ms),
            entries: (self.index + 1..=last).flat_map(u64::to_le_bytes).collect(),
        }
    }

    fn add_full(&mut self) {
        let bytes = [*b"full", crc32c::crc32c(b"full").to_le_bytes()].concat();
        fs::write(self.writer.partial_path(), bytes).unwrap();
        self.writer.add_full(self.index, self.now_ms, 8).unwrap();
        self.marks.push((self.now_ms, self.index));
    }

    fn crash(mut self, root: &Path, random: &mut StdRng) -> Self {
        let torn = self.frame(random).encode();
        if let Some(log) = self.files().pop().filter(|file| !file.is_full()) {
            let mut file = File::options().append(true).open(log.path).unwrap();
            file.write_all(&torn[..random.random_range(0..torn.len() - 4)])
                .unwrap();
            file.write_all(&vec![0; random.random_range(0..99)])
                .unwrap();
        }
        drop(self.writer);
        self.writer = BackupWriter::open(root, CLUSTER).unwrap();
        assert_eq!(self.writer.resume(u64::MAX).unwrap(), None);
        assert_eq!(self.writer.cursor().unwrap().index, self.index);
        self
    }

    /// Replays the newest full backup, and checks its mark. Returns that, the last entry, and whether damage was reported.
    fn replay(&self) -> (u64, u64, bool) {
        let files = self.files();
        let full = files.iter().rfind(|file| file.is_full()).unwrap();
        let (mut mark_ms, mut index) = (full.at_ms, full.index);
        let mut reader = LogReader::new(&files, full, CLUSTER);
        while let Some(frame) = reader.next_frame().unwrap() {
            for entry in frame.entries.as_chunks().0 {
                let entry = u64::from_le_bytes(*entry);
                assert!(entry <= index + 1, "no entry is skipped");
                index = index.max(entry);
            }
            mark_ms = mark_ms.max(frame.mark_ms.unwrap_or(0));
        }
        assert!(
            self.marks
                .iter()
                .all(|(ms, needed)| *ms > mark_ms || *needed <= index)
        );
        (mark_ms, index, !reader.damage.is_empty())
    }
}

#[test]
fn crashes_and_pruning_lose_nothing_and_damage_never_overstates_the_mark() {
    for seed in 0..100 {
        let (root, random) = (
            tempfile::tempdir().unwrap(),
            &mut StdRng::seed_from_u64(seed),
        );
        let history = History::random(root.path(), random);
        let whole = (history.marks.last().unwrap().0, history.index, false);
        assert_eq!(history.replay(), whole, "seed {seed}");
        let mut logs = history.files();
        assert_eq!(find_damage(&logs, CLUSTER).unwrap(), [""; 0], "seed {seed}");
        logs.retain(|file| !file.is_full());
        for log in logs.iter().cycle().take(40) {
            let intact = fs::read(&log.path).unwrap();
            let (mut bytes, at) = (intact.clone(), random.random_range(0..intact.len()));
            match random.random_range(0..3) {
                0 => bytes.truncate(at),
                1 => drop(bytes.remove(at)),
                _ => bytes[at] ^= 1 << random.random_range(0..8),
            }
            fs::write(&log.path, &bytes).unwrap();
            let has_later_frame = (at..bytes.len()).any(|at| Frame::decode(&bytes[at..]).is_ok());
            let is_tail = Some(log) == logs.last() && !has_later_frame;
            let (_, index, is_reported) = history.replay();
            assert!(
                is_tail || is_reported || index == history.index,
                "seed {seed}"
            );
            assert!(!(is_tail && is_reported) || at < 4, "seed {seed}");
            fs::write(&log.path, intact).unwrap();
        }
    }
}

#[test]
fn a_newest_log_file_in_another_format_is_damage_and_not_a_torn_tail() {
    let (root, random) = (tempfile::tempdir().unwrap(), &mut StdRng::seed_from_u64(1));
    let mut history = History::random(root.path(), random);
    history.writer.append(&history.frame(random)).unwrap();
    let log = history.files().pop().unwrap();
    for (bytes, is_damage) in [
        (&b""[..], false),
        (b"\xffLO", false),
        (b"\0\0\0\0\0rest", false),
        (b"\x1f\x8b\x08\0gzip", true),
    ] {
        fs::write(&log.path, bytes).unwrap();
        assert_eq!(history.replay().2, is_damage, "{bytes:?}");
    }
}

#[test]
fn a_cluster_has_one_writer_and_keeps_its_files_when_another_prunes() {
    let root = tempfile::tempdir().unwrap();
    let history = History::random(root.path(), &mut StdRng::seed_from_u64(1));
    let before = history.files();
    let second = BackupWriter::open(root.path(), CLUSTER);
    assert_matches!(second, Err(BackupDirError::Locked(_)));
    let mut other = BackupWriter::open(root.path(), 8).unwrap();
    fs::write(other.partial_path(), "").unwrap();
    other.add_full(1, START_MS * 2, 0).unwrap();
    assert_eq!(other.prune(0).unwrap(), 0);
    assert_eq!(history.files(), before);
    assert_eq!(list_clusters(root.path()).unwrap().len(), 2);
}

#[test]
fn names_and_frames_keep_their_format() {
    let file = BackupFile::new(Path::new("d"), FileKind::Log, 9, 3, START_MS + 1);
    assert_eq!(
        file.path,
        Path::new("d/9-000000000003-20270115T080000.001Z.log")
    );
    let frame = Frame {
        cluster_id: 1,
        after: 2,
        last: 3,
        last_checksum: 4,
        mark_ms: Some(5),
        entries: vec![6],
    };
    let mut bytes = *b"\xffLOG\x2e\0\0\0\x01\x01\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\
        \x02\0\0\0\0\0\0\0\x03\0\0\0\0\0\0\0\x04\0\0\0\x05\0\0\0\0\0\0\0\x06";
    let sealed = |bytes: &[u8]| [bytes, &crc32c::crc32c(bytes).to_le_bytes()].concat();
    assert_eq!(frame.encode(), sealed(&bytes));
    bytes[8] = 2;
    assert_eq!(Frame::decode(&sealed(&bytes)), Err(FrameError::NewerFormat));
}
