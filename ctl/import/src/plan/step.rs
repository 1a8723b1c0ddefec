//! The steps of an import, and references to the rows that they come from.

use api::Problem;
use api::problem::{Code, field_message};
use api::requests::{ClaimCreate, ClassCreate, PoolCreate};
use api::views::{Allocation, ResolvedCidr};
use ctl_core::failure::exit_code_for;
use ipam_types::name::Name;
use ipam_types::prefix::Prefix;

use crate::facts::origin::{Origin, SourceLine};
use crate::facts::skip_reason::SkipReason;
use crate::facts::{Fault, Matching, StatedVlan};
use crate::text::sanitize_names::{default_claim_name, is_pre_edit_name};

/// An action of an import. A row may lead to several steps, as when a range needs several blocks.
#[derive(Debug)]
pub(crate) enum ImportStep {
    /// Create a class. Classes come before pools, and a parent before its children.
    Class {
        location: RowRef,
        class: Box<ClassCreate>,
    },
    /// Create a pool. A parent comes before its children, and a pool before its claims.
    Pool {
        location: RowRef,
        pool: Box<PoolCreate>,
    },
    /// Claim an exact block.
    Claim {
        location: RowRef,
        claim: Box<ClaimCreate>,
        /// The size of the request's JSON in bytes.
        bytes: usize,
    },
    /// The cluster has what the row asks for.
    Exists(RowRef),
    /// The cluster already has a pool for the row's network. The `RowRef` has that pool's name.
    PoolExists(RowRef, StatedVlan),
    /// The row asks for nothing.
    Skipped {
        location: RowRef,
        /// Why the row is skipped. Many rows may share this text, and the report counts them by it.
        reason: String,
        /// The explanation for this row.
        detail: Option<String>,
    },
    /// An address of the files is not imported, for this reason. Only `--report` and `compare` ask for these steps.
    SkippedAddress(RowRef, SkipReason),
    /// The row cannot be imported.
    Refused {
        location: RowRef,
        /// The code of the problem.
        code: String,
        /// The explanation for this row.
        detail: String,
        /// The exit code for this problem.
        exit_code: i32,
    },
    /// A message for the user.
    Note(String),
}

impl ImportStep {
    pub(crate) fn skipped(location: RowRef, reason: impl Into<String>) -> Self {
        Self::Skipped {
            location,
            reason: reason.into(),
            detail: None,
        }
    }

    pub(crate) fn invalid(location: RowRef, detail: String) -> Self {
        Self::Refused {
            location,
            code: "invalid_field".to_owned(),
            detail,
            exit_code: 6,
        }
    }

    pub(crate) fn faulty(location: RowRef, fault: Fault) -> Self {
        match fault {
            Fault::Unreadable(detail) => Self::invalid(location, detail),
            Fault::Refused(problem) => Self::refused(location, &problem),
        }
    }

    /// The step for a row that a node refuses, or would refuse, with `problem`.
    pub(crate) fn refused(location: RowRef, problem: &Problem) -> Self {
        let fields = problem.fields();
        let fields = fields.iter().map(|field| {
            let messages = field_message(&field.field, &field.problem);
            format!("{messages}; allowed: {}", field.allowed)
        });
        let mut detail = fields.collect::<Vec<String>>().join("; ");
        if detail.is_empty() {
            detail.clone_from(&problem.detail);
        }
        if let (Some(space), Some(Code::AddressTaken)) =
            (&location.suggested_space, problem.known_code())
        {
            detail = format!(
                "{detail} If it belongs to another network, create a pool with --space {space}, and import without --pool."
            );
        }
        if problem.known_code() == Some(Code::ClaimMismatch)
            && !location.matching.former_name.is_empty()
            && location.matching.former_name == location.name
        {
            detail = format!(
                "{detail} If the slice was applied before its import, its claims are wrong: delete its pool with --cascade, and import again."
            );
        }
        Self::Refused {
            location,
            code: problem.code.clone(),
            detail,
            exit_code: exit_code_for(problem.status),
        }
    }
}

/// The origin of a step, and the name and place of its pool or claim.
#[derive(Debug, Clone)]
pub(crate) struct RowRef {
    pub(crate) origin: Origin,
    pub(crate) name: String,
    pub(crate) cidr: String,
    pub(crate) matching: Matching,
    /// A space to suggest if the row's address is taken, because the row would not collide with others there.
    pub(crate) suggested_space: Option<Name>,
    /// The pool that the row names, or the parent of its pool; empty if it names none.
    pub(crate) pool: String,
    /// The row's space. If the row's pool is known, the pool's space counts instead.
    pub(crate) space: Option<Name>,
    /// The subnets and gateways of an exported pool.
    pub(crate) networks: Vec<ResolvedCidr>,
}

impl RowRef {
    pub(crate) fn new(origin: Origin) -> Self {
        Self {
            origin,
            name: String::new(),
            cidr: String::new(),
            matching: Matching::default(),
            suggested_space: None,
            pool: String::new(),
            space: None,
            networks: Vec::new(),
        }
    }

    pub(crate) fn of_line(source: SourceLine) -> Self {
        Self::new(Origin::new(source))
    }

    /// Whether the row has no name, so that its claim is named after its block.
    pub(crate) fn is_unnamed(&self) -> bool {
        self.name == default_claim_name(&self.cidr)
    }

    /// Returns why a refused row of a sheet needs no claim: its pool reserves the address for DHCP clients or for a
    /// router. `None` if the refusal is an error.
    pub(crate) fn reason_to_skip(&self, problem: &Problem) -> Option<&'static str> {
        let held = self
            .covering_holder(problem)
            .filter(|_| self.origin.has_derived_name())?;
        Some(match held.reserved_as?.as_str() {
            // Skip only DHCP leases and dynamic ranges. Any other host without a claim is an error, because the server
            // could lease its address to a second client.
            "DhcpRange" if self.origin.is_dynamic => "it is left to the DHCP server",
            "Gateway" => {
                "it is a gateway or next hop; 'ipamctl claim create --router' records the router"
            }
            _ => return None,
        })
    }

    /// The allocation that a problem names, if it has the whole block of the row.
    pub(crate) fn covering_holder(&self, problem: &Problem) -> Option<Allocation> {
        let wanted: Prefix = self.cidr.parse().ok()?;
        problem.held().filter(|held| held.cidr.0.contains(wanted))
    }

    /// The claim that a problem names, if it has exactly the block of the row.
    pub(crate) fn exact_holder(&self, problem: &Problem) -> Option<Name> {
        let held = problem.held().filter(|it| it.cidr.to_string() == self.cidr);
        held?.claim
    }

    /// Formats the row's location for messages: the file and line, and for a Terraform resource also its name.
    pub(crate) fn at(&self) -> String {
        let at = self.origin.source.at();
        if self.origin.terraform.is_some() {
            format!("{at}, {}", self.name)
        } else {
            at
        }
    }
}

/// Whether `name`, the name of the claim at a row's block, belongs to that row. The name may also be from an earlier
/// release, or from before the sheet was corrected.
pub(crate) fn is_name_of_row(location: &RowRef, name: &str) -> bool {
    name == location.name
        || name == location.matching.former_name
        || (location.origin.has_derived_name()
            && is_pre_edit_name(name, &location.name, &location.cidr))
}
