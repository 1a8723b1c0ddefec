//! Tests `api::diff` with random documents, against the patch parser and the state machine.

use api::diff::{Document, Fields, is_automatic_exclusion, keep_automatic_exclusions};
use api::requests::{ClaimCreate, ClassCreate, ClassPatch, PoolCreate, TenantCreate};
use ipam_types::name::Name;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use serde_json::{Value, json};

use super::{ApiHarness, acme_tenant};

const RANDOM_CASE_COUNT: u64 = 300;

struct ResourceFieldSamples {
    fields: Fields,
    /// The fields of every document.
    base: Value,
    /// The values of each mutable field. A document may also lack the field.
    samples: Value,
    /// The other fields, and those that need a particular address.
    immutable: &'static str,
    create: fn(&mut ApiHarness, &Value) -> (u16, Value),
    edit: fn(&mut ApiHarness, &Value) -> (u16, Value),
}

fn with_metadata_samples(mut samples: Value) -> Value {
    samples["labels"] = json!([{}, { "a": "1" }, { "a": "2", "b": "" }, { "c": "3" }]);
    samples["annotations"] = samples["labels"].clone();
    samples["description"] = json!(["", "one", "two"]);
    samples
}

fn pool_field_samples() -> ResourceFieldSamples {
    let mut samples = json!({
        "cidrs": [["10.0.0.0/24"], [{ "cidr": "10.0.0.0/24" }], ["10.0.0.0/24", "10.0.1.0/24"]],
        "minPrefixLength": [24, 26], "maxPrefixLength": [30, 32], "defaultPrefixLength": [28, 32],
        "strategy": ["FirstFit", "BestFit"], "priority": [5, 100], "sharedWith": [[], ["*"], ["a", "b"]],
        "exclude": [[], ["10.0.0.9"], [{ "addresses": "10.0.0.9", "reason": "printer" }]],
        "subnet": ["10.0.0.0/22"], "gateway": ["10.0.0.1", "off"], "routes": [[], [{ "dst": "0.0.0.0/0" }]],
        "dns": [{}, { "domain": "a.example" }, { "nameservers": ["10.0.0.53"], "search": ["b.example"] }],
        "mtu": [1400, 9000], "parameters": [{}, { "vlan": "7" }, { "interface": "eth0", "vlan": "8" }],
        "classes": [["a"], ["a", "b"]], "scope": [{}, { "site": "a" }, { "site": "b", "rack": "1" }],
        "reservations": [{ "leading": 2 }, { "trailing": 1, "unitPrefixLength": 30 }],
        "graceSeconds": [0, 60], "maxGraceSeconds": [60, 90], "maxTtlSeconds": [600], "maxRetentionSeconds": [600],
        "reclaimPolicy": ["Delete", "Retain"], "allowRetain": [true],
        "dhcpRanges": [[], ["10.0.0.100-10.0.0.109"], ["10.0.0.104/29", "10.0.0.120/30"]],
        "controllers": [[], ["west", "east"], ["east"]],
        "vlanDomain": ["a", "b"], "vlanRanges": [[], ["100-199", "5"]],
    });
    for (field, kind) in PoolCreate::field_types() {
        if kind.as_deref() == Some("boolean") && samples[&field].is_null() {
            samples[&field] = json!([false, true]);
        }
    }
    ResourceFieldSamples {
        fields: PoolCreate::FIELDS,
        base: json!({ "name": "p", "cidrs": ["10.0.0.0/24"], "defaultPrefixLength": 32, "classes": ["a"] }),
        samples: with_metadata_samples(samples),
        // `vlan` also writes a label, which each client keeps out of its comparison.
        immutable: "space family parent prefixLength cidr owner keepEmptySeconds carvedFor vlan",
        create: ApiHarness::pool_create,
        edit: ApiHarness::pool_edit,
    }
}

fn claim_field_samples() -> ResourceFieldSamples {
    ResourceFieldSamples {
        fields: ClaimCreate::FIELDS,
        base: json!({ "name": "c", "pool": "p" }),
        samples: with_metadata_samples(
            json!({ "ttlSeconds": [60, 90], "graceSeconds": [0, 30], "reclaimPolicy": ["Delete", "Retain"] }),
        ),
        immutable: "pool poolSelector class scope target purpose prefixLength cidr within family owner router inDhcpRange",
        create: |api, claim| {
            api.pool_create(&json!({ "name": "p", "cidrs": ["10.0.0.0/24"], "maxGraceSeconds": 60, "allowRetain": true }));
            api.claim_create(claim)
        },
        edit: ApiHarness::claim_edit,
    }
}

/// A claim at an address that is both a gateway and in a DHCP range, so that either placement fits it.
fn placed_claim_field_samples() -> ResourceFieldSamples {
    let mut resource = claim_field_samples();
    resource.base["cidr"] = json!("10.0.0.1/32");
    resource.samples["router"] = json!([false, true]);
    resource.samples["inDhcpRange"] = json!([false, true]);
    resource.create = |api, claim| {
        api.pool_create(&json!({ "name": "p", "cidrs": ["10.0.0.0/24"], "maxGraceSeconds": 60, "allowRetain": true }));
        api.pool_edit(&json!({ "gateway": "first", "dhcpRanges": ["10.0.0.0/25"] }));
        let mut exported = claim.clone();
        exported["exported"] = json!({ "phase": "Allocated" });
        api.claim_create(&exported)
    };
    resource
}

fn class_field_samples() -> ResourceFieldSamples {
    ResourceFieldSamples {
        fields: ClassCreate::FIELDS,
        base: json!({ "name": "k", "family": "IPv4", "poolPer": ["site"], "defaultPrefixLength": 24 }),
        samples: with_metadata_samples(json!({
            "minPrefixLength": [20, 22], "maxPrefixLength": [26, 28], "defaultPrefixLength": [24, 25],
            "reservations": [{ "leading": 2 }, { "trailing": 1, "unitPrefixLength": 30 }],
            "reclaimPolicy": ["Delete", "Retain"], "retentionSeconds": [60], "default": [false, true],
        })),
        immutable: "parent poolPer uniqueWithin",
        create: |api, class| {
            api.apply(ClassCreate::parse(
                class.to_string().as_bytes(),
                &acme_tenant(),
            ))
        },
        edit: |api, patch| {
            let (class, patch) = (Name::new("k").unwrap(), patch.to_string());
            api.apply(ClassPatch::parse(
                patch.as_bytes(),
                &acme_tenant(),
                &class,
                None,
            ))
        },
    }
}

fn tenant_field_samples() -> ResourceFieldSamples {
    ResourceFieldSamples {
        fields: TenantCreate::FIELDS,
        base: json!({ "name": "acme" }),
        samples: with_metadata_samples(
            json!({ "quota": [{}, { "pools": 1 }, { "claims": 2, "ipv6Prefixes64": 3 }] }),
        ),
        immutable: "",
        create: ApiHarness::tenant_edit,
        edit: ApiHarness::tenant_edit,
    }
}

fn to_json_object(value: &Value) -> Document {
    value.as_object().unwrap().clone()
}

/// A response without what the server has added.
fn strip_server_fields((status, mut shown): (u16, Value)) -> Document {
    assert!(status < 300, "{shown}");
    let pool = shown.clone();
    shown.as_object_mut().unwrap().remove("status");
    if let Some(exclude) = shown.get_mut("exclude").and_then(Value::as_array_mut) {
        exclude.retain(|one| !is_automatic_exclusion(&pool, one));
        if exclude.is_empty() {
            shown.as_object_mut().unwrap().remove("exclude");
        }
    }
    to_json_object(&shown)
}

impl ResourceFieldSamples {
    /// A random document that the server accepts, the server that has it, and its response.
    fn create_random(&self, random: &mut StdRng) -> (Document, ApiHarness, Document) {
        loop {
            let mut document = to_json_object(&self.base);
            for (field, values) in to_json_object(&self.samples) {
                if random.random_bool(0.4) {
                    let value = values.as_array().unwrap().choose(random).unwrap();
                    document.insert(field, value.clone());
                }
            }
            let mut api = ApiHarness::new();
            let created = (self.create)(&mut api, &document.clone().into());
            if created.0 < 300 {
                return (document, api, strip_server_fields(created));
            }
        }
    }
}

#[test]
fn patch_turns_one_random_document_into_the_other() {
    for resource in [
        pool_field_samples(),
        claim_field_samples(),
        placed_claim_field_samples(),
        class_field_samples(),
        tenant_field_samples(),
    ] {
        let fields = resource.fields;
        let mut unpatched: Vec<String> = fields.names().collect();
        unpatched.retain(|field| !resource.immutable.split(' ').any(|name| name == field));
        for seed in 0..RANDOM_CASE_COUNT {
            let random = &mut StdRng::seed_from_u64(seed);
            let (request, mut api, shown) = resource.create_random(random);
            let (wanted, _, expected) = resource.create_random(random);
            // Clients compare a configuration with another one, or with a response.
            let before = if seed % 2 == 0 { &request } else { &shown };
            let mut after = wanted.clone();
            after.extend(
                shown
                    .get_key_value("space")
                    .filter(|_| seed % 2 == 1)
                    .map(|(key, value)| (key.clone(), value.clone())),
            );
            let patch = fields.patch(before, &after);
            let merged = fields.merged(before, &patch);
            assert_eq!(
                fields.patch(&merged, &after),
                Document::new(),
                "seed {seed}"
            );
            unpatched.retain(|field| !patch.contains_key(field));
            let edited = (resource.edit)(&mut api, &patch.clone().into());
            assert_eq!(
                strip_server_fields(edited),
                expected,
                "seed {seed}: {patch:?}"
            );
        }
        assert_eq!(unpatched, [""; 0], "add samples for these fields");
    }
}

#[test]
fn patch_has_only_what_differs() {
    let before = json!({
        "name": "p", "parent": { "tenant": "t", "name": "n" }, "scope": { "a": "1", "b": "2" }, "dns": { "domain": "d" },
        "status": { "revision": 1 },
    });
    // The changed members of the second document, and the patch.
    for (changed, expected) in [
        (
            json!({ "drain": false, "labels": {}, "exclude": [], "status": null }),
            json!({}),
        ),
        (
            json!({ "scope": { "a": "1" } }),
            json!({ "scope": { "b": null } }),
        ),
        (
            json!({ "scope": null }),
            json!({ "scope": { "a": null, "b": null } }),
        ),
        (json!({ "dns": {} }), json!({ "dns": { "domain": null } })),
        (
            json!({ "dns": null, "parameters": {} }),
            json!({ "dns": null, "parameters": {} }),
        ),
        (
            json!({ "parent": { "tenant": "t", "name": "m" } }),
            json!({ "parent": { "tenant": "t", "name": "m" } }),
        ),
        // The server reports these.
        (
            json!({ "labels": 5, "misspelt": 1 }),
            json!({ "labels": 5, "misspelt": 1 }),
        ),
    ] {
        let mut after = to_json_object(&before);
        after.extend(to_json_object(&changed));
        let patch = PoolCreate::FIELDS.patch(&to_json_object(&before), &after);
        assert_eq!(Value::from(patch), expected, "{changed}");
    }
}

#[test]
fn pool_patch_keeps_exclusions_that_the_server_added() {
    let mut api = ApiHarness::new();
    api.pool_create(&json!({ "name": "p", "cidrs": ["10.0.0.0/24"], "gateway": "first" }));
    let (_, mut pool) = api.pool_edit(&json!({ "gateway": "last" }));
    let former = pool["exclude"].as_array().unwrap().clone();
    assert_eq!(former.len(), 1, "{pool}");
    // The configured list, and whether it differs from the one before.
    for (configured, differs) in [
        (json!([]), false),
        (json!(["10.0.0.9"]), true),
        (json!(["10.0.0.9"]), false),
        (json!([]), true),
        (Value::Null, false),
        (json!(former), false),
    ] {
        let mut patch = to_json_object(&json!({ "exclude": configured }));
        keep_automatic_exclusions(&pool, &mut patch);
        assert_eq!(!patch.is_empty(), differs, "{configured}");
        pool = api.pool_edit(&patch.into()).1;
        let exclude = pool["exclude"].as_array().unwrap();
        assert!(former.iter().all(|one| exclude.contains(one)), "{pool}");
        assert_eq!(
            exclude.contains(&json!("10.0.0.9")),
            configured[0] == "10.0.0.9"
        );
    }
}
