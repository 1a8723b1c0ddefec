use std::fmt::Write as _;

use expect_test::{Expect, expect};

use super::*;

/// The ordered documents, the conversion notes and all errors.
fn assert_manifest_result(text: &str, expected: &Expect) {
    let mut raw = Vec::new();
    read::parse_manifest_documents("f.yaml", text, &mut raw).unwrap();
    let validation = validate_documents(raw, Name::new("acme").ok().as_ref());
    let mut messages = String::new();
    for document in order::sort_by_dependency(validation.documents) {
        writeln!(messages, "{} {}", document.key, document.creation()).unwrap();
    }
    for note in validation.notes {
        writeln!(messages, "note {note}").unwrap();
    }
    for error in validation.errors {
        writeln!(messages, "fault {}: {}", error.location, error.text).unwrap();
    }
    expected.assert_eq(&messages);
}

#[test]
fn flat_and_enveloped_documents_are_sorted_in_creation_order() {
    assert_manifest_result(
        r#"
kind: Claim
name: web
pool: racks
labels: {app: web}
status: {phase: Allocated}
---
apiVersion: ipamd/v1
kind: Pool
metadata:
  name: racks
  namespace: umbrella
  uid: 5f1c
  labels: {tier: rack}
  annotations: {kubectl.kubernetes.io/last-applied-configuration: "{}", owner: net}
spec:
  parent: row
  prefixLength: 24
---
{"kind": "Pool", "tenant": "umbrella", "name": "row", "parent": "region", "prefixLength": 16}
---
kind: Pool
tenant: umbrella
name: region
cidrs: [10.0.0.0/8]
gateway: null
---
kind: Tenant
name: umbrella
quota: {claims: 5, pools: null}
"#,
        &expect![[r#"
            tenant umbrella {"name":"umbrella","quota":{"claims":5}}
            pool umbrella/region {"cidrs":["10.0.0.0/8"],"name":"region"}
            pool umbrella/row {"name":"row","parent":"region","prefixLength":16}
            pool umbrella/racks {"annotations":{"owner":"net"},"labels":{"tier":"rack"},"name":"racks","parent":"row","prefixLength":24}
            claim acme/web {"labels":{"app":"web"},"name":"web","pool":"racks"}
        "#]],
    );
}

#[test]
fn milo_pools_and_claims_are_converted_with_notes() {
    assert_manifest_result(
        r#"
apiVersion: ipam.miloapis.com/v1alpha1
kind: IPPool
metadata: {name: prod, labels: {environment: consumer}}
spec:
  cidr: 10.128.5.0/20
  ipFamily: IPv4
  visibility: platform
  allocation: {minPrefixLength: 24, maxPrefixLength: 28, strategy: BestFit}
status: {phase: Ready}
---
apiVersion: ipam.miloapis.com/v1alpha1
kind: IPPool
metadata: {name: prod-a}
spec:
  parentPoolRef: {name: prod}
  prefixLength: 24
---
apiVersion: ipam.miloapis.com/v1alpha1
kind: IPClaim
metadata: {name: web, namespace: frontend}
spec:
  ipFamily: IPv4
  prefixLength: 28
  poolRef: {name: prod, projectRef: {name: platform}}
  reclaimPolicy: Delete
  ownerRef: {apiGroup: apps, kind: Deployment, namespace: frontend, name: web}
---
apiVersion: ipam.miloapis.com/v1alpha1
kind: IPClaim
metadata: {name: db, namespace: default}
spec:
  ipFamily: IPv4
  prefixLength: 32
  address: 10.128.0.7
  poolRef: {name: prod}
"#,
        &expect![[r#"
            pool acme/prod {"allowRetain":true,"annotations":{"ipamd/spec":"{\"visibility\":\"platform\"}"},"cidrs":["10.128.0.0/20"],"family":"IPv4","labels":{"environment":"consumer"},"maxPrefixLength":28,"minPrefixLength":24,"name":"prod","strategy":"BestFit"}
            pool acme/prod-a {"allowRetain":true,"name":"prod-a","parent":"prod","prefixLength":24}
            claim acme/frontend.web {"annotations":{"ipamd/namespace":"frontend","ipamd/spec":"{\"ownerRef\":{\"apiGroup\":\"apps\",\"kind\":\"Deployment\",\"name\":\"web\",\"namespace\":\"frontend\"},\"poolRef\":{\"name\":\"prod\",\"projectRef\":{\"name\":\"platform\"}}}"},"family":"IPv4","name":"frontend.web","owner":"frontend/Deployment/web","pool":{"name":"prod","tenant":"platform"},"prefixLength":28,"reclaimPolicy":"Delete"}
            claim acme/db {"annotations":{"ipamd/namespace":"default","ipamd/spec":"{\"address\":\"10.128.0.7\"}"},"cidr":"10.128.0.7/32","family":"IPv4","name":"db","pool":"prod"}
            note f.yaml, document 1: IPPool prod (cidr 10.128.5.0/20 became 10.128.0.0/20) became pool acme/prod
            note f.yaml, document 2: IPPool prod-a became pool acme/prod-a
            note f.yaml, document 3: IPClaim frontend/web became claim acme/frontend.web
            note f.yaml, document 4: IPClaim default/db became claim acme/db
        "#]],
    );
}

#[test]
fn all_validation_errors_are_reported_with_their_field_paths() {
    assert_manifest_result(
        r#"
kind: Pool
name: a
cidrs: [10.0.0.1/8]
strateggy: FirstFit
---
apiVersion: ipamd/v1
kind: Pool
metadata: {name: b c, namespace: acme}
spec: {cidrs: [10.0.0.0/8]}
---
apiVersion: ipamd/v1
kind: Claim
metadata: {name: c, namespace: acme, generateName: c-}
spec: {pool: p}
---
apiVersion: ipamd/v1
kind: Claim
metadata: {name: d, labels: {count: 3}}
spec: {pool: p, prefixLength: 129}
---
kind: Claim
pool: p
---
kind: Network
name: n
---
apiVersion: apps/v1
kind: Pool
metadata: {name: e}
---
just text
---
apiVersion: ipamd/v1
kind: Pool
metadata: {name: g}
spec: {name: g, cidrs: [10.0.0.0/8]}
---
kind: Tenant
name: twice
---
kind: Tenant
name: twice
---
apiVersion: ipam.miloapis.com/v1alpha1
kind: IPPool
metadata: {name: h}
spec: {cidr: 10.0.0.0/99, ipFamily: IPv4, colour: red, allocation: {minPrefixLength: 200}}
---
apiVersion: ipam.miloapis.com/v1alpha1
kind: IPPool
metadata: {name: h}
spec: {cidr: 10.0.0.0/99, ipFamily: IPv5, allocation: {minPrefixLength: 200}}
---
apiVersion: ipam.miloapis.com/v1alpha1
kind: IPAllocation
metadata: {name: i}
"#,
        &expect![[r#"
            tenant twice {"name":"twice"}
            tenant twice {"name":"twice"}
            fault f.yaml, document 1: strateggy is not a field; allowed: name, aliases, resolvedCidrs, manager, formerAddresses, takenFrom, dhcpGraceSeconds, reclaim, space, cidrs, family, parent, prefixLength, cidr, owner, minPrefixLength, maxPrefixLength, defaultPrefixLength, strategy, usableOnly, privateOnly, drain, sharedWith, priority, exclude, subnet, gateway, routes, dns, mtu, parameters, graceSeconds, reclaimPolicy, maxGraceSeconds, allowRetain, maxTtlSeconds, labels, annotations, description, keepEmptySeconds, sparse, classes, scope, carvedFor, reservations, maxRetentionSeconds, allAddresses, dhcpRanges, returnByName, controllers, vlan, vlanDomain, vlanRanges, status
            fault f.yaml, document 2: metadata.name is "b c", which is not a name: 1 to 253 bytes of A-Z a-z 0-9 . _ : ~ -, the first one alphanumeric
            fault f.yaml, document 3: metadata.generateName is not a field; allowed: name, namespace, labels, annotations
            fault f.yaml, document 4: metadata.labels.count is the number 3; allowed: a string
            fault f.yaml, document 5: name is missing; allowed: a name
            fault f.yaml, document 6: kind is "Network"; allowed: Tenant, Class, Pool, Claim, Milo's IPClass, IPPool, IPClaim, or KubeSlice's SliceConfig
            fault f.yaml, document 7: apiVersion is "apps/v1"; allowed: v1, ipamd/v1
            fault f.yaml, document 8: it is not an object; allowed: the fields of a Tenant, Pool or Claim
            fault f.yaml, document 9: spec.name is set; allowed: metadata.name
            fault f.yaml, document 12: spec.colour has no counterpart; allowed: cidr, ipFamily, parentPoolRef, prefixLength, allocation, visibility, classNames, classRef, scope, reservations, maxRetentionLease, vlan, vlanDomain, vlanRanges
            fault f.yaml, document 13: spec.ipFamily is the string "IPv5"; allowed: IPv4, IPv6
            fault f.yaml, document 14: kind is "IPAllocation"; allowed: IPClass, IPPool, IPClaim: Milo's other kinds have no counterpart
            fault f.yaml, document 11: tenant twice is also described in f.yaml, document 10
        "#]],
    );
}

#[test]
fn tenant_comes_from_document_or_flag() {
    let raw = |text: &str| {
        let mut raw = Vec::new();
        read::parse_manifest_documents("f", text, &mut raw).unwrap();
        raw
    };
    let validation = validate_documents(raw("kind: Claim\nname: c\npool: p\n"), None);
    assert_eq!(validation.errors.len(), 1);
    assert!(validation.errors[0].text.starts_with("tenant is missing"));
    let validation = validate_documents(raw("kind: Claim\nname: c\npool: p\ntenant: t\n"), None);
    assert_eq!(validation.documents[0].key.to_string(), "claim t/c");
}

#[test]
fn sorting_terminates_on_parent_cycle() {
    let text = "kind: Pool\nname: a\nparent: b\nprefixLength: 24\n---\nkind: Pool\nname: b\nparent: a\nprefixLength: 24\n";
    let mut raw = Vec::new();
    read::parse_manifest_documents("f", text, &mut raw).unwrap();
    let validation = validate_documents(raw, Name::new("acme").ok().as_ref());
    assert_eq!(order::sort_by_dependency(validation.documents).len(), 2);
}

#[test]
fn milo_shared_pools_and_selectors_are_converted() {
    let fields = |text: &str| {
        let mut raw = Vec::new();
        read::parse_manifest_documents("f", text, &mut raw).unwrap();
        let (location, value) = raw.remove(0);
        Value::from(envelope::unwrap_document(location, value).unwrap().fields)
    };
    let shared = "kind: IPPool\nmetadata: {name: p}\nspec: {cidr: 10.0.0.0/8, ipFamily: IPv4, visibility: shared}\n";
    assert_eq!(fields(shared)["sharedWith"], serde_json::json!(["*"]));
    let selecting = "kind: IPClaim\nmetadata: {name: c}\nspec:\n  ipFamily: IPv4\n  prefixLength: 24\n  \
        poolSelector: {matchLabels: {a: b}, projectRef: {name: platform}}\n";
    assert_eq!(
        fields(selecting)["poolSelector"],
        serde_json::json!({ "matchLabels": { "a": "b" }, "tenant": "platform" })
    );
}

#[test]
fn misspelled_field_in_milo_reference_is_an_error() {
    let messages = |spec: &str| {
        let text = format!("kind: IPClaim\nmetadata: {{name: c}}\nspec: {{{spec}}}\n");
        let mut raw = Vec::new();
        read::parse_manifest_documents("f", &text, &mut raw).unwrap();
        let (location, value) = raw.remove(0);
        match envelope::unwrap_document(location, value) {
            Ok(mut unwrapped) => {
                unwrapped.fields.remove("annotations");
                Value::from(unwrapped.fields).to_string()
            }
            Err(errors) => {
                let texts: Vec<String> = errors.into_iter().map(|error| error.text).collect();
                texts.join(" | ")
            }
        }
    };
    let table = [
        (
            "poolRef: {name: p, projectRef: {apiGroup: x, name: net}}",
            expect![[r#"{"name":"c","pool":{"name":"p","tenant":"net"}}"#]],
        ),
        (
            "poolRef: {name: p, projectRef: {nmae: net}}",
            expect![
                "spec.poolRef.projectRef.nmae has no counterpart; allowed: name, apiGroup | spec.poolRef.projectRef.name is missing; allowed: a project"
            ],
        ),
        (
            "poolRef: {name: p, projectRef: {}}",
            expect!["spec.poolRef.projectRef.name is missing; allowed: a project"],
        ),
        (
            "poolSelector: {matchLabels: {a: b}, projectRef: {nmae: net}}",
            expect![
                "spec.poolSelector.projectRef.nmae has no counterpart; allowed: name, apiGroup | spec.poolSelector.projectRef.name is missing; allowed: a project"
            ],
        ),
        (
            "ownerRef: {apiGroup: apps, kind: Deployment, namespace: n, name: x}",
            expect![[r#"{"name":"c","owner":"n/Deployment/x"}"#]],
        ),
        (
            "ownerRef: {kind: Pod, nmae: x}",
            expect![
                "spec.ownerRef.nmae has no counterpart; allowed: apiGroup, kind, namespace, name"
            ],
        ),
        (
            "ownerRef: {kind: Pod, name: 7.5}",
            expect!["spec.ownerRef.name is 7.5; allowed: a string"],
        ),
    ];
    for (spec, expected) in table {
        expected.assert_eq(&messages(spec));
    }
}

#[test]
fn documented_manifest_example_is_valid() {
    let page = concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/../../docs/reference/ipamctl.md"
    );
    let page = std::fs::read_to_string(page).unwrap();
    let example = page.split("```yaml\n").nth(1).unwrap();
    let example = example.split("```").next().unwrap();
    let validation = |text: &str| {
        let mut raw = Vec::new();
        read::parse_manifest_documents("net.yaml", text, &mut raw).unwrap();
        validate_documents(raw, None)
    };
    let good = validation(example);
    assert_eq!(
        (good.documents.len(), good.errors),
        (2, Vec::new()),
        "{example}"
    );
    let bad = validation(&example.replace("pool: racks", "pool: racks\n  prefixLength: 200"));
    let error = &bad.errors[0];
    let messages = format!("error: {}: {}", error.location, error.text);
    assert!(page.contains(&messages), "{messages}");
}
