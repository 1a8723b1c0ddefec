//! The steps that the import pipeline yields, and references to the rows that they come from.

use std::sync::Arc;

use api::Problem;
use api::problem::{Code, field_message};
use api::requests::{ClaimCreate, ClassCreate, PoolCreate};
use api::views::{Allocation, ResolvedCidr};
use ctl_core::failure::exit_code_for;
use ctl_servers::source::Location;
use ipam_types::name::Name;
use ipam_types::prefix::Prefix;

use crate::evidence::{RowKind, TerraformResource};
use crate::sanitize_names::is_pre_edit_name;
use crate::skip_reason::SkipReason;

/// One thing that an import does. A row may lead to several: a range is several blocks.
#[derive(Debug)]
pub enum ImportStep {
    /// Create a class. Classes come before pools, and a parent before its children.
    Class {
        /// The row.
        location: RowRef,
        /// The request.
        class: Box<ClassCreate>,
    },
    /// Create a pool. A parent comes before its children, and a pool before its claims.
    Pool {
        /// The row.
        location: RowRef,
        /// The request.
        pool: Box<PoolCreate>,
    },
    /// Claim an exact block.
    Claim {
        /// The row.
        location: RowRef,
        /// The request.
        claim: Box<ClaimCreate>,
        /// The size of the request.
        bytes: usize,
    },
    /// The cluster has what the row asks for.
    Exists(RowRef),
    /// The row asks for nothing.
    Skipped {
        /// The row.
        location: RowRef,
        /// Why; many rows may share it.
        reason: String,
        /// The explanation for this row.
        detail: Option<String>,
    },
    /// An address of the files is not imported, for this reason. Only `--report` and `compare` ask for these steps.
    SkippedAddress(RowRef, SkipReason),
    /// The row cannot be imported.
    Refused {
        /// The row.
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

    /// A row that a node refuses, or would refuse.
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
            && !location.former_name.is_empty()
            && location.former_name == location.name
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

/// The location of a row, and the name of its pool or claim.
#[derive(Debug, Clone)]
#[expect(
    clippy::struct_excessive_bools,
    reason = "they are independent facts about the row"
)]
pub struct RowRef {
    /// The file, with the sheet or list in it.
    pub file: Arc<str>,
    /// From 1; 0 if the file itself is the row.
    pub(crate) line: u64,
    /// What `line` counts.
    pub(crate) unit: &'static str,
    /// The number of the row in the whole import, from 0.
    pub(crate) row: usize,
    pub(crate) name: String,
    pub(crate) cidr: String,
    /// The name that an earlier release gave the same claim.
    pub(crate) former_name: String,
    /// The row is from a sheet, so its name depends on the other rows.
    pub is_from_sheet: bool,
    /// The row is from `--from text`, so any holder of its address will do.
    pub(crate) is_from_text: bool,
    /// The row is about something else, and only mentions this subnet, gateway or range.
    pub is_implied: bool,
    /// What it says about its addresses.
    pub kind: RowKind,
    /// Its resource, if it is from a Terraform state.
    pub terraform: Option<Box<TerraformResource>>,
    /// The row is from an export, and stands for another tenant's block.
    pub is_of_other_tenant: bool,
    /// The fields that the row sets to `false`, which its request omits.
    pub(crate) false_fields: Vec<String>,
    /// The host labels for which its table has no column. Another file may have given them.
    pub(crate) unknown_labels: &'static [&'static str],
    /// A space in which the row would not collide with others.
    pub(crate) suggested_space: Option<Name>,
    /// The claim's generation, if the row is from an export of ipamd or a Terraform state.
    pub generation: Option<u64>,
    /// The tenant, if the row is from an export that names it.
    pub exported_from: Option<String>,
    /// The pool that the row names, or the parent of its pool; empty if it names none.
    pub(crate) pool: String,
    /// The space of the row, unless its pool decides that.
    pub(crate) space: Option<Name>,
    /// The subnets and gateways of an exported pool.
    pub(crate) networks: Vec<ResolvedCidr>,
}

impl RowRef {
    pub(crate) fn new(file: &Arc<str>, line: u64) -> Self {
        Self {
            file: Arc::clone(file),
            line,
            unit: "line",
            row: 0,
            name: String::new(),
            cidr: String::new(),
            former_name: String::new(),
            is_from_sheet: false,
            is_from_text: false,
            is_implied: false,
            kind: RowKind::Holder,
            terraform: None,
            is_of_other_tenant: false,
            false_fields: Vec::new(),
            unknown_labels: &[],
            suggested_space: None,
            generation: None,
            exported_from: None,
            pool: String::new(),
            space: None,
            networks: Vec::new(),
        }
    }

    pub(crate) fn of(at: &Location) -> Self {
        Self::new(&at.file, at.line)
    }

    /// The row has no name, so its claim is named after its block.
    pub fn is_unnamed(&self) -> bool {
        self.name == crate::sanitize_names::default_claim_name(&self.cidr)
    }

    /// Why a refused row of a sheet needs no claim: its pool reserves the address for DHCP clients or for a router.
    pub fn reason_to_skip(&self, problem: &Problem) -> Option<&'static str> {
        let held = self
            .covering_holder(problem)
            .filter(|_| self.is_from_sheet)?;
        Some(match held.reserved_as?.as_str() {
            // The server could lease the address of any other host to a second client.
            "DhcpRange" if self.kind.is_for_dhcp_clients() => "it is left to the DHCP server",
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

    /// The same as [`Self::at`], without the file if a message has named it for another row.
    pub(crate) fn at_beside(&self, other: &Self) -> String {
        if self.file == other.file && self.line > 0 {
            format!("{} {}", self.unit, self.line)
        } else {
            self.at()
        }
    }

    /// The file and the line.
    pub fn at(&self) -> String {
        match self.line {
            0 if self.terraform.is_some() => format!("{}, {}", self.file, self.name),
            0 => self.file.to_string(),
            line => format!("{}, {} {line}", self.file, self.unit),
        }
    }
}

/// Whether a claim that has the block of a row is that row's: its name may be from an earlier release, or from before a sheet
/// was corrected.
pub fn is_name_of_row(location: &RowRef, name: &str) -> bool {
    name == location.name
        || name == location.former_name
        || (location.is_from_sheet && is_pre_edit_name(name, &location.name, &location.cidr))
}
