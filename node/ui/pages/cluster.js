// The cluster's members, leader and backups, and its warnings with what to do about them.

/** @import {Content} from "../lib/dom.js" */
/** @import {Cluster, Member} from "../types.js" */

import { h, patch } from "../lib/dom.js";
import { count, shortDuration } from "../lib/format.js";
import { root } from "../state/api.js";
import { health } from "../state/health.js";
import { hasRole } from "../state/session.js";
import { isConnected, memberLink } from "../widgets/header.js";
import { badge, stats, table } from "../widgets/parts.js";

/** A member that is more log entries behind than this gets a warning. */
const LAG_MAX = 1000;
// The limits for backup warnings, which are the same as in `ipamctl cluster status` and in the alerts.
const BACKUP_AGE_MS_MAX = 26 * 3_600_000;
const BACKUP_LAG_MS_MAX = 60_000;
const BACKUP_RETIRED_MS = 7 * 86_400_000;

/** @typedef {[tone: "bad" | "warning", problem: string, advice?: Content]} Warning */

export function clusterPage() {
  const element = h("div");

  function update() {
    const { cluster, state } = health;
    const warnings = [...nodeWarnings(), ...(cluster && state !== "away" ? clusterWarnings(cluster) : [])];
    const callouts = warnings.map(([tone, problem, advice]) =>
      h("div", { class: `callout ${tone}` }, h("strong", {}, problem), advice && h("p", {}, advice)),
    );
    const allWell = cluster ? "The cluster is healthy." : "This node is ready and in sync with the cluster.";
    const subtitle = cluster
      ? `As node ${cluster.node} sees it${state === "away" ? ", when it last responded" : ""}.`
      : `Served by ${root.host}.`;
    patch(
      element,
      h(
        "div",
        { class: "page-head" },
        h("div", {}, h("h1", {}, "Cluster"), h("p", { class: "muted" }, subtitle)),
        h("div", { class: "actions" }, h("a", { class: "button", href: new URL("docs", root).href }, "API reference")),
      ),
      cluster && summary(cluster),
      h(
        "div",
        { class: "callouts" },
        callouts,
        callouts.length === 0 && state === "ready" && h("p", { class: "callout good" }, allWell),
      ),
      cluster && members(cluster),
      !hasRole("viewer") && h("p", { class: "muted" }, "Members and versions are shown to users with a role for all tenants."),
    );
  }

  return { title: "Cluster", element, update };
}

/** @param {Cluster} cluster */
function summary({ members, leader, term, revision, stateVersion, backup = {} }) {
  const { lastFullAgeMs, followerLagMs = Infinity } = backup;
  return stats([
    [`${members.filter(isConnected).length} of ${members.length}`, "nodes connected"],
    [leader === undefined ? "None" : `Node ${leader}`, "leader"],
    [count(term), "Raft term"],
    [count(revision), "revision"],
    [stateVersion ?? "unknown", "state version"],
    [lastFullAgeMs === undefined ? "Never" : `${shortDuration(lastFullAgeMs / 1000)} ago`, "last full backup"],
    [followerLagMs < BACKUP_RETIRED_MS ? `${shortDuration(followerLagMs / 1000)} behind` : "Off", "continuous backup"],
  ]);
}

/** @param {Cluster} cluster */
function members(cluster) {
  const rows = cluster.members.map((member) => {
    const lag = lagOf(member, cluster);
    const isSelf = member.id === cluster.node;
    return [
      [
        h("strong", {}, (!isSelf && memberLink(member)) || `node ${member.id}`),
        isSelf && h("span", { class: "muted" }, " (this one)"),
      ],
      member.id === cluster.leader ? badge("Leader", "info") : member.role === "voter" ? "Follower" : "Learner",
      isConnected(member) ? badge("Connected", "good") : badge("Unreachable", "bad"),
      lag === undefined ? "–" : `${count(lag)} ${lag === 1 ? "entry" : "entries"}`,
      member.version ?? "–",
      h("span", { class: "address" }, member.address),
    ];
  });
  const leader = cluster.members.find(({ id }) => id === cluster.leader && id !== cluster.node);
  return [
    h("h2", { class: "eyebrow" }, "Members"),
    table("Members", ["Node", "Role", "Status", "Lag", "Version", "Peer address"], rows),
    leader &&
      h(
        "p",
        { class: "pager muted" },
        h(
          "span",
          {},
          "Only the leader knows the lag of every member. See it on ",
          memberLink(leader) || `node ${leader.id}`,
          ".",
        ),
      ),
  ];
}

/**
 * How many log entries a member is behind, as far as this node knows.
 * @param {Member} member
 * @param {Cluster} cluster
 */
function lagOf({ id, matchedIndex }, { node, leader, lastLogIndex, appliedIndex }) {
  if (id === leader) return 0;
  const reached = matchedIndex ?? (id === node ? appliedIndex : undefined);
  return reached === undefined ? undefined : Math.max(0, lastLogIndex - reached);
}

/** @returns {Warning[]} */
function nodeWarnings() {
  if (health.state === "away")
    return [["bad", "This node is not responding.", "Check that its process is running and that you can reach it."]];
  /** @param {string} text */
  const sentence = (text) => `${text.charAt(0).toUpperCase()}${text.slice(1).replace(/\.?$/, ".")}`;
  const advice = "Writes need a majority of the voters. Start the nodes that are down, or restore the network between them.";
  // Add no advice to the node's own warnings, because their text includes the remedy.
  return [
    ...health.reasons.map((reason) => /** @type {Warning} */ (["bad", sentence(reason), reason.includes("no leader") && advice])),
    ...health.warnings.map((warning) => /** @type {Warning} */ (["warning", "This node reports a warning.", sentence(warning)])),
  ];
}

/**
 * @param {Cluster} cluster
 * @returns {Generator<Warning>}
 */
function* clusterWarnings(cluster) {
  const { members, stateVersion = 0 } = cluster;
  /** @param {string} words */
  const command = (words) => h("code", {}, `ipamctl cluster ${words}`);
  for (const member of members) {
    const { id, role, connectionError } = member;
    if (!isConnected(member)) {
      const advice = [
        "Start it, or check the network to its peer address. If it lost its disk, run ",
        command(`replace ${id}`),
        ".",
      ];
      yield ["warning", `Node ${id} is unreachable.`, connectionError ?? advice];
    } else if ((lagOf(member, cluster) ?? 0) > LAG_MAX) {
      yield [
        "warning",
        `Node ${id} is behind.`,
        "It catches up by itself. If the lag keeps growing, check its disk and network.",
      ];
    } else if (role === "learner") {
      yield [
        "warning",
        `Node ${id} is a learner and does not vote.`,
        ["To make it a voter, run ", command(`promote ${id}`), "."],
      ];
    }
  }
  if (members.filter(({ role }) => role === "voter").length < 3) {
    yield [
      "warning",
      "The cluster does not survive the loss of a node.",
      ["For high availability, grow it to three voters with ", command("add"), "."],
    ];
  }
  if (new Set(members.flatMap(({ version }) => version ?? [])).size > 1) {
    yield ["warning", "The nodes run different versions.", "Finish the rolling upgrade, one node at a time."];
  } else if (members.every(({ knowsStateVersion = 0 }) => knowsStateVersion > stateVersion)) {
    yield [
      "warning",
      "All nodes support a newer state version.",
      ["Once you no longer need to roll back, run ", command("upgrade"), "."],
    ];
  }
  const { lastFullAgeMs = Infinity, followerLagMs = Infinity } = cluster.backup ?? {};
  const follow = command("backup --follow DIR");
  if (followerLagMs > BACKUP_LAG_MS_MAX && followerLagMs < BACKUP_RETIRED_MS) {
    yield ["warning", "The continuous backup is behind.", ["Check that ", follow, " is running, and read its log."]];
  } else if (Math.min(lastFullAgeMs, followerLagMs) > BACKUP_AGE_MS_MAX) {
    yield ["warning", "The cluster has no recent backup.", ["To keep a continuous backup, run ", follow, " on another host."]];
  }
}
