//! The facts and remarks that the readers of DHCP servers' files produce.

use std::fs;
use std::path::Path;

use ctl_servers::dhcp_option::OptionCode;
use ctl_servers::source::from_bytes;
use expect_test::{Expect, expect};
use ipam_types::prefix::Address;

use super::{ServerFacts, ServerFileKind, read_dnsmasq_files};
use crate::facts::servers::SubnetFact;

const WINDOWS_EXPORT: &str = include_str!("windows/sample.xml");

fn read(path: impl AsRef<Path>, text: &str) -> Result<ServerFacts, String> {
    let text = from_bytes(text.as_bytes());
    ServerFileKind::detect(&text)
        .expect("a server's file")
        .read(path.as_ref(), &text, &[], &mut Vec::new())
}

fn check(text: &str, expected: &Expect) {
    let (facts, mut lines) = (read("f", text).unwrap(), Vec::new());
    for subnet in &facts.subnets {
        let kind = if subnet.has_mask { "subnet" } else { "around" };
        lines.push(format!(
            "{kind} {} {} {}",
            subnet.prefix, subnet.name, subnet.description
        ));
        lines.extend(subnet.ranges.iter().map(|it| format!("  range {it}")));
        lines.extend(subnet.reserved.iter().map(|it| format!("  reserved {it}")));
        lines.extend(
            subnet
                .options
                .iter()
                .map(|(code, value)| format!("  {code:?} {value}")),
        );
    }
    for (address, host) in &facts.hosts {
        let mac = host.mac.as_deref().unwrap_or_default();
        lines.push(format!("{:?} {address} {} {mac}", host.source, host.name));
    }
    lines.extend(
        facts
            .remarks
            .iter()
            .map(|it| it.replace(" not carried over:", "")),
    );
    let lines: Vec<&str> = lines.iter().map(|it| it.trim_end()).collect();
    expected.assert_eq(&lines.join("\n"));
}

#[test]
fn only_whole_configurations_are_recognized() {
    let stock = "# Uncomment this.\n#dhcp-range=10.0.0.5,10.0.0.9\n".repeat(400);
    for (text, expected) in [
        (stock.as_str(), Some(ServerFileKind::Dnsmasq)),
        (
            &format!("{stock}bogus-priv\ndhcp-host = a,10.0.0.5"),
            Some(ServerFileKind::Dnsmasq),
        ),
        (
            "<!-- saved -->\n<DHCPServer>",
            Some(ServerFileKind::Windows),
        ),
        ("address,note\n10.0.0.5,dhcp-host=a", None),
        ("dhcp-range,site\n10.0.0.5-10.0.0.9,a", None),
        ("Add this:\n```\ndhcp-host=a,10.0.0.5\n```", None),
        ("<router><DHCPServer/></router>", None),
    ] {
        assert_eq!(ServerFileKind::detect(text), expected, "{text}");
    }
}

#[test]
fn dnsmasq_ranges_are_read_in_every_form() {
    check(
        "dhcp-range=10.0.0.50,10.0.0.20,255.255.255.0,10.0.0.255,1h
         dhcp-range = tag:known, set:a, 10.0.0.70, 10.0.0.79 # same subnet
         dhcp-range=eth1,10.0.1.20,10.0.1.50,infinite
         dhcp-range=b,10.0.2.20,10.0.2.50
         dhcp-option=b,option:netmask,255.255.254.0
         dhcp-range=10.0.4.0,static,255.255.255.0
         dhcp-range=10.0.5.0,proxy
         dhcp-range=fd00::2,fd00::500,80,600
         dhcp-range=fd01::,ra-stateless,ra-names
         dhcp-range=::1,::400,constructor:eth0
         dhcp-range=::,static",
        &expect![[r#"
            subnet 10.0.0.0/24
              range 10.0.0.20-10.0.0.50
              range 10.0.0.70-10.0.0.79
            around 10.0.1.0/26
              range 10.0.1.20-10.0.1.50
            subnet 10.0.2.0/23
              range 10.0.2.20-10.0.2.50
            subnet fd00::/80
              range fd00::2-fd00::500
            subnet 10.0.4.0/24
            subnet fd01::/64
            f, line 11: dhcp-range without a network
            f, line 1: the broadcast address of dhcp-range
            f, lines 1, 3, 8: the lease time of dhcp-range
            f, line 9: the router advertisements of dhcp-range
            f, line 2: the tags that dhcp-range requires of its clients
            warning: f, line 7: dhcp-range as a proxy for another server; addresses in use may stay free
            warning: f, line 10: dhcp-range with an interface's prefix; addresses in use may stay free
            warning: f, lines 1, 2, 3, 4, 6: dnsmasq's own address as the name server; addresses in use may stay free
            warning: f, lines 1, 2, 3, 4, 6: dnsmasq's own address as the router (set the pool's gateway); addresses in use may stay free"#]],
    );
}

#[test]
fn dnsmasq_hosts_have_their_fields_in_any_order() {
    check(
        "dhcp-host=45m,nas,10.0.0.6,id:*,[fd00::6],2:0:0:0:0:A
         dhcp-host=01-02:00:00:00:00:07,02:00:00:00:00:08,set:a,10.0.1.7,laptop
         dhcp-host=id:secret,10.0.0.8
         dhcp-host=02:00:00:00:00:09,10.0.0.9,ignore
         dhcp-host=02:00:00:*:*:*,set:a
         dhcp-host=boot.example.net,[::5],[fd00::10/126]
         dhcp-host=id:ipamd-former-10.0.0.11,10.0.0.11
         host-record=www,www.example.net,10.0.0.12,fd00::12,60
         domain=lab.example.org,10.0.1.1/24,local
         domain=example.org
         addn-hosts=hosts",
        &expect![[r#"
            AddressRecord 10.0.0.12 www.example.net
            AddressRecord fd00::12 www.example.net
            Reservation 10.0.0.6 nas.example.org 02:00:00:00:00:0a
            Reservation fd00::6 nas.example.org 02:00:00:00:00:0a
            Reservation 10.0.1.7 laptop.lab.example.org 02:00:00:00:00:07
            Reservation 10.0.0.8
            Reservation 10.0.0.9
            Reservation fd00::10 boot.example.net
            f, line 2: a further, wildcard or non-Ethernet hardware address of dhcp-host
            f, line 8: a short or further name of host-record
            f, line 5: dhcp-host without an address
            f, line 8: the TTL of host-record
            f, line 3: the client ID of dhcp-host
            f, line 4: the keyword ignore of dhcp-host
            f, line 1: the lease time of dhcp-host
            f, line 6: the matching by name of dhcp-host
            f, lines 1, 2: the short name of dhcp-host (a host gets its claim's DNS name, if that has one)
            f, line 2: the tags of dhcp-host
            warning: f, line 11: addn-hosts; addresses in use may stay free
            warning: f, line 6: dhcp-host with an interface's prefix; addresses in use may stay free
            warning: f, line 6: the further addresses in a prefix of dhcp-host; addresses in use may stay free"#]],
    );
}

#[test]
fn dnsmasq_options_are_carried_over_or_listed_without_their_values() {
    check(
        r#"dhcp-range=10.0.0.20,10.0.0.50,255.255.255.0
           dhcp-option=3,0a:00:00:01
           dhcp-option=tag:vpn,3,10.0.0.2
           dhcp-option=option:dns-server,0.0.0.0,10.0.0.53
           dhcp-option=tag:!known,15,"Example.org"
           dhcp-option-force=option:MTU,1400
           dhcp-option=119,a.example,b.example
           dhcp-option=121,0.0.0.0/0,10.0.0.1,10.9.0.0/16,10.0.0.3
           dhcp-option=encap:175,3,"secret, \" #"
           dhcp-option=option6:dns-server,[fd00::53]
           domain=example.net"#,
        &expect![[r#"
            subnet 10.0.0.0/24
              range 10.0.0.20-10.0.0.50
              Routers 10.0.0.1
              Domain example.org
              Mtu 1400
              Search a.example, b.example
              Routes 0.0.0.0/0, 10.0.0.1, 10.9.0.0/16, 10.0.0.3
            Router 10.0.0.1
            Router 10.0.0.2
            Router 10.0.0.1
            Router 10.0.0.3
            f, line 9: dhcp-option 3 (encapsulated)
            f, line 3: dhcp-option 3, which is overridden or not tied to a dhcp-range
            f, line 10: dhcp-option option6:dns-server
            f, line 6: dhcp-option-force option:MTU for clients that do not ask for it
            f, line 5: the negated tags of dhcp-option 15 (all clients get it)
            warning: f, line 4: dhcp-option option:dns-server with dnsmasq's own address; addresses in use may stay free"#]],
    );
}

#[test]
fn dnsmasq_selects_options_by_their_tags() {
    for (lines, expected) in [
        ("O=R1 O=R2", Some(2)),
        ("O=tag:lan,R1 O=R2", Some(1)),
        ("O=lan,R1 O=net:lan,R2", Some(2)),
        ("O=R1 O=tag:lan,tag:other,R2", Some(1)),
        ("O=R1 O=tag:!lan,R2", Some(1)),
        ("O=tag:!other,R1 O=tag:lan,R2", Some(1)),
        ("O=tag:lan,3 O=R2", None),
        ("interface=eth0 O=eth0,R1 O=lan,R2", Some(1)),
        ("interface=eth0,eth1 O=eth0,R1", None),
        ("tag-if=set:a,tag:l* O=tag:a,R1 O=R2", Some(1)),
        (
            "tag-if=set:b,tag:a tag-if=set:a,tag:lan O=R1 O=b,R2",
            Some(1),
        ),
    ] {
        let text = format!("dhcp-range=set:lan,10.0.0.20,10.0.0.50 {lines}");
        let text = text
            .replace(' ', "\n")
            .replace('O', "dhcp-option")
            .replace('R', "3,10.0.0.");
        let gateway = read("f", &text).unwrap().subnets[0].gateway();
        assert_eq!(gateway, expected.map(|it| [10, 0, 0, it].into()), "{lines}");
    }
}

#[test]
fn dnsmasq_includes_each_selected_file_once() {
    let directory = tempfile::tempdir().unwrap();
    let main = "dhcp-optsfile=options\ndhcp-option=3,10.0.0.2\ndhcp-hostsfile=hosts\nconf-dir=d,*.conf,.old.conf";
    fs::create_dir(directory.path().join("d")).unwrap();
    for (name, text) in [
        ("main", main),
        ("options", "option:router,10.0.0.1"),
        ("hosts", "# Servers\nnas,10.0.0.6"),
        ("d/a.conf", "dhcp-range=10.0.0.20,10.0.0.50\nconf-file=main"),
        ("d/a.old.conf", "?"),
        ("d/.a.conf", "?"),
        ("d/README", "?"),
    ] {
        fs::write(directory.path().join(name), text).unwrap();
    }
    let facts = read(directory.path().join("main"), main).unwrap();
    assert_eq!(facts.subnets[0].gateway(), Some([10, 0, 0, 1].into()));
    let (_, host) = facts.hosts.iter().find(|it| it.1.name == "nas").unwrap();
    assert!(host.at.to_string().ends_with("hosts, line 2"));
}

#[test]
fn dnsmasq_gives_a_host_only_its_last_ipv4_address() {
    check(
        "dhcp-host=02:00:00:00:00:06,10.0.0.5,[fd00::5],10.0.0.6,[fd00::6]",
        &expect![[r"
            Reservation fd00::5  02:00:00:00:00:06
            Reservation 10.0.0.6  02:00:00:00:00:06
            Reservation fd00::6  02:00:00:00:00:06
            f, line 1: an unused IPv4 address before the last one of dhcp-host"]],
    );
}

#[test]
fn files_of_dnsmasq_share_their_options_unless_those_contradict_each_other() {
    let first =
        "dhcp-range=set:lan,10.0.0.20,10.0.0.50\ndhcp-option=tag:lan,3,10.0.0.1\ndomain=a.example";
    for (tag, remark, has_domain) in [
        ("lab", "a, b: read as one configuration", true),
        (
            "lan",
            "warning: a, b: their options contradict each other",
            false,
        ),
    ] {
        let second =
            format!("dhcp-range=set:{tag},10.0.1.20,10.0.1.50\ndhcp-option=tag:{tag},3,10.0.1.1");
        let facts =
            read_dnsmasq_files(&[(Path::new("a"), first), (Path::new("b"), &second)]).unwrap();
        let gateways: Vec<_> = facts
            .subnets
            .iter()
            .filter_map(SubnetFact::gateway)
            .collect();
        assert_eq!(gateways, [[10, 0, 0, 1], [10, 0, 1, 1]].map(Address::from));
        assert_eq!(
            facts.subnets[1].options.contains_key(&OptionCode::Domain),
            has_domain
        );
        assert!(facts.remarks[0].starts_with(remark), "{:?}", facts.remarks);
    }
}

#[test]
fn every_server_names_the_remedy_for_a_missing_include() {
    for text in [
        "include \"missing\";\nsubnet 10.75.0.0 netmask 255.255.255.0 {\n  range 10.75.0.50 10.75.0.99;\n}",
        "conf-file=missing",
        "{\"Dhcp4\": {<?include \"missing\"?>}}",
        "$INCLUDE missing\n$ORIGIN example.org.\n@ 60 IN SOA ns hostmaster 1 1 1 1 1",
    ] {
        let reason = read("f", text).unwrap_err();
        assert!(
            reason.starts_with("f, line 1: cannot read missing"),
            "{reason}"
        );
        assert!(
            reason.ends_with("); correct that line, or comment it out"),
            "{reason}"
        );
    }
}

#[test]
fn a_faulty_line_of_dnsmasq_stops_the_import() {
    for line in [
        "dhcp-range=10.0.0.5",
        "dhcp-range=10.0.0.5,fd00::5",
        "dhcp-range=10.0.0.500,10.0.0.9,255.255.255.0",
        "dhcp-range=10.0.0.5,255.255.255.0,12h",
        "dhcp-range=10.0.0.5,10.0.1.9,255.255.255.0",
        "dhcp-range=10.0.0.5,10.0.0.9,255.0.255.0",
        "dhcp-host=nas,10.0.0.600",
        "dhcp-host=nas 10.0.0.6",
        "dhcp-host=nas,10.0.0.6\u{a0}",
        "dhcp-option=router,10.0.0.1",
        "dhcp-option=15,\"a",
        "host-record=nas",
        "conf-file=missing",
        "10.0.0.6 nas",
    ] {
        let reason = read("f", &format!("port=0\ndhcp-option=3\n{line}")).expect_err(line);
        assert!(reason.starts_with("f, line 3: "), "{reason}");
    }
}

#[test]
fn a_windows_export_is_read_with_inheritance_exclusions_and_leases() {
    check(
        WINDOWS_EXPORT,
        &expect![[r#"
        subnet 10.0.0.0/24 Büro R & D
          range 10.0.0.100-10.0.0.149
          range 10.0.0.151-10.0.0.199
          reserved 10.0.0.1-10.0.0.99
          reserved 10.0.0.150
          Routers 10.0.0.1
          NameServers 10.0.0.53, 10.0.0.54
          Domain lab.example.org
          Search a.org, b.org
          Routes 0.0.0.0/0, 10.0.0.1
        subnet 10.0.1.0/24
          reserved 10.0.1.100-10.0.1.199
          NameServers 10.0.0.53, 10.0.0.54
        subnet fd00::/64
          range fd00::100-fd00::ffff:ffff:ffff:ffff
          reserved fd00::1-fd00::ff
        Router 10.0.0.1
        Router 10.0.0.1
        Router 10.0.0.252
        Reservation 10.0.0.6 nas.example.org 02:00:00:00:00:06
        Reservation 10.0.0.107 vm
        Lease 10.0.0.201 laptop 02:00:00:00:02:01
        Lease 10.0.0.202
        Router 10.0.0.253
        Reservation 10.0.1.6 old
        Reservation fd00::106 nas.example.org
        f, line 52: ClientDuid
        f, line 14: LeaseDuration
        f, line 19: Policies
        f, line 14: SuperScopeName
        f, line 29: a ClientId that is not a MAC address
        f, line 43: option 15
        f, line 51: option 23 of DHCPv6
        f, line 25: option 249
        f, line 8: option 3 of a class
        f, line 30: option 42 of a reservation
        f, lines 28, 44: sending no host name (a host gets its claim's DNS name, if that has one)
        f, line 40: the range and MAC addresses of an inactive scope (its addresses are reserved)"#]],
    );
}

#[test]
fn a_damaged_windows_export_stops_the_import() {
    for (valid, damaged, expected) in [
        ("</DHCPServer>", "", "line 2: DHCPServer is not closed"),
        ("</Filters>", "</Filter>", "line 4: it is not valid XML"),
        ("<Filters>", "<a>".repeat(99).as_str(), "nested too deeply"),
        ("&amp;", "&own;", "line 12: it has an unknown XML entity"),
        (
            ">10.0.0.0<",
            ">10.0.0.1<",
            "line 12: the Scope has no valid ScopeId",
        ),
        (
            "10.0.0.99",
            "10.0.1.99",
            "line 16: 10.0.0.1-10.0.1.99 is not",
        ),
        (
            "10.0.0.201",
            "",
            "line 35: the Lease has no valid IPAddress",
        ),
    ] {
        let reason = read("f", &WINDOWS_EXPORT.replace(valid, damaged)).unwrap_err();
        assert!(reason.contains(expected), "{reason}");
    }
}

#[test]
fn dhcpd_lists_each_difference_that_clients_would_see() {
    check(
        r#"option domain-name "example.org";
           subnet6 fd00::/64 { option dhcp6.name-servers fd00::53; }
           subnet 10.0.0.0 netmask 255.255.255.0 {
             option routers 10.0.0.1, 10.0.0.2;
             option rfc3442-classless-static-routes 16, 10, 9, 10, 0, 0, 3;
             range dynamic-bootp 10.0.0.20 10.0.0.50;
           }
           host a { hardware ethernet 02:00:00:00:00:06; fixed-address 10.0.0.6; option host-name "nas"; }
           host b { hardware token-ring 02:00:00:00:00:07; fixed-address 10.0.0.7; }
           host c { hardware ethernet 02:00:00:00:00:08; }
           key update { secret "c2VjcmV0"; }"#,
        &expect![[r#"
            subnet fd00::/64
            subnet 10.0.0.0/24
              range 10.0.0.20-10.0.0.50
              Routers 10.0.0.1, 10.0.0.2
              Domain example.org
              Routes 10.9.0.0/16, 10.0.0.3
            Router 10.0.0.1
            Router 10.0.0.2
            Router 10.0.0.3
            Reservation 10.0.0.6 nas 02:00:00:00:00:06
            Reservation 10.0.0.7 b 02:00:00:00:00:07
            f, line 6: dynamic-bootp of a range
            f, line 9: further or non-Ethernet hardware
            f, line 10: host without a fixed address
            f, line 11: key
            f, line 2: option dhcp6.name-servers
            f, line 2: option domain-name of an IPv6 subnet
            f, line 8: option host-name (a host gets its claim's DNS name, if that has one)
            f, line 9: sending no host name (a host gets its claim's DNS name, if that has one)
            f, line 3: the subnet's classless routes, which lack a default route
            f, line 3: the subnet's further routers (clients get only the first)"#]],
    );
}
