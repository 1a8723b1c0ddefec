//! Checks the fields with which a pool offers classes or is a class's carved pool, and finds the offering pools.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use crate::record::{PoolId, TenantId};
use crate::state::store::Store;
use crate::state::validation::{FieldProblems, count_limit_check};
use crate::types::{
    ClassRefusal, ClassSpec, Family, Labels, Name, OFFERING_POOLS_MAX, POOL_CLASSES_MAX,
    PoolSource, PoolSpec, Prefix, Rejection, len_to_u64,
};

use super::lookup::{carved_pool_scope_roles, class_find_or_reject, class_named};
use super::names::{check_name_list, check_scope_roles};

/// The pools that offer a class, in order of priority and name. A pool counts only if the claim's `scope` has every
/// role of the pool's scope, with the same value. If some of these pools contain `cidr`, the others are left out.
/// Rejects the claim if no pool counts.
pub(crate) fn pools_offering_class(
    store: &Store,
    tenant: TenantId,
    class: &Name,
    scope: &Labels,
    cidr: Option<Prefix>,
) -> Result<Vec<PoolId>, Rejection> {
    let offering = store
        .index()
        .classes
        .offering_pools(tenant, class)
        .filter(|id| {
            let mut roles = store.pool(*id).spec.scope.iter();
            roles.all(|(role, value)| scope.get(role) == Some(value))
        });
    let mut pools: Vec<PoolId> = offering.collect();
    let contains =
        |id: &PoolId| cidr.is_some_and(|cidr| store.pool(*id).block_containing(cidr).is_some());
    if pools.iter().any(contains) {
        pools.retain(contains);
    }
    if pools.is_empty() {
        return Err(Rejection::from(ClassRefusal::NoPool {
            class: class.clone(),
            scope: scope.clone(),
        }));
    }
    Ok(pools)
}

/// Checks a pool's fields `classes`, `scope` and `carvedFor`. `before` is the pool's specification before an edit, or
/// `None` for a new pool.
pub(crate) fn pool_classes_check(
    store: &Store,
    tenant: TenantId,
    spec: &PoolSpec,
    family: Family,
    before: Option<&PoolSpec>,
) -> Result<(), Rejection> {
    let mut problems = FieldProblems::default();
    check_name_list("classes", &spec.classes, POOL_CLASSES_MAX, &mut problems);
    check_scope_roles(&spec.scope, &mut problems);
    problems.into_result()?;
    let mut problems = FieldProblems::default();
    let is_new = |name: &&Name| before.is_none_or(|before| !before.classes.contains(name));
    for name in spec.classes.iter().filter(is_new) {
        let class = class_named(store, tenant, name);
        if let Some(reason) = class.and_then(|class| class_offer_problem(class, family)) {
            let allowed = format_args!("{family} classes without a parent");
            problems.add(&"classes", &format!("has {name}, which {reason}"), &allowed);
        }
        let pools = len_to_u64(store.index().classes.offering_pools(tenant, name).count());
        let what = "pools that offer the class";
        count_limit_check(what, pools.saturating_add(1), OFFERING_POOLS_MAX)?;
    }
    if let Some(name) = &spec.carved_for {
        if spec.keep_empty_seconds.is_some() {
            let allowed = "only without carvedFor";
            problems.add(&"keepEmptySeconds", "is set for a carved pool", &allowed);
        }
        if let Some(before) = before {
            problems.require_unchanged("scope", spec.scope == before.scope);
        } else {
            let class = &store
                .tables()
                .class(class_find_or_reject(store, tenant, name)?)
                .spec;
            check_new_carved_pool(store, tenant, spec, family, class, &mut problems);
        }
    }
    problems.into_result()
}

/// Checks that a new pool can be the class's carved pool for its scope.
fn check_new_carved_pool(
    store: &Store,
    tenant: TenantId,
    spec: &PoolSpec,
    family: Family,
    class: &ClassSpec,
    problems: &mut FieldProblems,
) {
    let roles = carved_pool_scope_roles(store, tenant, class);
    let roles: Vec<&str> = roles.iter().map(Name::as_str).collect();
    let stated = spec.scope.keys().map(|role| &**role);
    if matches!(spec.source, PoolSource::Root { .. }) {
        problems.add(&"carvedFor", "is set for a root pool", &"only with parent");
    } else if class.pool_per.is_empty() || class.family != family {
        let allowed = format_args!("an {family} class with poolPer");
        problems.add(&"carvedFor", "is a class without such pools", &allowed);
    } else if !stated.eq(roles.iter().copied()) {
        let allowed = match roles.as_slice() {
            [] => String::from("no roles"),
            roles => format!("exactly the roles {}", roles.join(", ")),
        };
        problems.add(&"scope", "does not identify a pool of the class", &allowed);
    } else if let Some(id) = store
        .index()
        .classes
        .carved_pool(tenant, &class.name, &spec.scope)
    {
        let problem = format!("already has the pool {}", store.pool(id).spec.name);
        problems.add(&"scope", &problem, &"one pool per class and scope");
    }
}

/// Why a pool of this family cannot offer the class, as a phrase whose subject is the class. `None` if it can.
pub(crate) fn class_offer_problem(class: &ClassSpec, family: Family) -> Option<&'static str> {
    if class.family == family {
        let has_parent = class.parent.is_some();
        has_parent.then_some("allocates from the pools of its parent class")
    } else {
        Some("has another address family")
    }
}
