//! However the files name a host in a DHCP range, an import or a recovery that succeeds does not leave its address leasable.

use std::collections::BTreeSet;
use std::net::IpAddr;

use anyhow::{Context, Result};
use cluster_tests::terminal::IpamctlTerminal;
use rand::rngs::StdRng;
use rand::seq::{IndexedRandom, SliceRandom};
use rand::{RngExt, SeedableRng};

use super::{shown, start};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Form {
    /// `<a>` becomes a fixed host.
    Host,
    /// `<a>` is in use, but the command may stop instead.
    Mention,
    /// `<a>` may be a DHCP client. An import stops, and a recovery takes nothing out of the range.
    Seen,
    /// It takes nothing out of the range.
    Dynamic,
}

/// `<a>` and `<b>` are neighbors in the range .100 to .109 of the network `<net>`. `<own>` is outside of the range.
const FILES: [(Form, &str); 23] = [
    (Form::Host, "IP,Hostname\n<a>,<name>"),
    (Form::Seen, "IP,Name,Lease Expiration\n<a>,<kept>,tomorrow"),
    (
        Form::Host,
        "IPAddress,AddressState,HostName,LeaseExpiryTime\n<a>,ActiveReservation,<kept>,12/31/2099",
    ),
    (Form::Host, "IP,Hostname,iLO\n<own>,<name>,<a>"),
    (Form::Mention, "IP,Hostname\n<a>-<b>,<name>"),
    (Form::Mention, "IP,Comment\n<a>-<b>,VPN pool"),
    (Form::Mention, "IP,Comment\n<a>-<b>,DHCP disabled"),
    (Form::Mention, "IP,Hostname\n<a>-<b>,dhcp1-2"),
    (Form::Mention, "IP,Status,Role\n<a>-<b>,static,DHCP"),
    (
        Form::Mention,
        "Subnet,DHCP,Firewall\n<net>.0/24,<net>.100-<net>.109,<a>",
    ),
    (Form::Mention, "IP,Hostname,Firewall\n<own>,<name>,<a>"),
    (Form::Mention, "IP,Hostname,Reserved\n<own>,<name>,<a>"),
    (Form::Mention, "IP,Hostname,Gateway\n<own>,<name>,<a>"),
    (Form::Mention, "IP,Comment\n<own>,also uses <a>"),
    (Form::Dynamic, "4102444800 02:00:00:00:00:01 <a> <kept> *"),
    (Form::Dynamic, "IP,Comment\n<net>.100-<net>.109,guests"),
    (Form::Mention, "IP,Comment\n<a>-<b>,DHCP"),
    (Form::Mention, "Name,Pool,Comment\n<name>,<a>-<b>,on device"),
    (Form::Mention, "Name,DHCP\n<name>,<a>-<b>"),
    (Form::Mention, "Subnet,Pool\n<net>.0/24,<a>-<b>"),
    (Form::Dynamic, "IP,Comment\n<a>,DHCP start\n<b>,DHCP end"),
    (Form::Dynamic, "Subnet,DHCP range\n<net>.0/24,<a>-<b>"),
    (
        Form::Dynamic,
        r#"[{"subnet":"<net>.0/24","pools":[{"pool":"<a> - <a>"},{"pool":"<net>.107 - <net>.108"}]}]"#,
    ),
];

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn random_files_leave_no_host_leasable() -> Result<()> {
    let (_lost, mut terminal) = start(&["tenant create t"]).await?;
    // Each file alone, and then with one or with up to four others.
    let cases = u8::try_from(FILES.len())? * cluster_tests::quick_or_full(2, 5);
    let pools = (0..cases).map(|case| {
        let net = format!("10.3.{case}");
        format!(
            "- {{name: p{case}, cidrs: [{net}.0/24], dhcpRanges: [{net}.100-{net}.109]}}\n\
             - {{name: kept{case}, pool: p{case}, cidr: {net}.109, inDhcpRange: true}}\n"
        )
    });
    terminal.write("plan.yaml", &pools.collect::<Vec<_>>().concat())?;
    terminal.run_ok("t", "apply -f plan.yaml; cluster backup backup")?;
    (0..cases).try_for_each(|case| check_case(&terminal, "import", case))?;
    let restored = terminal.start_restored_cluster("backup").await?;
    terminal.switch_to(&restored);
    (0..cases).try_for_each(|case| check_case(&terminal, "cluster recover", case))
}

fn check_case(terminal: &IpamctlTerminal, command: &str, case: u8) -> Result<()> {
    let (mut random, net) = (StdRng::seed_from_u64(case.into()), format!("10.3.{case}"));
    // Each file comes alone first. A second mention would hide the first by stopping the command.
    let mut files = vec![FILES[usize::from(case) % FILES.len()]];
    let others: Vec<_> = FILES
        .into_iter()
        .filter(|it| it.0 != Form::Mention)
        .collect();
    files.extend(others.sample(&mut random, usize::from(case) / FILES.len()));
    // An import fails if it skips every row.
    files.push((Form::Dynamic, "IP,Hostname\n<own>,<name>"));
    files.shuffle(&mut random);
    let (mut line, mut texts, mut in_use) =
        (vec![command.to_owned()], Vec::new(), BTreeSet::from([109]));
    for (index, (form, template)) in files.iter().enumerate() {
        let host: u8 = random.random_range(101..104);
        in_use.extend(matches!(form, Form::Host | Form::Mention).then_some(host));
        in_use.extend((*form != Form::Dynamic && template.contains("<b>")).then_some(host + 1));
        let text = format!("{template}\n")
            .replace("<a>", &format!("<net>.{host}"))
            .replace("<b>", &format!("<net>.{}", host + 1))
            .replace("<own>", &format!("<net>.{}", 10 + index))
            .replace("<name>", &format!("host{case}x{index}"))
            .replace("<kept>", &format!("kept{case}"))
            .replace("<net>", &net);
        line.push(format!("file{index}"));
        terminal.write(&line[index + 1], &text)?;
        texts.push(text);
    }
    let output = terminal.run("t", &line.join(" "))?;
    let report = format!(
        "{command}, case {case}: {texts:#?}\n{}{}",
        output.stdout, output.stderr
    );
    if output.code == 0 {
        assert_eq!(unleasable_hosts(terminal, case)?, in_use, "{report}");
    } else {
        let may_stop =
            |form| form == Form::Mention || (form != Form::Dynamic && command == "import");
        assert!(files.iter().any(|it| may_stop(it.0)), "{report}");
    }
    Ok(())
}

fn unleasable_hosts(terminal: &IpamctlTerminal, case: u8) -> Result<BTreeSet<u8>> {
    let pool = shown(terminal, "t", &format!("pool show p{case}"))?;
    let mut hosts: BTreeSet<u8> = (100..110).collect();
    for text in pool["status"]["leasableRanges"]
        .as_array()
        .context("ranges")?
    {
        let range = text
            .as_str()
            .and_then(api::address_range)
            .context("a range")?;
        hosts.retain(|host| {
            !(range.first..=range.last).contains(&IpAddr::from([10, 3, case, *host]))
        });
    }
    Ok(hosts)
}
