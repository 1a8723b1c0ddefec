//! Pools that several load balancer controllers share.

use super::script::check;

/// `EAST` and `WEST` stand for the manager and the start of an owner.
#[track_caller]
fn check_with_controllers(script: &str) {
    let owner = |name| format!("'manager':'LoadBalancers','owner':'{name}");
    check(
        &script
            .replace("'EAST", &owner("east"))
            .replace("'WEST", &owner("west")),
    );
}

#[test]
fn controller_claims_only_where_a_pool_or_an_ancestor_lists_it() {
    check_with_controllers(
        "pool lb {'parent':'lan','cidr':'10.3.0.64/26'}
        claim a {'pool':'lb','EAST/a'} => 422; ipamctl pool edit lb --add-controller east
        edit lan {'controllers':['east'],'sharedWith':['guest']}
        claim a {'pool':'lb','EAST/a'} => 201
        claim b {'pool':'lb','WEST/b'} => 422
        claim b {'pool':'lb','manager':'LoadBalancers'} => 422
        claim b {'pool':'lb','owner':'west/b'}
        claim-edit b {'manager':'LoadBalancers'} => 422
        guest: claim c {'pool':{'tenant':'acme','name':'lan'},'EAST/c'} => 422
        edit lan {'controllers':null}
        claim a {'pool':'lb','EAST/a'} => 200",
    );
}

#[test]
fn split_copies_the_controllers_and_merge_unites_them() {
    check(
        "edit lan {'controllers':['west']}
        split lan {'prefixLength':25}
        show lan-2 => /controllers=['west']
        edit lan-2 {'controllers':['east','west']}
        merge lan-1 {'pools':['lan-2']}
        show lan-1 => /controllers=['west','east']",
    );
}

#[test]
fn no_command_opens_a_pool_before_all_its_controllers_have_reported_without_conflicts() {
    check(
        "edit lan {'controllers':['east']}
        pool lb {'parent':'lan','cidr':'10.3.0.64/26','controllers':['west','gone']}
        pool other {'cidrs':['10.4.0.0/24']}
        restore
        open other
        open lb => 409; east, gone, west
        report east
        report west {'conflicts':['taken']}
        edit lb {'controllers':['west']}
        open lb => 409; conflicts: west.
        edit lb {'drain':false,'description':'lost'} => 409
        end-recovery => 409
        show lb => Closed; !lost
        open lan
        report west
        end-recovery
        claim a {'pool':'lb'} => 201",
    );
}

#[test]
fn only_its_own_controller_records_an_address_in_its_grace_period() {
    check_with_controllers(
        "edit lan {'controllers':['east','west'],'graceSeconds':600}
        claim a {'pool':'lan','cidr':'10.3.0.9','EAST/a'}
        claim b {'pool':'lan','cidr':'10.3.0.9','recovery':true,'EAST/b'} => 409
        release a
        claim b {'pool':'lan','cidr':'10.3.0.9','EAST/b'} => 409
        claim b {'pool':'lan','cidr':'10.3.0.9','recovery':true,'WEST/b'} => 409
        claim b {'pool':'lan','cidr':'10.3.0.9','recovery':true,'EAST/b'} => 201",
    );
}
