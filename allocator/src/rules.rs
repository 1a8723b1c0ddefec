//! The versions of the state machine's rules and formats, and what each one changed.
//!
//! | version | changes |
//! |---|---|
//! | 1 | The first release. |
//! | 2 | `VersionedRule::RetryIgnoresOmittedFields`, `VersionedRule::EditKeepsGateways`, `VersionedRule::RejectionShowsPreBatchState`. A claim can say explicitly that it is not a reservation. Any command can be conditional on a revision. The state records when a version was activated. |
//! | 3 | Access control: `Command::CredentialCreate` and the commands after it. A command carries its credential. Claims from per-host blocks; child pools that are deleted when they stay empty. |
//! | 4 | Recovery after a restore: closed pools and recovery claims. `VersionedRule::NodeRoleFieldAllowlist`, `VersionedRule::RecoveryTokenOnce`. `VersionedRule::WallTimeIsCorrected`. The memory alarm, and `VersionedRule::HistoryCountsMemory`. Changes of the plan, aliases, child pools with several blocks, sparse pools; preferred addresses, growth and handover of claims. Classes. `VersionedRule::RetryAcceptsResolvedFields`. `Gateway::Off`. |
//! | 5 | `VersionedRule::GatewaysAreReserved`, `VersionedRule::UnusableAddressesAreSkipped`, `VersionedRule::RetryMatchesRecoveredClaim`, `VersionedRule::AliasResolvedByBlock`, `VersionedRule::OriginsKeepUidsStable`, `VersionedRule::PodsRecoverWithoutRestore`, `VersionedRule::ClaimsMoveBetweenPools`. Imports of exported pools and claims. Renames and moves of claims. |
//! | 6 | `VersionedRule::MarksAreTyped`, `VersionedRule::NextHopsAreGateways`, `VersionedRule::GatewaysAvoidHolders`, `VersionedRule::EditKeepsUnchangedCidrs`, `VersionedRule::OwnBlockReturnsFirst`, `VersionedRule::GuestsReclaimMovedBlocks`, `VersionedRule::NewRootsStartClosed`, `VersionedRule::ReplacedValuesAreKept`, `VersionedRule::MergeJoinsEqualExclusions`, `VersionedRule::PoolContentIsDated`, `VersionedRule::PoolsReportFullness`. DHCP ranges, claims of routers and of fixed hosts in a range, returns by name. Roll calls, and details in the reports of hosts. Roles that are limited to pools, and bindings that name their JWT claim. |
//! | 7 | A restore records up to when its state is complete, and the pools written last. The manager `LoadBalancers`, the `controllers` of a pool, `Command::SliceWrite`, `VersionedRule::NodeRoleEditsMetadata`, `VersionedRule::ReportedSubnetsKeepTheirEnds`, `VersionedRule::PoolsHaveVlans`, `VersionedRule::NameServersAreSkipped`, `VersionedRule::WidenedSubnetsKeepTheirEnds`, `VersionedRule::ExhaustionNamesDhcpRange`, `VersionedRule::TakenInBlocksReturnOutsideAliases`. |
//! | 8 | `VersionedRule::ChangedSubnetsKeepTheirEnds`, `VersionedRule::InheritedVlansAreTaken`, `VersionedRule::MergeAdoptsEveryVlan`. |
//! | 9 | `VersionedRule::SizesAreLimited`, `VersionedRule::RecoveryRespectsTenants`, `VersionedRule::ListingsKeepTheirOrder`, `VersionedRule::ClockRecordsGaps`. Unreleased, so new rules and fields belong here. |
//!
//! A log entry activates a version, so all nodes switch at the same command, and replaying the log gives the original
//! results. Until that entry, everything that is stored or sent is the same as in the previous version.
//!
//! To change a rule, add a `VersionedRule` and check it with `Store::is_rule_active`. To add a field, see
//! [`ipam_types::versioned`]. To add a command, return its version from [`Command::since`](ipam_types::command::Command::since). A version can be extended until
//! a binary that knows it is released.

use crate::planted_bugs;

pub use ipam_types::versioned::FIRST;

/// The newest version that this binary knows.
pub const NEWEST: u32 = 9;

/// The version of the previous release. Older versions are only replayed: a leader activates this one by itself.
pub const OLDEST_SERVED: u32 = 8;

macro_rules! rules {
    ($($(#[doc = $doc:literal])+ $rule:ident => $version:literal,)+) => {
        /// A rule that was introduced after the first version.
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub enum VersionedRule {
            $($(#[doc = $doc])+ $rule,)+
        }

        impl VersionedRule {
            /// All versioned rules, in order of declaration.
            pub const ALL: &[Self] = &[$(Self::$rule),+];

            /// The state version that introduced the rule.
            pub const fn since_version(self) -> u32 {
                match self {
                    $(Self::$rule => $version,)+
                }
            }
        }
    };
}

rules! {
    /// A retried claim is compared with the existing one only in the fields that the request sets. Before, all fields
    /// were compared with the original request, so omitting a field also counted as a difference.
    RetryIgnoresOmittedFields => 2,
    /// Editing a pool does not move its gateways, and former gateway, network and broadcast addresses become
    /// exclusions. Before, gateways were recomputed and the former ones were freed.
    EditKeepsGateways => 2,
    /// The rejection of an atomic batch describes the state before it. Before, it described the effects of its earlier
    /// operations, which were rolled back.
    RejectionShowsPreBatchState => 2,
    /// The role `node` may set only the fields in `state::access::node_role`, and may name a pool that is shared with its tenant.
    /// Before, it could set any field, `sharedWith` included, and reached shared pools only by selector.
    NodeRoleFieldAllowlist => 4,
    /// A recovery token is accepted only once. Before, a second copy of the token's file made a revoked token valid
    /// again.
    RecoveryTokenOnce => 4,
    /// Wall time that ran ahead is set back, and the history's timestamps are corrected. Before, wall time stood still
    /// until the nodes' clocks caught up, and a wrong date purged tokens that had not expired.
    WallTimeIsCorrected => 4,
    /// The history's byte limit applies to the memory that the history really uses. Before, only a little more than
    /// half of that memory was counted.
    HistoryCountsMemory => 4,
    /// A repeated pool request may state the block or the gateway that the pool got. Before, the request had to repeat
    /// the prefix length or the gateway rule, so applying a pool's own export caused a conflict.
    RetryAcceptsResolvedFields => 4,
    /// A gateway is reserved in whichever pool contains it (invariant 22). Before, only its own pool reserved it, and some
    /// commands were refused for that reason.
    GatewaysAreReserved => 5,
    /// A pool with a gateway does not choose its subnet's network, broadcast or anycast address for a host.
    UnusableAddressesAreSkipped => 5,
    /// A repeated claim may set fields that the recovery of that claim did not know, such as its class.
    RetryMatchesRecoveredClaim => 5,
    /// A request for an exact block may name another tenant's pool if a shared alias of that pool has the block. A repeated
    /// `nodeBlock` claim is matched by the alias that has its own block.
    AliasResolvedByBlock => 5,
    /// A pool records its first name and creation time, and a claim its first allocation, so that their Kubernetes UIDs
    /// survive changes of the address plan and handovers.
    OriginsKeepUidsStable => 5,
    /// The recovered pool of a CNI network starts closed, and hosts report conflicts, even if the cluster was never
    /// restored.
    PodsRecoverWithoutRestore => 5,
    /// An inserted pool takes over the claims of its parent that lie in it, a child pool can be merged into its parent,
    /// and no claim gets back a block that a claim has moved from. Before, claims blocked an insertion, and only
    /// siblings could be merged.
    ClaimsMoveBetweenPools => 5,
    /// Managers, moved blocks, taken-in hosts and former addresses are typed fields. Before, they were read from labels,
    /// annotations, names and reasons, which any edit could change.
    MarksAreTyped => 6,
    /// The next hops of a pool's routes are reserved like its gateways. Before, a host could get one.
    NextHopsAreGateways => 6,
    /// A derived or moved gateway may not be an address that an ordinary holder in the space has, and an import may not
    /// take another tenant's gateway. Before, only the holders in the gateway's own pool were checked.
    GatewaysAvoidHolders => 6,
    /// An edit leaves a CIDR's subnet and gateway alone unless it changes their settings. Before, any edit, even of an annotation,
    /// could give a CIDR the gateway of another one in its subnet.
    EditKeepsUnchangedCidrs => 6,
    /// A claim gets back the released block that had the same claim name, in preference to its owner's other released
    /// blocks. Before, it got the block that the owner had released last.
    OwnBlockReturnsFirst => 6,
    /// A tenant can reclaim a block in another tenant's shared pool, if the block is kept only because the tenant's
    /// claim moved away from it. Before, only the pool's tenant could.
    GuestsReclaimMovedBlocks => 6,
    /// During a recovery, every new root pool starts closed. Before, only a recovered pool and that of a CNI network did.
    NewRootsStartClosed => 6,
    /// The history keeps the records that a change replaces. Before, it had only the latest values of claims and pools.
    ReplacedValuesAreKept => 6,
    /// Merging pools joins their equal exclusions into one. Before, each merge of an inserted pool duplicated the
    /// former gateways that both pools had.
    MergeJoinsEqualExclusions => 6,
    /// A pool records when its allocations last changed. Before, it recorded only the revision.
    PoolContentIsDated => 6,
    /// The view of a pool includes its fullness. This needs a version, because older nodes could not decode a result
    /// with that field.
    PoolsReportFullness => 6,
    /// The role `node` may edit the labels and annotations of its own claims. Before, it could edit no claim.
    NodeRoleEditsMetadata => 7,
    /// A host's recovery report reserves the network and broadcast addresses of its pods' subnets. Before, only
    /// `ipam-kube controller` reserved them.
    ReportedSubnetsKeepTheirEnds => 7,
    /// Views have the effective VLAN, and pools of different VLANs are not merged. Before, a VLAN was a label like any other.
    PoolsHaveVlans => 7,
    /// A pool does not choose the address of one of its name servers for a host.
    NameServersAreSkipped => 7,
    /// A widened subnet with a gateway excludes its former network and broadcast addresses. Before, that needed `usableOnly`.
    WidenedSubnetsKeepTheirEnds => 7,
    /// When a claim finds no free block and a DHCP range is in the way, the rejection names that range.
    ExhaustionNamesDhcpRange => 7,
    /// A released block that an inserted pool took over returns to its holder, even if the pool name in the request is
    /// also that pool's alias for other addresses.
    TakenInBlocksReturnOutsideAliases => 7,
    /// When a subnet that is in use changes, the pool reserves its former network and broadcast addresses (see
    /// `pools::former_ends`). Before, it did so only for a widened subnet whose hosts were in the pool itself, and only
    /// if the address was free.
    ChangedSubnetsKeepTheirEnds => 8,
    /// A VLAN ID counts as taken in a VLAN domain if a pool in the domain inherits it from a pool outside. Before, only
    /// the pools' own IDs counted.
    InheritedVlansAreTaken => 8,
    /// A merged pool adopts the network parameter `vlan` of a sibling that is merged into it. Before, the sibling's
    /// hosts lost their VLAN if it was set only by that parameter, without a VLAN domain or the field `vlan`.
    MergeAdoptsEveryVlan => 8,
    /// A command may not make a record too large, or multiply the state's size (see `state::size_limits`). Before, only
    /// the lengths of a record's lists were limited.
    SizesAreLimited => 9,
    /// Only an operator of the pool's tenant recovers a block that another tenant has in the backup. Before, any caller
    /// that could claim from the pool replaced that tenant's claim or host block.
    RecoveryRespectsTenants => 9,
    /// A claim's allocation keeps its ID through a rename, handover or growth, because the ID orders searches. A move
    /// to a returned block sets the origin, and page tokens include their listing.
    /// Before, the allocation got the lowest vacant ID, and a token had only a key.
    ListingsKeepTheirOrder => 9,
    /// The clock records a leader's outage, so that a correction of wall time does not date the events before that
    /// outage by counting back. Before, only a change of leader was known as a gap in the log clock.
    ClockRecordsGaps => 9,
}

impl VersionedRule {
    /// Whether the rule applies in the state version `version`.
    pub(crate) fn is_active_in(self, version: u32) -> bool {
        (version >= self.since_version()) != planted_bugs::is_rule_switched(self.index(), version)
    }

    /// Plants a bug for testing, in the whole process: in state version `version`, the rule is off if it should be on,
    /// and the reverse. This lasts until [`planted_bugs::choose`] is called.
    pub fn plant_switch(self, version: u32) {
        planted_bugs::switch_rule(self.index(), version);
    }

    #[expect(clippy::as_conversions, reason = "an enum has no other conversion")]
    fn index(self) -> usize {
        self as usize
    }
}
