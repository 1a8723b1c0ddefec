//! VLAN IDs: their allocation, the label and parameter of released clients, and changes of the plan.

use super::script::{check, check_from_version};

/// `IN` stands for a /24 in the site `berlin`.
#[track_caller]
fn check_in_site(script: &str) {
    let site = "pool berlin {'cidrs':['10.1.0.0/16'],'vlanDomain':'berlin','vlanRanges':['200','100-101']}";
    check(&format!("{site}\n{script}").replace("IN", "'parent':'berlin','prefixLength':24"));
}

#[test]
fn next_takes_the_lowest_free_id_or_refuses_the_whole_write() {
    check_in_site(
        "pool a {IN,'vlan':101}
        pool b {IN,'vlan':'next'} => 201; /vlan=100; /labels/vlan='100'; /status/vlanDomain='berlin'
        pool b {IN,'vlan':'next'} => 200; /vlan=100
        pool b {IN} => 200
        pool b {IN,'vlan':7} => 409; /field='vlan'
        edit b {'vlan':'next'} => /vlan=100
        claim host {'pool':'b'} => /status/vlan=100
        pool part {'parent':'b','prefixLength':26} => /vlan=null; /status/vlan=100; /status/vlanInherited=true
        pool c {IN,'vlan':'next'} => /vlan=200
        pool d {IN,'vlan':'next'} => 409; vlans_exhausted
        show berlin => /status/children=3
        delete a
        pool d {IN,'vlan':'next'} => /vlan=101
        edit lan {'vlan':'next'} => 422; --vlan-domain
        edit lan {'vlan':'next','vlanDomain':'other'} => /vlan=1",
    );
}

#[test]
fn an_id_is_shared_only_on_request() {
    check_in_site(
        "pool a {IN,'vlan':20}
        pool b {IN,'vlan':20} => 409; vlan_taken; /pool='a'
        pool b {IN,'labels':{'vlan':'20'}} => 409
        pool b {IN,'parameters':{'vlan':'VLAN 20'}} => 409
        pool v6 {'cidrs':['fd00::/64'],'space':'red','vlanDomain':'berlin','vlan':20} => 409
        pool v6 {'cidrs':['fd00::/64'],'vlanDomain':'berlin','vlan':{'sameAs':'a'}} => /vlan=20
        edit v6 {'vlan':20,'description':'sent back'}
        edit lan {'vlan':20}
        pool b {IN,'vlan':{'sameAs':'lan'}} => 409
        pool b {IN,'vlan':{'sameAs':'berlin'}} => 422; has no VLAN
        pool b {IN,'vlan':{'shared':20}}
        edit b {'vlan':21}
        edit b {'vlan':{'sameAs':'a'}} => /vlan=20
        edit a {'vlan':22}
        show b => /vlan=20",
    );
}

#[test]
fn invalid_values_are_refused() {
    for field in [
        "'vlan':0",
        "'vlan':4095",
        "'vlan':-1",
        "'vlan':1.5",
        "'vlan':'first'",
        "'vlan':{}",
        "'vlan':{'sameAs':null}",
        "'vlan':{'shared':9999}",
        "'vlan':{'shared':9,'sameAs':'lan'}",
        "'vlan':5,'labels':{'vlan':'6'}",
        "'labels':{'vlan':'9999'}",
        "'labels':{'vlan':'5'},'parameters':{'vlan':'6'}",
        "'vlanRanges':['9-5']",
        "'vlanRanges':['1-4095']",
        "'vlanDomain':''",
    ] {
        check_in_site(&format!(
            "pool a {{IN,{field}}} => 422; vlan\nedit berlin {{{field}}} => 422; vlan"
        ));
    }
}

#[test]
fn the_label_and_the_parameter_follow_the_field_and_set_it() {
    check(
        "edit lan {'labels':{'vlan':'Servers (8)'},'parameters':{'vlan':'9'}} => /vlan=null; /status/vlan=9
        edit lan {'vlan':8} => /labels/vlan='Servers (8)'; /parameters/vlan='8'
        edit lan {'labels':{'vlan':'030'}} => /vlan=30; /labels/vlan='030'; /parameters/vlan='30'
        edit lan {'parameters':{'vlan':'31'}} => /vlan=31; /labels/vlan='31'
        pool part {'parent':'lan','prefixLength':26,'vlan':7} => /parameters=null; /status/parameters/vlan='7'
        edit lan {'labels':{'vlan':'trunk'}} => 422
        edit lan {'labels':null} => /vlan=31; /labels/vlan='31'
        edit lan {'vlan':null} => !vlan
        edit lan {'vlan':5}
        edit lan {'labels':{'vlan':null}} => !vlan
        edit lan {'labels':{'vlan':'trunk'}} => /status/invalidVlan='trunk'; /status/vlan=null",
    );
}

#[test]
fn a_first_domain_adopts_the_labels_and_parameters_of_an_earlier_release() {
    check_from_version(
        6,
        "pool site {'cidrs':['10.1.0.0/16']}
        pool a {'parent':'site','prefixLength':24,'labels':{'vlan':'1'}} => /status/vlan=1
        pool b {'parent':'site','prefixLength':24,'parameters':{'vlan':'2'}} => /status/vlan=2
        pool c {'parent':'site','prefixLength':24,'labels':{'vlan':'2'}}
        pool d {'parent':'site','prefixLength':24,'labels':{'vlan':'9999'}}
        upgrade
        edit site {'vlanDomain':'site'}
        edit d {'description':'unrelated','labels':{'vlan':'9999'}}
        edit d {'vlan':'next'} => /vlan=3; /labels/vlan='3'
        edit a {'vlan':'next'} => /vlan=null; /status/vlan=1
        edit a {'labels':{'vlan':'3'}} => 409
        edit a {'labels':null} => /status/vlan=1
        edit b {'labels':{'vlan':'4'}} => /status/vlan=4",
    );
}

#[test]
fn merge_does_not_copy_a_label_that_a_parameter_overrides() {
    check_in_site(
        "pool a {IN,'vlan':20}
        pool annex {'cidrs':['10.2.0.0/24'],'labels':{'vlan':'20'},'parameters':{'vlan':'21'}}
        merge berlin {'pools':['annex']}
        show berlin => /status/vlan=21; /labels/vlan=null",
    );
}

#[test]
fn merge_adopts_a_vlan_that_is_only_a_parameter_or_a_label() {
    let setup = "pool site {'cidrs':['10.1.0.0/16'],'parameters':{'bridge':'br0'}}
        pool a {'parent':'site','prefixLength':24}
        pool b {'parent':'site','prefixLength':24,'parameters':{'vlan':'30'}}
        pool c {'parent':'site','prefixLength':24,'labels':{'vlan':'31'}}
        pool d {'parent':'site','prefixLength':24,'labels':{'vlan':'trunk'}}";
    check_from_version(
        7,
        &format!("{setup}\nmerge a {{'pools':['b']}}\nshow a => /status/vlan=null"),
    );
    check(&format!(
        "{setup}
        merge site {{'pools':['b']}} => 409; VLAN 30
        merge a {{'pools':['b','c']}} => 409; VLAN 31
        merge a {{'pools':['b']}} => a (from none to 30)
        claim host {{'pool':'b'}} => /status/vlan=30; /status/parameters={{'bridge':'br0','vlan':'30'}}
        merge d {{'pools':['c']}}
        show d => /status/vlan=31"
    ));
}

#[test]
fn no_change_of_the_plan_or_domain_joins_two_vlans() {
    check_in_site(
        "pool a {IN,'vlan':20}
        pool b {IN,'vlan':21}
        merge a {'pools':['b']} => 409; VLAN 21
        merge berlin {'pools':['b']} => 409
        split a {'prefixLength':25}
        show a-2 => /vlan=20
        edit a-1 {'vlan':null}
        merge a-1 {'pools':['a-2']}
        show a-1 => /vlan=20
        pool paris {'cidrs':['10.2.0.0/16'],'vlanDomain':'paris'}
        pool p {'parent':'paris','prefixLength':24,'vlan':20}
        move p {'parent':'berlin','resizeParents':true} => 409; 20 (p and a-1)
        merge berlin {'pools':['paris']} => 409
        edit paris {'vlanDomain':'berlin'} => 409; 20 (p and a-1)
        edit paris {'vlanDomain':'renamed'}
        edit p {'vlanDomain':'berlin','vlan':{'sameAs':'a-1'}}
        edit p {'vlanDomain':null,'vlan':22}
        move p {'parent':'berlin','resizeParents':true}
        edit b {'vlan':22} => 409",
    );
}

/// The site inherits the ID 100 from outside its domain.
const CAMPUS: &str = "pool campus {'cidrs':['10.64.0.0/12'],'vlan':100}
    pool site {'parent':'campus','prefixLength':16,'vlanDomain':'site','vlanRanges':['100-199']}
    pool a {'parent':'site','prefixLength':24} => /status/vlan=100";

#[test]
fn an_id_that_a_domain_inherits_is_taken() {
    check(&format!(
        "{CAMPUS}
        pool b {{'parent':'site','prefixLength':24,'vlan':'next'}} => /vlan=101
        pool c {{'parent':'site','prefixLength':24,'vlan':100}} => 409; vlan_taken; /pool='site'
        pool v6 {{'cidrs':['fd00::/64'],'vlanDomain':'site','labels':{{'vlan':'100'}}}} => 409
        pool v6 {{'cidrs':['fd00::/64'],'vlanDomain':'site','vlan':{{'sameAs':'a'}}}} => /vlan=100
        pool c {{'parent':'site','prefixLength':24,'labels':{{'vlan':'100'}}}}
        pool repeats {{'parent':'site','prefixLength':24,'vlanDomain':'site'}} => /status/vlan=100
        pool second {{'parent':'campus','prefixLength':16,'vlanDomain':'site'}}
        delete second
        pool annex {{'parent':'campus','prefixLength':16,'vlanDomain':'other'}}
        edit site {{'vlan':7}}
        edit v6 {{'vlan':8}}
        edit c {{'vlan':9}}
        edit b {{'vlan':100}}"
    ));
}

#[test]
fn no_change_makes_a_domain_inherit_an_id_that_it_has() {
    let setup = format!(
        "{CAMPUS}
        pool b {{'parent':'site','prefixLength':24,'vlan':101}}
        pool other {{'cidrs':['10.16.0.0/12'],'vlan':101,'vlanDomain':'other'}}
        pool hidden {{'parent':'other','prefixLength':16,'vlan':5,'vlanDomain':'site'}}
        pool inheriting {{'parent':'other','prefixLength':16}}
        pool root {{'cidrs':['10.32.0.0/16'],'vlanDomain':'site'}}
        pool far {{'cidrs':['10.33.0.0/16'],'vlanDomain':'far'}}
        pool f {{'parent':'far','prefixLength':24,'vlan':100}}"
    );
    for change in [
        "edit campus {'vlan':101}",
        "edit campus {'labels':{'vlan':'101'}}",
        "edit hidden {'vlan':null}",
        "edit inheriting {'vlanDomain':'site'}",
        "edit far {'vlanDomain':'site'}",
        "pool new {'parent':'other','prefixLength':16,'vlanDomain':'site'}",
        "move root {'parent':'other','resizeParents':true}",
        "move f {'parent':'site','resizeParents':true}",
    ] {
        check_from_version(7, &format!("{setup}\n{change}"));
        check(&format!("{setup}\n{change} => 409; domain site would have"));
    }
    check(&format!(
        "{setup}
        pool second {{'parent':'campus','prefixLength':16,'vlanDomain':'site'}}
        edit campus {{'vlan':{{'sameAs':'b'}}}}
        edit campus {{'vlan':{{'shared':5}}}}"
    ));
}

#[test]
fn a_duplicate_of_an_inherited_id_stays() {
    check_from_version(
        7,
        &format!(
            "{CAMPUS}
            pool b {{'parent':'site','prefixLength':24,'vlan':'next'}} => /vlan=100
            upgrade
            edit b {{'vlan':100,'description':'sent back'}}
            edit site {{'vlanDomain':'renamed'}}
            split site {{'prefixLength':17}}
            pool c {{'parent':'site-1','prefixLength':24,'vlan':'next'}} => /vlan=101
            pool plain {{'parent':'campus','prefixLength':16}}
            edit plain {{'vlanDomain':'renamed'}}"
        ),
    );
}

#[test]
fn a_moved_pool_keeps_its_domain_and_the_preview_names_a_new_vlan() {
    check_in_site(
        "pool a {IN,'vlan':'next'}
        move a {'space':'red'} => !VLAN
        show a => /vlanDomain='berlin'; /vlanRanges=['200','100-101']
        pool b {IN,'vlan':'next'} => /vlan=101
        pool part {'parent':'b','prefixLength':26}
        move part {'space':'blue'} => part (from 101 in the domain berlin to none in the domain berlin)",
    );
}

#[test]
fn a_guest_inherits_the_id_and_sets_no_field() {
    check_in_site(
        "pool a {IN,'vlan':20,'sharedWith':['guest']}
        guest: pool g {'parent':{'tenant':'acme','name':'a'},'prefixLength':26} => /status/vlan=20; !vlanDomain; !vlanRanges
        guest: edit g {'vlan':100} => 422
        guest: edit g {'vlanDomain':'berlin'} => 422
        guest: pool h {'parent':'g','prefixLength':28,'vlanRanges':['5']} => 422
        guest: edit g {'labels':{'vlan':'100'}}
        pool b {IN,'vlan':'next'} => /vlan=100",
    );
}

#[test]
fn next_waits_for_every_closed_pool_of_the_domain() {
    check_in_site(
        "pool v6 {'cidrs':['fd00::/48'],'vlanDomain':'berlin'}
        restore
        edit berlin {'vlan':'next'} => 503; pool_closed
        open berlin
        pool a {IN,'vlan':'next'} => 503; /pool='v6'
        open v6
        pool a {IN,'vlan':'next'} => /vlan=100",
    );
}
