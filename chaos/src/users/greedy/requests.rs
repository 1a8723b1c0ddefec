//! Builds the largest valid request for a route, about the objects that earlier requests have made.

use anyhow::{Context, Result, bail};
use api::routes::Operation;
use serde_json::{Map, Value, json};

const NAME_BYTES: usize = 253;
/// The number of parts of a split. Each part copies its pool's settings, so the most that the API allows would not fit
/// on the disks of a fault test.
const SPLIT_PARTS: usize = 4;

/// The commands that must precede each repetition of a command, because that command uses up an object.
pub(super) fn prerequisites(id: &str) -> &'static [&'static str] {
    match id {
        "tenant_delete" => &["tenant_create"],
        "pool_delete" | "pool_split" => &["pool_create"],
        "pool_merge" => &["pool_create", "pool_split"],
        "alias_delete" => &["pool_rename"],
        "class_delete" => &["class_create"],
        "claim_release" | "claim_grow" | "owner_release" => &["claim_create"],
        "claim_restore" => &["claim_create", "claim_release"],
        "allocation_reclaim" => &["claim_move"],
        _ => &[],
    }
}

/// About how many bytes of stored records a command replaces.
pub(super) fn replaced_bytes(command: &Operation) -> usize {
    match command.id {
        "pool_split" | "pool_merge" => SPLIT_PARTS * 800_000,
        id if id.starts_with("pool_") || id.starts_with("alias_") => 800_000,
        _ => 0,
    }
}

/// The newest object of each kind, to which the next request refers.
#[derive(Debug, Default)]
pub(super) struct GreedyRequests {
    /// The schemas of the `OpenAPI` document.
    schemas: Value,
    /// Counts the requests, to make names unique.
    serial: usize,
    tenant: String,
    pool: String,
    /// The name that the pool had before its last rename.
    alias: String,
    space: Value,
    /// The other parts of the last split.
    siblings: Vec<Value>,
    class: String,
    /// The last response about the claim, and the response before it.
    claim: Value,
    previous_claim: Value,
    /// The names of the pools that were made since the caller last emptied this list.
    pub(super) new_pools: Vec<String>,
}

impl GreedyRequests {
    pub(super) fn new() -> Result<Self> {
        let mut document: Value = serde_json::from_str(&api::openapi::generate())?;
        Ok(Self {
            schemas: document["components"]["schemas"].take(),
            ..Self::default()
        })
    }

    pub(super) fn tenant(&self) -> &str {
        &self.tenant
    }

    /// The path and body of the next request for `command`. `revision` is the newest known revision.
    pub(super) fn next(&mut self, command: &Operation, revision: u64) -> Result<(String, Value)> {
        self.serial += 1;
        let mut path = command.path.to_owned();
        for parameter in command.path_parameters() {
            let value = match parameter {
                "tenant" => self.tenant.clone(),
                "pool" if command.id == "pool_insert" => self.name(0, NAME_BYTES),
                "pool" => self.pool.clone(),
                "name" => self.alias.clone(),
                "class" => self.class.clone(),
                "claim" => text(&self.claim["name"]),
                other => bail!("{} needs a value for {{{other}}}", command.id),
            };
            path = path.replace(&format!("{{{parameter}}}"), &value);
        }
        let Some(schema) = command.request else {
            return Ok((path, Value::Null));
        };
        let mut body = self.largest_object(schema)?;
        if let Value::Object(special) = self.special_fields(command.id, revision)? {
            body.extend(special);
        }
        body.retain(|_, value| !value.is_null());
        Ok((path, body.into()))
    }

    /// Makes the objects of a request the subjects of later requests. Without an `answer`, the request has probably
    /// taken effect.
    pub(super) fn record_effect(
        &mut self,
        command: &Operation,
        body: &Value,
        answer: Option<&Value>,
    ) {
        let name = text(&body["name"]);
        match command.id {
            "tenant_create" => self.tenant = name,
            "class_create" => self.class = name,
            "pool_create" | "pool_rename" => {
                self.alias = std::mem::replace(&mut self.pool, name.clone());
                self.new_pools.push(name);
            }
            "pool_insert" => self.new_pools.push(self.name(0, NAME_BYTES)),
            "pool_split" => {
                self.siblings = body["names"].as_array().cloned().unwrap_or_default();
                self.new_pools.extend(self.siblings.iter().map(text));
                self.pool = text(&self.siblings.remove(0));
            }
            id if id.starts_with("claim_")
                && let Some(answer) = answer =>
            {
                self.previous_claim = std::mem::replace(&mut self.claim, answer.clone());
            }
            _ => {}
        }
        if let Some(space) = body.get("space") {
            self.space = space.clone();
        }
    }

    /// An object with the schema's required fields, and with all of its fields that can be large.
    fn largest_object(&self, schema: &str) -> Result<Map<String, Value>> {
        let schema = &self.schemas[schema];
        let required = schema["required"].as_array().cloned().unwrap_or_default();
        let mut object = Map::new();
        for (field, property) in schema["properties"].as_object().context("properties")? {
            let value = self.largest_value(field).or_else(|| {
                let value = match property["type"].as_str() {
                    Some("integer") => property["maximum"].clone(),
                    Some("boolean") => true.into(),
                    _ => self.name(0, NAME_BYTES).into(),
                };
                required.contains(&json!(field)).then_some(value)
            });
            object.extend(value.map(|value| (field.clone(), value)));
        }
        Ok(object)
    }

    /// The largest value of a field that has the same meaning in all routes. The limits are those of the manual.
    fn largest_value(&self, field: &str) -> Option<Value> {
        let labels = |count: usize| -> Value {
            // The keys never change, because an edit adds its keys to the existing ones.
            let label = |index| (format!("{index:k<63}"), self.name(index, 255));
            (100..100 + count).map(label).collect()
        };
        Some(match field {
            "labels" | "annotations" => labels(64),
            "parameters" => labels(16),
            "description" | "owner" => self.name(0, 1_024).into(),
            "ttlSeconds" => u32::MAX.into(),
            "generation" => self.claim["status"]["generation"].clone(),
            "sharedWith" | "controllers" => self.names(1_000, NAME_BYTES),
            "exclude" => repeated(1_000, |index| {
                let address = format!("10.0.{}.{}", 128 + index / 128, index % 128 * 2);
                json!({ "addresses": address, "reason": self.name(index, 255) })
            }),
            "routes" => repeated(64, |index| json!({ "dst": format!("172.16.{index}.0/24") })),
            "dns" => {
                let domain = |index| vec![self.name(index, 62); 4].join(".").into();
                json!({ "search": repeated(16, domain), "options": self.names(16, 255) })
            }
            // A series of reports reaches the 1,000 messages that a tenant stores.
            "conflicts" => self.names(4, 256),
            "details" => json!({ "otherHostIds": self.names(256, NAME_BYTES) }),
            _ => return None,
        })
    }

    /// The fields that depend on the route or on earlier requests. `null` leaves a field out.
    fn special_fields(&self, id: &str, revision: u64) -> Result<Value> {
        let (name, owner) = (self.name(0, NAME_BYTES), &self.claim["owner"]);
        // An address outside the exclusions, whose neighbour stays free so that its claim can grow.
        let address = format!(
            "10.0.{}.{}/32",
            self.serial / 128 % 128,
            self.serial % 128 * 2
        );
        let networks = |count| repeated(count, |index| format!("10.{index}.0.0/16").into());
        Ok(match id {
            "pool_create" => json!({ "cidrs": networks(1), "space": name, "owner": null }),
            "pool_edit" | "claim_edit" => json!({ "owner": null }),
            "pool_resize" => json!({ "cidrs": networks(255 + self.serial % 2) }),
            "pool_split" => json!({
                "prefixLength": 16 + SPLIT_PARTS.ilog2(),
                "names": self.names(SPLIT_PARTS, NAME_BYTES),
            }),
            "pool_merge" => json!({ "pools": self.siblings }),
            "pool_move" => json!({ "space": name }),
            "pool_insert" => json!({ "cidrs": networks(256), "space": self.space }),
            "class_create" => json!({
                "family": "IPv4",
                "defaultPrefixLength": 24,
                "poolPer": self.names(16, 63),
                "uniqueWithin": self.names(16, 63),
            }),
            "claim_create" => json!({ "name": name, "pool": self.pool, "cidr": address }),
            "claim_confirm" | "claim_renew" => json!({ "owner": owner }),
            "claim_grow" => json!({ "prefixLength": 31 }),
            "claim_move" => json!({ "cidr": address }),
            "allocation_reclaim" => {
                let status = &self.previous_claim["status"];
                let (cidr, generation) = (&status["allocatedCIDR"], &status["generation"]);
                json!({ "cidr": cidr, "generation": generation, "space": self.space })
            }
            "batch_apply" => {
                // Alternate between the largest claims and the most claims that fit into a request.
                let (count, claim) = if self.serial.is_multiple_of(2) {
                    (23, self.largest_object("ClaimCreate")?)
                } else {
                    (1_000, Map::new())
                };
                let operation = |index| {
                    let mut claim = Value::from(claim.clone());
                    claim["name"] = self.name(index, NAME_BYTES).into();
                    claim["pool"] = self.pool.clone().into();
                    json!({ "createClaim": claim })
                };
                json!({ "operations": repeated(count, operation) })
            }
            "owner_release" => json!({ "owner": owner, "asOfRevision": revision }),
            "owners_reconcile" => {
                let live = repeated(5_000, |index| format!("{index}/{}", &name[..190]).into());
                let labels = json!({ "scope": self.name(0, 255) });
                json!({ "scope": { "labels": labels }, "epoch": self.serial, "live": live })
            }
            "recovery_report" => json!({ "restoreRevision": 0, "recovered": u32::MAX }),
            _ => Value::Null,
        })
    }

    /// A name of `length` bytes that no other request uses.
    fn name(&self, index: usize, length: usize) -> String {
        format!("{:x<length$}", format!("g{}-{index}", self.serial))
    }

    fn names(&self, count: usize, length: usize) -> Value {
        repeated(count, |index| self.name(index, length).into())
    }
}

fn repeated(count: usize, item: impl Fn(usize) -> Value) -> Value {
    (0..count).map(item).collect()
}

fn text(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_owned()
}
