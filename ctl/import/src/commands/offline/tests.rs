//! Tests table imports, from text to requests, without a cluster.

use expect_test::{Expect, expect};
use serde_json::json;

use super::*;
use crate::read::text_file::read_text_file;

fn check_table_import(text: &str, expected: &Expect) {
    let stated = [("Switchport", "label:port"), ("Box", "label:device")]
        .map(|(heading, field)| (heading.to_owned(), field.to_owned()));
    let (tenant, space) = (Name::new("acme").unwrap(), Name::new("default").unwrap());
    let options = ReadOptions {
        columns: stated
            .into_iter()
            .filter(|(heading, _)| text.contains(heading))
            .collect(),
        ..ReadOptions::new(tenant.clone())
    };
    let cells =
        read_text_file(Path::new("f"), text.as_bytes(), &options, &mut |_, _| true).unwrap();
    let mapped = map_tables(vec![("f".into(), cells)], &options).unwrap();
    let tables = ImportTables::new(mapped.tables, mapped.left_out, &space, Task::Import).unwrap();
    let (mut items, servers) = (Vec::new(), crate::facts::servers::ServerFacts::default());
    let ResolvedTables {
        assignment,
        pools,
        mut notes,
    } = resolve_tables(
        tables,
        &mut items,
        &servers,
        ImportPoolIndex::default(),
        &space,
    );
    let sheets = TableFacts::new(assignment);
    items.extend((0..sheets.row_count()).flat_map(|row| sheets.row_items(row, &pools, &tenant)));
    let pool = Some(PoolRef {
        tenant: None,
        name: "any".to_owned(),
    });
    let options = PlanOptions {
        pool,
        ..PlanOptions::new(tenant)
    };
    let planned = plan_import(
        items,
        &mut ImportPoolIndex::default(),
        |_, _| Vec::new(),
        &options,
    );
    let assignment = sheets.assignment();
    let stops = resolve::check_plan(assignment, &pools, &mut notes);
    let mut messages = [resolve::column_remarks(sheets.tables()), notes].concat();
    messages.extend(stops);
    messages.extend(
        resolve::unreadable_row_messages(assignment)
            .iter()
            .map(|row| format!("stop: {row}")),
    );
    for finding in resolve::find_addresses_left_free(assignment, &pools) {
        let kind = if finding.is_fatal { "stop" } else { "note" };
        let message = finding.message().unwrap();
        messages.push(format!("{kind}: {}", message.split(". ").next().unwrap()));
    }
    messages.extend(planned.into_iter().filter_map(|step| {
        let (location, text) = match step {
            ImportStep::Pool { location, pool } => (location, format!("pool {}", json!(pool))),
            ImportStep::Claim {
                location, claim, ..
            } => {
                let mut fields = json!(ClaimCreate {
                    pool: None,
                    ..*claim
                });
                if location.space.as_ref() != Some(&space) {
                    fields["space"] = json!(location.space);
                }
                (location, format!("claim {fields}"))
            }
            ImportStep::Refused {
                location, detail, ..
            } => (location, format!("wrong: {detail}")),
            ImportStep::Skipped { location, .. } if location.origin.is_implied => return None,
            ImportStep::Skipped {
                location,
                reason,
                detail,
            } => (location, format!("skipped: {}", detail.unwrap_or(reason))),
            other => panic!("{other:?}"),
        };
        Some(format!("{} {text}", location.origin.source.line))
    }));
    expected.assert_eq(&messages.join("\n"));
}

#[test]
fn hand_written_sheet_yields_pools_and_claims() {
    check_table_import(
        "Netzwerke Standort Köln;;;;\r\n;;;;\r\nIP-Adresse;Name;VLAN;Bemerkung;Switchport\r\n\
         10.1.0.0/16;Köln;;;\r\n10.1.2.0/24;Büro 2. OG;12;Drucker und Rechner;\r\n10.1.2.1;Router;12;;1/0/1\r\n\
         10.1.2.5;Drucker;12;;\r\n10.1.2.6;Drucker;12;Farbe;\r\n10.1.2.7;;;;\r\n10.1.2.300;x;;;\r\n",
        &expect![[r#"
            stop: f, line 10: "10.1.2.300" is not an address, a network or a range FIRST-LAST. Correct or delete the row, or use skip-rows = [10] in a mapping
            4 pool {"annotations":{"writtenName":"Köln"},"cidrs":["10.1.0.0/16"],"name":"Koln"}
            5 pool {"annotations":{"writtenName":"Büro 2. OG"},"cidr":"10.1.2.0/24","description":"Drucker und Rechner","labels":{"vlan":"12"},"name":"Buro-2.-OG","parent":"Koln","usableOnly":true,"vlan":12}
            6 claim {"cidr":"10.1.2.1/32","labels":{"port":"1/0/1","vlan":"12"},"name":"Router"}
            7 claim {"annotations":{"writtenName":"Drucker"},"cidr":"10.1.2.5/32","labels":{"vlan":"12"},"name":"Drucker-10.1.2.5"}
            8 claim {"annotations":{"writtenName":"Drucker"},"cidr":"10.1.2.6/32","description":"Farbe","labels":{"vlan":"12"},"name":"Drucker-10.1.2.6"}
            9 skipped: it names no holder"#]],
    );
}

#[test]
fn vlan_numbers_and_gateways_are_normalized() {
    check_table_import(
        "Subnet,VLAN,Gateway,Comment\n10.1.0.0/24,30.0,10.1.0.1/24,a\n10.2.0.0/24,3.1E+01,10.2.0.1 (fw),b\n\
         10.3.0.0/24,Lab,fw-3,c\n10.4.0.0/24,,10.4.0.O1,d\n",
        &expect![[r#"
            stop: f, line 5: the gateway "10.4.0.O1" is not an address. Correct or delete the row, or use --column 'Gateway=ignore', or use skip-rows = [5] in a mapping
            2 pool {"cidrs":["10.1.0.0/24"],"description":"a","gateway":"10.1.0.1","labels":{"vlan":"30"},"name":"net-10.1.0.0-24","usableOnly":true,"vlan":30}
            3 pool {"cidrs":["10.2.0.0/24"],"description":"b","gateway":"10.2.0.1","labels":{"vlan":"31"},"name":"net-10.2.0.0-24","usableOnly":true,"vlan":31}
            4 pool {"cidrs":["10.3.0.0/24"],"description":"c","labels":{"vlan":"Lab"},"name":"net-10.3.0.0-24","usableOnly":true}"#]],
    );
}

#[test]
fn second_column_with_same_meaning_is_kept_as_label() {
    check_table_import(
        "IP,Hostname,DNS Name,Owner,Contact,MAC,MAC Address,VLAN,VLAN ID\n\
         10.1.0.1,web,web.example.org,Jo,Ann,02:00:00:00:aa:01,02:00:00:00:aa:02,7,7\n10.1.0.2,WEB2,web2,,Ann,,02:00:00:00:aa:03,,8\n",
        &expect![[r#"
            2 claim {"cidr":"10.1.0.1/32","labels":{"contact":"Ann","dns-name":"web.example.org","mac":"02:00:00:00:aa:01","mac-address":"02:00:00:00:aa:02","vlan":"7"},"name":"web","owner":"Jo"}
            3 claim {"cidr":"10.1.0.2/32","labels":{"mac":"02:00:00:00:aa:03","vlan":"8"},"name":"WEB2","owner":"Ann"}"#]],
    );
    check_table_import(
        "Hostname,IPv4,IPv6,Address\nweb,10.1.0.1,fd00::1,Main Street 5\ndb,,fd00::2,\nmail,10.1.0.3,10.1.0.3,\n",
        &expect![[r#"
            2 claim {"cidr":"10.1.0.1/32","labels":{"address":"Main Street 5"},"name":"web"}
            2 claim {"annotations":{"writtenName":"web"},"cidr":"fd00::1/128","labels":{"address":"Main Street 5"},"name":"web-fd00::1"}
            3 claim {"cidr":"fd00::2/128","name":"db"}
            4 claim {"cidr":"10.1.0.3/32","name":"mail"}"#]],
    );
}

#[test]
fn range_becomes_claim_or_pool_depending_on_column() {
    check_table_import(
        "IP,Comment\n10.41.0.80-10.41.0.95,DHCP\n10.41.0.100 - 10.41.0.110,\n10.41.0.9-10.41.0.7,x\n",
        &expect![[r#"
            stop: f, line 4: "10.41.0.9-10.41.0.7" ends before it begins. Correct or delete the row, or use skip-rows = [4] in a mapping
            2 claim {"cidr":"10.41.0.80/28","description":"DHCP","name":"import-10.41.0.80-28"}
            3 skipped: it names no holder"#]],
    );
    check_table_import(
        "Start address,End address,Description\n10.41.0.80/24,10.41.0.95/24,DHCP\n10.41.0.7/24,,one\n",
        &expect![[r#"
            2 pool {"cidrs":["10.41.0.0/24"],"name":"net-10.41.0.0-24","usableOnly":true}
            2 claim {"cidr":"10.41.0.80/28","description":"DHCP","name":"import-10.41.0.80-28"}
            3 claim {"cidr":"10.41.0.7/32","description":"one","name":"import-10.41.0.7-32"}"#]],
    );
    check_table_import(
        "Subnet,Comment\n10.42.0.0-10.42.0.255,Lab\n10.43.0.0-10.43.0.99,odd\n",
        &expect![[r#"
            stop: f, line 3: 10.43.0.0-10.43.0.99 is not a single network: if it has hosts, write a row for each with /32, and otherwise for each of 10.43.0.0/26, 10.43.0.64/27, 10.43.0.96/30. Correct or delete the row, or use skip-rows = [3] in a mapping
            2 pool {"cidrs":["10.42.0.0/24"],"description":"Lab","name":"net-10.42.0.0-24","usableOnly":true}"#]],
    );
}

#[test]
fn status_and_other_columns_decide_whether_address_is_in_use() {
    check_table_import(
        "IP,Hostname,VLAN,Status\n10.1.1.1,gw,30,Used\n10.1.1.2,,30,Used\n10.1.1.3,,30,Reserved\n10.1.1.4,,30,\n\
         10.1.1.5,old,30,Not in use\n10.1.1.6,free,30,\n10.1.1.7,-,30,-\n",
        &expect![[r#"
            f: the states in column Status are not stored
            2 claim {"cidr":"10.1.1.1/32","labels":{"vlan":"30"},"name":"gw"}
            3 claim {"cidr":"10.1.1.2/32","labels":{"vlan":"30"},"name":"import-10.1.1.2-32"}
            4 claim {"cidr":"10.1.1.3/32","labels":{"vlan":"30"},"name":"import-10.1.1.3-32"}
            5 skipped: it names no holder
            6 skipped: its state is Not in use
            7 skipped: it is free
            8 skipped: it names no holder"#]],
    );
    check_table_import(
        "CIDR,Hostname,Comment\n10.1.1.0/24,Office,\n10.1.1.0,,network\n10.1.1.5,pc1,\n10.1.1.255,,broadcast\n",
        &expect![[r#"
            2 pool {"cidrs":["10.1.1.0/24"],"name":"Office","usableOnly":true}
            3 skipped: it is the network address of its pool
            4 claim {"cidr":"10.1.1.5/32","name":"pc1"}
            5 skipped: it is the broadcast address of its pool"#]],
    );
    check_table_import(
        "Name,First IP,Last IP\ndhcp,10.4.0.100,10.4.0.103\n",
        &expect![[r#"2 claim {"cidr":"10.4.0.100/30","name":"dhcp"}"#]],
    );
    check_table_import(
        "address,duid,valid_lifetime,expire,subnet_id,pref_lifetime,lease_type,iaid,prefix_len,fqdn_fwd,fqdn_rev,hostname,hwaddr,state,user_context,hwtype,hwaddr_source,pool_id\n\
         2001:db8:1::,00:01,3600,4102444800,1,1800,2,7,56,0,0,pd6,,0,,,,0\n2001:db8::9,00:02,3600,4102444800,1,1800,0,7,128,0,0,pc,,0,,,,0\n",
        &expect![[r#"
            f: lease expiry times are not imported: each claim lasts until it is released
            2 claim {"cidr":"2001:db8:1::/56","labels":{"duid":"00:01"},"name":"pd6"}
            3 claim {"cidr":"2001:db8::9/128","labels":{"duid":"00:02"},"name":"pc"}"#]],
    );
}

#[test]
fn row_shifted_by_unquoted_comma_stops_import() {
    check_table_import(
        "Host,Comment,IP,Gateway\nw1,\"old, spare\",10.1.0.6,10.1.0.1\nw2,old, 10.1.0.9,10.1.0.7,10.1.0.1\nw3,,10.1.0.8,,,\n",
        &expect![[r#"
            stop: f, line 3: it has 5 cells, and there are 4 columns: text that contains the delimiter must be in quotes. Correct or delete the row, or use skip-rows = [3] in a mapping
            2 claim {"cidr":"10.1.0.6/32","description":"old, spare","name":"w1"}
            4 claim {"cidr":"10.1.0.8/32","name":"w3"}"#]],
    );
}

#[test]
fn device_column_is_the_name_if_there_is_no_name_column() {
    check_table_import(
        "Device,IP Address,Owner\nap-1,10.1.0.6,n/a\nN/A,10.1.0.7,#N/A\n",
        &expect![[r#"
            2 claim {"cidr":"10.1.0.6/32","name":"ap-1"}
            3 skipped: it names no holder"#]],
    );
    check_table_import(
        "Device,IP Address,Hostname\nswitch-1,10.1.0.6,pc-1\n",
        &expect![[
            r#"2 claim {"cidr":"10.1.0.6/32","labels":{"device":"switch-1"},"name":"pc-1"}"#
        ]],
    );
    // `--column` takes precedence.
    check_table_import(
        "Box,IP Address\nswitch-1,10.1.0.6\n",
        &expect![[
            r#"2 claim {"cidr":"10.1.0.6/32","labels":{"device":"switch-1"},"name":"import-10.1.0.6-32"}"#
        ]],
    );
}

#[test]
fn all_tables_in_one_sheet_are_imported() {
    check_table_import(
        "Servers\nIP,Host\n10.61.0.1,srv1\n\nClients\nIP Address,Hostname,Owner,Comment\n10.61.0.5,pc1,bob,x\n",
        &expect![[r#"
            3 claim {"cidr":"10.61.0.1/32","name":"srv1"}
            5 skipped: it has no address
            7 claim {"cidr":"10.61.0.5/32","description":"x","name":"pc1","owner":"bob"}"#]],
    );
    check_table_import(
        "header-network,address*,netmask*,comment\nnetwork,10.60.0.0,255.255.255.0,Lab\n\
         header-fixedaddress,ip_address*,mac_address,name,comment,network_view\nfixedaddress,10.60.0.30,02:00:00:00:00:11,printer,3rd floor,default\n\
         header-hostrecord,fqdn*,addresses\nhostrecord,h1.example.org,\"10.60.0.21,10.60.0.22\"\n",
        &expect![[r#"
            2 pool {"cidrs":["10.60.0.0/24"],"description":"Lab","name":"net-10.60.0.0-24","usableOnly":true}
            4 claim {"cidr":"10.60.0.30/32","description":"3rd floor","labels":{"mac":"02:00:00:00:00:11"},"name":"printer"}
            6 claim {"cidr":"10.60.0.21/32","labels":{"dns-name":"h1.example.org"},"name":"h1.example.org"}
            6 claim {"annotations":{"writtenName":"h1.example.org"},"cidr":"10.60.0.22/32","labels":{"dns-name":"h1.example.org"},"name":"h1.example.org-10.60.0.22"}"#]],
    );
}

#[test]
fn tables_with_german_or_unknown_headings_are_imported() {
    check_table_import(
        "Subnetz,VLAN-Nr.,IP-Adresse,Ger\u{e4}t,Notizen\n10.6.0.0/24,7,,,B\u{fc}ro\n,,10.6.0.3,Drucker S\u{fc}d,2. OG\n,,10.6.0.4,,\n",
        &expect![[r#"
            2 pool {"cidrs":["10.6.0.0/24"],"description":"Büro","labels":{"vlan":"7"},"name":"net-10.6.0.0-24","usableOnly":true,"vlan":7}
            3 claim {"annotations":{"writtenName":"Drucker Süd"},"cidr":"10.6.0.3/32","description":"2. OG","name":"Drucker-Sud"}
            4 skipped: it names no holder"#]],
    );
    // Decomposed, as macOS writes it, and as typed without the letter.
    for device in ["Gera\u{308}t", "Geraet", "GER\u{c4}T"] {
        let one = expect![[r#"2 claim {"cidr":"10.6.0.3/32","name":"cam"}"#]];
        check_table_import(&format!("IP,{device}\n10.6.0.3,cam\n"), &one);
    }
    // No known column names a holder, so an unknown one may.
    check_table_import(
        "VLAN,Address,Kamera\n7,10.6.0.3,hall\n,10.6.0.4,door\n,10.6.0.5,\n",
        &expect![[r#"
            f: ignored columns: Kamera; --column 'HEADING=name' or 'HEADING=label:KEY' imports one
            2 claim {"cidr":"10.6.0.3/32","labels":{"vlan":"7"},"name":"import-10.6.0.3-32"}
            3 claim {"cidr":"10.6.0.4/32","name":"import-10.6.0.4-32"}
            4 skipped: it names no holder"#]],
    );
}

#[test]
fn same_addresses_in_two_vrfs_go_to_separate_spaces() {
    check_table_import(
        "Prefix,VRF,Description\n10.40.8.0/24,,servers\n10.40.8.0/24,cust-a,customer\n",
        &expect![[r#"
            2 pool {"cidrs":["10.40.8.0/24"],"description":"servers","name":"net-10.40.8.0-24","usableOnly":true}
            3 pool {"cidrs":["10.40.8.0/24"],"description":"customer","name":"net-10.40.8.0-24-cust-a","space":"cust-a","usableOnly":true}"#]],
    );
    check_table_import(
        "IP Address,VRF,DNS Name,Status\n10.40.8.1/24,,,Active\n10.40.8.1/24,cust-a,,Active\n10.40.8.6/24,,db,Active\n10.40.8.6/24,cust-a,db,Active\n",
        &expect![[r#"
            2 pool {"cidrs":["10.40.8.0/24"],"name":"net-10.40.8.0-24","usableOnly":true}
            3 pool {"cidrs":["10.40.8.0/24"],"name":"net-10.40.8.0-24-cust-a","space":"cust-a","usableOnly":true}
            2 claim {"cidr":"10.40.8.1/32","name":"import-10.40.8.1-32"}
            3 claim {"cidr":"10.40.8.1/32","name":"import-10.40.8.1-32-cust-a","space":"cust-a"}
            4 claim {"annotations":{"writtenName":"db"},"cidr":"10.40.8.6/32","name":"db-10.40.8.6"}
            5 claim {"annotations":{"writtenName":"db"},"cidr":"10.40.8.6/32","name":"db-10.40.8.6-cust-a","space":"cust-a"}"#]],
    );
}

#[test]
fn netbox_phpipam_infoblox_and_dhcp_exports_are_read() {
    check_table_import(
        "Prefix,Status,VRF,Tenant,VLAN,Description\n10.0.0.0/8,Container,Global,,,Private\n10.2.0.0/24,Active,blue,shop,7,Shop\n",
        &expect![[r#"
            f: the states in column Status are not stored
            2 pool {"cidrs":["10.0.0.0/8"],"description":"Private","name":"net-10.0.0.0-8","usableOnly":true}
            3 pool {"cidrs":["10.2.0.0/24"],"description":"Shop","labels":{"tenant":"shop","vlan":"7"},"name":"net-10.2.0.0-24","space":"blue","usableOnly":true,"vlan":7}"#]],
    );
    check_table_import(
        "IP Address,VRF,Status,DNS Name,Description\n10.2.0.9/24,blue,Active,web.example.org,\n12 IPs available,,,,\n",
        &expect![[r#"
            2 pool {"cidrs":["10.2.0.0/24"],"name":"net-10.2.0.0-24","space":"blue","usableOnly":true}
            2 claim {"cidr":"10.2.0.9/32","labels":{"dns-name":"web.example.org"},"name":"web.example.org","space":"blue"}
            3 skipped: it has no address"#]],
    );
    check_table_import(
        "Office LAN\n10.3.0.0/24\nvlan: 12 - office\n\nip address,ip state,description,hostname,mac,owner\n10.3.0.4,Used,,pc-4,02:00:00:00:aa:bb,Jo Doe\n",
        &expect![[r#"
            2 skipped: it is not under any headings
            6 pool {"cidrs":["10.3.0.0/24"],"name":"net-10.3.0.0-24","usableOnly":true}
            6 claim {"annotations":{"writtenOwner":"Jo Doe"},"cidr":"10.3.0.4/32","labels":{"mac":"02:00:00:00:aa:bb"},"name":"pc-4","owner":"Jo-Doe"}"#]],
    );
    check_table_import(
        "HEADER-NETWORK,ADDRESS*,NETMASK*,EA-Gateway,comment\nNETWORK,10.4.0.0,255.255.255.0,10.4.0.1,Lab\n\
         HEADER-HostRecord,FQDN*,ADDRESSES\nHostRecord,host1.example.org,10.4.0.21\nHostRecord,gw.example.org,10.4.0.1\n",
        &expect![[r#"
            2 pool {"cidrs":["10.4.0.0/24"],"description":"Lab","gateway":"10.4.0.1","name":"net-10.4.0.0-24","usableOnly":true}
            4 claim {"cidr":"10.4.0.21/32","labels":{"dns-name":"host1.example.org"},"name":"host1.example.org"}
            5 skipped: it is the gateway of its pool"#]],
    );
    check_table_import(
        "address,hwaddr,client_id,valid_lifetime,expire,subnet_id,fqdn_fwd,fqdn_rev,hostname,state,user_context,pool_id\n\
         10.5.0.2,02:00:00:00:aa:01,,3600,4102444800,1,0,0,pc-2,0,,0\n10.5.0.3,02:00:00:00:aa:02,,3600,4102444800,1,0,0,pc-3,0,,0\n\
         10.5.0.2,02:00:00:00:aa:09,,3600,4102444801,1,0,0,pc-9,0,,0\n10.5.0.3,02:00:00:00:aa:02,,0,4102444801,1,0,0,pc-3,2,,0\n10.5.0.4,02:00:00:00:aa:04,,3600,100,1,0,0,old,0,,0\n",
        &expect![[r#"
            f: lease expiry times are not imported: each claim lasts until it is released
            2 skipped: a later line has the same lease
            3 skipped: a later line has the same lease
            4 claim {"cidr":"10.5.0.2/32","labels":{"mac":"02:00:00:00:aa:09"},"name":"pc-9"}
            5 skipped: its state is expired
            6 skipped: its lease has expired"#]],
    );
    check_table_import(
        "#TYPE Microsoft.Management.Infrastructure.CimInstance#root/Microsoft/Windows/DHCP/DhcpServerv4Lease\n\
         \"IPAddress\",\"ScopeId\",\"AddressState\",\"ClientId\",\"HostName\",\"LeaseExpiryTime\"\n\
         \"10.6.0.7\",\"10.6.0.0\",\"Active\",\"02-00-00-00-00-15\",\"nb-7.example.org\",\"12/24/2026 9:00:00 AM\"\n\
         \"10.6.0.8\",\"10.6.0.0\",\"Expired\",\"02-00-00-00-00-16\",\"nb-8\",\"\"\n",
        &expect![[r#"
            f: lease expiry times are not imported: each claim lasts until it is released
            3 claim {"cidr":"10.6.0.7/32","labels":{"dns-name":"nb-7.example.org","mac":"02:00:00:00:00:15"},"name":"nb-7.example.org"}
            4 skipped: its state is Expired"#]],
    );
}

#[test]
fn only_qualified_names_and_valid_macs_become_host_labels() {
    check_table_import(
        "IP,Name,FQDN,DNS Name,MAC\n10.1.0.1,jo.doe,PC.Example.org.,,0200.5EAA.0001\n10.1.0.2,db.example.org,,db,00:00:00:00:00:00\n\
         10.1.0.3,my_pc.example.org,,,$INCLUDE x\n10.1.0.4,nas,,,02-00-5E-AA-00-04; 02-00-5E-AA-00-05\n",
        &expect![[r#"
            f, line 3: "00:00:00:00:00:00" is not a MAC address, and is kept only as an annotation (1 more row like it: line 4)
            f, line 5: 10.1.0.4 gets the MAC addresses 02:00:5e:aa:00:04, 02:00:5e:aa:00:05; 'ipamctl publish' gives a host a fixed address only if it has one
            f, line 4: "my_pc.example.org" is not a valid host name with a domain, so the claim gets no DNS name
            2 claim {"cidr":"10.1.0.1/32","labels":{"dns-name":"pc.example.org","fqdn":"PC.Example.org.","mac":"02:00:5e:aa:00:01"},"name":"jo.doe"}
            3 claim {"annotations":{"writtenDnsName":"db","writtenMac":"00:00:00:00:00:00"},"cidr":"10.1.0.2/32","labels":{"dns-name":"db.example.org"},"name":"db.example.org"}
            4 claim {"annotations":{"writtenMac":"$INCLUDE x"},"cidr":"10.1.0.3/32","name":"my_pc.example.org"}
            5 claim {"annotations":{"writtenMac":"02-00-5E-AA-00-04; 02-00-5E-AA-00-05"},"cidr":"10.1.0.4/32","labels":{"mac":"02:00:5e:aa:00:04, 02:00:5e:aa:00:05"},"name":"nas"}"#]],
    );
}

#[test]
fn ranges_and_secondary_interfaces_get_no_dns_or_mac_label() {
    check_table_import(
        "IP,IPv6,BMC,Hostname,MAC\n10.1.0.1/24,2001:db8::1/64,10.1.0.101,web.example.org,02:00:5e:aa:00:01\n\
         10.1.0.8-10.1.0.9,,,dhcp.example.org,\n",
        &expect![[r#"
            2 pool {"cidrs":["10.1.0.0/24"],"name":"net-10.1.0.0-24","usableOnly":true}
            2 pool {"cidrs":["2001:db8::/64"],"name":"net-2001:db8::-64","usableOnly":true}
            2 claim {"cidr":"10.1.0.1/32","labels":{"dns-name":"web.example.org","mac":"02:00:5e:aa:00:01"},"name":"web.example.org"}
            2 claim {"annotations":{"writtenName":"web.example.org"},"cidr":"2001:db8::1/128","labels":{"dns-name":"web.example.org","mac":"02:00:5e:aa:00:01"},"name":"web.example.org-2001:db8::1"}
            2 claim {"annotations":{"writtenMac":"02:00:5e:aa:00:01","writtenName":"web.example.org"},"cidr":"10.1.0.101/32","name":"web.example.org-10.1.0.101"}
            3 claim {"cidr":"10.1.0.8/31","name":"dhcp.example.org"}"#]],
    );
}
