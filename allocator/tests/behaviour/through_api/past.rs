//! The history after changes of the plan.

use api::views::ObjectChange;
use ipam_types::history::Moment;
use ipam_types::name::Name;
use serde_json::json;

use super::script::check;

#[test]
fn the_log_of_a_host_shows_each_new_pool() {
    let state = check(
        "claim host {'pool':'lan','cidr':'10.3.0.200'}
        resize lan {'prefixLength':23}
        split lan {'prefixLength':25}
        merge lan-1 {'pools':['lan-2']}
        release host",
    );
    let [tenant, host] = ["acme", "host"].map(|it| Name::new(it).unwrap());
    let log = state.claim_changes(&tenant, &host, None, 10).unwrap().items;
    let pools = log.iter().rev().map(ObjectChange::from).map(|change| {
        let pool = change.fields.iter().find(|it| it.field == "pool").unwrap();
        json!([change.kind, pool.before, pool.after])
    });
    let expected = [
        json!(["created", null, "lan"]),
        json!(["edited", "lan", "lan-2"]),
        json!(["edited", "lan-2", "lan-1"]),
        json!(["released", "lan-1", null]),
    ];
    assert_eq!(pools.collect::<Vec<_>>(), expected);
}

#[test]
fn the_owner_still_sees_a_block_that_its_guest_has_moved_since() {
    let split = "edit lan {'sharedWith':['guest']}
        guest: pool g {'parent':{'tenant':'acme','name':'lan'},'cidr':'10.3.0.64/26'}
        guest: split g {'prefixLength':27}";
    let [tenant, space] = ["acme", "default"].map(|it| Name::new(it).unwrap());
    let (then, address) = (check(split), "10.3.0.100/32".parse().unwrap());
    let read = then.lookup(&tenant, &space, address).unwrap();
    assert!(read.allocation.is_some());
    for later in [
        "",
        "guest: delete g-2",
        "guest: delete g-2\nguest: delete g-1",
    ] {
        let now = check(&format!(
            "{split}\nguest: move g-2 {{'parent':'g-1','resizeParents':true}}\n{later}"
        ));
        let past = now.lookup_at(&tenant, &space, address, Moment::Revision(then.revision()));
        assert_eq!(past.unwrap().lookup, read, "{later}");
    }
}

#[test]
fn a_block_was_held_in_part_although_a_guest_has_moved_that_part_since() {
    let carved = "edit lan {'sharedWith':['guest']}
        guest: pool g {'parent':{'tenant':'acme','name':'lan'},'cidr':'10.3.0.64/27'}
        guest: pool h {'parent':{'tenant':'acme','name':'lan'},'cidr':'10.3.0.96/28'}";
    let now = check(&format!(
        "{carved}
        guest: move h {{'parent':'g','resizeParents':true}}
        guest: resize g {{'cidrs':['10.3.0.64/26']}}"
    ));
    let [tenant, space] = ["acme", "default"].map(|it| Name::new(it).unwrap());
    let (block, then) = ("10.3.0.96/27".parse().unwrap(), check(carved).revision());
    let past = now.lookup_at(&tenant, &space, block, Moment::Revision(then));
    assert!(past.unwrap().lookup.held_in_part);
}

#[test]
fn a_block_was_held_in_part_although_a_guest_has_split_its_shared_pool_since() {
    let carved = "edit lan {'sharedWith':['guest']}
        guest: pool g {'parent':{'tenant':'acme','name':'lan'},'cidr':'10.3.0.64/26','sharedWith':['acme']}
        guest: claim host {'pool':'g','cidr':'10.3.0.70'}";
    let [tenant, space] = ["acme", "default"].map(|it| Name::new(it).unwrap());
    let (then, block) = (check(carved), "10.3.0.64/27".parse().unwrap());
    let read = then.lookup(&tenant, &space, block).unwrap();
    assert!(read.held_in_part);
    let now = check(&format!("{carved}\nguest: split g {{'prefixLength':28}}"));
    let past = now.lookup_at(&tenant, &space, block, Moment::Revision(then.revision()));
    assert_eq!(past.unwrap().lookup, read);
}
