//! A pool's DHCP ranges.

use super::script::check;

#[test]
fn no_address_of_a_range_is_chosen() {
    check(
        "edit lan {'dhcpRanges':['10.3.0.100-10.3.0.199']} => /dhcpRanges=['10.3.0.100-10.3.0.199']; /status/leasableRanges=['10.3.0.100-10.3.0.199']; /exclude=null
        claim a {'pool':'lan','preferred':'10.3.0.150'} => 10.3.0.200/32
        claim b {'pool':'lan','cidr':'10.3.0.150'} => 409; 10.3.0.100-10.3.0.199
        pool p {'parent':'lan','cidr':'10.3.0.128/28'} => 409
        edit lan {'exclude':[]} => /dhcpRanges=['10.3.0.100-10.3.0.199']
        lookup 10.3.0.199 => /reservedAs='DhcpRange'",
    );
}

#[test]
fn bad_ranges_are_refused() {
    check(
        "pool p {'parent':'lan','cidr':'10.3.0.64/28'}
        edit lan {'dhcpRanges':['10.3.0.200-10.3.1.9']} => 422
        edit lan {'dhcpRanges':['10.3.0.9-10.3.0.2']} => 422
        edit lan {'dhcpRanges':['fd00::/64']} => 422
        edit lan {'dhcpRanges':['10.3.0.8/29','10.3.0.15-10.3.0.20']} => 422; overlaps
        edit lan {'dhcpRanges':['10.3.0.70-10.3.0.90']} => 422; child pool
        edit p {'dhcpRanges':['10.3.0.72/30'],'keepEmptySeconds':5} => 422
        edit lan {'dhcpGraceSeconds':5} => 422
        edit lan {'reclaim':['10.3.0.9']} => 422",
    );
}

#[test]
fn exclusion_in_a_range_is_refused() {
    check(
        "edit lan {'dhcpRanges':['10.3.0.100-10.3.0.199']}
        edit lan {'exclude':['10.3.0.150']} => 422; 10.3.0.100-10.3.0.199",
    );
}

#[test]
fn holders_gateways_and_unusable_addresses_are_not_leasable() {
    check(
        "claim a {'pool':'lan','cidr':'10.3.0.50'}
        edit lan {'dhcpRanges':['10.3.0.0/24']} => /status/outOfPolicy=1; /status/leasableRanges=['10.3.0.2-10.3.0.49','10.3.0.51-10.3.0.254']
        claim-edit a {'inDhcpRange':true}
        claim b {'pool':'lan','cidr':'10.3.0.51','inDhcpRange':true} => 201
        claim c {'pool':'lan','cidr':'10.3.0.1','inDhcpRange':true} => 409
        show lan => /status/outOfPolicy=0; /status/leasableRanges/1='10.3.0.52-10.3.0.254'
        release a
        release b
        edit lan {'routes':[{'dst':'10.50.0.0/16','gw':'10.3.0.9'}]} => /status/leasableRanges=['10.3.0.2-10.3.0.8','10.3.0.10-10.3.0.254']",
    );
}

#[test]
fn range_replaces_a_labelled_reservation_without_a_gap() {
    check(
        "claim old {'pool':'lan','cidr':'10.3.0.64/26','purpose':'Reservation','labels':{'dhcp-range':'true'}}
        edit lan {'dhcpRanges':['10.3.0.64/26']} => /status/outOfPolicy=0
        release old
        lookup 10.3.0.70 => /reservedAs='DhcpRange'",
    );
}

#[test]
fn changes_of_the_plan_treat_a_range_as_occupied() {
    check(
        "pool p {'parent':'lan','cidr':'10.3.0.64/27'}
        edit lan {'dhcpRanges':['10.3.0.100-10.3.0.199']}
        split lan {'prefixLength':25,'routed':true} => 409; 10.3.0.100-10.3.0.199
        resize lan {'cidrs':['10.3.0.0/25']} => 409; 10.3.0.100-10.3.0.199
        resize p {'prefixLength':26} => 409; 10.3.0.100-10.3.0.199
        edit lan {'dhcpRanges':['10.3.0.240-10.3.0.254']}
        edit lan {'gateway':'last'} => 409; 10.3.0.240-10.3.0.254
        edit lan {'dhcpRanges':[],'exclude':['10.3.0.254']}
        edit lan {'gateway':'last'} => 409
        split lan {'prefixLength':25,'routed':true} => 409; 10.3.0.100-10.3.0.199",
    );
}

#[test]
fn changes_of_the_plan_carry_a_range_along() {
    check(
        "edit lan {'dhcpRanges':['10.3.0.100-10.3.0.199']}
        split lan {'prefixLength':25}
        show lan-2 => /dhcpRanges=['10.3.0.128-10.3.0.199']
        merge lan-1 {'pools':['lan-2']}
        show lan-1 => /dhcpRanges=['10.3.0.100-10.3.0.199']
        insert p {'parent':'lan-1','cidrs':['10.3.0.128/28']}
        show p => /dhcpRanges=['10.3.0.128/28']; /status/cidrs/0/gateway='10.3.0.1'
        show lan-1 => /dhcpRanges=['10.3.0.100-10.3.0.127','10.3.0.144-10.3.0.199']
        merge lan-1 {'pools':['p']}
        resize lan-1 {'prefixLength':23}
        move lan-1 {'space':'red'}
        show lan-1 => /dhcpRanges=['10.3.0.100-10.3.0.199']; /status/leasableRanges=['10.3.0.100-10.3.0.199']",
    );
}

#[test]
fn addresses_that_leave_a_range_stay_reserved_until_they_are_reclaimed() {
    check(
        "edit lan {'dhcpRanges':['10.3.0.100-10.3.0.199']}
        delete lan => 409; pool_in_use
        edit lan {'dhcpRanges':['10.3.0.100-10.3.0.149']} => /status/formerAddresses=[{'addresses':'10.3.0.150-10.3.0.199','was':'DhcpRange'}]
        edit lan {'exclude':[],'dhcpRanges':null}
        wait 86400
        claim a {'pool':'lan','cidr':'10.3.0.199'} => 409; former DHCP range
        delete lan => 409
        reclaim 10.3.0.199
        lookup 10.3.0.199 => 404
        lookup 10.3.0.191 => /reservedAs='FormerDhcpRange'
        edit lan {'reclaim':['10.3.0.0/24']} => /status/formerAddresses=[]
        delete lan",
    );
}

#[test]
fn addresses_that_leave_a_range_stay_reserved_for_the_stated_time() {
    check(
        "edit lan {'dhcpRanges':['10.3.0.100-10.3.0.199']}
        edit lan {'dhcpRanges':['10.3.0.100-10.3.0.149'],'dhcpGraceSeconds':60}
        wait 60
        lookup 10.3.0.150 => /reservedAs='FormerDhcpRange'
        restore
        wait 1
        lookup 10.3.0.150 => /reservedAs='FormerDhcpRange'
        open lan
        wait 1
        lookup 10.3.0.150 => 404
        edit lan {'dhcpRanges':[],'dhcpGraceSeconds':0}
        lookup 10.3.0.100 => 404",
    );
}

#[test]
fn repeated_request_of_a_released_client_matches_a_pool_with_ranges() {
    check(
        "edit lan {'dhcpRanges':['10.3.0.64/26'],'returnByName':true}
        pool lan {'cidrs':['10.3.0.0/24'],'gateway':'first'} => 200; /dhcpRanges=['10.3.0.64/26']
        pool lan {'cidrs':['10.3.0.0/24'],'gateway':'first','dhcpRanges':['10.3.0.64/27']} => 409
        pool lan {'cidrs':['10.3.0.0/24'],'gateway':'first','formerAddresses':[]} => 409",
    );
}

#[test]
fn resize_names_the_child_pool_that_keeps_the_old_subnet() {
    check(
        "edit lan {'dhcpRanges':['10.3.0.200/29']}
        insert iot {'parent':'lan','cidrs':['10.3.0.192/27']} => !former subnet
        resize lan {'prefixLength':23} => child pools iot keep",
    );
}
