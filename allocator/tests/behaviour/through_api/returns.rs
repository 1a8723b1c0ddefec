//! Which block a claim gets back in a grace period, and who may end one.

use super::script::check;

#[test]
fn claim_gets_its_own_block_before_the_others_of_its_owner() {
    check(
        "edit lan {'graceSeconds':600}
        claim pc1 {'pool':'lan','owner':'sales'}
        claim pc2 {'pool':'lan','owner':'sales'}
        claim pc3 {'pool':'lan','owner':'sales'}
        release pc1
        release pc2
        release pc3
        claim pc1 {'pool':'lan','owner':'sales'} => 10.3.0.2/32
        claim new {'pool':'lan','owner':'sales'} => 10.3.0.4/32
        claim pc2 {'pool':'lan','owner':'other'} => 10.3.0.5/32",
    );
}

#[test]
fn own_block_goes_first_in_any_pool_of_the_request() {
    check(
        "edit lan {'graceSeconds':600}
        claim pc1 {'pool':'lan','owner':'sales'}
        claim pc2 {'pool':'lan','owner':'sales','preferred':'10.3.0.200'}
        insert p {'parent':'lan','cidrs':['10.3.0.0/28']}
        split lan {'prefixLength':25}
        release pc2
        release pc1
        claim pc2 {'pool':'lan','owner':'sales'} => 10.3.0.200/32",
    );
}

#[test]
fn pool_that_returns_by_name_gives_no_block_to_another_host() {
    check(
        "edit lan {'graceSeconds':600,'returnByName':true}
        claim pc1 {'pool':'lan','owner':'sales'}
        claim pc2 {'pool':'lan','owner':'sales'}
        claim pc3 {'pool':'lan','owner':'sales'}
        release pc1
        release pc2
        release pc3
        claim new {'pool':'lan','owner':'sales','cidr':'10.3.0.3'} => 409
        claim new {'pool':'lan','owner':'sales'} => 10.3.0.5/32
        claim pc2 {'pool':'lan','owner':'sales'} => 10.3.0.3/32
        claim pc3 {'pool':'lan','owner':'other'} => 10.3.0.6/32",
    );
}

#[test]
fn guest_reclaims_the_block_that_only_its_move_has_retained() {
    check(
        "edit lan {'sharedWith':['guest']}
        guest: claim a {'pool':{'tenant':'acme','name':'lan'}}
        guest: claim-move a {'cidr':'10.3.0.9'}
        guest: release a
        guest: delete-tenant => 409
        guest: reclaim 10.3.0.2
        guest: delete-tenant",
    );
}

#[test]
fn guest_cannot_shorten_the_grace_period_of_a_shared_pool() {
    check(
        "edit lan {'sharedWith':['guest'],'graceSeconds':600}
        guest: claim a {'pool':{'tenant':'acme','name':'lan'}}
        guest: claim-move a {'cidr':'10.3.0.9'}
        guest: reclaim 10.3.0.2 => 404",
    );
}
