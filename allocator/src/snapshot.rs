//! Consistent snapshots of the state, divided into pages for checkpoints, backups and transfer to other nodes.
//!
//! A [`Snapshot`] is taken between two log entries. It shares memory with the live state, so taking one costs
//! microseconds at any size. A [`Page`] is a group of records from one table. `State::from_pages` rebuilds an identical
//! state from the pages of one snapshot: it has the same digest and gives the same results for all later commands.
//!
//! Epochs identify the pages that changed, and are local to one in-memory state. Loaded pages have epoch [`LOADED`],
//! changes before the first snapshot have the next one, and each snapshot starts a new epoch.

use alloc::boxed::Box;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::{fmt, iter};

use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::cow_pages::{CowPages, LeafPage};
use crate::digest::{DigestSum, RecordHasher};
use crate::record::{Meta, table};

pub use crate::cow_pages::LOADED;

/// Identifies a page by its table and its index in that table.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct PageKey {
    /// The id of the table that the page belongs to.
    pub table: u8,
    /// The page's number within its table.
    pub index: u64,
}

/// A page of a snapshot, with some records of one table. It is immutable and cheap to clone, and any serde codec can
/// encode it.
///
/// Most pages take a few KiB. A page of unusually large records (pools with thousands of exclusions, claims with 64
/// long labels) can exceed 64 KiB, and the storage layer must then split it.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Page(pub(crate) Body);

impl Page {
    /// The first state version that has this kind of page. Its records may need a later one.
    #[deny(clippy::wildcard_enum_match_arm)]
    /// The state's cluster ID and wall time. `None` unless this is the first page of a snapshot.
    pub fn cluster_and_wall_ms(&self) -> Option<(Option<u128>, u64)> {
        let Body::Meta(body) = &self.0 else {
            return None;
        };
        Some((body.0.cluster_id, body.0.clock.wall_ms()))
    }
}

/// Some pages of a snapshot, with the sum of their records' hashes. Hashing is a large part of loading a state, so
/// several threads may each fill a value of this type for `State::from_hashed_pages`.
#[derive(Default)]
pub struct HashedPages {
    pub(crate) pages: Vec<(PageKey, Page)>,
    pub(crate) digest: DigestSum,
}

/// A part of the work of loading a state, which does not depend on the other parts.
pub type LoadJob<'a> = Box<dyn FnOnce() + Send + 'a>;

impl HashedPages {
    /// Hashes a page's records, and adds the page.
    pub fn push(&mut self, key: PageKey, page: Page) {
        page.add_records_to_digest(key, &mut self.digest);
        self.pages.push((key, page));
    }
}

impl fmt::Debug for HashedPages {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("HashedPages")
            .field("page_count", &self.pages.len())
            .finish_non_exhaustive()
    }
}

macro_rules! define_pages {
    ($($field:ident: $table:ident<$record:ty>, $body:ident, $id:ident = $number:literal, $size:ident = $count:literal, since $since:literal;)+) => {
        /// The contents of a page: the metadata with the state's digest, or the records of one leaf.
        #[derive(Debug, Clone, Serialize, Deserialize)]
        pub(crate) enum Body {
            Meta(Box<(Meta, u128)>),
            $($body(Arc<LeafPage<$record, { table::$size }>>),)+
        }

        impl Page {
            /// The first state version that has this kind of page. Its records may need a later one.
            pub fn since(&self) -> u32 {
                match self.0 {
                    Body::Meta(_) => 1,
                    $(Body::$body(_) => $since,)+
                }
            }

            fn add_records_to_digest(&self, key: PageKey, digest: &mut DigestSum) {
                match &self.0 {
                    // The hash of the metadata is added when all pages have been loaded.
                    Body::Meta(_) => {}
                    $(Body::$body(leaf) => digest.add_table(key.table, leaf.indexed_records(key.index)),)+
                }
            }
        }

        /// The pages of all tables in a snapshot.
        #[derive(Debug, Clone)]
        pub(crate) struct TablePages {
            $(pub(crate) $field: CowPages<$record, { table::$size }>,)+
        }

        impl TablePages {
            /// The digest, excluding the metadata record.
            pub(crate) fn digest(&self) -> u128 {
                let mut sum = DigestSum::default();
                $(sum.add_table(table::$id, self.$field.iter());)+
                sum.sum
            }

            fn changes_since(&self, epoch: u64) -> impl Iterator<Item = PageChange> + '_ {
                iter::empty()$(.chain(page_changes_since(table::$id, &self.$field, epoch, Body::$body)))+
            }
        }
    };
}
table::with_tables!(define_pages);

impl<T: Serialize, const N: usize> Serialize for LeafPage<T, N> {
    /// Writes the records with their slots, and omits vacant slots.
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let records: Vec<(u8, &T)> = self
            .records()
            .map(|(slot, record)| (u8::try_from(slot).unwrap_or(u8::MAX), record))
            .collect();
        records.serialize(serializer)
    }
}

impl<'de, T: Deserialize<'de>, const N: usize> Deserialize<'de> for LeafPage<T, N> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let mut leaf = Self::new_empty();
        for (slot, record) in Vec::<(u8, T)>::deserialize(deserializer)? {
            let free = leaf.insert_loaded_record(usize::from(slot), record);
            free.ok_or_else(|| D::Error::custom("a page has a duplicate slot"))?;
        }
        if leaf.is_empty() {
            return Err(D::Error::custom("a page has no records"));
        }
        Ok(leaf)
    }
}

/// The change to a page between two snapshots.
#[derive(Debug, Clone)]
pub enum PageChange {
    /// The page is new, or has changed.
    Put(PageKey, Page),
    /// The page was removed, or never existed.
    Removed(PageKey),
    /// All pages of this key's table with a smaller index were removed.
    RemovedBefore(PageKey),
}

/// An immutable copy of the state between two entries. While it exists, the live state copies each page before first
/// changing it.
#[derive(Debug, Clone)]
pub struct Snapshot {
    pub(crate) epoch: u64,
    pub(crate) digest: u128,
    pub(crate) meta: Meta,
    pub(crate) tables: TablePages,
}

impl Snapshot {
    /// The epoch that this snapshot ends. Later changes belong to the next one.
    pub fn epoch(&self) -> u64 {
        self.epoch
    }

    /// The digest of the state in the snapshot.
    pub fn digest(&self) -> u128 {
        self.digest
    }

    /// Recomputes the digest from every record; a mismatch means memory corruption. Takes a third of a second for a
    /// million allocations.
    pub fn digest_recount(&self) -> u128 {
        let meta = RecordHasher::default().hash_record(table::META_TABLE_ID, 0, &self.meta);
        self.tables.digest().wrapping_add(meta)
    }

    /// The revision of the state in the snapshot.
    pub fn revision(&self) -> u64 {
        self.meta.revision
    }

    /// All pages, in order of their keys.
    pub fn pages(&self) -> impl Iterator<Item = (PageKey, Page)> + '_ {
        self.pages_since(0).filter_map(|change| match change {
            PageChange::Put(key, page) => Some((key, page)),
            PageChange::Removed(_) | PageChange::RemovedBefore(_) => None,
        })
    }

    /// Lists the page changes since the snapshot of `epoch`, in key order. With epoch 0, it lists all pages. A storage
    /// layer that loaded the state from its own pages passes [`LOADED`].
    pub fn pages_since(&self, epoch: u64) -> impl Iterator<Item = PageChange> + '_ {
        let meta_key = PageKey {
            table: table::META_TABLE_ID,
            index: 0,
        };
        let meta = Page(Body::Meta(Box::new((self.meta.clone(), self.digest))));
        iter::once(PageChange::Put(meta_key, meta)).chain(self.tables.changes_since(epoch))
    }
}

fn page_changes_since<T, const N: usize>(
    table: u8,
    paged: &CowPages<T, N>,
    epoch: u64,
    body: fn(Arc<LeafPage<T, N>>) -> Body,
) -> impl Iterator<Item = PageChange> {
    let first = PageKey {
        table,
        index: paged.first_page(),
    };
    let before = (first.index > 0).then_some(PageChange::RemovedBefore(first));
    let changed = paged
        .leaves()
        .filter(move |(_, leaf)| leaf.epoch() > epoch)
        .map(move |(index, leaf)| {
            let key = PageKey { table, index };
            if leaf.is_empty() {
                PageChange::Removed(key)
            } else {
                PageChange::Put(key, Page(body(Arc::clone(leaf))))
            }
        });
    before.into_iter().chain(changed)
}

/// Why pages cannot be loaded as a state.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LoadError {
    /// The metadata page is missing.
    MetaMissing,
    /// A page is duplicated, or does not match its key.
    PageMisplaced(PageKey),
    /// The digest of the loaded records differs from the digest that was stored with them.
    DigestMismatch {
        /// The digest that was written.
        written: u128,
        /// The digest of what was read.
        found: u128,
    },
    /// The records contradict each other.
    Inconsistent(String),
}

impl fmt::Display for LoadError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::MetaMissing => f.write_str("the metadata page is missing"),
            Self::PageMisplaced(key) => write!(
                f,
                "page {} of table {} is there twice or misplaced",
                key.index, key.table
            ),
            Self::DigestMismatch { written, found } => {
                write!(
                    f,
                    "the digest of the records is {found:032x}, but {written:032x} was written with them"
                )
            }
            Self::Inconsistent(what) => write!(f, "the records contradict each other: {what}"),
        }
    }
}

impl core::error::Error for LoadError {}
