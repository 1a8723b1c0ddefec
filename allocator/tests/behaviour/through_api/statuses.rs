//! Changes of a pool's derived status that the random histories rarely reach.

use super::script::check;

#[test]
fn a_move_below_other_name_servers_exhausts_a_descendant() {
    check(
        "pool plain {'cidrs':['10.1.0.0/16']}
        pool served {'cidrs':['10.2.0.0/16'],'dns':{'nameservers':['10.1.0.2']}}
        pool site {'parent':'plain','cidr':'10.1.0.0/24'}
        pool p {'parent':'site','cidr':'10.1.0.0/30','gateway':'first'} => /status/phase='Ready'
        move site {'parent':'served','resizeParents':true}
        show p => /status/phase='Exhausted'",
    );
}

#[test]
fn the_gateway_of_another_pool_exhausts_the_pool_that_reserves_it() {
    check(
        "pool p {'cidrs':['10.1.0.1/32']} => /status/phase='Ready'
        pool q {'cidrs':['10.1.0.4/30'],'subnet':'10.1.0.0/29','gateway':'first'}
        show p => /status/phase='Exhausted'",
    );
}

#[test]
fn a_claim_that_is_recovered_as_a_router_is_within_policy() {
    check(
        "claim r {'pool':'lan','cidr':'10.3.0.9'}
        edit lan {'gateway':'10.3.0.9'} => OutOfPolicy
        restore
        claim r {'pool':'lan','cidr':'10.3.0.9','router':true,'recovery':true,'exported':{'phase':'Allocated'}}
        show lan => !OutOfPolicy",
    );
}
