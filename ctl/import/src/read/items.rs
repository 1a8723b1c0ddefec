//! Validates the rows of formats that need no mapping, such as exports and Terraform states, and turns them into typed
//! facts.

use api::Problem;
use api::requests::{ClaimCreate, ClassCreate, Naming, PoolCreate};
use api::views::ResolvedCidr;
use ipam_types::name::Name;
use ipam_types::prefix::Prefix;
use serde::Deserialize;
use serde_json::{Value, json};

use super::parsed_row::{ParsedRow, Record};
use crate::facts::origin::{Authority, ExportOrigin, ExportStamp, Origin, SourceLine};
use crate::facts::{Fact, Fault, Host, Item, Matching, Network, SpaceHint, Subject, stated_blocks};
use crate::text::columns::{EXPORT_STAMP, EXPORTED_FROM};
use crate::text::sanitize_names::default_claim_name;

impl ParsedRow {
    pub(crate) fn into_item(self, source: SourceLine, tenant: &Name) -> Item {
        match self {
            Self::Claim(record) => host_item(source, *record, tenant),
            Self::Pool(record) => pool_item(source, *record, tenant),
            Self::Class(fields) => {
                let document = Value::Object(fields);
                let checked = ClassCreate::parse(document.to_string().as_bytes(), tenant);
                match checked.and_then(|_| typed(&document)) {
                    Ok(class) => Item::Class(source, class),
                    Err(problem) => invalid(
                        Origin::new(source),
                        &document,
                        Fault::Refused(Box::new(problem)),
                    ),
                }
            }
            Self::Slice(_) => unreadable(
                source,
                "a SliceIpam needs a file without other claims".to_owned(),
            ),
            Self::Tenant(_) => Item::Skipped(source, "it is the tenant itself".to_owned()),
            Self::Remark(text) => Item::Note(format!("{}: {text}", source.file)),
            Self::Skipped(reason) | Self::OfOtherKind(reason) => Item::Skipped(source, reason),
            Self::Invalid(detail) => unreadable(source, detail),
        }
    }
}

fn pool_item(source: SourceLine, mut record: Record, tenant: &Name) -> Item {
    let origin = take_origin(source, &mut record);
    let networks = record
        .fields
        .remove("resolvedCidrs")
        .unwrap_or_else(|| json!([]));
    let document = Value::Object(record.fields);
    if let Some(detail) = record.unreadable {
        return invalid(origin, &document, Fault::Unreadable(detail));
    }
    let read = || {
        let mut networks: Vec<ResolvedCidr> = typed(&networks)?;
        PoolCreate::parse(document.to_string().as_bytes(), tenant)?;
        let mut pool: Box<PoolCreate> = typed(&document)?;
        // Drop the resolved CIDRs that are not among the pool's blocks, because the user may have edited the blocks in
        // the file.
        networks.retain(|one| stated_blocks(&pool).any(|it| it == one.cidr.0));
        pool.resolved_cidrs = networks;
        Ok(pool)
    };
    match read() {
        Ok(pool) => Item::Fact(Fact::new(origin, Subject::Network(Network::Pool(pool)))),
        Err(problem) => invalid(origin, &document, Fault::Refused(Box::new(problem))),
    }
}

fn host_item(source: SourceLine, mut record: Record, tenant: &Name) -> Item {
    let mut origin = take_origin(source, &mut record);
    let mut fields = record.fields;
    origin.generation = fields
        .remove("generation")
        .and_then(|it| it.as_u64().or_else(|| it.as_str()?.parse().ok()));
    let mut take_name = |field: &str| {
        // Leave a JSON object in place. It is not the name of a space but the scope of a class, which is a field of the
        // claim.
        fields.get(field).filter(|value| !value.is_object())?;
        Name::new(fields.remove(field)?.as_str()?).ok()
    };
    let space = take_name("space")
        .map(SpaceHint::Stated)
        .or(take_name("scope").map(SpaceHint::Scope));
    if let Some(cidr) = fields.get("cidr").and_then(Value::as_str) {
        let (unnamed, is_single) = (
            default_claim_name(cidr),
            cidr.parse().is_ok_and(Prefix::is_single),
        );
        let is_unnamed = *fields
            .entry("name")
            .or_insert_with(|| unnamed.as_str().into())
            == unnamed;
        let names_holder = origin.generation.is_some()
            || ["owner", "router", "inDhcpRange"]
                .iter()
                .any(|it| fields.contains_key(*it));
        if is_single && is_unnamed && !names_holder {
            origin.authority = Authority::FixedHost;
        }
    }
    let false_fields = fields.iter().filter(|(_, value)| **value == false);
    let matching = Matching {
        former_name: record.former_name,
        false_fields: false_fields.map(|(field, _)| field.clone()).collect(),
        unknown_labels: &[],
    };
    let (claim, fault) = typed_claim(fields.into(), tenant);
    let host = Host {
        claim,
        space: space.unwrap_or(record.space),
        written_name: String::new(),
        matching,
        fault: record.unreadable.map(Fault::Unreadable).or(fault),
    };
    Item::Fact(Fact::new(origin, Subject::Host(Box::new(host))))
}

/// Deserializes a claim. If a field is unknown or has the wrong type, returns a claim with only its name, block and
/// choice of pool, and the error that a node would give.
fn typed_claim(mut document: Value, tenant: &Name) -> (ClaimCreate, Option<Fault>) {
    let problem = match typed(&document) {
        Ok(claim) => return (claim, None),
        Err(problem) => problem,
    };
    let claim = ClaimCreate {
        name: typed(&document["name"]).ok(),
        cidr: typed(&document["cidr"]).ok(),
        pool: typed(&document["pool"]).ok(),
        pool_selector: typed(&document["poolSelector"]).ok(),
        class: typed(&document["class"]).ok(),
        ..ClaimCreate::default()
    };
    // Insert a placeholder pool, so that validation does not report a missing pool. The import's plan supplies the real
    // pool later.
    if ["pool", "poolSelector", "class"]
        .iter()
        .all(|it| document[it].is_null())
    {
        document["pool"] = "none".into();
    }
    let naming = Naming {
        idempotency_key: None,
        random: &|| 0,
    };
    let checked = ClaimCreate::parse(document.to_string().as_bytes(), tenant, naming);
    (
        claim,
        Some(Fault::Refused(Box::new(checked.err().unwrap_or(problem)))),
    )
}

/// Builds a row's `Origin`, and removes the fields that describe the export itself (its tenant and stamp) from the
/// record.
fn take_origin(source: SourceLine, record: &mut Record) -> Origin {
    let fields = &mut record.fields;
    let tenant = fields.remove(EXPORTED_FROM).and_then(|it| typed(&it).ok());
    let stamp = fields.remove(EXPORT_STAMP).and_then(|written| {
        let stamp = parse_stamp(&written);
        if stamp.is_none() {
            record.unreadable = Some(format!("{EXPORT_STAMP} is {written}; allowed: the cluster, revision and time, as the export wrote them"));
        }
        stamp
    });
    let is_export = tenant.is_some()
        || stamp.is_some()
        || fields.contains_key("generation")
        || fields.contains_key("resolvedCidrs");
    Origin {
        export: (is_export && record.terraform.is_none()).then(|| {
            Box::new(ExportOrigin {
                tenant,
                stamp,
                lacks_details: record.is_allocation,
            })
        }),
        terraform: record.terraform.take(),
        is_of_other_tenant: record.is_of_other_tenant,
        ..Origin::new(source)
    }
}

/// Parses an export's stamp from a JSON object, or from a CSV cell of the form `cluster=…;revision=…;time=…`.
fn parse_stamp(written: &Value) -> Option<ExportStamp> {
    let Some(cell) = written.as_str() else {
        return typed(written).ok();
    };
    let part = |key| cell.split(';').find_map(|it| it.trim().strip_prefix(key));
    Some(ExportStamp {
        cluster: part("cluster=").map(str::parse).transpose().ok()?,
        revision: part("revision=")?.parse().ok()?,
        time: part("time=")?.parse().ok()?,
        filtered: part("filtered=").is_some(),
    })
}

fn typed<'a, T: Deserialize<'a>>(document: &'a Value) -> Result<T, Problem> {
    T::deserialize(document).map_err(Problem::invalid_json)
}

fn invalid(origin: Origin, document: &Value, fault: Fault) -> Item {
    let [name, cidr] = ["name", "cidr"].map(|it| typed(&document[it]).unwrap_or_default());
    Item::Invalid {
        origin,
        name,
        cidr,
        fault,
    }
}

fn unreadable(source: SourceLine, detail: String) -> Item {
    invalid(Origin::new(source), &Value::Null, Fault::Unreadable(detail))
}
