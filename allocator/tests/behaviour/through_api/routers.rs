//! Next hops are gateways, no gateway lands on a host, and a claim can record the router.

use super::script::check;

#[test]
fn next_hop_is_reserved_and_stays_so_after_its_route() {
    check(
        "edit lan {'routes':[{'dst':'10.50.0.0/16','gw':'10.3.0.3'}]}
        claim a {'pool':'lan'} => 10.3.0.2/32; /status/gateway='10.3.0.1'
        claim b {'pool':'lan'} => 10.3.0.4/32
        claim c {'pool':'lan','cidr':'10.3.0.3'} => 409
        edit lan {'routes':null}
        lookup 10.3.0.3 => /reservedAs='FormerGateway'
        edit lan {'reclaim':['10.3.0.3']}
        claim c {'pool':'lan'} => 10.3.0.3/32",
    );
}

#[test]
fn inherited_next_hop_is_reserved_only_for_pools_of_single_addresses() {
    check(
        "pool site {'cidrs':['10.4.0.0/16'],'defaultPrefixLength':24,'routes':[{'dst':'10.50.0.0/16','gw':'10.4.1.3'}]}
        lookup 10.4.1.3 => 404
        pool hosts {'parent':'site','cidr':'10.4.1.0/24'}
        lookup 10.4.1.3 => /reservedAs='Gateway'; /pool='hosts'
        edit site {'routes':[{'dst':'10.50.0.0/16','gw':'10.4.1.4'}]}
        lookup 10.4.1.3 => /reservedAs='FormerGateway'
        lookup 10.4.1.4 => /reservedAs='Gateway'",
    );
}

#[test]
fn named_next_hop_may_have_a_holder_which_can_become_the_router() {
    check(
        "claim r {'pool':'lan','cidr':'10.3.0.3'}
        claim-edit r {'router':true} => 422
        edit lan {'routes':[{'dst':'10.50.0.0/16','gw':'10.3.0.3'}]} => /status/outOfPolicy=1
        claim-edit r {'router':true}
        show lan => /status/outOfPolicy=0; !OutOfPolicy
        release r
        lookup 10.3.0.3 => /reservedAs='Gateway'",
    );
}

#[test]
fn guest_names_no_next_hop_in_a_pool_that_it_may_not_use() {
    check(
        "edit lan {'sharedWith':['guest']}
        pool private {'parent':'lan','cidr':'10.3.0.0/28'}
        guest: pool g {'parent':{'tenant':'acme','name':'lan'},'cidr':'10.3.0.64/28','routes':[{'dst':'10.50.0.0/16','gw':'10.3.0.3'}]} => 422; routes",
    );
}

#[test]
fn unreachable_next_hop_is_a_condition() {
    check(
        "edit lan {'routes':[{'dst':'0.0.0.0/0'},{'dst':'10.50.0.0/16','gw':'10.9.0.1'}]} => UnreachableNextHop; 10.9.0.1 of the route
        edit lan {'routes':[{'dst':'10.9.0.0/24','scope':253},{'dst':'10.50.0.0/16','gw':'10.9.0.1'}]} => !UnreachableNextHop
        edit lan {'routes':[{'dst':'10.50.0.0/16','gw':'10.9.0.1'},{'dst':'10.9.0.0/24','scope':253}]} => UnreachableNextHop
        edit lan {'routes':[{'dst':'10.50.0.0/16','gw':'169.254.1.1'},{'dst':'::/0','gw':'fd00::1'}]} => !UnreachableNextHop",
    );
}

#[test]
fn derived_gateway_lands_on_no_host_of_another_pool() {
    check(
        "claim printer {'pool':'lan','cidr':'10.3.0.129'}
        claim b {'pool':'lan','cidr':'10.3.0.200'}
        insert p {'parent':'lan','cidrs':['10.3.0.128/28']}
        split lan {'prefixLength':25,'routed':true} => 409; printer
        pool q {'parent':'lan','cidr':'10.3.0.160/28','subnet':'10.3.0.128/25','gateway':'first'} => 409; printer
        pool q {'parent':'lan','cidr':'10.3.0.160/28','subnet':'10.3.0.128/25','gateway':'last'}
        edit q {'gateway':'first'} => 409; printer
        edit q {'gateway':'10.3.0.129'}",
    );
}

#[test]
fn move_between_spaces_brings_no_gateway_and_host_together() {
    check(
        "pool low {'space':'red','cidrs':['10.4.0.0/25']}
        claim printer {'pool':'low','cidr':'10.4.0.1'}
        pool high {'space':'blue','cidrs':['10.4.0.128/25'],'subnet':'10.4.0.0/24','gateway':'10.4.0.1'}
        move high {'space':'red'} => 409; printer
        move low {'space':'blue'} => 409; printer
        release printer
        move high {'space':'red'}",
    );
}

#[test]
fn guest_cannot_take_the_gateway_of_a_shared_pool() {
    check(
        "edit lan {'sharedWith':['guest']}
        guest: claim r {'pool':{'tenant':'acme','name':'lan'},'cidr':'10.3.0.1','router':true} => 422
        guest: pool g {'parent':{'tenant':'acme','name':'lan'},'cidr':'10.3.0.0/29'}
        guest: claim r {'pool':'g','cidr':'10.3.0.1','exported':{'phase':'Allocated'}} => 409
        guest: claim r {'pool':'g','cidr':'10.3.0.1','router':true} => 409
        guest: edit g {'exclude':['10.3.0.0/30']}
        guest: claim r {'pool':'g','cidr':'10.3.0.0/30','recovery':true,'exported':{'phase':'Allocated'}} => 409
        guest: claim r {'pool':'g','cidr':'10.3.0.2','exported':{'phase':'Allocated'}}",
    );
}

#[test]
fn router_holds_the_gateway_within_policy() {
    check(
        "edit lan {'graceSeconds':60,'exclude':['10.3.0.0/29']}
        claim r {'pool':'lan','cidr':'10.3.0.1'} => 409
        claim r {'pool':'lan','router':true} => 422
        claim r {'pool':'lan','cidr':'10.3.0.2','router':true} => 422
        claim r {'pool':'lan','cidr':'10.3.0.1','router':true,'labels':{'dns-name':'gw.example.org'}} => 201; /router=true
        claim r {'pool':'lan','cidr':'10.3.0.1','router':true} => 200
        claim second {'pool':'lan','cidr':'10.3.0.1','router':true} => 409
        show lan => /status/outOfPolicy=0
        grow r {'prefixLength':31} => 422
        release r
        claim r {'pool':'lan','cidr':'10.3.0.1','router':true} => /status/returned=true
        release r
        claim r {'pool':'lan'} => 10.3.0.8/32
        wait 61
        lookup 10.3.0.1 => /purpose='Reservation'",
    );
}

#[test]
fn routers_and_hosts_in_ranges_need_an_operator() {
    use api::requests::{Batch, ClaimCreate, ClaimPatch, Naming};
    let name = super::acme_tenant();
    for field in ["router", "inDhcpRange"] {
        let claim =
            serde_json::json!({ "name": "c", "pool": "p", "cidr": "10.0.0.1", field: true });
        let (body, batch) = (
            claim.to_string(),
            serde_json::json!({ "atomic": true, "operations": [{ "createClaim": claim }] })
                .to_string(),
        );
        let edit = ClaimPatch::parse(body.as_bytes(), &name, &name).unwrap();
        for command in [
            ClaimCreate::parse(
                body.as_bytes(),
                &name,
                Naming {
                    idempotency_key: None,
                    random: &|| 0,
                },
            )
            .unwrap(),
            Batch::parse(batch.as_bytes(), &name, 0)
                .unwrap()
                .split(0)
                .unwrap()
                .0,
            edit.clone().if_revision(Some(1)),
            edit,
        ] {
            assert_eq!(
                command.permission(),
                Some(ipam_types::access::Permission::Manage),
                "{command:?}"
            );
        }
    }
}

#[test]
fn edit_moves_no_gateway_of_a_pool_with_nested_subnets() {
    check(
        "pool p {'cidrs':[{'cidr':'10.4.0.0/28','subnet':'10.4.0.0/24'},'10.4.0.32/28'],'gateway':'last'}
        edit p {'description':'x'} => /status/cidrs/0/gateway='10.4.0.254'
        edit p {'cidrs':[{'cidr':'10.4.0.0/28','subnet':'10.4.0.0/24'},'10.4.0.32/28','10.5.0.0/28']} => /status/cidrs/0/gateway='10.4.0.254'",
    );
}

#[test]
fn host_block_shares_the_gateway_of_a_flat_network_with_a_wider_claim() {
    check(
        "pool flat {'cidrs':['10.4.0.0/24'],'subnet':'10.4.0.0/24','gateway':'first','defaultPrefixLength':26}
        claim rack {'pool':'flat'} => /status/gateway='10.4.0.1'
        claim pod {'nodeBlock':{'parent':'flat','owner':'n1','prefixLength':26}} => /status/gateway='10.4.0.1'",
    );
}
