//! Parses the request bodies that create and edit tenants.

use ipam_types::command::{self, Command, TenantSpec};
use ipam_types::edit::{TenantChange, TenantEdit};
use ipam_types::name::Name;

use crate::problem::Problem;
use crate::scalar::JSON_SAFE_INTEGER_MAX;
use crate::validation::{RequestValidator, ValidationResult};
pub use crate::views::tenant::{QuotaRequest as Quota, TenantCreate};
use crate::{json, parse, patch};

impl TenantCreate {
    /// Parses the body into a command.
    pub fn parse(body: &[u8]) -> Result<Command, Problem> {
        let document: Self = json::decode_body(body)?;
        let mut check = RequestValidator::default();
        let name = check.parse_field("name", &document.name, parse::name);
        let spec = document.parse_spec(&mut check, name);
        let spec = check.finish(spec)?;
        Ok(Command::TenantCreate(Box::new(spec)))
    }

    fn parse_spec(
        &self,
        check: &mut RequestValidator,
        name: ValidationResult<Name>,
    ) -> ValidationResult<TenantSpec> {
        let labels = check.validate_labels("labels", &self.labels);
        let annotations = check.validate_labels("annotations", &self.annotations);
        let description = check.validate_description("description", &self.description);
        let mut limit =
            |field, limit| check.validate_range(field, limit, 0..=JSON_SAFE_INTEGER_MAX);
        let pools = limit("quota.pools", self.quota.pools);
        let claims = limit("quota.claims", self.quota.claims);
        let ipv4_addresses = limit("quota.ipv4Addresses", self.quota.ipv4_addresses);
        let ipv6_prefixes_64 = limit("quota.ipv6Prefixes64", self.quota.ipv6_prefixes_64);
        Ok(TenantSpec {
            name: name?,
            labels: labels?,
            annotations: annotations?,
            description: description?,
            quota: command::Quota {
                pools: pools?,
                claims: claims?,
                ipv4_addresses: ipv4_addresses?,
                ipv6_prefixes_64: ipv6_prefixes_64?.map(u128::from),
            },
        })
    }
}

/// An edit of a tenant: a merge patch of [`TenantCreate`].
#[derive(Debug)]
pub struct TenantPatch;

impl TenantPatch {
    /// Parses the body into a command.
    pub fn parse(body: &[u8], tenant: &Name) -> Result<Command, Problem> {
        let (document, stated) =
            patch::decode_merge_patch::<TenantCreate>(body, TenantCreate::FIELDS, &["name"])?;
        let mut check = RequestValidator::default();
        let name = stated.text_if_set("name", &document.name);
        let name = check.parse_optional_field("name", name, parse::name);
        let spec = document.parse_spec(&mut check, Ok(tenant.clone()));
        let both = name.and_then(|name| Ok((name, spec?)));
        let (name, spec) = check.finish(both)?;
        let labels = stated.labels_change("labels", spec.labels);
        let annotations = stated.labels_change("annotations", spec.annotations);
        let mut changes = stated.filter_present_changes([
            ("name", TenantChange::Name(name)),
            ("labels", TenantChange::Labels(labels)),
            ("annotations", TenantChange::Annotations(annotations)),
            ("description", TenantChange::Description(spec.description)),
        ]);
        let quota = spec.quota;
        changes.extend(stated.filter_subfield_changes(
            "quota",
            [
                ("pools", TenantChange::QuotaPools(quota.pools)),
                ("claims", TenantChange::QuotaClaims(quota.claims)),
                (
                    "ipv4Addresses",
                    TenantChange::QuotaIpv4Addresses(quota.ipv4_addresses),
                ),
                (
                    "ipv6Prefixes64",
                    TenantChange::QuotaIpv6Prefixes64(quota.ipv6_prefixes_64),
                ),
            ],
        ));
        Ok(Command::TenantEdit(Box::new(TenantEdit {
            tenant: tenant.clone(),
            changes,
        })))
    }
}
