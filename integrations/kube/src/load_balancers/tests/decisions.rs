//! Tests of the addresses that a Service gets for its request, without a policy.

use super::super::assignment::Assigner;
use super::super::metrics::CATALOG;
use super::{ALL_POOLS, check, with_decider};
use crate::kubernetes::Summary;

#[test]
fn manifests_of_other_allocators_keep_their_meaning() {
    check(
        ALL_POOLS,
        "
        => main
        metallb.io/loadBalancerIPs= => main
        loadBalancerIP=10.0.1.5 => 10.0.1.5 of other
        metallb.universe.tf/loadBalancerIPs=10.0.0.5 => 10.0.0.5 of main
        lbipam.cilium.io/ips=10.0.0.5 ipamd/addresses=10.0.0.5 => 10.0.0.5 of main
        projectcalico.org/loadBalancerIPs=['10.0.0.5'] => 10.0.0.5 of main
        kube-vip.io/loadbalancerIPs=10.0.0.5,FD00:0::5 loadBalancerIP=10.0.0.5 ipFamilies=IPv6,IPv4 => fd00::5 of main-6, 10.0.0.5 of main
        metallb.io/address-pool=other ipFamilies=IPv4,IPv6 => other, other-6
        ipamd/pool=main-6,other ipFamilies=IPv4,IPv6 => other, main-6
        metallb.io/allow-shared-ip=k/1 port=53; a/b lbipam.cilium.io/sharing-key=k/1 has=10.0.0.5 => share 10.0.0.5",
    );
}

#[test]
fn invalid_request_is_refused_with_its_cause() {
    check(
        ALL_POOLS,
        "
        loadBalancerIP=soon => InvalidRequest: spec.loadBalancerIP has \"soon\"
        loadBalancerIP=10.0.0.5 ipamd/addresses=10.0.0.6 => InvalidRequest: ipamd/addresses and spec.loadBalancerIP disagree
        ipamd/addresses=10.0.0.5,10.0.0.6 => InvalidRequest: ipamd/addresses has two IPv4
        ipamd/addresses=fd00::5 => InvalidRequest: fd00::5 is requested, but
        ipamd/addresses=10.9.0.5 => InvalidRequest: 10.9.0.5 is outside
        ipamd/addresses=10.0.0.5 ipamd/pool=other => InvalidRequest: the requested address 10.0.0.5 is not in
        ipamd/pool=main metallb.io/address-pool=other => InvalidRequest: ipamd/pool and metallb.io/address-pool disagree
        ipamd/pool=main,other => InvalidRequest: the pools main and other
        ipamd/pool=main-6 => InvalidRequest: pool main-6 is requested, but
        ipamd/pool=secret => InvalidRequest: the pool \"secret\" is not among
        ipamd/pool=closed => PoolClosed
        ipamd/address=10.0.0.5 => InvalidRequest: the annotation ipamd/address is not supported
        ipamd/dns-name=web.notexample.org => InvalidRequest: ipamd/dns-name must end with .example.org
        ipamd/dns-name=Web.Example.org. => main",
    );
}

#[test]
fn only_a_preferred_family_may_lack_a_pool() {
    check(
        "main",
        "
        ipFamilies=IPv6,IPv4 ipFamilyPolicy=PreferDualStack => main
        ipFamilies=IPv6 ipFamilyPolicy=PreferDualStack => InvalidRequest: none of
        ipFamilies=IPv4,IPv6 ipFamilyPolicy=RequireDualStack => InvalidRequest: none of",
    );
}

#[test]
fn address_changes_only_with_the_request() {
    check(
        ALL_POOLS,
        "
        has=10.0.0.5 applied={} ipamd/pool=other => other
        has=10.0.0.5 applied={} ipamd/pool=main => keep 10.0.0.5
        has=10.0.0.5 applied={} loadBalancerIP=10.0.0.6 => 10.0.0.6 of main
        has=10.0.0.5 loadBalancerIP=10.0.0.6 => keep 10.0.0.5
        has=10.9.0.5 applied={'pools':['main']} ipamd/pool=main => keep 10.9.0.5
        has=10.0.1.5 applied={'pools':['other']} => keep 10.0.1.5
        has=10.0.0.5 applied={} ipFamilies=IPv4,IPv6 => keep 10.0.0.5, main-6
        has=10.0.0.5,fd00::5 applied={} => keep 10.0.0.5",
    );
}

#[test]
fn services_share_an_address_only_with_one_namespace_and_key() {
    check(
        ALL_POOLS,
        "
        key=k; a/b key=k has=10.0.0.5 => AddressInUse: cannot share 10.0.0.5 with Service a/b: both have the port 80/TCP
        key=k port=1 externalTrafficPolicy=Local; a/b key=k has=10.0.0.5 => AddressInUse: cannot share
        key=k port=1 ipamd/dns-name=a.example.org; a/b key=k ipamd/dns-name=b.example.org has=10.0.0.5 => AddressInUse: cannot share
        key=k port=1; z/b key=k has=10.0.0.5 => main
        key=k port=1 loadBalancerIP=10.0.0.5; z/b key=k has=10.0.0.5 => AddressInUse: Service z/b has
        key=k loadBalancerIP=10.0.0.6; a/b key=k has=10.0.0.5 => 10.0.0.6 of main
        loadBalancerIP=10.0.0.5; a/b type=ClusterIP externalIPs=10.0.0.5 => AddressInUse: Service a/b has
        key=k has=10.0.0.5 applied={} => keep 10.0.0.5
        key=k port=1 has=10.0.0.6 applied={}; a/b key=k has=10.0.0.5 => share 10.0.0.5
        has=10.0.0.5 applied={'sharingKey':'k'} => keep 10.0.0.5
        has=10.0.0.5 applied={'sharingKey':'k'}; a/b key=k port=1 has=10.0.0.5 => main",
    );
}

/// Both Services had the key `k`, and asked for `l`. One was patched before the other changed its mind.
#[test]
fn group_that_splits_halfway_through_a_new_key_stops_sharing() {
    let early = "key=l has=10.0.0.5 applied={'sharingKey':'l'} former=a/_k";
    let late = "port=1 has=10.0.0.5 applied={'sharingKey':'k'}";
    check(
        ALL_POOLS,
        &format!(
            "
            {early}; a/b key=l {late} => keep 10.0.0.5
            key=l {late}; a/b {early} => keep 10.0.0.5
            {early}; a/b key=k {late} => main
            {early}; a/b key=k {late}; a/c {early} port=2 => main
            key=k {late}; a/b {early} => keep 10.0.0.5
            key=m {late}; a/b {early} => main"
        ),
    );
    with_decider(
        ALL_POOLS,
        &format!("a/a key=l {late} port=2; a/b key=l {late}"),
        |decider| {
            let plan = Assigner::default().plan(decider);
            let former = plan
                .statuses
                .iter()
                .map(|(_, it)| it.applied.former_holder.as_ref().map(|it| &*it.0));
            assert!(former.eq([Some("a/_k")]));
        },
    );
}

#[test]
fn round_changes_only_the_member_of_a_group_that_asked_first() {
    with_decider(
        "main",
        "a/a key=k version=10; a/b key=k version=9; a/c version=11",
        |decider| {
            let plan = Assigner::default().plan(decider);
            assert!(
                plan.claims
                    .iter()
                    .map(|(it, _)| it.key())
                    .eq(["a/b", "a/c"])
            );
        },
    );
}

#[test]
fn reference_lists_every_metric() {
    CATALOG.assert_documented();
}
