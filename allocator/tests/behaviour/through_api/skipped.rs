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

#[test]
fn a_widened_site_or_pool_of_all_addresses_keeps_nothing() {
    check(
        "pool site {'cidrs':['10.0.0.0/16'],'gateway':'first'}
        pool first {'parent':'site','prefixLength':24}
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
