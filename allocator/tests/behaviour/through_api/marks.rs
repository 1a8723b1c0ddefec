//! Managers and marks are typed fields, which users' text does not change.

use super::script::{check, check_from_version};

#[test]
fn taken_in_hosts_outlast_the_annotations_of_their_pool() {
    check(
        "edit lan {'graceSeconds':600}
        claim a {'pool':'lan'}
        claim b {'pool':'lan'} => 10.3.0.3/32
        insert p {'parent':'lan','cidrs':['10.3.0.0/28']}
        release b
        edit p {'annotations':{'ipamd/taken-from':null}}
        edit p {'annotations':null} => /status/takenFrom=['lan']; /annotations=null
        claim a {'pool':'lan'} => 200
        claim b {'pool':'lan'} => 10.3.0.3/32; /status/takenIn=true",
    );
}

#[test]
fn taken_in_hosts_repeat_and_return_after_their_pool_has_left_its_parent() {
    check(
        "edit lan {'graceSeconds':600}
        claim a {'pool':'lan','preferred':'10.3.0.130'}
        claim b {'pool':'lan','preferred':'10.3.0.131','owner':'team'}
        rename lan {'name':'floor'}
        insert p {'parent':'floor','cidrs':['10.3.0.128/25']}
        insert q {'parent':'p','cidrs':['10.3.0.128/28']}
        move p {'space':'default','resizeParents':true}
        claim a {'pool':'lan'} => 200
        claim a {'pool':'floor'} => 200
        release b
        claim new {'pool':'lan','owner':'team'} => 10.3.0.2/32
        claim b {'pool':'lan','owner':'team'} => 10.3.0.131/32
        claim-move a {'pool':'floor'} => 10.3.0.3/32",
    );
}

#[test]
fn move_to_the_pool_that_a_host_was_taken_from_changes_nothing() {
    check(
        "claim a {'pool':'lan'}
        claim-move a {'pool':'lan'} => 10.3.0.2/32
        insert p {'parent':'lan','cidrs':['10.3.0.0/28']}
        claim-move a {'pool':'lan'} => 10.3.0.2/32
        claim later {'pool':'p'} => /status/takenIn=false
        claim-move later {'pool':'lan'} => 10.3.0.16/32
        claim-move a {'pool':'lan','cidr':'10.3.0.99'} => 10.3.0.99/32",
    );
}

#[test]
fn annotations_that_look_like_marks_have_no_effect() {
    check(
        "edit lan {'graceSeconds':600}
        claim a {'pool':'lan','annotations':{'ipamd/moved':'false'}}
        release a
        claim a {'pool':'lan','annotations':{'ipamd/moved':'true'}} => 10.3.0.2/32
        release a => /status/moved=false
        claim a {'pool':'lan'} => 10.3.0.2/32
        pool p {'parent':'lan','cidr':'10.3.0.64/28','annotations':{'ipamd/taken-from':'lan'}}
        claim b {'pool':'p'}
        claim b {'pool':'lan'} => 409",
    );
}

#[test]
fn reason_neither_makes_nor_unmakes_a_former_gateway() {
    check(
        "edit lan {'exclude':[{'addresses':'10.3.0.9','reason':'former gateway'}]} => /status/formerAddresses=[]
        lookup 10.3.0.9 => /reservedAs='Exclusion'
        edit lan {'exclude':['10.3.0.8']} => /exclude=['10.3.0.8']
        edit lan {'exclude':[{'addresses':'10.4.0.9','reason':'former gateway'}]} => 422
        edit lan {'gateway':'last'} => /status/formerAddresses=[{'addresses':'10.3.0.1','was':'Gateway'}]
        edit lan {'exclude':[{'addresses':'10.3.0.1','reason':'old router'}]} => old router
        edit lan {'exclude':['10.3.0.7']} => /exclude/1={'addresses':'10.3.0.1','reason':'former gateway'}
        reclaim 10.3.0.7 => 409
        reclaim 10.3.0.1
        show lan => /exclude=['10.3.0.7']",
    );
}

#[test]
fn only_the_exact_names_of_the_cni_plugin_are_its_own() {
    check(
        "claim cni.example.org {'pool':'lan'} => /status/manager=null
        claim-rename cni.example.org {'name':'cni.example.net'}
        claim cni.0123456789012345678901234567890123456789.1 {'pool':'lan'} => /status/manager='CNI'
        claim cni.0123456789012345678901234567890123456789.org {'pool':'lan'} => /status/manager=null
        claim cni.0123456789012345678901234567890123456789 {'pool':'lan'} => /status/manager='CNI'
        claim-rename cni.0123456789012345678901234567890123456789 {'name':'pod'} => 409
        claim-edit cni.0123456789012345678901234567890123456789 {'manager':null} => 422",
    );
}

#[test]
fn only_an_explicit_request_changes_the_manager() {
    check(
        "claim t {'pool':'lan','annotations':{'terraform.ipamd/marker':'prod/1','note':'x'}}
        claim-edit t {'annotations':null} => /status/manager='Terraform'; /annotations={'terraform.ipamd/marker':'prod/1'}
        claim-rename t {'name':'u'} => 409; prod
        claim-edit t {'annotations':{'terraform.ipamd/marker':null}} => /status/manager=null
        claim-edit t {'manager':'Terraform'}
        claim-edit t {'annotations':null,'labels':null} => /status/manager='Terraform'
        claim-rename t {'name':'u'} => 409
        claim ns.k {'pool':'lan','annotations':{'ipamd/namespace':'ns'}}
        claim-edit ns.k {'annotations':null} => /status/manager='Kubernetes'; /annotations={'ipamd/namespace':'ns'}
        claim-edit ns.k {'manager':null} => /status/manager=null; /annotations=null
        claim x {'pool':'lan','manager':'CNI','labels':{'from-pod-ip':'true'}} => 422
        claim x {'pool':'lan','manager':'Puppet'} => 422
        edit lan {'labels':{'cni.network':'pods','a':'b'}}
        edit lan {'labels':null} => /status/manager='CNI'
        claim s {'poolSelector':{'matchLabels':{'cni.network':'pods'}}}
        move lan {'space':'red'} => 409",
    );
}

#[test]
fn merge_does_not_hand_a_pool_to_terraform() {
    check(
        "pool other {'cidrs':['10.3.1.0/24'],'annotations':{'terraform.ipamd/marker':'prod/1'}}
        merge lan {'pools':['other']}
        show lan => /status/manager=null; /annotations=null",
    );
}

#[test]
fn imported_claim_keeps_its_selector() {
    check(
        "claim a {'pool':'lan','cidr':'10.3.0.9','poolSelector':{'matchLabels':{'a':'b'}},'exported':{'phase':'Allocated'}}
        claim a {'poolSelector':{'matchLabels':{'a':'b'}}} => 200",
    );
}

#[test]
fn old_export_has_its_marks_as_text() {
    check(
        "edit lan {'labels':{'a':'b'}}
        pool p {'parent':'lan','cidr':'10.3.0.64/28','annotations':{'ipamd/taken-from':'lan'},'exclude':[{'addresses':'10.3.0.9','reason':'former gateway'}],'resolvedCidrs':[{'cidr':'10.3.0.64/28','subnet':'10.3.0.0/24'}]}
        lookup 10.3.0.9 => /reservedAs='FormerGateway'
        claim a {'pool':'p','cidr':'10.3.0.66','exported':{'phase':'Allocated'}}
        claim a {'pool':'lan'} => 200
        claim a {'poolSelector':{'matchLabels':{'a':'b'}}} => 200
        claim m {'pool':'p','cidr':'10.3.0.67','annotations':{'ipamd/moved':'true'},'exported':{'phase':'Released'}} => /status/moved=true
        claim n {'pool':'p','cidr':'10.3.0.68','annotations':{'ipamd/moved':'true'},'moved':false,'exported':{'phase':'Released'}} => /status/moved=false",
    );
}

#[test]
fn claim_with_the_most_annotations_can_move() {
    let annotations: Vec<String> = (0..64).map(|it| format!("'key{it}':''")).collect();
    check(&format!(
        "claim a {{'pool':'lan','annotations':{{{}}}}}
        claim-move a {{'cidr':'10.3.0.9'}}
        release a
        claim a {{'pool':'lan'}} => 10.3.0.3/32",
        annotations.join(",")
    ));
}

#[test]
fn activation_and_restore_convert_the_text_of_version_5() {
    let before = "claim a {'pool':'lan','annotations':{'terraform.ipamd/marker':'prod/1'}}
        claim m {'pool':'lan','cidr':'10.3.0.40'}
        claim-move m {'cidr':'10.3.0.41'}
        release m
        edit lan {'gateway':'last','routes':[{'dst':'10.50.0.0/16','gw':'10.3.0.3'}]}
        insert p {'parent':'lan','cidrs':['10.3.0.0/28']}
        lookup 10.3.0.3 => 404";
    let after = "lookup 10.3.0.3 => /reservedAs='Gateway'
        edit p {'annotations':null,'exclude':['10.3.0.9']} => /status/formerAddresses/0/addresses='10.3.0.1'
        claim a {'pool':'lan'} => 200
        claim-edit a {'annotations':null} => /status/manager='Terraform'
        claim m {'pool':'lan'} => 10.3.0.16/32";
    for conversion in ["upgrade", "restore\nopen lan\nopen p"] {
        check_from_version(5, &[before, conversion, after].join("\n"));
    }
}

#[test]
fn saved_manifest_may_have_a_former_gateway_outside_its_pool() {
    check(
        "pool p {'parent':'lan','cidr':'10.3.0.64/28','exclude':[{'addresses':'10.3.0.9','reason':'former gateway'},{'addresses':'10.3.0.70','reason':'former gateway'}]}
        lookup 10.3.0.9 => /reservedAs='FormerGateway'
        lookup 10.3.0.70 => /reservedAs='Exclusion'",
    );
}

#[test]
fn stated_manager_removes_legacy_keys_only_if_they_contradict_it() {
    check(
        "edit lan {'annotations':{'terraform.ipamd/marker':'prod/1'}}
        edit lan {'manager':'CNI','labels':{'cni.network':'pods'}} => prod/1
        edit lan {'manager':'Terraform','labels':{'cni.network':'pods'}} => 422
        edit lan {'manager':'Terraform'} => prod/1; /labels={}",
    );
}
