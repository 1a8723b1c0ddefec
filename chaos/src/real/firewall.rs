//! Drops or redirects a node's packets with nftables rules in its network namespace.
//!
//! Each fault has its own table, so one partition can end while another continues.

use std::io::Write as _;
use std::net::Ipv4Addr;
use std::process::Stdio;

use anyhow::{Context, Result, ensure};

use super::world::{self, PEER_PORT};
use crate::sandbox::tools::run_command;

/// The packets to drop at one node.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct FirewallRules {
    /// Drop packets from these addresses.
    pub(super) drop_from: Vec<Ipv4Addr>,
    /// Drop packets to these addresses.
    pub(super) drop_to: Vec<Ipv4Addr>,
    /// Drop only the traffic of the peer port.
    pub(super) only_peer_port: bool,
}

impl FirewallRules {
    /// Drops all traffic to and from these addresses.
    pub(super) fn isolate_from(them: Vec<Ipv4Addr>) -> Self {
        Self {
            drop_from: them.clone(),
            drop_to: them,
            only_peer_port: false,
        }
    }

    fn to_nft_script(&self, table: &str) -> String {
        let ports: &[String] = if self.only_peer_port {
            &["dport", "sport"].map(|side| format!("tcp {side} {PEER_PORT} "))
        } else {
            &[String::new()]
        };
        let drops = |side: &str, addresses: &[Ipv4Addr]| -> Vec<String> {
            let each = |address| {
                ports
                    .iter()
                    .map(move |port| format!("ip {side} {address} {port}counter drop"))
            };
            addresses.iter().flat_map(each).collect()
        };
        nft_table_script(
            table,
            &[
                format_nft_chain("filter", "input", 0, &drops("saddr", &self.drop_from)),
                format_nft_chain("filter", "output", 0, &drops("daddr", &self.drop_to)),
            ],
        )
    }
}

fn nft_table_script(table: &str, chains: &[String]) -> String {
    format!("table ip {table} {{\n{}}}\n", chains.concat())
}

fn format_nft_chain(kind: &str, hook: &str, priority: i32, rules: &[String]) -> String {
    let rules: String = rules.iter().flat_map(|rule| [rule, "\n"]).collect();
    format!("chain {kind}-{hook} {{ type {kind} hook {hook} priority {priority};\n{rules}}}\n")
}

/// Adds a table with these rules to a node.
pub(super) fn apply_firewall_rules(id: u64, table: &str, rules: &FirewallRules) -> Result<()> {
    run_nft_script(id, &rules.to_nft_script(table))
}

/// Redirects a node's new peer connections to other ports on the bridge, and cuts off its existing ones. `ports` maps
/// each peer to a port.
pub(super) fn redirect_peer_traffic(id: u64, table: &str, ports: &[(u64, u16)]) -> Result<()> {
    let bridge = world::BRIDGE_ADDRESS;
    let to = |peer| {
        format!(
            "ip daddr {} tcp dport {PEER_PORT}",
            world::node_ip_address(peer)
        )
    };
    let diverted: Vec<String> = ports
        .iter()
        .map(|(peer, port)| format!("{} dnat to {bridge}:{port}", to(*peer)))
        .collect();
    // Redirected connections have another destination by then.
    let direct: Vec<String> = ports
        .iter()
        .map(|(peer, _)| format!("{} reject with tcp reset", to(*peer)))
        .collect();
    let chains = [
        format_nft_chain("nat", "output", -100, &diverted),
        format_nft_chain("filter", "output", 0, &direct),
    ];
    run_nft_script(id, &nft_table_script(table, &chains))
}

/// Removes one table of a node, and returns whether its rules dropped any packet.
pub(super) fn remove_firewall_table(id: u64, table: &str) -> Result<bool> {
    let mut list = world::command_in_node_netns(id, "nft");
    let listing = run_command(list.args(["list", "table", "ip", table]))?;
    run_nft_script(id, &format!("delete table ip {table}\n"))?;
    let mut counters = listing.split("counter packets ").skip(1);
    Ok(counters.any(|count| !count.starts_with("0 ")))
}

/// Removes all of a node's rules.
pub(super) fn clear_all_firewall_rules(id: u64) -> Result<()> {
    run_nft_script(id, "flush ruleset\n")
}

fn run_nft_script(id: u64, rules: &str) -> Result<()> {
    let mut nft = world::command_in_node_netns(id, "nft")
        .args(["-f", "-"])
        .stdin(Stdio::piped())
        .spawn()
        .context("nft")?;
    nft.stdin
        .take()
        .context("a pipe to nft")?
        .write_all(rules.as_bytes())?;
    ensure!(nft.wait()?.success(), "nft refuses:\n{rules}");
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn firewall_rules_drop_incoming_and_outgoing_traffic() {
        let rules = FirewallRules {
            drop_from: vec![world::node_ip_address(2)],
            drop_to: vec![world::node_ip_address(3)],
            only_peer_port: true,
        };
        assert_eq!(
            rules.to_nft_script("split"),
            "table ip split {\n\
             chain filter-input { type filter hook input priority 0;\n\
             ip saddr 10.77.0.2 tcp dport 7401 counter drop\n\
             ip saddr 10.77.0.2 tcp sport 7401 counter drop\n}\n\
             chain filter-output { type filter hook output priority 0;\n\
             ip daddr 10.77.0.3 tcp dport 7401 counter drop\n\
             ip daddr 10.77.0.3 tcp sport 7401 counter drop\n}\n}\n"
        );
        let all = FirewallRules::isolate_from(vec![world::BRIDGE_ADDRESS]).to_nft_script("split");
        assert!(all.contains("ip saddr 10.77.0.254 counter drop\n"), "{all}");
        assert!(all.contains("ip daddr 10.77.0.254 counter drop\n"), "{all}");
    }
}
