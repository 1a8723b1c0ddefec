//! Creates, updates and deletes a `SliceConfig`, each with one command.
//!
//! Any pool with one IPv4 range and a suitable fixed prefix length is shown as a slice, but it is written only if
//! nothing except its clusters uses it. The command applies only to the version of the pool and its allocations that
//! was checked.

use std::collections::BTreeMap;

use allocator::State;
use api::kube::slice_manifest::{SUBNET_SIZE_DEFAULT, SliceManifest};
use api::kube::translate::{Paths, Translation};
use api::kube::{Status, Subject, slice_config, slice_ipam, worker_slice_config};
use api::problem::{Code, Problem};
use api::requests::query::Consistency;
use api::requests::{ClaimCreate, Naming, PoolCreate, PoolPatch};
use ipam_types::answer::Outcome;
use ipam_types::command::{BATCH_OPERATIONS_MAX, ClaimRelease, ClaimSpec, Command};
use ipam_types::filter::AllocationFilter;
use ipam_types::manager_keys;
use ipam_types::name::{Name, Owner};
use ipam_types::slice::{
    ClusterChanges, SLICE_CLUSTERS_MAX, SLICE_GRACE_SECONDS, SliceRecord, SliceVersion, SliceWrite,
};
use ipam_types::view::{AllocationView, Phase, PoolView};
use serde_json::Value;

use super::propose::{is_revision_conflict, propose_and_log_outcome};
use crate::kube::commands::{encode_json_body, require_no_finalizers};
use crate::kube::list;
use crate::kube::request::KubeRequest;
use crate::kube::resource::KubeObjectRecord;
use crate::kube::slices::{self, SLICE_ALLOCATIONS_MAX};

/// Maximum total size, as JSON, of the claims that one write of a slice creates. Each claim has a copy of the slice's
/// labels.
const CLAIMS_BYTES_MAX: usize = 1 << 20;

/// For each cluster of a slice, by name, the command that would release its claim.
type ClusterClaims = BTreeMap<Name, ClaimRelease>;

pub(super) async fn create_slice(
    request: &KubeRequest<'_>,
    subject: Subject<'_>,
    object: &Value,
) -> Result<KubeObjectRecord, Status> {
    let (tenant, namespace) = (&request.tenant, slice_ipam::namespace(&request.tenant));
    if object["metadata"]["namespace"] != namespace {
        let problem = format!("is {}", object["metadata"]["namespace"]);
        let allowed = format!("{namespace}, which has the slices of the tenant {tenant}");
        return Err(subject.invalid_field("metadata.namespace", &problem, &allowed));
    }
    let (mut manifest, record) = parse_manifest(subject, object)?;
    if let Some(problem) = manifest.creation_problem() {
        return Err(subject.invalid(&[problem]));
    }
    manifest.subnet_size.get_or_insert(SUBNET_SIZE_DEFAULT);
    let Translation { fields, paths, .. } = manifest.pool();
    let parsed = PoolCreate::parse(&encode_json_body(&fields), tenant);
    let Command::PoolCreate(spec) = parsed.map_err(|it| subject.refused(it, &paths))? else {
        unreachable!("the request creates a pool");
    };
    list::wait_until_fresh(request, Consistency::Linearizable).await?;
    let applied = request.server.replica().applied();
    if let Ok(pool) = applied.read(|state| state.pool(tenant, &spec.name)) {
        return Err(match pool.alias_of.first() {
            Some(other) => subject.conflict(&format!("that is a former name of the pool {other}. Update your manifest")),
            None if slice_ipam::is_slice(&pool) => subject.already_exists(),
            None => subject.conflict("the pool of this name is not a slice, which has one IPv4 range, and the same minimum, maximum and default prefix length, from 16 to 30"),
        });
    }
    let clusters = cluster_changes(request, subject, &manifest, record, ClusterClaims::new())?;
    let written = propose(request, subject, SliceWrite::Create(spec, clusters), &paths).await?;
    written.ok_or_else(|| subject.modified())
}

/// Proposes a slice's update, and returns the new record. Returns `None` if the slice has changed since it was read.
pub(super) async fn try_update_slice(
    request: &KubeRequest<'_>,
    subject: Subject<'_>,
    pool: &PoolView,
    current: &Value,
    updated: &Value,
) -> Result<Option<KubeObjectRecord>, Status> {
    let applied = request.server.replica().applied();
    let (claims, _) = applied.read(|state| check_only_clusters(state, subject, pool))?;
    let (mut manifest, record) = parse_manifest(subject, updated)?;
    let problems = manifest.update_problems(pool.cidrs[0].cidr, pool.max_prefix_length);
    if !problems.is_empty() {
        return Err(subject.invalid(&problems));
    }
    manifest.subnet_size = Some(pool.max_prefix_length);
    let (before, after) = (parse_manifest(subject, current)?.0.pool(), manifest.pool());
    let patch = encode_json_body(&PoolCreate::FIELDS.patch(&before.fields, &after.fields));
    let parsed = PoolPatch::parse(&patch, &pool.spec.tenant, &pool.spec.name, None);
    let Command::PoolEdit(edit) = parsed.map_err(|it| subject.refused(it, &after.paths))? else {
        unreachable!("the request edits a pool");
    };
    let clusters = cluster_changes(request, subject, &manifest, record, claims)?;
    let write = SliceWrite::Update(version_of(pool), edit.changes, clusters);
    propose(request, subject, write, &after.paths).await
}

/// Returns the command that deletes a slice, and that fails if the slice changes first.
pub(super) fn build_slice_deletion(
    state: &State,
    subject: Subject<'_>,
    pool: &PoolView,
) -> Result<Command, Status> {
    if let (_, Some(kept)) = check_only_clusters(state, subject, pool)? {
        let cidr = kept.cidr;
        return Err(read_only_status(
            subject,
            &format!(
                "it keeps {cidr} for a released claim that is not a cluster's. If that block is unused, run `ipamctl allocation reclaim {cidr}`"
            ),
        ));
    }
    Ok(Command::SliceWrite(Box::new(SliceWrite::Delete(
        version_of(pool),
    ))))
}

fn version_of(pool: &PoolView) -> SliceVersion {
    SliceVersion {
        tenant: pool.spec.tenant.clone(),
        pool: pool.spec.name.clone(),
        revision: pool.revision.max(pool.content_revision),
    }
}

/// Checks that only a slice's clusters use its pool. Returns the clusters' claims, and a released block of any other
/// claim, if there is one.
fn check_only_clusters(
    state: &State,
    subject: Subject<'_>,
    pool: &PoolView,
) -> Result<(ClusterClaims, Option<AllocationView>), Status> {
    let refuse = |reason: String| Err(read_only_status(subject, &reason));
    if let Some(reason) = unsuitable_setting(pool) {
        return refuse(reason);
    }
    let all = slices::pool_allocations(
        state,
        pool,
        AllocationFilter::default(),
        SLICE_ALLOCATIONS_MAX + 1,
    );
    if all.len() > SLICE_ALLOCATIONS_MAX {
        return refuse(format!(
            "it has more than {SLICE_ALLOCATIONS_MAX} allocations"
        ));
    }
    let (mut claims, mut kept) = (ClusterClaims::new(), None);
    for allocation in all {
        let (Some((tenant, name)), cidr) = (allocation.claim.clone(), allocation.cidr) else {
            continue;
        };
        let cluster = slices::cluster_of(pool, &allocation);
        if allocation.phase == Phase::Released {
            kept = kept.or(cluster.is_none().then_some(allocation));
            continue;
        }
        if tenant != pool.spec.tenant {
            return refuse(format!("another tenant's claim holds {cidr}"));
        }
        let slice = &pool.spec.name;
        let Some(cluster) = cluster else {
            return refuse(format!(
                "the claim {name} holds {cidr}, and is not a cluster's. A cluster's claim is named {slice}.CLUSTER, and has the owner CLUSTER"
            ));
        };
        if let Some(manager) = state
            .claim(&tenant, &name)
            .ok()
            .and_then(|it| it.spec.manager)
        {
            return refuse(format!(
                "its claim {name} has the manager {}",
                manager.as_str()
            ));
        }
        if let Some(ClaimRelease { name: other, .. }) = claims.get(&cluster) {
            return refuse(format!(
                "the cluster {cluster} has two claims, {other} and {name}. Release the one that it does not use"
            ));
        }
        let generation = Some(allocation.generation);
        claims.insert(
            cluster,
            ClaimRelease {
                tenant,
                name,
                generation,
            },
        );
    }
    check_claims_are_renamed(subject, &claims, &pool.spec.name)?;
    Ok((claims, kept))
}

/// Refuses a slice with a claim that is still named after a former slice. After a merge, the manifest of one former
/// slice would otherwise release the clusters of the other.
fn check_claims_are_renamed(
    subject: Subject<'_>,
    claims: &ClusterClaims,
    slice: &Name,
) -> Result<(), Status> {
    for (cluster, ClaimRelease { name, .. }) in claims {
        let owner = Owner::new(cluster.as_str()).ok();
        if slice_config::cluster_of(slice, name, owner.as_ref()).is_none() {
            return Err(read_only_status(
                subject,
                &format!(
                    "its claim {name} is named after a former slice. Run `ipamctl claim rename {name} {slice}.{cluster}`, and update your manifest"
                ),
            ));
        }
    }
    Ok(())
}

/// Returns why a pool's settings keep it from being written as a slice: the pool serves another purpose, or would not
/// keep the clusters' subnets. `None` if the settings are suitable.
fn unsuitable_setting(pool: &PoolView) -> Option<String> {
    let spec = &pool.spec;
    let reasons = [
        manager_keys::pool_manager(spec).map(|it| format!("it has the manager {}", it.as_str())),
        spec.carved_for
            .as_ref()
            .map(|it| format!("it belongs to the class {it}")),
        spec.lifecycle
            .max_ttl_seconds
            .map(|_| "it has maxTtlSeconds, so its clusters would expire".to_owned()),
        spec.lifecycle
            .max_grace_seconds
            .filter(|it| spec.lifecycle.grace() == 0 && *it < SLICE_GRACE_SECONDS)
            .map(|_| {
                "it has no grace period, and its maxGraceSeconds is below 24 hours".to_owned()
            }),
        spec.lifecycle.return_by_name.then(|| {
            "it has returnByName, so an imported cluster would not get its subnet back".to_owned()
        }),
        (pool.children > 0).then(|| "it has child pools".to_owned()),
    ];
    reasons.into_iter().flatten().next()
}

/// Returns the refusal for a pool that cannot be written as a `SliceConfig`. The status is 403, because clients retry a
/// 409.
fn read_only_status(subject: Subject<'_>, reason: &str) -> Status {
    let name = subject.name;
    subject.status(403, format!("the pool {name} cannot be written as a SliceConfig, because {reason}. ipamctl can change it."))
}

fn parse_manifest(
    subject: Subject<'_>,
    object: &Value,
) -> Result<(SliceManifest, SliceRecord), Status> {
    require_no_finalizers(subject, object)?;
    let has_key = |field: &str, key: &str| !object["metadata"][field][key].is_null();
    let declared = [manager_keys::POOL_KEYS, manager_keys::CLAIM_KEYS]
        .into_iter()
        .find_map(|keys| {
            keys.declared_manager(
                |key| has_key("labels", key),
                |key| has_key("annotations", key),
            )
        });
    if let Some(manager) = declared {
        let problem = format!("has a key that declares the manager {}", manager.as_str());
        return Err(subject.invalid_field("metadata", &problem, "other labels and annotations"));
    }
    let mut manifest = SliceManifest::parse(object).map_err(|it| subject.invalid(&it))?;
    let record = SliceRecord {
        order: manifest.clusters.clone(),
        client_metadata: manifest
            .take_client_metadata()
            .map_err(|it| subject.invalid(&[it]))?,
    };
    Ok((manifest, record))
}

fn cluster_changes(
    request: &KubeRequest<'_>,
    subject: Subject<'_>,
    manifest: &SliceManifest,
    record: SliceRecord,
    mut unlisted: ClusterClaims,
) -> Result<ClusterChanges, Status> {
    let count = manifest.clusters.len();
    let is_new = |index: &usize| unlisted.remove(&manifest.clusters[*index]).is_none();
    let new: Vec<usize> = (0..count).filter(is_new).collect();
    let changed = new.len() + unlisted.len();
    if count > SLICE_CLUSTERS_MAX || changed > BATCH_OPERATIONS_MAX {
        let problem = format!("has {count} clusters, and adds or removes {changed}");
        let allowed = format!(
            "at most {SLICE_CLUSTERS_MAX} clusters, and {BATCH_OPERATIONS_MAX} changes in one write"
        );
        return Err(subject.invalid_field("spec.clusters", &problem, &allowed));
    }
    let (mut joining, mut bytes) = (Vec::new(), 0);
    for index in new {
        check_new_cluster_name(request, subject, manifest, index)?;
        let mut claim = manifest.claim(index);
        claim.fields.extend(claim.defaults);
        let body = encode_json_body(&claim.fields);
        bytes += body.len();
        if bytes > CLAIMS_BYTES_MAX {
            let allowed = format!("{} in one write, with labels of this size", joining.len());
            return Err(subject.invalid_field("spec.clusters", "adds too many clusters", &allowed));
        }
        let parsed = parse_claim(&body, &request.tenant);
        joining.push(parsed.map_err(|it| subject.refused(it, &claim.paths))?);
    }
    Ok(ClusterChanges {
        leaving: unlisted.into_values().collect(),
        joining,
        record,
    })
}

fn check_new_cluster_name(
    request: &KubeRequest<'_>,
    subject: Subject<'_>,
    manifest: &SliceManifest,
    index: usize,
) -> Result<(), Status> {
    if let Some(problem) = manifest.cluster_problem(index) {
        return Err(subject.invalid(&[problem]));
    }
    let name = worker_slice_config::name(subject.name, manifest.clusters[index].as_str());
    let applied = request.server.replica().applied();
    let namesakes = applied.read(|state| slices::subnets_named(state, &request.tenant, &name));
    let Some(other) = namesakes
        .iter()
        .find(|it| it.slice.spec.name.as_str() != subject.name)
    else {
        return Ok(());
    };
    let (cluster, slice) = (&other.cluster, &other.slice.spec.name);
    Err(subject.invalid_field(
        &format!("spec.clusters[{index}]"),
        &format!("would share the WorkerSliceConfig {name} with the cluster {cluster} of the slice {slice}"),
        "another name",
    ))
}

fn parse_claim(body: &[u8], tenant: &Name) -> Result<ClaimSpec, Problem> {
    let naming = Naming {
        idempotency_key: None,
        random: &|| 0,
    };
    let Command::ClaimCreate(spec) = ClaimCreate::parse(body, tenant, naming)? else {
        unreachable!("the request creates a claim");
    };
    Ok(*spec)
}

async fn propose(
    request: &KubeRequest<'_>,
    subject: Subject<'_>,
    write: SliceWrite,
    paths: &Paths,
) -> Result<Option<KubeObjectRecord>, Status> {
    let record = write.clusters().map_or_default(|it| it.record.clone());
    let is_new = matches!(write, SliceWrite::Create(..));
    let command = Command::SliceWrite(Box::new(write));
    let problem = match propose_and_log_outcome(request, command, request.query.is_dry_run()?).await
    {
        Ok(Outcome::SliceWritten(pool, _)) => {
            return Ok(Some(KubeObjectRecord::SliceConfig(pool, record)));
        }
        Ok(_) => unreachable!("the command writes a slice"),
        Err(problem) if is_revision_conflict(&problem) => return Ok(None),
        Err(problem) => problem,
    };
    let (name, detail) = (subject.name, &problem.detail);
    Err(match problem.known_code() {
        Some(Code::AlreadyExists) => subject.already_exists(),
        Some(Code::CidrOverlap) => subject.conflict(&format!("{detail} Choose another spec.sliceSubnet.")),
        Some(Code::PoolClosed) if is_new => subject.status(503, format!(
            "the slice {name} cannot be created during a recovery, since its clusters may have subnets that the backup lacks. \
             Recover it with `ipamctl cluster recover`, or end the recovery first."
        )),
        Some(Code::PoolExhausted) => subject.status(507, format!(
            "the slice {name} is exhausted: not every new cluster can get a subnet, so nothing was changed. A removed cluster \
             keeps its subnet for the grace period, unless you run `ipamctl allocation reclaim`."
        )),
        _ => subject.refused(problem, paths),
    })
}
