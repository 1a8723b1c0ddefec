//! Places the slices of `KubeSlice` in the pools where `ipamctl apply` looks for them, so that `apply` renumbers no
//! cluster.
//!
//! 1. A slice of the tenant's project goes to the pool with the slice's name, or else to a pool that contains its
//!    subnets and is not another slice. If neither exists, the slice gets a new pool.
//! 2. A slice of another project needs a space named after its namespace, or a pool in a tenant without slices of its
//!    own.
//! 3. A cluster has one claim in its slice. If `apply` has already made that claim, the row takes the claim's name.
//!
//! `--pool` overrides rules 1 and 2.

use api::kube::slice_ipam;
use api::kube::slice_manifest::{SUBNET_SIZE_DEFAULT, SUBNET_SIZE_FIELDS, slice_pool_fields};
use api::views::Pool;
use client::{Answer, Filter};
use ctl_core::context::Context;
use ctl_core::failure::CliError;
use ipam_types::name::Name;
use ipam_types::prefix::Prefix;

use crate::args::Import;
use crate::facts::SpaceHint;
use crate::facts::origin::SourceLine;
use crate::inventory::loader::Loader;
use crate::read::parsed_row::{ParsedRow, Record, Slice};

/// The slices of the tenant's project in the files.
struct OwnSlices {
    names: Vec<String>,
    /// The name and range of each slice that gets a new pool. A dry run creates no pools, so it needs this list to
    /// detect overlaps between new slices.
    new_ranges: Vec<(String, Prefix)>,
}

pub(super) struct SlicePlacer<'a, 'b> {
    pub(super) context: &'a Context,
    pub(super) tenant: &'a Name,
    pub(super) import: &'a Import,
    pub(super) loader: &'b mut Loader<'a>,
}

impl SlicePlacer<'_, '_> {
    /// Replaces each slice with the rows of its pool and its claims.
    pub(crate) async fn expand_slices(
        &mut self,
        rows: Vec<(SourceLine, ParsedRow)>,
    ) -> Result<Vec<(SourceLine, ParsedRow)>, CliError> {
        let tenant = self.tenant;
        let names = rows.iter().filter_map(|(_, row)| match row {
            ParsedRow::Slice(slice) if is_of_tenant(slice, tenant) => Some(slice.name.clone()),
            _ => None,
        });
        let mut own = OwnSlices {
            names: names.collect(),
            new_ranges: Vec::new(),
        };
        let mut expanded = Vec::new();
        for (location, row) in rows {
            let ParsedRow::Slice(mut slice) = row else {
                expanded.push((location, row));
                continue;
            };
            let is_empty = slice.rows.is_empty();
            let first = if is_of_tenant(&slice, tenant) {
                self.adopt_applied_claims(&mut slice).await?;
                self.place_own_slice(&mut slice, &mut own).await?
            } else {
                self.place_other_slice(&mut slice, &own).await?
            };
            let empty =
                is_empty.then(|| ParsedRow::Remark(format!("slice {} has no subnets", slice.name)));
            let rows = first.into_iter().chain(empty).chain(slice.rows);
            expanded.extend(rows.map(|row| (location.clone(), row)));
        }
        Ok(expanded)
    }

    /// Chooses the pool for a slice of the tenant's own project. Returns the row of a new pool, an invalid row if the
    /// slice overlaps another, or a remark if `ipamctl apply` would not find the slice as it is.
    async fn place_own_slice(
        &mut self,
        slice: &mut Slice,
        own: &mut OwnSlices,
    ) -> Result<Option<ParsedRow>, CliError> {
        let (tenant, space) = (self.tenant, self.import.space());
        let (Ok(name), Some(block)) = (Name::new(&slice.name), first_block(slice)) else {
            return Ok(None);
        };
        let elsewhere = |pool: &str| {
            let text = format!(
                "slice {name} goes to pool {pool}, but 'ipamctl apply' would look for it in a pool {name}"
            );
            (pool != name.as_str()).then_some(ParsedRow::Remark(text))
        };
        if let Some(pool) = &self.import.pool {
            return Ok(elsewhere(&pool.to_string()));
        }
        let named = existing(self.context.client.pool_show(tenant, &name).await)?;
        let has_block = |pool: &Pool| {
            let is_in_space = space.as_str() == "default" || pool.status.space == *space;
            is_in_space && pool.allocated_cidrs().any(|cidr| cidr.contains(block))
        };
        let mut overlapped = None;
        if !named.as_ref().is_some_and(has_block) {
            for space in Name::new(&slice.namespace).iter().chain([space]) {
                overlapped = self.pool_around(space, block).await?;
                if let Some(pool) = overlapped.as_ref().filter(|it| !own.names.contains(it)) {
                    set_pool(slice, pool);
                    return Ok(elsewhere(pool));
                }
            }
        }
        set_pool(slice, name.as_str());
        if let Some(pool) = named {
            return Ok(describe_difference(slice, &pool).map(ParsedRow::Remark));
        }
        let Some(range) = slice.range else {
            return Ok(None);
        };
        let new = own
            .new_ranges
            .iter()
            .find(|(other, it)| it.overlaps(range) && *other != slice.name);
        let size = slice.subnet_size.unwrap_or(SUBNET_SIZE_DEFAULT.into());
        if let Some(other) = overlapped.as_ref().or(new.map(|(other, _)| other)) {
            slice.rows.retain(|row| !matches!(row, ParsedRow::Claim(_)));
            return Ok(Some(ParsedRow::Invalid(format!(
                "slice {name} overlaps slice {other}, so none of its subnets is read. If it is isolated, run 'ipamctl pool create {name} --cidr {range} --min-length {size} --max-length {size} --space {name}' first"
            ))));
        }
        own.new_ranges.push((slice.name.clone(), range));
        let mut fields = slice_pool_fields(name.as_str().into(), range.to_string().into());
        fields.extend(SUBNET_SIZE_FIELDS.map(|field| (field.to_owned(), size.into())));
        fields.insert("space".to_owned(), space.as_str().into());
        // State that the pool has no gateway, because a recovery does not open a pool whose gateway is unknown.
        fields.insert("gateway".to_owned(), "off".into());
        Ok(Some(ParsedRow::Pool(fields.into())))
    }

    /// Handles a slice of another project: either skips its rows, or leaves them to the usual search for a pool.
    async fn place_other_slice(
        &mut self,
        slice: &mut Slice,
        own: &OwnSlices,
    ) -> Result<Option<ParsedRow>, CliError> {
        if self.import.pool.is_some() {
            return Ok(None);
        }
        if let Ok(space) = Name::new(&slice.namespace)
            && self
                .loader
                .load(&space)
                .await?
                .pools_in_space(&space)
                .next()
                .is_some()
        {
            return Ok(None);
        }
        let (
            block,
            Slice {
                name, namespace, ..
            },
        ) = (first_block(slice), &*slice);
        if let Some(block) = block.filter(|_| own.names.is_empty())
            && let Some(pool) = self.pool_around(self.import.space(), block).await?
            && !self.is_tenant_of_project().await?
        {
            let text =
                format!("slice {name} of namespace {namespace} goes to pool {pool} of this tenant");
            return Ok(Some(ParsedRow::Remark(text)));
        }
        let reason =
            format!("it is of the namespace {namespace}; use that project's tenant, or --pool");
        slice.rows.fill_with(|| ParsedRow::Skipped(reason.clone()));
        Ok(None)
    }

    async fn pool_around(
        &mut self,
        space: &Name,
        block: Prefix,
    ) -> Result<Option<String>, CliError> {
        let pool = self
            .loader
            .load(space)
            .await?
            .innermost_pool_containing(space, block);
        Ok(pool.map(|(_, pool)| pool.name.clone()))
    }

    /// Whether the tenant belongs to a `KubeSlice` project: its name is the project's namespace, or it has a slice in
    /// the namespace `kubeslice-TENANT`.
    async fn is_tenant_of_project(&self) -> Result<bool, CliError> {
        let tenant = self.tenant;
        let namespace = slice_ipam::namespace(tenant);
        if namespace == tenant.as_str() {
            return Ok(true);
        }
        let filter = Filter::new().by("labelSelector", format!("slice,namespace={namespace}"));
        let claims = self.context.client.claim_list(tenant, &filter).await?;
        Ok(!claims.body.items.is_empty())
    }

    async fn adopt_applied_claims(&self, slice: &mut Slice) -> Result<(), CliError> {
        let (client, tenant) = (&self.context.client, self.tenant);
        for Record {
            fields,
            former_name,
            ..
        } in claims(slice)
        {
            let Ok(name) = Name::new(former_name) else {
                continue;
            };
            let claim = existing(client.claim_show(tenant, &name).await)?;
            let owner = claim.and_then(|claim| claim.owner);
            if owner.is_some_and(|owner| fields.get("owner") == Some(&owner.as_str().into())) {
                fields["name"] = name.as_str().into();
            }
        }
        Ok(())
    }
}

/// Whether a slice belongs to the tenant's project. The namespace `kubeslice-PROJECT` matches both the tenants
/// `kubeslice-PROJECT` and `PROJECT`.
fn is_of_tenant(slice: &Slice, tenant: &Name) -> bool {
    ["", tenant.as_str(), &slice_ipam::namespace(tenant)].contains(&slice.namespace.as_str())
}

fn claims(slice: &mut Slice) -> impl Iterator<Item = &mut Record> {
    slice.rows.iter_mut().filter_map(|row| match row {
        ParsedRow::Claim(record) => Some(&mut **record),
        _ => None,
    })
}

/// The slice's first subnet, or the slice's range if it has no subnets.
fn first_block(slice: &mut Slice) -> Option<Prefix> {
    let subnet = claims(slice).find_map(|it| it.fields["cidr"].as_str()?.parse().ok());
    subnet.or(slice.range)
}

fn set_pool(slice: &mut Slice, pool: &str) {
    for record in claims(slice) {
        record.fields.insert("pool".to_owned(), pool.into());
        record.space = SpaceHint::Unstated;
    }
}

fn describe_difference(slice: &Slice, pool: &Pool) -> Option<String> {
    let (name, status) = (&slice.name, &pool.status);
    let lengths = [status.min_prefix_length, status.max_prefix_length].map(u64::from);
    if let Some(range) = slice
        .range
        .filter(|range| !pool.allocated_cidrs().eq([*range]))
    {
        return Some(format!(
            "slice {name} has the range {range}, and its pool has another. If the slice has grown, run 'ipamctl pool resize {name} --to {range}'"
        ));
    }
    let size = slice.subnet_size.filter(|size| lengths != [*size; 2])?;
    Some(format!(
        "slice {name} has subnets of /{size}, and its pool is not limited to that: set subnetSize in its SliceConfig"
    ))
}

fn existing<T>(shown: Result<Answer<T>, client::Error>) -> Result<Option<T>, CliError> {
    match shown {
        Err(client::Error::Refused(problem)) if problem.status == 404 => Ok(None),
        shown => Ok(Some(shown?.body)),
    }
}
