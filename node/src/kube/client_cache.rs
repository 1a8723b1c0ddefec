//! Remembers which objects the client of a watch has, and decides which event it gets for a change.
//!
//! The history does not say whether an edited object was selected before, which alias has ended, or what a deleted
//! pool's UID was. If the watch does not remember that either, it reports a deletion that may be needless. Such a
//! deletion does not change the client's cache.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hash, Hasher};

use api::kube::Status;
use api::kube::metadata::DEFAULT_NAMESPACE;
use api::kube::options::Selection;
use ipam_types::name::Name;
use serde_json::Value;

use super::resource::KubeObjectRecord;
use crate::http::budget::MemoryCharge;

/// Maximum number of objects that a watch remembers. It may remember the same number of pool aliases in addition.
const OBJECTS_MAX: usize = 2_048;
/// The memory that each remembered object takes, without its name.
const OBJECT_BYTES: usize = 224;

/// The effect of a revision on one object.
#[derive(Debug)]
pub(super) enum ObjectChange {
    Added(KubeObjectRecord),
    Modified(KubeObjectRecord),
    MaybeModified(KubeObjectRecord),
    Deleted(KubeObjectRecord),
    /// The object no longer exists, and the state has no record of it. The value is a stub with the object's name.
    DeletedWithoutRecord(Value),
    /// If an object with this stub's name and namespace existed, it has moved to another namespace.
    MaybeLeftNamespace(Value),
}

/// A watch's record of which selected objects its client has.
#[derive(Debug)]
pub(super) struct ClientCache {
    selection: Selection,
    /// The client's objects, keyed by `NAMESPACE/NAME`.
    objects: BTreeMap<String, CachedObject>,
    /// The names of the client's objects that are aliases of pools.
    aliases: BTreeSet<Name>,
    /// For events up to this revision, the client may have objects that `objects` lacks. `u64::MAX` once an object did
    /// not fit.
    uncertain_until: u64,
    /// For events up to this revision, the client may have aliases that `aliases` lacks. `u64::MAX` once an alias did
    /// not fit.
    aliases_uncertain_until: u64,
    charge: MemoryCharge,
}

#[derive(Debug)]
struct CachedObject {
    uid: Value,
    content_hash: u64,
    /// The revision of the state from which the object was read, or a later revision.
    read_at: u64,
    /// Whether the watch has sent this version of the object as a change. If not, the client may have an older version
    /// until the watch passes `read_at`.
    is_sent: bool,
}

impl ObjectChange {
    pub(super) fn record(&self) -> Option<&KubeObjectRecord> {
        match self {
            Self::Added(record)
            | Self::Modified(record)
            | Self::MaybeModified(record)
            | Self::Deleted(record) => Some(record),
            Self::DeletedWithoutRecord(_) | Self::MaybeLeftNamespace(_) => None,
        }
    }
}

impl ClientCache {
    pub(super) fn new(selection: Selection, charge: MemoryCharge) -> Self {
        Self {
            selection,
            objects: BTreeMap::new(),
            aliases: BTreeSet::new(),
            uncertain_until: 0,
            aliases_uncertain_until: 0,
            charge,
        }
    }

    /// Remembers a page of the objects that exist when the watch begins.
    pub(super) fn add_existing(&mut self, objects: &[(KubeObjectRecord, Value)], read_at: u64) {
        for (record, object) in objects {
            self.insert(record, object, CachedObject::new(object, read_at));
        }
        self.uncertain_until = self.uncertain_until.max(read_at);
        self.aliases_uncertain_until = self.aliases_uncertain_until.max(read_at);
    }

    /// Whether the client has more objects than the watch can remember.
    pub(super) fn has_overflowed(&self) -> bool {
        self.uncertain_until == u64::MAX
    }

    /// The names of the client's objects, without their namespaces.
    pub(super) fn names(&self) -> impl Iterator<Item = &str> {
        self.objects
            .keys()
            .filter_map(|key| Some(key.split_once('/')?.1))
    }

    /// Whether [`Self::names`] includes every object that the client had before `revision`.
    pub(super) fn knows_objects_at(&self, revision: u64) -> bool {
        revision > self.uncertain_until
    }

    pub(super) fn aliases(&self) -> &BTreeSet<Name> {
        &self.aliases
    }

    /// Whether [`Self::aliases`] includes every alias that the client had before `revision`.
    pub(super) fn knows_aliases_at(&self, revision: u64) -> bool {
        revision > self.aliases_uncertain_until
    }

    /// Records a change at `revision`, and returns the type and object of the watch event for it. Returns `None` if the
    /// client gets no event.
    pub(super) fn apply(
        &mut self,
        change: &ObjectChange,
        revision: u64,
        read_at: u64,
    ) -> Result<Option<(&'static str, Value)>, Status> {
        use ObjectChange::{
            Added, Deleted, DeletedWithoutRecord, MaybeLeftNamespace, MaybeModified, Modified,
        };
        let mut object = match change {
            Added(record) | Modified(record) | MaybeModified(record) | Deleted(record) => {
                record.to_kube_object()
            }
            DeletedWithoutRecord(stub) | MaybeLeftNamespace(stub) => stub.clone(),
        };
        if !self.selection.names(&object) {
            return Ok(None);
        }
        let cached = self.remove(&object);
        let is_uncertain = cached.is_none() && !self.knows_objects_at(revision);
        let may_have_it = cached.is_some() || is_uncertain;
        let is_selected = self.selection.matches(&object);
        let is_deleted = match change {
            Added(record) | Modified(record) | MaybeModified(record) if is_selected => {
                let sent = CachedObject {
                    is_sent: true,
                    ..CachedObject::new(&object, read_at)
                };
                let is_unchanged = cached.is_some_and(|it| {
                    it.content_hash == sent.content_hash && (it.is_sent || it.read_at < revision)
                });
                self.insert(record, &object, sent);
                return Ok(match change {
                    MaybeModified(_) if is_unchanged => None,
                    Modified(_) | MaybeModified(_) if may_have_it => Some(("MODIFIED", object)),
                    _ => Some(("ADDED", object)),
                });
            }
            Added(_) => cached.is_some(),
            Modified(_) | MaybeModified(_) => may_have_it,
            // A deleted record shows its last pool, which may differ from the pool that the client saw. So a field
            // selector cannot rule out that the client has the object.
            Deleted(_) => {
                is_selected
                    || cached.is_some()
                    || (is_uncertain && self.selection.depends_on_fields())
            }
            // Make the client list again instead of sending a deletion that may be needless, which would reveal the
            // name of another namespace's claim.
            MaybeLeftNamespace(_)
                if is_uncertain
                    && self.selection.namespace.as_deref() == Some(DEFAULT_NAMESPACE) =>
            {
                return Err(relist_status());
            }
            DeletedWithoutRecord(_) | MaybeLeftNamespace(_) => {
                // Use the cached UID only if it was read before this revision. Otherwise it may belong to a later
                // object of the same name, whose dependents Kubernetes' garbage collector would then delete.
                if let Some(cached) = cached.filter(|it| it.read_at < revision) {
                    object["metadata"]["uid"] = cached.uid;
                }
                may_have_it
            }
        };
        Ok(is_deleted.then_some(("DELETED", object)))
    }

    fn insert(&mut self, record: &KubeObjectRecord, object: &Value, cached: CachedObject) {
        let alias = match record {
            KubeObjectRecord::Pool(view) if !view.alias_of.is_empty() => Some(&view.spec.name),
            _ => None,
        };
        let key = object_key(object);
        let count = alias.map_or(self.objects.len(), |_| self.aliases.len());
        if count < OBJECTS_MAX && self.charge.try_add(OBJECT_BYTES + key.len()) {
            self.objects.insert(key, cached);
            self.aliases.extend(alias.cloned());
            return;
        }
        self.uncertain_until = u64::MAX;
        if alias.is_some() {
            self.aliases_uncertain_until = u64::MAX;
        }
    }

    fn remove(&mut self, object: &Value) -> Option<CachedObject> {
        let (key, cached) = self.objects.remove_entry(&object_key(object))?;
        if let Some(Ok(name)) = object["metadata"]["name"].as_str().map(Name::new) {
            self.aliases.remove(&name);
        }
        let bytes = self.charge.bytes().saturating_sub(OBJECT_BYTES + key.len());
        self.charge.force_resize(bytes);
        Some(cached)
    }
}

impl CachedObject {
    fn new(object: &Value, read_at: u64) -> Self {
        let mut hasher = DefaultHasher::new();
        object.hash(&mut hasher);
        Self {
            uid: object["metadata"]["uid"].clone(),
            content_hash: hasher.finish(),
            read_at,
            is_sent: false,
        }
    }
}

/// Returns the 410 status that ends a watch that cannot bring its client's cache up to date. The client then lists
/// again.
pub(super) fn relist_status() -> Status {
    Status::new(
        410,
        "The history does not show all changes since that resourceVersion. List again, and watch from the list's resourceVersion.",
    )
}

fn object_key(object: &Value) -> String {
    let text = |field: &str| object["metadata"][field].as_str().unwrap_or_default();
    format!("{}/{}", text("namespace"), text("name"))
}
