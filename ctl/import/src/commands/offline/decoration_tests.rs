//! Decorates valid cells at random. A range is imported whole, and a network stays a network, or the import stops.

use ipam_types::prefix::Prefix;
use proptest::prelude::*;
use proptest::sample::select;

use super::OfflinePlan;

/// How the import learns the field of a column.
#[derive(Debug, Clone, Copy)]
enum Layout {
    Guess,
    Flag(&'static str),
    Mapping(&'static str, bool),
}

/// The plan for a sheet, or `None` if the import stops. The layout applies to the last columns, which have these headings.
fn import(sheet: &str, headings: &[&str], layout: Layout) -> Option<OfflinePlan> {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("f.csv");
    std::fs::write(&path, sheet).unwrap();
    let fields = |field: &str| match (headings.len(), field) {
        (1, _) => vec![field.to_owned()],
        (_, "range") => vec!["first".to_owned(), "last".to_owned()],
        _ => ["first", "last"]
            .map(|end| format!("{}-{end}", field.trim_end_matches("-range")))
            .to_vec(),
    };
    let (mut mapping, mut flags) = (None, Vec::new());
    match layout {
        Layout::Guess => {}
        Layout::Flag(field) => {
            flags.extend(headings.iter().map(ToString::to_string).zip(fields(field)));
        }
        Layout::Mapping(field, literal) => {
            let mut lines = vec!["[[table]]\nheading-row = 1\nrows = '2-'\ncolumn.1.field = 'name'\ncolumn.2.field = 'network'".to_owned()];
            lines.extend((3..).zip(fields(field)).map(|(at, it)| {
                format!("column.{at} = {{ field = '{it}', literal = {literal} }}")
            }));
            mapping = Some(lines.join("\n"));
        }
    }
    let (plan, _) = OfflinePlan::with_layout(&path, mapping.as_deref(), flags).ok()?;
    (!plan.is_stopped).then_some(plan)
}

fn claimed_blocks(plan: &OfflinePlan) -> Vec<Prefix> {
    plan.claims
        .iter()
        .map(|it| it.cidr.as_ref().unwrap().parse().unwrap())
        .collect()
}

fn layout() -> impl Strategy<Value = Layout> {
    let field = || select(&["dhcp-range", "reserved", "range"][..]);
    prop_oneof![
        Just(Layout::Guess),
        field().prop_map(Layout::Flag),
        (field(), any::<bool>()).prop_map(|(field, literal)| Layout::Mapping(field, literal)),
    ]
}

const BEFORE: &[&str] = &[
    "",
    "",
    "",
    "yes (",
    "DHCP ",
    "DHCP: ",
    "from ",
    "[",
    "ca. ",
    "leased by DHCP (",
    "**",
    "ja, ",
    "printers: ",
    "VLAN 7: ",
];
const AFTER: &[&str] = &[
    "",
    "",
    "",
    ")",
    " (clients)",
    "]",
    ", lease 8 h",
    "**",
    "?",
    " for guests",
    ".",
    " /24",
    "\nsee wiki",
];
const SIGNS: &[&str] = &[
    "-",
    " - ",
    " -- ",
    "--",
    " – ",
    "—",
    " ‑ ",
    "..",
    " ... ",
    " ~ ",
    " -> ",
    " => ",
    " > ",
    " to ",
    " TO ",
    " until ",
    " up to ",
    " thru ",
    " bis ",
    " t/m ",
    " hasta ",
    " по ",
    "〜",
    " ÷ ",
    "\u{a0}-\u{a0}",
    " -\n",
    " (first) - ",
    ", end: ",
];
/// These separate the items of a list, unless the heading says that the cell is a range.
const LIST_SIGNS: &[&str] = &[" ", ",", ", ", "; ", "\n", " | ", " and "];
const IPV4_STEMS: &[&str] = &["10.1.0.", "10.1.0.", ".", "", "0.", "x.x.x.", "*.", "#"];

proptest! {
    #[test]
    fn a_range_is_imported_whole_or_stops_the_import(
        (first, last) in (2..90_u8, 100..250_u8),
        stems in [select(IPV4_STEMS), select(IPV4_STEMS)],
        (before, after) in (select(BEFORE), select(AFTER)),
        (headings, sign) in prop_oneof![
            (select(&["DHCP range", "DHCP", "Reserved", "Excluded", "Range", "Static range", "Pool"][..]), select(SIGNS)),
            (select(&["DHCP range", "DHCP", "Reserved range"][..]), select(LIST_SIGNS)),
            (select(&["DHCP start,DHCP end", "Range from,Range to"][..]), Just("\",\"")),
        ],
        (is_ipv6, plain_rows) in (prop::bool::weighted(0.15), 0..3_u8),
        layout in layout(),
    ) {
        let stems = stems.map(|it| match (is_ipv6, it) {
            (true, "10.1.0.") => "fd00::",
            (true, ".") => "::",
            (true, _) => "",
            (false, _) => it,
        });
        let (network, stem) = if is_ipv6 { ("fd00::/64", "fd00::") } else { ("10.1.0.0/24", "10.1.0.") };
        let headings: Vec<&str> = headings.split(',').collect();
        let mut rows = vec![
            format!("Name,Subnet,{}", headings.join(",")),
            format!("lab,{network},\"{before}{}{first}{sign}{}{last}{after}\"", stems[0], stems[1]),
        ];
        let plain = if headings.len() == 1 { "-" } else { "," };
        rows.extend((1..=plain_rows).map(|it| format!("n{it},10.1.{it}.0/24,10.1.{it}.64{plain}10.1.{it}.127")));
        let sheet = rows.join("\n");
        if let Some(plan) = import(&sheet, &headings, layout) {
            let blocks = claimed_blocks(&plan);
            for host in first..=last {
                let address = format!("{stem}{host}").parse().unwrap();
                prop_assert!(blocks.iter().any(|it| it.contains_address(address)), "{address} is free in\n{sheet}");
            }
        }
    }

    #[test]
    fn one_odd_mask_turns_no_network_into_a_host(
        headings in select(&["", "Name,Address,Size\n", "Name,IP,Mask\n", "Name,Network,Prefix\n", "Name,IP,CIDR\n", "Nom,Base,Taille\n"][..]),
        lengths in prop::collection::vec(22..=28_u8, 3..8),
        (odd_row, odd) in (any::<prop::sample::Index>(), select(&["", "?", "tbd", "-", "2", "244", "24?", "n/a", "24 or 25", "#REF!"][..])),
        style in 0..3_u8,
    ) {
        let odd_row = odd_row.index(lengths.len());
        let rows = lengths.iter().enumerate().map(|(row, length)| {
            let mask = match style {
                _ if row == odd_row => odd.to_owned(),
                0 => length.to_string(),
                1 => format!("/{length}"),
                _ => std::net::Ipv4Addr::from_bits(u32::MAX << (32 - length)).to_string(),
            };
            format!("site-{},10.1.{}.0,{mask}\n", char::from(b"abcdefgh"[row]), row * 4)
        });
        let sheet = format!("{headings}{}", rows.collect::<String>());
        if let Some(plan) = import(&sheet, &[], Layout::Guess) {
            prop_assert_eq!((plan.pools.len(), plan.claims.len()), (lengths.len(), 0), "{}", sheet);
        }
    }
}
