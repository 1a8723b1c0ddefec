//! Draws the requests of two tenants for pools, classes and claims. It reads the state, so that most of them are accepted.

use allocator::State;
use ipam_types::command::Manager;
use ipam_types::filter::{ClaimFilter, PoolFilter};
use ipam_types::name::Name;
use ipam_types::prefix::Prefix;

use ipam_types::view::{ClaimView, PoolView};
use serde_json::{Value, json};

use super::choices::FuzzChoices;
use super::network_requests::random_network_request;
use super::request::{RequestParts, TenantRequest};
use super::vlans::add_random_vlan_fields;

/// The tenant that has most of the pools.
pub const OWNER_TENANT: &str = "a";
/// The tenant that uses the shared ones.
pub const GUEST_TENANT: &str = "b";
/// The host that reports after a restore, which is also the load balancer controller of some pools.
pub(crate) const REPORTER: &str = "n0";

/// Creates the tenants, a pool and the classes.
pub(super) fn setup_requests(choices: &mut FuzzChoices<'_>) -> Vec<TenantRequest> {
    let post = |tenant, path: &str, body| TenantRequest {
        method: "POST",
        tenant,
        path: path.to_owned(),
        body,
    };
    let (family, cidr) = (
        choices.family,
        choices.random_block_near(choices.whole_address_range(), 6, 7),
    );
    let subnets = json!({ "name": "k0", "family": family, "poolPer": ["site"], "defaultPrefixLength": choices.prefix_length_for_host_bits(3) });
    vec![
        post(OWNER_TENANT, "", json!({ "name": OWNER_TENANT })),
        post(GUEST_TENANT, "", json!({ "name": GUEST_TENANT })),
        post(
            OWNER_TENANT,
            "pools",
            json!({ "name": "p0", "cidrs": [cidr.to_string()], "gateway": "first", "classes": ["k0", "k2"], "sharedWith": ["*"] }),
        ),
        post(OWNER_TENANT, "classes", subnets),
        post(
            OWNER_TENANT,
            "classes",
            json!({ "name": "k1", "family": family, "parent": "k0" }),
        ),
    ]
}

/// The next request. With `is_for_export`, only the guest uses pools of the other tenant, and no time limit is short.
pub(super) fn next_random_request(
    choices: &mut FuzzChoices<'_>,
    state: &State,
    is_for_export: bool,
) -> TenantRequest {
    let tenant = if choices.one_in(6) {
        GUEST_TENANT
    } else {
        OWNER_TENANT
    };
    let pools = list_tenant_pools(state, tenant);
    let is_foreign = if tenant == GUEST_TENANT {
        !choices.one_in(3)
    } else {
        !is_for_export && choices.one_in(12)
    };
    let others = list_tenant_pools(
        state,
        if tenant == GUEST_TENANT {
            OWNER_TENANT
        } else {
            GUEST_TENANT
        },
    );
    let from = choices
        .one_of(if is_foreign { &others } else { &pools })
        .cloned();
    let pool = choices.one_of(&pools).cloned();
    let claims = state
        .lists()
        .claims(&parse_name(tenant), &ClaimFilter::default(), None, 100);
    let claim = claims
        .ok()
        .and_then(|page| choices.one_of(&page.items).cloned());
    // An export history of an older version stays the same for its seed.
    let has_networks = !is_for_export || state.version() >= 6;
    if let Some(pool) = pool.as_ref().filter(|_| has_networks && choices.one_in(4)) {
        let (method, path, mut body) =
            random_network_request(choices, pool, claim.as_ref(), is_for_export);
        if let Some(is_set) = body["returnByName"]
            .as_bool()
            .filter(|_| state.version() >= 7)
        {
            body["controllers"] = json!(is_set.then_some([REPORTER]));
        }
        return TenantRequest {
            method,
            tenant,
            path,
            body,
        };
    }
    let mut draw = RequestGenerator {
        choices,
        has_version_5: state.version() >= 5,
        is_for_export,
        tenant,
    };
    let (method, path, mut body) = match (draw.choices.below(32), pool, from, claim) {
        (0..4, _, Some(parent), _) => (
            "POST",
            "pools".to_owned(),
            draw.random_child_pool_body(&parent),
        ),
        (4..8, Some(pool), ..) => ("PATCH", pool_url_path(&pool), draw.random_pool_patch(&pool)),
        (8..10, Some(pool), ..) => ("DELETE", pool_url_path(&pool), Value::Null),
        (10..15, Some(pool), ..) => draw.random_address_plan_request(&pool, &pools),
        (15, ..) => draw.random_class_request(),
        (16, _, Some(pool), Some(claim)) if draw.has_version_5 => {
            draw.random_claim_move(&claim, &pool)
        }
        (16..23, .., Some(claim)) => draw.random_request_on_claim(&claim),
        (16.., _, Some(pool), _) => (
            "POST",
            "claims".to_owned(),
            draw.random_claim_body(&pool, state.is_recovering()),
        ),
        _ => ("POST", "pools".to_owned(), draw.random_root_pool_body()),
    };
    if state.version() >= 7
        && (path == "pools" || (method == "PATCH" && path.starts_with("pools/")))
    {
        add_random_vlan_fields(choices, &pools, &mut body);
        if choices.one_in(4) {
            let servers = pools
                .iter()
                .take(4)
                .map(|it| choices.random_address_in(it.cidrs[0].cidr));
            body["dns"] = json!({ "nameservers": servers.collect::<Vec<_>>() });
        }
    }
    TenantRequest {
        method,
        tenant,
        path,
        body,
    }
}

pub(super) fn parse_name(text: &str) -> Name {
    Name::new(text).expect("a valid name")
}

/// All pages, since a page also ends at a number of bytes.
pub(super) fn list_tenant_pools(state: &State, tenant: &str) -> Vec<PoolView> {
    let (tenant, filter) = (parse_name(tenant), PoolFilter::default());
    let read = |after: Option<&Name>| state.lists().pools(&tenant, &filter, after, 100).ok();
    let pages = std::iter::successors(read(None), |page| read(Some(page.next.as_ref()?)));
    pages.flat_map(|page| page.items).collect()
}

fn pool_url_path(pool: &PoolView) -> String {
    format!("pools/{}", pool.spec.name)
}

struct RequestGenerator<'c, 'i> {
    choices: &'c mut FuzzChoices<'i>,
    has_version_5: bool,
    is_for_export: bool,
    tenant: &'static str,
}

impl RequestGenerator<'_, '_> {
    fn random_duration_seconds(&mut self) -> u32 {
        let least = if self.is_for_export { 3_600 } else { 1 };
        least + u32::from(self.choices.below(60))
    }

    fn random_pool_cidr(&mut self, pool: &PoolView) -> Prefix {
        self.choices
            .one_of(&pool.cidrs)
            .map_or(self.choices.whole_address_range(), |one| one.cidr)
    }

    /// The pool's name or, sometimes, an alias.
    fn pool_name_or_alias(&mut self, pool: &PoolView) -> Value {
        let alias = self
            .choices
            .one_of(&pool.spec.aliases)
            .filter(|_| self.choices.one_in(2));
        let name = alias.map_or(&pool.spec.name, |alias| &alias.name);
        if pool.spec.tenant.as_str() == self.tenant {
            json!(name)
        } else {
            json!({ "tenant": pool.spec.tenant, "name": name })
        }
    }

    fn random_root_pool_body(&mut self) -> Value {
        let cidr = self
            .choices
            .random_block_near(self.choices.whole_address_range(), 3, 6);
        let mut cidrs = vec![cidr.to_string()];
        if self.choices.one_in(6) {
            cidrs.push(
                self.choices
                    .random_block_near(self.choices.whole_address_range(), 2, 5)
                    .to_string(),
            );
        }
        let space = self
            .choices
            .random_word(&["default", "default", "default", "red"]);
        self.add_name_and_random_fields(json!({ "cidrs": cidrs, "space": space }), cidr)
    }

    fn random_child_pool_body(&mut self, parent: &PoolView) -> Value {
        let block = self.random_pool_cidr(parent);
        let cidr = self.choices.random_block_near(block, 1, 5);
        let mut pool = json!({ "parent": self.pool_name_or_alias(parent) });
        if self.choices.one_in(3) {
            pool["prefixLength"] = json!(cidr.length());
        } else {
            pool["cidr"] = json!(cidr.to_string());
        }
        if self.choices.one_in(8) {
            pool["keepEmptySeconds"] = json!(self.random_duration_seconds());
        }
        self.add_name_and_random_fields(pool, cidr)
    }

    fn add_name_and_random_fields(&mut self, mut pool: Value, cidr: Prefix) -> Value {
        pool["name"] = json!(self.choices.random_name("p", 24));
        for _ in 0..self.choices.below(4) {
            self.set_random_pool_field(&mut pool, cidr);
        }
        pool
    }

    fn random_pool_patch(&mut self, pool: &PoolView) -> Value {
        let (mut patch, cidr) = (json!({}), self.random_pool_cidr(pool));
        match self.choices.below(10) {
            0 => patch["exclude"] = json!([]),
            1 => {
                patch[self.choices.random_word(&[
                    "gateway",
                    "subnet",
                    "defaultPrefixLength",
                    "maxTtlSeconds",
                    "sharedWith",
                ])] = Value::Null;
            }
            2 => patch["drain"] = json!(!pool.spec.drain && self.choices.one_in(2)),
            3 => {
                patch["cidrs"] = json!([
                    cidr.to_string(),
                    self.choices
                        .random_block_near(self.choices.whole_address_range(), 2, 5)
                        .to_string()
                ]);
            }
            _ => self.set_random_pool_field(&mut patch, cidr),
        }
        patch
    }

    /// Sets one field of a pool, or two that go together.
    fn set_random_pool_field(&mut self, pool: &mut Value, cidr: Prefix) {
        let choices = &mut *self.choices;
        let (field, value) = match choices.below(24) {
            0..4 => (
                "gateway",
                json!(choices.random_word(&["first", "first", "last", "off"])),
            ),
            4..6 => ("gateway", json!(choices.random_address_in(cidr))),
            6..10 => {
                let subnet = choices.random_block_near(cidr, 6, 8);
                pool["gateway"] = if choices.one_in(2) {
                    json!(choices.random_address_in(subnet))
                } else {
                    json!(choices.random_word(&["first", "last"]))
                };
                ("subnet", json!(subnet.to_string()))
            }
            10 | 11 => {
                let mut ends = [
                    choices.random_address_in(cidr),
                    choices.random_address_in(cidr),
                ];
                ends.sort_unstable();
                let last = if choices.one_in(2) { ends[0] } else { ends[1] };
                ("exclude", json!([format!("{}-{last}", ends[0])]))
            }
            12 => ("usableOnly", json!(choices.one_in(2))),
            13 => (
                "defaultPrefixLength",
                json!(choices.random_prefix_length(0, 2)),
            ),
            14 => (
                choices.random_word(&["minPrefixLength", "maxPrefixLength"]),
                json!(choices.random_prefix_length(0, 2)),
            ),
            15 => (
                "strategy",
                json!(choices.random_word(&["FirstFit", "BestFit", "NextFit", "LeastUtilized"])),
            ),
            16 => (
                "reservations",
                json!({ "leading": choices.below(3), "trailing": choices.below(2) }),
            ),
            17 => ("sharedWith", json!(["*"])),
            18 => (
                "reclaimPolicy",
                json!(choices.random_word(&["Retain", "Delete"])),
            ),
            19 => ("classes", json!([choices.random_word(&["k0", "k2"])])),
            20 if self.has_version_5 => ("allAddresses", json!(choices.one_in(2))),
            20 | 21 => ("sparse", json!(choices.one_in(2))),
            22 => ("maxTtlSeconds", json!(self.random_duration_seconds() * 2)),
            _ => ("graceSeconds", json!(self.random_duration_seconds())),
        };
        pool[field] = value;
    }

    fn random_address_plan_request(&mut self, pool: &PoolView, pools: &[PoolView]) -> RequestParts {
        let (cidr, new_name) = (
            self.random_pool_cidr(pool),
            self.choices.random_name("p", 24),
        );
        let choices = &mut *self.choices;
        let other = choices.one_of(pools).unwrap_or(pool);
        let parent = |pool: &PoolView| match &pool.spec.source {
            ipam_types::command::PoolSource::Child { parent, .. } => Some(parent.name.clone()),
            ipam_types::command::PoolSource::Root { .. } => None,
        };
        let (verb, body) = match choices.below(12) {
            0 => (
                "resize",
                json!({ "prefixLength": (cidr.length() + 1).saturating_sub(choices.below(3)).max(choices.prefix_length_for_host_bits(8)) }),
            ),
            1 => (
                "resize",
                json!({ "cidrs": [choices.random_block_near(cidr, 2, 7).to_string()] }),
            ),
            2 => (
                "resize",
                json!({ "cidrs": [cidr.to_string(), choices.random_block_near(choices.whole_address_range(), 2, 4).to_string()] }),
            ),
            3..6 => (
                "split",
                json!({ "prefixLength": cidr.length() + 1, "routed": choices.one_in(2) }),
            ),
            6 | 7 => {
                let is_sibling_or_child = |it: &&PoolView| {
                    it.spec.name != pool.spec.name
                        && ((parent(it), &it.space) == (parent(pool), &pool.space)
                            || parent(it).as_ref() == Some(&pool.spec.name))
                };
                let related: Vec<&PoolView> = pools.iter().filter(is_sibling_or_child).collect();
                (
                    "merge",
                    json!({ "pools": [choices.one_of(&related).unwrap_or(&other).spec.name] }),
                )
            }
            8 if choices.one_in(2) => (
                "move",
                json!({ "space": choices.random_word(&["default", "red"]), "resizeParents": true }),
            ),
            8 => (
                "move",
                json!({ "parent": other.spec.name, "resizeParents": true }),
            ),
            9 => {
                let mut body = json!({ "cidrs": [choices.random_block_near(cidr, 4, 7).to_string()], "parent": parent(pool) });
                body["space"] = json!(parent(pool).is_none().then_some(&pool.space));
                return ("POST", format!("pools/{new_name}/insert"), body);
            }
            10 => ("rename", json!({ "name": new_name })),
            _ => {
                let alias = choices
                    .one_of(&pool.spec.aliases)
                    .map_or(&pool.spec.name, |it| &it.name);
                return ("DELETE", format!("aliases/{alias}"), Value::Null);
            }
        };
        ("POST", format!("{}/{verb}", pool_url_path(pool)), body)
    }

    fn random_class_request(&mut self) -> RequestParts {
        let length = self.choices.random_prefix_length(0, 2);
        match self.choices.below(4) {
            0 => ("DELETE", "classes/k2".to_owned(), Value::Null),
            1 => (
                "PATCH",
                "classes/k2".to_owned(),
                json!({ "defaultPrefixLength": length, "reclaimPolicy": "Retain" }),
            ),
            _ => (
                "POST",
                "classes".to_owned(),
                json!({ "name": "k2", "family": self.choices.family, "defaultPrefixLength": length }),
            ),
        }
    }

    fn random_claim_body(&mut self, pool: &PoolView, is_recovering: bool) -> Value {
        let (cidr, reference) = (self.random_pool_cidr(pool), self.pool_name_or_alias(pool));
        let mut claim = json!({ "name": self.choices.random_name("c", 40), "pool": reference });
        let seconds = self.random_duration_seconds();
        let choices = &mut *self.choices;
        let single = json!(choices.random_address_in(cidr));
        match choices.below(16) {
            _ if is_recovering && choices.one_in(2) => {
                (claim["cidr"], claim["recovery"]) = (single, json!(true));
            }
            0..3 => claim["cidr"] = single,
            3 => claim["cidr"] = json!(choices.random_block_near(cidr, 1, 3).to_string()),
            4 => claim["prefixLength"] = json!(choices.random_prefix_length(1, 3)),
            5 => (claim["cidr"], claim["purpose"]) = (single, json!("Reservation")),
            6 => claim["preferred"] = single,
            7 => claim["within"] = json!([choices.random_block_near(cidr, 1, 3).to_string()]),
            8 => {
                let (parent, length) = (claim["pool"].take(), choices.random_prefix_length(2, 3));
                claim["nodeBlock"] = json!({ "parent": parent, "owner": choices.random_name("n", 2), "prefixLength": length, "keepEmptySeconds": seconds });
            }
            9 | 10 => {
                (claim["pool"], claim["class"]) = (Value::Null, json!(choices.random_name("k", 3)));
                claim["scope"] = json!({ "site": choices.random_name("s", 3) });
                claim["target"] =
                    json!((claim["class"] == "k0" && !choices.one_in(4)).then_some("ScopeRange"));
            }
            11 => {
                (claim["pool"], claim["poolSelector"]) =
                    (Value::Null, json!({ "family": choices.family }));
            }
            _ => {}
        }
        if self.has_version_5 && claim["cidr"].is_string() && choices.one_in(4) {
            let ends_at = choices.one_in(2).then_some("2100-01-01T00:00:00Z");
            claim["exported"] = json!({ "phase": choices.random_word(&["Allocated", "InUse", "Released"]), "endsAt": ends_at });
        }
        match choices.below(8) {
            0 => claim["ttlSeconds"] = json!(seconds),
            1 | 2 => claim["owner"] = json!(choices.random_word(&["r", "r/1", "s"])),
            3 => {
                claim["labels"] =
                    json!({ "app": choices.random_word(&["web", "a;b=c", "10.0.0.7", "=1"]) });
            }
            _ => {}
        }
        if !pool.spec.controllers.is_empty()
            && claim["owner"].is_null()
            && claim["pool"].is_string()
        {
            claim["manager"] = json!(Manager::LoadBalancers.as_str());
            claim["owner"] = json!(format!(
                "{REPORTER}/{}",
                claim["name"].as_str().unwrap_or_default()
            ));
            claim["recovery"] = json!(claim["cidr"].is_string());
        }
        claim
    }

    fn random_claim_move(&mut self, claim: &ClaimView, pool: &PoolView) -> RequestParts {
        let (cidr, reference) = (self.random_pool_cidr(pool), self.pool_name_or_alias(pool));
        let mut body = json!({ "generation": claim.generation });
        let form = self.choices.below(3);
        if form != 0 {
            body["pool"] = reference;
        }
        if form != 1 {
            body["cidr"] = json!(self.choices.random_address_in(cidr));
        }
        ("POST", format!("claims/{}/move", claim.spec.name), body)
    }

    fn random_request_on_claim(&mut self, claim: &ClaimView) -> RequestParts {
        let (path, generation) = (format!("claims/{}", claim.spec.name), claim.generation);
        let (verb, body) = match self.choices.below(11) {
            0 => ("confirm", json!({ "owner": claim.spec.owner })),
            1 => (
                "renew",
                json!({ "owner": claim.spec.owner, "ttlSeconds": self.random_duration_seconds() }),
            ),
            2 => (
                "grow",
                json!({ "generation": generation, "prefixLength": claim.block.length() - 1 }),
            ),
            3 => (
                "handover",
                json!({ "generation": generation, "owner": "s" }),
            ),
            4 => {
                return (
                    "PATCH",
                    path,
                    json!({ "description": self.choices.random_word(&["1", "see 10.0.0.9", "a,\"b\""]), "ttlSeconds": null }),
                );
            }
            5 if self.has_version_5 => (
                "rename",
                json!({ "generation": generation, "name": self.choices.random_name("c", 40) }),
            ),
            6 => {
                let cidr = self.choices.random_block_near(claim.block, 1, 4);
                let body = json!({ "cidrs": [cidr.to_string()], "parent": claim.pool });
                let name = self.choices.random_name("p", 24);
                return ("POST", format!("pools/{name}/insert"), body);
            }
            _ => return ("DELETE", path, Value::Null),
        };
        ("POST", format!("{path}/{verb}"), body)
    }
}
