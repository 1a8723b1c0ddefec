//! Places the slices of `KubeSlice` where `ipamctl apply` looks for them, so that it renumbers no cluster.
//!
//! 1. A project's tenant takes no slice of another project, unless it has a space for that project.
//! 2. A slice goes to the pool of its name, or else to the pool around its subnets. Without either, it gets a new pool.
//! 3. A cluster has one claim in its slice: the row takes the name of the one that `apply` has made.
//!
//! `--pool` overrides the first two.

use allocator::name::Name;
use allocator::prefix::Prefix;
use api::kube::slice_ipam;
use api::views::Pool;
use client::Answer;
use ctl_core::failure::CliError;
use ctl_core::manifest::kubeslice::{SUBNET_SIZE_DEFAULT, SUBNET_SIZE_FIELDS, slice_pool_fields};
use serde_json::{Map, Value};

use super::ImportPipeline;
use crate::parsed_row::{ParsedRow, Slice};
use crate::step::RowRef;

impl ImportPipeline<'_> {
    /// Replaces each slice with the rows of its pool and its claims.
    pub(super) async fn expand_slices(
        &mut self,
        rows: Vec<(RowRef, ParsedRow)>,
    ) -> Result<Vec<(RowRef, ParsedRow)>, CliError> {
        let tenant = self.context.tenant()?;
        let own_slices = rows.iter().filter_map(|(_, row)| match row {
            ParsedRow::Slice(slice) if is_of_tenant(slice, tenant) => Some(slice.name.clone()),
            _ => None,
        });
        let own_slices: Vec<String> = own_slices.collect();
        let mut expanded = Vec::new();
        for (location, row) in rows {
            let rows = match row {
                ParsedRow::Slice(slice) => self.slice_rows(*slice, &own_slices).await?,
                row => vec![row],
            };
            expanded.extend(rows.into_iter().map(|row| (location.clone(), row)));
        }
        Ok(expanded)
    }

    async fn slice_rows(
        &mut self,
        mut slice: Slice,
        own_slices: &[String],
    ) -> Result<Vec<ParsedRow>, CliError> {
        let tenant = self.context.tenant()?;
        let is_own = is_of_tenant(&slice, tenant);
        let is_project = slice_ipam::namespace(tenant) == tenant.as_str() || !own_slices.is_empty();
        let mut rows = Vec::new();
        if self.import.pool.is_none() && !self.has_space_for(&slice).await? {
            if !is_own && is_project {
                let namespace = &slice.namespace;
                let reason =
                    format!("it is of another project; import it with --tenant {namespace}");
                let skipped = slice
                    .rows
                    .iter()
                    .map(|_| ParsedRow::Skipped(reason.clone()));
                return Ok(skipped.collect());
            }
            rows.extend(self.choose_pool(&mut slice, own_slices).await?);
        }
        if is_own && !slice.namespace.is_empty() {
            self.adopt_applied_claims(&mut slice).await?;
        }
        if slice.rows.is_empty() {
            rows.push(ParsedRow::Remark(format!(
                "slice {} has no subnets",
                slice.name
            )));
        }
        rows.extend(slice.rows);
        Ok(rows)
    }

    async fn has_space_for(&mut self, slice: &Slice) -> Result<bool, CliError> {
        let Ok(space) = Name::new(&slice.namespace) else {
            return Ok(false);
        };
        let pools = self.spaces.load(&space).await?;
        Ok(pools.pools_in_space(&space).next().is_some())
    }

    /// Returns the row of a new pool, or a remark if `apply` would not find the slice as it is.
    async fn choose_pool(
        &mut self,
        slice: &mut Slice,
        own_slices: &[String],
    ) -> Result<Option<ParsedRow>, CliError> {
        let (tenant, space) = (self.context.tenant()?, &self.import.space);
        let first_subnet = claims(slice).find_map(|it| it["cidr"].as_str()?.parse().ok());
        let (Ok(name), Some(block)) = (Name::new(&slice.name), first_subnet.or(slice.range)) else {
            return Ok(None);
        };
        let named = existing(self.context.client.pool_show(tenant, &name).await)?;
        let has_block = |pool: &&Pool| {
            let is_in_space = space.as_str() == "default" || pool.status.space == *space;
            is_in_space && pool_cidrs(pool).any(|cidr| cidr.contains(block))
        };
        if let Some(pool) = named.as_ref().filter(has_block) {
            set_pool(slice);
            return Ok(describe_difference(slice, pool).map(ParsedRow::Remark));
        }
        let pools = self.spaces.load(space).await?;
        let around = pools.innermost_pool_containing(space, block);
        let around = around.map(|(_, pool)| &pool.name);
        let is_unplaced = around.is_none_or(|pool| own_slices.contains(pool));
        if let (Some(pool), false) = (around, is_unplaced) {
            return Ok(Some(ParsedRow::Remark(format!(
                "slice {name} goes to pool {pool}, but 'ipamctl apply' would look for it in a pool {name}"
            ))));
        }
        set_pool(slice);
        Ok(match (named, slice.range) {
            (Some(pool), _) => describe_difference(slice, &pool).map(ParsedRow::Remark),
            (None, None) => None,
            (None, Some(range)) => {
                let mut fields = slice_pool_fields(name.as_str().into(), range.to_string().into());
                let size = slice.subnet_size.unwrap_or(SUBNET_SIZE_DEFAULT.into());
                fields.extend(SUBNET_SIZE_FIELDS.map(|field| (field.to_owned(), size.into())));
                fields.insert("space".to_owned(), space.as_str().into());
                // A recovery opens no pool whose gateway is unknown.
                fields.insert("gateway".to_owned(), "off".into());
                Some(ParsedRow::Pool(fields))
            }
        })
    }

    async fn adopt_applied_claims(&self, slice: &mut Slice) -> Result<(), CliError> {
        let (client, tenant) = (&self.context.client, self.context.tenant()?);
        for fields in claims(slice) {
            let Some(Ok(name)) = fields["formerly"].as_str().map(Name::new) else {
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

/// The tenants `kubeslice-PROJECT` and `PROJECT` both have that namespace.
fn is_of_tenant(slice: &Slice, tenant: &Name) -> bool {
    ["", tenant.as_str(), &slice_ipam::namespace(tenant)].contains(&slice.namespace.as_str())
}

fn claims(slice: &mut Slice) -> impl Iterator<Item = &mut Map<String, Value>> {
    slice.rows.iter_mut().filter_map(|row| match row {
        ParsedRow::Claim(fields) => Some(fields),
        _ => None,
    })
}

/// Makes the claims name the slice's own pool.
fn set_pool(slice: &mut Slice) {
    let name = Value::from(slice.name.as_str());
    for fields in claims(slice) {
        fields.insert("pool".to_owned(), name.clone());
    }
}

fn pool_cidrs(pool: &Pool) -> impl Iterator<Item = Prefix> {
    pool.status.allocated_cidrs.iter().map(|cidr| cidr.0)
}

fn describe_difference(slice: &Slice, pool: &Pool) -> Option<String> {
    let (name, status) = (&slice.name, &pool.status);
    let lengths = [status.min_prefix_length, status.max_prefix_length].map(u64::from);
    if let Some(range) = slice.range.filter(|range| !pool_cidrs(pool).eq([*range])) {
        return Some(format!(
            "slice {name} has the range {range}, and its pool has another: run 'ipamctl pool resize {name} --to {range}'"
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
