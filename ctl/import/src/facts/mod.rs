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
    /// The row asks for nothing, for this reason.
    Skipped(SourceLine, String),
    /// The scanner found these addresses, and no fact has them.
    SkippedAddress(SourceLine, AddressSpan, SkipReason),
    /// The row cannot be read. Its name and block are empty if they are unknown.
    Invalid {
        origin: Origin,
        name: String,
        cidr: String,
        fault: Fault,
    },
    Note(String),
}

/// One statement of a file.
#[derive(Debug, Clone)]
pub(crate) struct Fact {
    pub(crate) origin: Origin,
    pub(crate) subject: Subject,
    /// Set if it needs no pool or claim of its own. It still shows its addresses in use.
    pub(crate) skip: Option<Box<Skip>>,
}

#[derive(Debug, Clone)]
pub(crate) enum Subject {
    Network(Network),
    Host(Box<Host>),
    Range(Box<Addresses>),
    /// Addresses that a row about something else sets aside.
    Reservation(Box<Addresses>, ReservedFor),
}

#[derive(Debug, Clone)]
pub(crate) enum Network {
    /// The file states the whole pool, with its place among the others.
    Pool(Box<PoolCreate>),
    /// Its place follows from its block.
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

/// The user of one exact block.
#[derive(Debug, Clone, Default)]
pub(crate) struct Host {
    /// It has a name and a `cidr`. The plan finds the pool if that is absent.
    pub(crate) claim: ClaimCreate,
    pub(crate) space: SpaceHint,
    /// The host name in its row; empty if that is the name of something else.
    pub(crate) written_name: String,
    pub(crate) matching: Matching,
    /// Why the rest of its row cannot be read. The block is in use all the same.
    pub(crate) fault: Option<Fault>,
}

/// The rules for comparing a host with an existing claim.
#[derive(Debug, Clone, Default)]
pub(crate) struct Matching {
    /// The name that an earlier release gave the same claim.
    pub(crate) former_name: String,
    /// The fields that the row sets to `false`, which its request omits.
    pub(crate) false_fields: Vec<String>,
    /// The host labels for which its file has no place. Another file may have given them.
    pub(crate) unknown_labels: &'static [&'static str],
}

/// The space in which to find a host's pool.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) enum SpaceHint {
    /// That of `--space`.
    #[default]
    Unstated,
    Stated(Name),
    /// This one, unless it has no pools and the host names its own.
    Scope(Name),
    /// This one, if it has pools.
    IfPresent(Name),
}

/// Consecutive addresses, which may need several blocks.
#[derive(Debug, Clone)]
pub(crate) struct Addresses {
    pub(crate) space: Name,
    pub(crate) span: AddressSpan,
    /// The parts that no other fact has.
    pub(crate) parts: Vec<AddressSpan>,
    pub(crate) names: BlockNames,
    pub(crate) details: Details,
    pub(crate) matching: Matching,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum ReservedFor {
    Gateway,
    /// A comment has the address. The note explains its reservation.
    Mention {
        note: String,
    },
    Other,
}

#[derive(Debug, Clone)]
pub(crate) struct Skip {
    /// Many rows may share it.
    pub(crate) reason: &'static str,
    /// The explanation for this row.
    pub(crate) detail: Option<String>,
}

#[derive(Debug, Clone)]
pub(crate) enum Fault {
    Unreadable(String),
    /// A node would refuse its fields.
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

    /// Whether it can be planned only after the networks before it.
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

    /// Its addresses, if they yield to the blocks that are taken in them.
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

    /// Whether it has a pool, a selector or a class.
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

/// Makes an exported claim an ordinary one. A block in its grace period then needs no claim.
pub(crate) fn drop_exported_status(claim: &mut ClaimCreate) -> Option<Skip> {
    (claim.exported.take()?.phase == Phase::Released).then(|| Skip::because("it was released"))
}
