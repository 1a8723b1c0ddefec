//! Builds the commands that create, edit and delete pools, claims, classes and allocations for Milo's Kubernetes kinds.
//! Objects are translated to `/v1` requests, and parsed by the same code.

use allocator::State;
use api::fields::SPEC_ANNOTATION;
use api::kube::metadata::ClaimIdentity;
use api::kube::saved::Saved;
use api::kube::translate::{self, Paths, Translation};
use api::kube::{Status, Subject};
use api::requests::{
    ClaimCreate, ClaimPatch, ClassCreate, ClassPatch, Naming, PoolCreate, PoolPatch,
};
use ipam_types::command::{AllocationReclaim, ClaimRelease, Command, PoolSpec};
use ipam_types::name::Name;
use ipam_types::view::{ClaimView, Phase};
use serde_json::{Map, Value};

use super::resource::{KubeObjectRecord, ResourceKind};

/// Returns the command that creates a Kubernetes object, and the path in the object of each `/v1` field, for error
/// messages.
pub(super) fn build_create_command(
    resource: ResourceKind,
    subject: Subject<'_>,
    tenant: &Name,
    object: &Value,
    saved: Option<&Saved>,
) -> Result<(Command, Paths), Status> {
    let mut translation = translate_kube_object(resource, subject, object)?;
    let sources = ["class", "pool", "poolSelector"].into_iter();
    let sources = sources
        .filter(|field| translation.fields.contains_key(*field))
        .count();
    if let Some(saved) = saved.filter(|_| resource != ResourceKind::Classes) {
        saved
            .request(&mut translation)
            .map_err(|field| subject.invalid(&[field]))?;
    }
    let Translation {
        mut fields,
        defaults,
        mut paths,
        ..
    } = translation;
    fields.extend(defaults);
    if let Some(saved) = saved {
        paths.replace("cidr", &saved.path);
    }
    let command = match resource {
        ResourceKind::Classes => ClassCreate::parse(&encode_json_body(&fields), tenant),
        ResourceKind::Pools => PoolCreate::parse(&encode_json_body(&fields), tenant),
        ResourceKind::Claims => {
            if sources > 1 || (sources == 0 && !fields.contains_key("family")) {
                return Err(subject.status(400, "set exactly one of spec.className, spec.poolRef and spec.poolSelector, which are mutually exclusive, or only spec.ipFamily for its default class"));
            }
            ClaimCreate::parse(
                &encode_json_body(&fields),
                tenant,
                Naming {
                    idempotency_key: None,
                    random: &|| 0,
                },
            )
        }
        _ => return Err(read_only_kind_error(subject)),
    };
    Ok((
        command.map_err(|problem| subject.refused(problem, &paths))?,
        paths,
    ))
}

/// Returns the command that edits the object `current` into `updated`, and that fails if the record changes first. The
/// command has only the fields that differ, so settings that the Kubernetes kind does not show stay as they are.
pub(super) fn build_update_command(
    resource: ResourceKind,
    subject: Subject<'_>,
    record: &KubeObjectRecord,
    current: &Value,
    updated: &Value,
) -> Result<(Command, Paths), Status> {
    let Translation { fields, paths, .. } = translate_kube_object(resource, subject, updated)?;
    let declared = match record {
        KubeObjectRecord::Pool(_) => PoolCreate::FIELDS,
        KubeObjectRecord::Class(_) => ClassCreate::FIELDS,
        KubeObjectRecord::Claim(_) => ClaimCreate::FIELDS,
        _ => return Err(read_only_kind_error(subject)),
    };
    let mut changes = declared.patch(
        &translate_kube_object(resource, subject, current)?.fields,
        &fields,
    );
    let command = match record {
        // An `IPPool` shows only one of a pool's CIDRs, so an edit would drop the others.
        KubeObjectRecord::Pool(_) if changes.contains_key("cidrs") => {
            return Err(subject.invalid_field(
                "spec.cidr",
                "is immutable",
                "its current value; `ipamctl pool resize` changes a pool's ranges",
            ));
        }
        KubeObjectRecord::Pool(view) => {
            complete_vlan_change(&mut changes, &fields, &view.spec);
            let (body, spec) = (encode_json_body(&changes), &view.spec);
            PoolPatch::parse(&body, &spec.tenant, &spec.name, Some(view.revision))
        }
        KubeObjectRecord::Class(view) => ClassPatch::parse(
            &encode_json_body(&changes),
            &view.spec.tenant,
            &view.spec.name,
            Some(view.revision),
        ),
        KubeObjectRecord::Claim(view) => {
            require_kube_managed_claim(subject, view)?;
            // Do not remove `class`, `family` or `prefixLength`. The object shows them even if its manifest leaves them
            // to the pool or to the default class, so their absence is not an edit.
            changes.retain(|field, value| {
                !value.is_null() || !matches!(field.as_str(), "class" | "family" | "prefixLength")
            });
            let edit = ClaimPatch::parse(
                &encode_json_body(&changes),
                &view.spec.tenant,
                &view.spec.name,
            );
            edit.map(|edit| edit.if_revision(Some(view.revision)))
        }
        _ => return Err(read_only_kind_error(subject)),
    };
    Ok((
        command.map_err(|problem| subject.refused(problem, &paths))?,
        paths,
    ))
}

/// Makes a changed `spec.vlan` appear in the object as it was written.
fn complete_vlan_change(
    changes: &mut Map<String, Value>,
    fields: &Map<String, Value>,
    pool: &PoolSpec,
) {
    let Some(vlan) = changes.get_mut("vlan") else {
        return;
    };
    // If the edit asks for `next` and the pool already has its own VLAN ID, send that ID. With `next`, an ID that is
    // stored as a parameter would not move to the field `vlan`.
    if let Some(id) = pool.own_vlan().filter(|_| *vlan == "next") {
        *vlan = id.into();
    }
    // Always rewrite the annotation that stores the `spec` as it was written. It may still ask for a VLAN that another
    // client has removed.
    let written = fields.get("annotations").map(|all| &all[SPEC_ANNOTATION]);
    changes.entry("annotations").or_insert(Value::Null)[SPEC_ANNOTATION] = written.cloned().into();
}

/// Returns the command that deletes an object, and that fails if the record changes first.
pub(super) fn build_delete_command(
    subject: Subject<'_>,
    record: &KubeObjectRecord,
    state: &State,
) -> Result<Command, Status> {
    match record {
        KubeObjectRecord::Pool(view) => Ok(Command::PoolDelete {
            tenant: view.spec.tenant.clone(),
            pool: view.spec.name.clone(),
            if_revision: Some(view.revision),
        }),
        KubeObjectRecord::Claim(view) => {
            require_kube_managed_claim(subject, view)?;
            let release = ClaimRelease {
                tenant: view.spec.tenant.clone(),
                name: view.spec.name.clone(),
                generation: Some(view.generation),
            };
            Ok(Command::ClaimRelease(release).if_revision(Some(view.revision)))
        }
        KubeObjectRecord::Class(view) => Ok(Command::ClassDelete {
            tenant: view.spec.tenant.clone(),
            class: view.spec.name.clone(),
            if_revision: Some(view.revision),
        }),
        KubeObjectRecord::Allocation(block) => {
            let view = &block.view;
            require_kube_managed_claim(subject, view)?;
            if view.phase != Phase::Released {
                let problem = format!(
                    "is {:?}, which still exists",
                    ClaimIdentity::of(&view.spec).name
                );
                return Err(subject.invalid_field(
                    "spec.claimRef",
                    &problem,
                    "deleting that IPClaim instead",
                ));
            }
            let pool = state
                .pool(&view.pool_tenant, &view.pool)
                .map_err(|_| subject.not_found())?;
            Ok(Command::AllocationReclaim(AllocationReclaim {
                tenant: view.pool_tenant.clone(),
                space: pool.space,
                cidr: view.block,
                generation: view.generation,
            }))
        }
        _ => Err(read_only_kind_error(subject)),
    }
}

fn translate_kube_object(
    resource: ResourceKind,
    subject: Subject<'_>,
    object: &Value,
) -> Result<Translation, Status> {
    require_no_finalizers(subject, object)?;
    let translation = match resource {
        ResourceKind::Classes => translate::class(object),
        ResourceKind::Pools => translate::pool(object),
        ResourceKind::Claims => translate::claim(object),
        _ => return Err(read_only_kind_error(subject)),
    };
    let mut translation = translation.map_err(|fields| subject.invalid(&fields))?;
    // Do not use `spec.ownerRef` as the claim's owner. A released block returns to any claim of the same owner, and
    // anybody can write any `spec.ownerRef`.
    translation.fields.remove("owner");
    Ok(translation)
}

pub(super) fn require_no_finalizers(subject: Subject<'_>, object: &Value) -> Result<(), Status> {
    if object["metadata"]["finalizers"].get(0).is_some() {
        return Err(subject.invalid_field(
            "metadata.finalizers",
            "is not supported, because a deletion takes effect at once",
            "none",
        ));
    }
    Ok(())
}

fn require_kube_managed_claim(subject: Subject<'_>, claim: &ClaimView) -> Result<(), Status> {
    if ClaimIdentity::of(&claim.spec).is_managed {
        return Ok(());
    }
    let name = &claim.spec.name;
    Err(subject.status(403, format!("the claim {name} was not created as an IPClaim, so it is read-only here; change or release it with ipamctl")))
}

fn read_only_kind_error(subject: Subject<'_>) -> Status {
    subject.status(
        405,
        format!("{} cannot be written", subject.kind.resource()),
    )
}

pub(super) fn encode_json_body(fields: &Map<String, Value>) -> Vec<u8> {
    serde_json::to_vec(fields).expect("fields are JSON")
}
