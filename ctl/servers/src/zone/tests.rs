//! Tests of the zone reader.

use expect_test::expect;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};

use super::*;

const SOA: &str = "@ SOA ns admin 7 1 1 1 9\n";

fn parse(text: &str) -> Result<ZoneFile, String> {
    ZoneFile::parse(Path::new("f"), text, Some("example.org"))
}

fn describe<'a>(records: impl IntoIterator<Item = &'a ZoneRecord>) -> String {
    let line =
        |it: &ZoneRecord| format!("{} {} {} {}", it.owner, it.ttl.unwrap(), it.kind, it.data);
    let lines: Vec<String> = records.into_iter().map(line).collect();
    lines.join("\n").replace("example.org", "@")
}

#[test]
fn records_are_parsed_in_every_notation() {
    let text = r#"$TTL 1h30m
@ 1d IN SOA ns.example.org. admin ( ; serial 1
      2026010100 1 1 1 1 )
  NS ns
WWW in 60 a 192.0.2.1
text TXT "a ; ( \" quote" ; old A 192.0.2.2
     AAAA 2001:DB8:0::1
\109ail.example.org. CNAME www
raw TYPE1 \# 4 C000 0203
new TYPE65280 \# 1 00
$ORIGIN lab
$GENERATE 9-11/2 h${1,3,d} A 192.0.2.$
$GENERATE 26-26 ${0,5,n} MX "0 m$"
$ORIGIN .
*.apps.example.org A 192.0.2.4"#;
    let zone = parse(text).unwrap();
    expect![[r#"
        @ 86400 SOA ns.@ admin.@ SERIAL 1 1 1 1
        @ 5400 NS ns.@
        www.@ 60 A 192.0.2.1
        text.@ 5400 TXT "a ; ( \" quote"
        text.@ 5400 AAAA 2001:db8::1
        mail.@ 5400 CNAME www.@
        raw.@ 5400 A 192.0.2.3
        new.@ 5400 TYPE65280 \# 1 00
        h010.lab.@ 5400 A 192.0.2.9
        h012.lab.@ 5400 A 192.0.2.11
        a.1.0.lab.@ 5400 MX 0 m26.lab.@
        *.apps.@ 5400 A 192.0.2.4"#]]
    .assert_eq(&describe(&zone.records));
    assert_eq!(&zone.text[zone.serial.unwrap().1], "2026010100");
    assert_eq!(parse_soa_serial(text), Some(2_026_010_100));
}

#[test]
fn invalid_syntax_is_rejected_with_its_line() {
    for (rest, reason) in [
        ("$INCLUDE missing", "line 2: cannot read missing"),
        ("$DATE 1", "line 2: the directive $DATE is unknown"),
        (
            "$GENERATE 0-4000000000 h$ TXT x",
            "line 2: the zone has more",
        ),
        ("a TXT ( x", "line 2: a parenthesis is not closed"),
        ("a TXT x )", "line 2: a parenthesis is not open"),
        ("\na TXT \"x", "line 3: a quote"),
        ("a TXT x\\", "line 2: a quote or an escape"),
        ("a 60 IN", "line 2: the record has no type"),
        ("a 1y A 192.0.2.1", "line 2: \"1y\" is not a TTL"),
    ] {
        let error = parse(&format!("{SOA}{rest}")).unwrap_err();
        assert!(error.contains(reason), "{rest}: {error}");
    }
}

#[test]
fn removing_random_records_leaves_the_others_as_they_were() {
    let included = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&included, "i 5 A 192.0.2.5\n$ORIGIN deep\n@ TXT x").unwrap();
    let include = format!("$INCLUDE {} sub", included.path().display());
    let lines = [
        "a A 192.0.2.1",
        "b 60 A 192.0.2.2 ; \u{e4}",
        " AAAA ::1",
        "\t70 MX ( 0\n m )",
        "$TTL 80",
        "$ORIGIN lab",
        "; note",
        "$GENERATE 1-2 g$ A 192.0.2.$",
        &include,
    ];
    for seed in 0..500 {
        let random = &mut StdRng::seed_from_u64(seed);
        let chosen: Vec<&str> = (0..8).map(|_| *lines.choose(random).unwrap()).collect();
        let soa = SOA.replace('@', if random.random() { "@" } else { "@ 50" });
        let zone = parse(&(soa + &chosen.join("\n"))).unwrap();
        let mask: u64 = random.random();
        let is_removed = |it: &ZoneRecord| !it.is_generated && mask >> it.at.line & 1 == 1;
        let rest = parse(&format!("$TTL 1\n{}", zone.text_without(is_removed))).unwrap();
        let kept = zone.records.iter().filter(|it| !is_removed(it));
        assert_eq!(describe(&rest.records), describe(kept), "seed {seed}");
    }
}
