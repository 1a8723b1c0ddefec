//! Pools that are limited to namespaces, and the overflow into further pools. The Service under test is in the namespace `a`.

use super::{check, irregularities};

#[test]
fn namespace_gets_no_address_of_a_pool_that_does_not_serve_it() {
    check(
        "other main other-6 main-6 other=z,y",
        "
        => main
        ipFamilies=IPv6 => main-6
        ipamd/pool=other => InvalidRequest: pool other does not serve the namespace a
        ipamd/pool=other-6 ipFamilies=IPv6 => InvalidRequest: pool other-6 does not serve
        loadBalancerIP=10.0.1.5 => InvalidRequest: 10.0.1.5 is in pool other, which does not serve the namespace a
        ipamd/addresses=fd01::5 ipFamilies=IPv4,IPv6 => InvalidRequest: fd01::5 is in pool other-6
        key=k port=1; a/b key=k has=10.0.1.5 => InvalidRequest: 10.0.1.5 is in pool other
        test/released=10.0.1.5 => main
        test/released=10.0.1.5,10.0.0.5 => return to 10.0.0.5
        has=10.0.0.5 applied={} ipamd/pool=other => InvalidRequest: pool other does not serve",
    );
    check(
        "other main other-6 main-6 other=z,a",
        "ipFamilies=IPv4,IPv6 => other, other-6",
    );
    check(
        "other other-6 other=z other-6=*",
        "ipFamilies=IPv6 => other-6",
    );
    check(
        "other other=z",
        "=> InvalidRequest: the namespace a has no default IPv4 pool",
    );
}

#[test]
fn assigned_address_stays_with_an_event() {
    let pools = "main other other=z";
    check(pools, "has=10.0.1.5 ipamd/pool=other => keep 10.0.1.5");
    let found = irregularities(pools, "has=10.0.1.5").concat();
    assert!(
        found.starts_with("NamespaceNotAllowed: 10.0.1.5 is in pool other"),
        "{found}"
    );
    assert!(irregularities(pools, "has=10.0.0.5").is_empty());
}

#[test]
fn neither_an_alias_nor_a_child_bypasses_a_limit() {
    for limited in ["main", "main-alias"] {
        check(
            &format!("main main-alias main-child other {limited}=z"),
            "
            => other
            ipamd/pool=main => InvalidRequest: pool main
            ipamd/pool=main-alias => InvalidRequest: pool main-alias
            ipamd/pool=main-child => InvalidRequest: pool main-child has addresses of pool main
            loadBalancerIP=10.0.0.200 => InvalidRequest: 10.0.0.200 is in pool main",
        );
    }
    check(
        "main main-child main-child=z",
        "
        => main
        loadBalancerIP=10.0.0.5 => 10.0.0.5 of main
        ipamd/pool=main loadBalancerIP=10.0.0.200 => InvalidRequest: 10.0.0.200 is in pool main-child",
    );
}

#[test]
fn only_a_service_without_a_request_overflows_and_only_into_auto_assign() {
    check("main other", "=> main");
    check(
        "main other third closed third=z auto:third,other,main",
        "
        => other | main
        ipamd/pool=other => other",
    );
    check("main other auto:other", "ipamd/pool=main => main");
    check("main closed auto:closed,main", "=> PoolClosed: pool closed");
    check(
        "main main-6 auto:main-6",
        "=> InvalidRequest: the namespace a has no default IPv4 pool",
    );
}

#[test]
fn both_families_come_from_twins() {
    check(
        "main other third other-6 main-6 auto:third,main,other",
        "
        ipFamilies=IPv6,IPv4 => main-6, main | other-6, other
        ipFamilies=IPv6 => main-6 | other-6
        ipFamilies=IPv4,IPv6 ipFamilyPolicy=PreferDualStack => third | main, main-6 | other, other-6
        ipFamilies=IPv4,IPv6 ipFamilyPolicy=PreferDualStack has=10.0.3.5 applied={} => keep 10.0.3.5
        ipFamilies=IPv4,IPv6 has=10.0.1.5 applied={} => keep 10.0.1.5, other-6
        ipFamilies=IPv4,IPv6 ipamd/addresses=fd01::5 => other, fd01::5 of other-6
        ipFamilies=IPv4,IPv6 ipamd/pool=other-6 => other, other-6
        ipFamilies=IPv4,IPv6 test/released=fd00::5,10.0.1.5 => return to 10.0.1.5, other-6
        ipFamilies=IPv4,IPv6 ipamd/pool=third => InvalidRequest: the namespace a has no default IPv6 pool that goes with pool third
        ipFamilies=IPv4,IPv6 ipamd/pool=third,main-6 => third, main-6",
    );
    check(
        "main other six auto:main,other,six",
        "ipFamilies=IPv4,IPv6 => main, six | other, six",
    );
}

#[test]
fn each_family_has_its_own_default_without_a_policy() {
    check(
        "main other other-6 main-6",
        "
        ipFamilies=IPv4,IPv6 => main, other-6
        ipFamilies=IPv4,IPv6 has=10.0.0.5 applied={} => keep 10.0.0.5, other-6",
    );
}
