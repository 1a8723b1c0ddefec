//! Creates, edits and deletes classes.

use alloc::boxed::Box;
use alloc::format;
use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::record::{Class, ClassId, TenantId};
use crate::state::State;
use crate::state::store::{Actor, Happened};
use crate::state::validation::{Problems, number_check, revision_check};
use crate::types::{
    CLASS_ANCESTORS_MAX, CLASSES_MAX, ClassEdit, ClassRefusal, ClassSpec, EventKind, Name, Outcome,
    ROLES_MAX, Rejection, count,
};

use super::fields::{changed, check_alone, class_difference};
use super::offers::offer_problem;

impl State {
    pub(crate) fn class_create(
        &mut self,
        who: Actor<'_>,
        spec: &ClassSpec,
    ) -> Result<Outcome, Rejection> {
        check_alone(spec)?;
        let tenant = self.tenant_find(&spec.tenant)?;
        if let Some(id) = self.index.classes.find(tenant, &spec.name) {
            return match class_difference(&self.tables.class(id).spec, spec) {
                None => Ok(Outcome::ClassRepeated(Box::new(self.class_view(id)))),
                Some(field) => Err(Rejection::from(ClassRefusal::Exists {
                    class: spec.name.clone(),
                    field: Box::from(field),
                })),
            };
        }
        self.class_check(tenant, spec)?;
        let classes = count(self.index.classes.after(tenant, None).count());
        number_check("classes", classes.saturating_add(1), CLASSES_MAX)?;
        let (revision, wall_ms) = (self.revision_open(), self.meta.clock.wall_ms());
        let id = self.tables.classes.next_id();
        let class = Class {
            spec: Arc::new(spec.clone()),
            tenant,
            revision,
            created_revision: revision,
            created_at_ms: wall_ms,
            updated_at_ms: wall_ms,
        };
        self.class_put(id, class);
        self.class_event(who, EventKind::ClassCreated, id);
        Ok(Outcome::ClassCreated(Box::new(self.class_view(id))))
    }

    pub(crate) fn class_edit(
        &mut self,
        who: Actor<'_>,
        edit: &ClassEdit,
    ) -> Result<Outcome, Rejection> {
        let id = self.class_get(self.tenant_find(&edit.tenant)?, &edit.class)?;
        let before = self.tables.class(id).clone();
        revision_check(edit.if_revision, before.revision)?;
        let spec = changed(&before.spec, &edit.changes)?;
        if spec != *before.spec {
            check_alone(&spec)?;
            self.class_check(before.tenant, &spec)?;
            let class = Class {
                spec: Arc::new(spec),
                revision: self.revision_open(),
                updated_at_ms: self.meta.clock.wall_ms(),
                ..before
            };
            self.class_remove(id);
            self.class_put(id, class);
            self.class_event(who, EventKind::ClassChanged, id);
        }
        Ok(Outcome::ClassEdited(Box::new(self.class_view(id))))
    }

    pub(crate) fn class_delete(
        &mut self,
        who: Actor<'_>,
        tenant: &Name,
        class: &Name,
        if_revision: Option<u64>,
    ) -> Result<Outcome, Rejection> {
        let tenant = self.tenant_find(tenant)?;
        let id = self.class_get(tenant, class)?;
        let view = self.class_view(id);
        revision_check(if_revision, view.revision)?;
        let classes = count(self.child_classes(tenant, class).count());
        if (classes, view.carved_pools, view.claims) != (0, 0, 0) {
            return Err(Rejection::from(ClassRefusal::InUse {
                class: class.clone(),
                classes,
                pools: view.carved_pools,
                claims: view.claims,
            }));
        }
        self.class_event(who, EventKind::ClassDeleted, id);
        self.class_remove(id);
        Ok(Outcome::ClassDeleted(Box::new(view)))
    }

    /// Deletes the classes of a tenant that has no pools and no claims.
    pub(crate) fn classes_delete(&mut self, who: Actor<'_>, tenant: TenantId) {
        let ids: Vec<ClassId> = self.index.classes.after(tenant, None).collect();
        for id in ids {
            self.class_event(who, EventKind::ClassDeleted, id);
            self.class_remove(id);
        }
    }

    /// Records an event of a class. The class's name goes into the event's pool field.
    fn class_event(&mut self, who: Actor<'_>, kind: EventKind, id: ClassId) {
        let class = self.tables.class(id);
        let tenant = self.tables.tenant(class.tenant).text;
        let name = class.spec.name.clone();
        let name = self.text_intern(name.as_str());
        self.event_push(who, Happened::of(kind, tenant, name));
    }

    /// Checks a class against its parent, its children and the pools that offer it.
    fn class_check(&self, tenant: TenantId, spec: &ClassSpec) -> Result<(), Rejection> {
        let mut problems = Problems::default();
        if let Some(name) = &spec.parent {
            let parent = &self.tables.class(self.class_get(tenant, name)?).spec;
            if parent.pool_per.is_empty() {
                let allowed = "a class with poolPer";
                problems.add(&"parent", "is a class that carves no pools", &allowed);
            } else if parent.family != spec.family {
                problems.add(&"family", "differs from the parent's", &parent.family);
            } else if let Some(length) = parent.length().filter(|it| widest(spec) < *it) {
                let allowed = format_args!("{length} to {}", spec.family.bits());
                let problem = "asks for blocks that are larger than the parent's pools";
                problems.add(&"defaultPrefixLength", problem, &allowed);
            }
            if self.ancestors(tenant, spec).count() > CLASS_ANCESTORS_MAX {
                let allowed = format_args!("at most {CLASS_ANCESTORS_MAX} classes above a class");
                problems.add(&"parent", "makes the chain too long", &allowed);
            }
        }
        for child in self.child_classes(tenant, &spec.name) {
            if spec.length() > Some(widest(child)) {
                let problem = format!("makes the pools too small for the class {}", child.name);
                let allowed = format_args!("at most {}", widest(child));
                problems.add(&"defaultPrefixLength", &problem, &allowed);
            }
        }
        let roles = self.pool_roles(tenant, spec);
        if roles.len() > ROLES_MAX {
            let allowed = format_args!("at most {ROLES_MAX}, with those of the classes above");
            problems.add(&"poolPer", "has too many roles", &allowed);
        }
        if let Some(role) = spec.unique_within.iter().find(|it| !roles.contains(it)) {
            problems.add(
                &"uniqueWithin",
                &format!("has {role}, but the blocks of one pool never overlap"),
                &"roles in poolPer of this class or a class above it",
            );
        }
        let mut offering = self.index.classes.offering(tenant, &spec.name);
        let unfit = offering.find_map(|id| {
            let pool = self.tables.pool(id);
            Some((&pool.spec.name, offer_problem(spec, pool.family)?))
        });
        if let Some((pool, why)) = unfit {
            let problem = format!("is offered by the pool {pool}, but the class {why}");
            let allowed = "another name, or remove it from the pool's classes";
            problems.add(&"name", &problem, &allowed);
        }
        problems.check()
    }
}

/// The prefix length that a parent's pools must hold: the class's default, or else its smallest block.
fn widest(class: &ClassSpec) -> u8 {
    class.length().unwrap_or(class.bounds().1)
}
