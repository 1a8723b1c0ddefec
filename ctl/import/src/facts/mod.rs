//! Facts: what files state about addresses, whatever their format.

pub(crate) mod details;
pub(crate) mod findings;
pub(crate) mod intervals;
pub(crate) mod origin;
pub(crate) mod server_hosts;
pub(crate) mod servers;
pub(crate) mod skip_reason;

use api::Problem;
use api::fields::PoolRef;
use api::requests::{ClaimCreate, ClassCreate, PoolCreate};
use ipam_types::name::Name;
use ipam_types::prefix::{Address, Prefix};
use ipam_types::view::Phase;

use self::details::{BlockNames, Details};
use self::origin::{Origin, SourceLine};
use self::skip_reason::SkipReason;
use crate::text::address::{AddressSpan, is_special_use_address};

/// A fact, or another part of a file that a command has to account for.
#[derive(Debug, Clone)]
pub(crate) enum Item {
    Fact(Fact),
    Class(SourceLine, Box<ClassCreate>),
    /// A row that asks for nothing, and the reason why it is skipped.
    Skipped(SourceLine, String),
    /// Addresses that the scanner found and that no fact has, with the reason.
    SkippedAddress(SourceLine, AddressSpan, SkipReason),
    /// A row that cannot be read. `name` and `cidr` are empty if they are unknown.
    Invalid {
        origin: Origin,
        name: String,
        cidr: String,
        fault: Fault,
    },
    Note(String),
}

/// A file's statement about a network, a host, a range or a reservation.
#[derive(Debug, Clone)]
pub(crate) struct Fact {
    pub(crate) origin: Origin,
    pub(crate) subject: Subject,
    /// Why the fact needs no pool or claim of its own, or `None` if it needs one. A skipped fact still shows that its
    /// addresses are in use.
    pub(crate) skip: Option<Box<Skip>>,
}

#[derive(Debug, Clone)]
pub(crate) enum Subject {
    Network(Network),
    Host(Box<Host>),
    Range(Box<Addresses>),
    /// Addresses to reserve that appear in a row about something else, such as the gateway in a host's row.
    Reservation(Box<Addresses>, ReservedFor),
}

#[derive(Debug, Clone)]
pub(crate) enum Network {
    /// A pool that the file states in full, including its parent or space.
    Pool(Box<PoolCreate>),
    /// A network whose parent pool the plan derives from its block.
    Subnet(Box<Subnet>),
}

#[derive(Debug, Clone)]
pub(crate) struct Subnet {
    pub(crate) space: Name,
    pub(crate) block: Prefix,
    pub(crate) names: BlockNames,
    pub(crate) gateway: Option<Address>,
    pub(crate) vlan: StatedVlan,
    pub(crate) details: Details,
}

/// The VLAN of a network in a sheet. The label `vlan` has the text of its cell.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct StatedVlan {
    pub(crate) id: Option<u16>,
    pub(crate) domain: Option<String>,
}

/// A host, or any other holder of one exact block.
#[derive(Debug, Clone, Default)]
pub(crate) struct Host {
    /// The claim request, with a name and a `cidr`. If it has no pool, the plan chooses one.
    pub(crate) claim: ClaimCreate,
    pub(crate) space: SpaceHint,
    /// The host name as the row has it. Empty if the row's name belongs to something else.
    pub(crate) written_name: String,
    pub(crate) matching: Matching,
    /// Why the rest of the host's row cannot be read, if it cannot. The block is in use all the same.
    pub(crate) fault: Option<Fault>,
}

/// The rules for comparing a host with an existing claim.
#[derive(Debug, Clone, Default)]
pub(crate) struct Matching {
    /// The name that an earlier release gave the same claim.
    pub(crate) former_name: String,
    /// The fields that the row sets to `false`. The request omits them, so the comparison needs this list.
    pub(crate) false_fields: Vec<String>,
    /// The host labels, such as `mac`, for which the row's file has no column. An update keeps them, because another
    /// file may have set them.
    pub(crate) unknown_labels: &'static [&'static str],
}

/// The space in which to find a host's pool.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) enum SpaceHint {
    /// The row names no space, so `--space` applies.
    #[default]
    Unstated,
    Stated(Name),
    /// The space named by the row's `scope`. It is used unless it has no pools and the host names its own pool.
    Scope(Name),
    /// A space that is used only if it has pools. Otherwise `--space` applies.
    IfPresent(Name),
}

/// Consecutive addresses, which may need several blocks.
#[derive(Debug, Clone)]
pub(crate) struct Addresses {
    pub(crate) space: Name,
    pub(crate) span: AddressSpan,
    /// The parts of `span` that no other fact has.
    pub(crate) parts: Vec<AddressSpan>,
    pub(crate) names: BlockNames,
    pub(crate) details: Details,
    pub(crate) matching: Matching,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum ReservedFor {
    Gateway,
    /// A comment in a row mentions the address. `note` tells the user why the address is reserved.
    Mention {
        note: String,
    },
    Other,
}

#[derive(Debug, Clone)]
pub(crate) struct Skip {
    /// Why the row is skipped. Many rows may share this text, and the report counts them by it.
    pub(crate) reason: &'static str,
    /// The explanation for this row.
    pub(crate) detail: Option<String>,
}

#[derive(Debug, Clone)]
pub(crate) enum Fault {
    Unreadable(String),
    /// A node would refuse the row's fields with this problem.
    Refused(Box<Problem>),
}

impl Item {
    pub(crate) fn fact(&self) -> Option<&Fact> {
        match self {
            Self::Fact(fact) => Some(fact),
            _ => None,
        }
    }

    pub(crate) fn source(&self) -> Option<&SourceLine> {
        match self {
            Self::Fact(Fact { origin, .. }) | Self::Invalid { origin, .. } => Some(&origin.source),
            Self::Class(source, _)
            | Self::Skipped(source, _)
            | Self::SkippedAddress(source, ..) => Some(source),
            Self::Note(_) => None,
        }
    }

    /// Whether the item needs a pool, and so can be planned only after the networks that precede it.
    pub(crate) fn needs_pool(&self) -> bool {
        self.fact()
            .is_some_and(|it| !matches!(it.subject, Subject::Network(_)))
    }
}

impl Fact {
    pub(crate) fn new(origin: Origin, subject: Subject) -> Self {
        Self {
            origin,
            subject,
            skip: None,
        }
    }

    /// Returns the addresses of a range or reservation that is claimed around the blocks already taken in it. `None`
    /// for hosts, networks, gateways and skipped facts.
    pub(crate) fn claimed_around_others(&self) -> Option<&Addresses> {
        match &self.subject {
            Subject::Range(it)
            | Subject::Reservation(it, ReservedFor::Mention { .. } | ReservedFor::Other)
                if self.skip.is_none() =>
            {
                Some(it)
            }
            _ => None,
        }
    }

    /// The pool of a host or the parent of a pool, if its file names one.
    pub(crate) fn named_pool(&self) -> Option<&PoolRef> {
        match &self.subject {
            Subject::Host(host) => host.claim.pool.as_ref(),
            Subject::Network(Network::Pool(pool)) => pool.parent.as_ref(),
            _ => None,
        }
    }
}

impl Host {
    pub(crate) fn new(claim: ClaimCreate, space: &Name) -> Self {
        Self {
            claim,
            space: SpaceHint::Stated(space.clone()),
            ..Self::default()
        }
    }

    pub(crate) fn block(&self) -> Option<Prefix> {
        self.claim.cidr.as_ref()?.parse().ok()
    }

    /// Whether the host's claim names a pool, a selector or a class.
    pub(crate) fn chooses_pool(&self) -> bool {
        self.claim.pool.is_some()
            || self.claim.pool_selector.is_some()
            || self.claim.class.is_some()
    }
}

impl Addresses {
    pub(crate) fn unnamed(space: &Name, span: AddressSpan) -> Self {
        Self {
            space: space.clone(),
            span,
            parts: vec![span],
            names: BlockNames::default(),
            details: Details::default(),
            matching: Matching::default(),
        }
    }
}

impl Skip {
    pub(crate) fn because(reason: &'static str) -> Self {
        Self {
            reason,
            detail: None,
        }
    }

    pub(crate) fn repeated(detail: Option<String>) -> Self {
        Self {
            reason: "another row has the same addresses",
            detail,
        }
    }

    pub(crate) fn outside_pools(address: Address) -> Self {
        Self::because(if is_special_use_address(address) {
            "it is a loopback, link-local or multicast address"
        } else {
            "its address is not in any pool"
        })
    }
}

/// The blocks of a pool, if its request specifies them.
pub(crate) fn stated_blocks(pool: &PoolCreate) -> impl Iterator<Item = Prefix> {
    let texts = pool.cidrs.iter().map(|one| &one.cidr).chain(&pool.cidr);
    texts.filter_map(|cidr| cidr.parse().ok())
}

/// Turns an exported claim into an ordinary claim. Returns a reason to skip it if its block was in its grace period,
/// because such a block needs no claim.
pub(crate) fn drop_exported_status(claim: &mut ClaimCreate) -> Option<Skip> {
    (claim.exported.take()?.phase == Phase::Released).then(|| Skip::because("it was released"))
}
