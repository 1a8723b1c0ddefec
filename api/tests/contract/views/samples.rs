//! Test fixtures: one sample of each object that the allocator returns.

use ipam_types::command::{
    ChildBlock, ClaimSpec, Exclusion, Gateway, PoolCidr, PoolRef, PoolSource, PoolSpec, Quota,
    TenantSpec,
};
use ipam_types::count::Count;
use ipam_types::name::{Labels, Name, Owner};
use ipam_types::network_config::{Dns, NetworkConfig, Route};
use ipam_types::prefix::{Family, Prefix};
use ipam_types::view::{
    AllocationView, Blocks, Capacity, ClaimCounts, ClaimView, Phase, PoolCidrView, PoolView,
    Purpose, TenantView, Usage,
};

pub(crate) fn parse_name(text: &str) -> Name {
    Name::new(text).unwrap()
}

pub(crate) fn parse_prefix(text: &str) -> Prefix {
    text.parse().unwrap()
}

pub(crate) fn sample_labels() -> Labels {
    [("env".into(), "prod".into())].into_iter().collect()
}

pub(crate) fn sample_tenant() -> TenantView {
    TenantView {
        spec: TenantSpec {
            name: parse_name("acme"),
            labels: sample_labels(),
            annotations: Labels::new(),
            description: "".into(),
            quota: Quota {
                claims: Some(100),
                ..Quota::default()
            },
        },
        usage: Usage {
            pools: 1,
            claims: 2,
            ipv4_addresses: 258,
            ipv6_prefixes_64: 0,
        },
        revision: 3,
        created_at_ms: 1_772_366_400_000,
        updated_at_ms: 1_772_366_400_000,
    }
}

pub(crate) fn sample_capacity() -> Capacity {
    Capacity {
        total: Count::new(65_536),
        allocated: Count::new(257),
        in_use: Count::ZERO,
        released: Count::ZERO,
        reserved: Count::new(256),
        available: Count::new(65_023),
    }
}

fn sample_network_config() -> NetworkConfig {
    let route = Route {
        dst: parse_prefix("0.0.0.0/0"),
        gw: Some("10.0.0.1".parse().unwrap()),
        mtu: None,
        advmss: None,
        priority: Some(100),
        table: None,
        scope: None,
    };
    NetworkConfig {
        routes: Some([route].into()),
        dns: Some(
            Dns {
                nameservers: vec!["10.0.0.53".parse().unwrap()],
                search: vec!["example".into()],
                ..Dns::default()
            }
            .into(),
        ),
        mtu: Some(1_450),
        parameters: Some(Labels::from([("vlan".into(), "7".into())]).into()),
    }
}

pub(crate) fn sample_root_pool() -> PoolView {
    PoolView {
        alias_of: Vec::new(),
        origin: None,
        spec: PoolSpec {
            min_prefix_length: Some(24),
            exclude: vec![Exclusion {
                first: "10.0.0.0".parse().unwrap(),
                last: "10.0.0.255".parse().unwrap(),
                reason: "infrastructure".into(),
                text: "10.0.0.0/24".into(),
                kind: ipam_types::command::ExclusionKind::Untyped,
            }],
            gateway: Some(Gateway::First),
            network_config: sample_network_config(),
            lifecycle: ipam_types::lifecycle::PoolLifecycle::default(),
            labels: sample_labels(),
            ..PoolSpec::new(
                parse_name("acme"),
                parse_name("p"),
                PoolSource::Root {
                    space: Some(parse_name("default")),
                    cidrs: vec![PoolCidr {
                        cidr: parse_prefix("10.0.0.0/16"),
                        subnet: None,
                        gateway: Some(Gateway::Last),
                    }],
                },
            )
        },
        space: parse_name("default"),
        cidrs: vec![PoolCidrView {
            inherited: ipam_types::command::Inherited::default(),
            gateway_stays: false,
            cidr: parse_prefix("10.0.0.0/16"),
            subnet: parse_prefix("10.0.0.0/16"),
            gateway: Some("10.0.255.254".parse().unwrap()),
        }],
        family: Family::IPv4,
        min_prefix_length: 24,
        max_prefix_length: 32,
        default_prefix_length: Some(32),
        network_config: sample_network_config(),
        capacity: sample_capacity(),
        blocks: Some(Blocks {
            prefix_length: 32,
            total: Count::new(65_536),
            available: Count::new(65_023),
        }),
        utilization_e4: 39,
        fragmentation_e4: 4_960,
        largest_free_prefix_length: Some(17),
        exhausted_since_ms: None,
        draining_since_ms: None,
        closed_since_ms: None,
        out_of_policy: 0,
        out_of_policy_since_ms: None,
        children: 0,
        claims: ClaimCounts {
            allocated: 2,
            in_use: 0,
            released: 0,
        },
        revision: 4,
        content_revision: 9,
        content_changed_at_ms: None,
        created_at_ms: 1_772_366_400_000,
        updated_at_ms: 1_772_366_400_000,
        former_addresses: None,
        leasable_ranges: Vec::new(),
        vlan: ipam_types::vlan::VlanView::default(),
        fullness: None,
    }
}

pub(crate) fn sample_child_pool() -> PoolView {
    let mut view = sample_root_pool();
    view.spec.name = parse_name("c");
    view.spec.source = PoolSource::Child {
        parent: PoolRef {
            tenant: None,
            name: parse_name("p"),
        },
        block: ChildBlock::Length(24),
    };
    view.spec.owner = Some(Owner::new("node-7").unwrap());
    view.spec.exclude.clear();
    view.spec.network_config = NetworkConfig::default();
    view.cidrs[0].cidr = parse_prefix("10.0.1.0/24");
    view.exhausted_since_ms = Some(1_772_366_460_000);
    view.fullness = Some(ipam_types::view::Fullness::default());
    view
}

pub(crate) fn sample_claim() -> ClaimView {
    ClaimView {
        spec: ClaimSpec {
            owner: Some(Owner::new("node-7/eth0").unwrap()),
            lifecycle: ipam_types::lifecycle::ClaimLifecycle::default(),
            labels: sample_labels(),
            ..ClaimSpec::new(
                parse_name("acme"),
                parse_name("web-1"),
                PoolRef {
                    tenant: None,
                    name: parse_name("p"),
                },
            )
        },
        pool_tenant: parse_name("acme"),
        pool: parse_name("p"),
        phase: Phase::Allocated,
        block: parse_prefix("10.0.1.5/32"),
        subnet: parse_prefix("10.0.0.0/16"),
        gateway: Some("10.0.0.1".parse().unwrap()),
        network_config: sample_network_config(),
        generation: 7,
        returned: false,
        allocated_at_ms: 1_772_366_400_123,
        first_allocated_at_ms: 1_772_366_400_123,
        previously_released_at_ms: None,
        in_use_at_ms: None,
        expires_at_ms: None,
        expiring_since_ms: None,
        released_at_ms: None,
        reclaim_at_ms: None,
        revision: 9,
        grown_from: None,
        abridged: false,
        origin: None,
        moved: None,
        taken_in: None,
        vlan: Some(7),
    }
}

pub(crate) fn sample_allocation() -> AllocationView {
    AllocationView {
        reserved_as: None,
        cidr: parse_prefix("10.0.1.5/32"),
        space: parse_name("default"),
        tenant: parse_name("acme"),
        pool: parse_name("p"),
        purpose: Purpose::Claim,
        claim: Some((parse_name("acme"), parse_name("web-1"))),
        child: None,
        reason: None,
        owner: Some(Owner::new("node-7/eth0").unwrap()),
        phase: Phase::Allocated,
        generation: 7,
        allocated_at_ms: 1_772_366_400_123,
        expires_at_ms: None,
        released_at_ms: None,
        reclaim_at_ms: None,
        revision: 9,
    }
}
