//! Free addresses that are not chosen for a host, and the refusals that explain them.

use super::script::{check, check_from_version};

#[test]
fn a_name_server_is_skipped_but_not_reserved() {
    check(
        "pool p {'cidrs':['10.75.0.0/24'],'gateway':'last','dns':{'nameservers':['10.75.0.1','10.75.0.3','fd00::1','10.75.0.9']}}
        claim a {'pool':'p'} => 10.75.0.2/32
        claim b {'pool':'p'} => 10.75.0.4/32
        claim ns {'pool':'p','cidr':'10.75.0.1'} => 201
        claim block {'pool':'p','prefixLength':30} => 10.75.0.8/30
        edit p {'dns':null}
        claim c {'pool':'p'} => 10.75.0.3/32",
    );
}

#[test]
fn a_pool_with_only_inherited_name_servers_left_is_exhausted() {
    check_from_version(
        6,
        "pool site {'cidrs':['10.1.0.0/16'],'dns':{'nameservers':['10.1.0.2','10.1.0.2','10.1.0.3']}}
        pool p {'parent':'site','prefixLength':30,'gateway':'first'} => /status/phase='Ready'
        upgrade
        show p => /status/phase='Exhausted'; /status/blocks/available='0'
        claim a {'pool':'p'} => 507; name server
        edit site {'dns':null}
        show p => /status/phase='Ready'",
    );
}

#[test]
fn a_widened_subnet_keeps_its_former_broadcast_address() {
    for widening in [
        "resize p {'prefixLength':28}",
        "pool q {'cidrs':['10.1.0.8/29']}\nmerge p {'pools':['q']}",
        "edit p {'subnet':'10.1.0.0/28'}",
    ] {
        let script = format!(
            "pool p {{'cidrs':['10.1.0.0/29'],'gateway':'first'}}
            claim a {{'pool':'p'}}
            {widening}"
        );
        check_from_version(6, &format!("{script}\nlookup 10.1.0.7 => 404"));
        check(&format!(
            "{script}
            edit p {{'description':'later'}} => /status/formerAddresses=[{{'addresses':'10.1.0.7','was':'BroadcastAddress'}}]
            claim b {{'pool':'p','cidr':'10.1.0.7'}} => 409
            edit p {{'reclaim':['10.1.0.7']}}
            claim b {{'pool':'p','cidr':'10.1.0.7'}}"
        ));
    }
}

/// Checks that 10.1.0.7 is free after the script in state version 7, and is a former address of `pool` in later versions.
#[track_caller]
fn check_broadcast_address_is_kept(pool: &str, script: &str) {
    check_from_version(7, &format!("{script}\nlookup 10.1.0.7 => 404"));
    check(&format!(
        "{script}
        lookup 10.1.0.7 => former broadcast address
        claim new {{'pool':'{pool}','cidr':'10.1.0.7'}} => 409
        edit {pool} {{'reclaim':['10.1.0.7']}}
        edit {pool} {{'description':'later'}}
        claim new {{'pool':'{pool}','cidr':'10.1.0.7'}}"
    ));
}

const SUBNET_WITH_HOST: &str =
    "pool p {'cidrs':['10.1.0.0/29'],'gateway':'first'}\nclaim a {'pool':'p'}";

#[test]
fn a_subnet_whose_hosts_are_all_in_a_descendant_keeps_its_broadcast_address() {
    for widening in [
        "resize p {'prefixLength':28}",
        "edit p {'subnet':'10.1.0.0/28'}",
        "insert grandchild {'parent':'child','cidrs':['10.1.0.2/31']}\nresize p {'prefixLength':28}",
        "edit child {'subnet':'10.1.0.0/28'}\nresize p {'prefixLength':28}",
    ] {
        check_broadcast_address_is_kept(
            "p",
            &format!(
                "{SUBNET_WITH_HOST}
                insert child {{'parent':'p','cidrs':['10.1.0.0/30']}}
                {widening}"
            ),
        );
    }
}

#[test]
fn a_former_broadcast_address_is_reserved_when_its_holder_goes() {
    for (holder, removal) in [
        (
            "pool last {'parent':'p','cidr':'10.1.0.4/30'}",
            "delete last",
        ),
        ("claim last {'pool':'p','cidr':'10.1.0.7'}", "release last"),
    ] {
        check_broadcast_address_is_kept(
            "p",
            &format!("{SUBNET_WITH_HOST}\n{holder}\nresize p {{'prefixLength':28}}\n{removal}"),
        );
    }
}

#[test]
fn a_former_broadcast_address_outlasts_an_inserted_pool() {
    check_broadcast_address_is_kept(
        "p",
        &format!(
            "{SUBNET_WITH_HOST}
            resize p {{'prefixLength':28}}
            claim b {{'pool':'p','cidr':'10.1.0.5'}}
            insert child {{'parent':'p','cidrs':['10.1.0.4/30']}}
            release b
            delete child"
        ),
    );
}

#[test]
fn an_inserted_pool_repeats_the_former_broadcast_address_of_its_parent() {
    check_broadcast_address_is_kept(
        "middle",
        "pool p {'cidrs':['10.1.0.0/29'],'gateway':'first'}
        claim a {'pool':'p'}
        pool last {'parent':'p','cidr':'10.1.0.6/31'}
        resize p {'prefixLength':28}
        insert middle {'parent':'p','cidrs':['10.1.0.6/31']}
        delete last",
    );
}

#[test]
fn a_routed_part_without_hosts_keeps_the_broadcast_address_of_its_sibling() {
    check_broadcast_address_is_kept(
        "p-2",
        &format!(
            "{SUBNET_WITH_HOST}
            split p {{'prefixLength':30,'routed':true}}
            edit p-2 {{'gateway':'off'}}"
        ),
    );
}

#[test]
fn a_pool_that_regains_a_former_broadcast_address_reserves_it() {
    for (pool, loss) in [
        ("p", "resize p {'prefixLength':30}"),
        (
            "p",
            "insert child {'parent':'p','cidrs':['10.1.0.2/31']}\nresize p {'cidrs':['10.1.0.0/30']}",
        ),
        (
            "p",
            "insert child {'parent':'p','cidrs':['10.1.0.2/31']}\nedit child {'subnet':'10.1.0.0/30'}",
        ),
        (
            "p",
            "claim b {'pool':'p','cidr':'10.1.0.3'}\nresize p {'prefixLength':30}\ninsert child {'parent':'p','cidrs':['10.1.0.2/32']}\nrelease b",
        ),
        (
            "p",
            "resize p {'prefixLength':30}\nedit p {'exclude':['10.1.0.0']}",
        ),
        (
            "p-1",
            "split p {'prefixLength':30,'routed':true}\ndelete p-2",
        ),
    ] {
        check_broadcast_address_is_kept(
            pool,
            &format!("{SUBNET_WITH_HOST}\n{loss}\nresize {pool} {{'prefixLength':28}}"),
        );
    }
}

#[test]
fn a_former_broadcast_address_outside_the_pool_blocks_nothing_and_goes_with_the_last_host() {
    check(
        "pool site {'cidrs':['10.1.0.0/24']}
        pool p {'parent':'site','prefixLength':28,'gateway':'first','usableOnly':true}
        claim a {'pool':'p'}
        resize p {'prefixLength':29}
        show p => /status/formerAddresses=[{'addresses':'10.1.0.15','was':'BroadcastAddress'}]
        pool next {'parent':'site','prefixLength':29} => 10.1.0.8/29
        release a
        show p => !10.1.0.15",
    );
}

#[test]
fn a_pool_that_loses_its_gateway_keeps_the_broadcast_address_of_its_hosts() {
    check_broadcast_address_is_kept(
        "p",
        "pool p {'cidrs':['10.1.0.0/29']}
        pool last {'parent':'p','cidr':'10.1.0.4/30','gateway':'first'}
        claim a {'pool':'last'}
        merge p {'pools':['last']}",
    );
    check_broadcast_address_is_kept(
        "p",
        &format!("{SUBNET_WITH_HOST}\nedit p {{'gateway':'off'}}"),
    );
}

#[test]
fn a_widened_site_or_pool_of_all_addresses_keeps_nothing() {
    check(
        "pool site {'cidrs':['10.0.0.0/16'],'gateway':'first'}
        pool first {'parent':'site','prefixLength':24}
        claim host {'pool':'first'}
        resize site {'prefixLength':15}
        pool last {'parent':'site','cidr':'10.0.255.0/24'}
        edit lan {'allAddresses':true}
        resize lan {'prefixLength':23}
        lookup 10.3.0.255 => 404",
    );
}

#[test]
fn refusals_name_the_dhcp_range_the_setting_or_the_space() {
    check(
        "edit lan {'dhcpRanges':['10.3.0.100-10.3.0.199'],'usableOnly':true}
        claim a {'pool':'lan','within':['10.3.0.110-10.3.0.120']} => 507; 10.3.0.100-10.3.0.199 is reserved for a DHCP range
        claim a {'pool':'lan','within':['10.3.0.0/31']} => 507; !DHCP
        pool p {'parent':'lan','cidr':'10.3.0.0/28'} => 409; usableOnly
        pool p {'cidrs':['10.3.0.0/24']} => 409; VRF",
    );
}
