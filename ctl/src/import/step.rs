//! The steps that an import plan yields, and references to the rows that they come from.

use std::sync::Arc;

use allocator::name::Name;
use api::Problem;
use api::problem::{Code, field_told};
use api::requests::{ClaimCreate, ClassCreate, PoolCreate};
use api::views::ResolvedCidr;

use super::sanitize_names::is_of_row;
use crate::failure::code_of_status;

/// One thing that an import does. A row may lead to several: a range is several blocks.
#[derive(Debug)]
pub(crate) enum Step {
    /// Create a class. Classes come before pools, and a parent before its children.
    Class {
        place: RowRef,
        class: Box<ClassCreate>,
    },
    /// Create a pool. A parent comes before its children, and a pool before its claims.
    Pool {
        place: RowRef,
        pool: Box<PoolCreate>,
    },
    /// Claim an exact block. `bytes` is the size of the request.
    Claim {
        place: RowRef,
        claim: Box<ClaimCreate>,
        bytes: usize,
    },
    /// The cluster has what the row asks for.
    Exists(RowRef),
    /// The row asks for nothing. Many rows may have the same `reason`; `detail` is about this one.
    Skipped {
        place: RowRef,
        reason: String,
        detail: Option<String>,
    },
    /// The row cannot be imported.
    Refused {
        place: RowRef,
        code: String,
        detail: String,
        exit_code: i32,
    },
    /// A message for the user.
    Note(String),
}

impl Step {
    pub(super) fn skipped(place: RowRef, reason: impl Into<String>) -> Self {
        Self::Skipped {
            place,
            reason: reason.into(),
            detail: None,
        }
    }

    /// A row that a node refuses, or would refuse.
    pub(super) fn refused(place: RowRef, problem: &Problem) -> Self {
        let fields = problem.fields();
        let fields = fields.iter().map(|field| {
            let told = field_told(&field.field, &field.problem);
            format!("{told}; allowed: {}", field.allowed)
        });
        let mut detail = fields.collect::<Vec<String>>().join("; ");
        if detail.is_empty() {
            detail.clone_from(&problem.detail);
        }
        if let (Some(space), Some(Code::AddressTaken)) = (&place.apart, problem.known_code()) {
            detail = format!(
                "{detail} If it belongs to another network, create a pool with --space {space}, and import without --pool."
            );
        }
        Self::Refused {
            place,
            code: problem.code.clone(),
            detail,
            exit_code: code_of_status(problem.status),
        }
    }
}

/// The location of a row, and the name of its pool or claim.
#[derive(Debug, Clone)]
pub(crate) struct RowRef {
    pub(super) file: Arc<str>,
    /// From 1; 0 if the file itself is the row.
    pub(super) line: u64,
    /// What `line` counts.
    pub(super) unit: &'static str,
    /// The number of the row in the whole import, from 0.
    pub(super) row: usize,
    pub(super) name: String,
    pub(super) cidr: String,
    /// The name that an earlier release gave the same claim.
    pub(super) formerly: String,
    /// The row is from a sheet, so its name depends on the other rows.
    pub(super) is_of_sheet: bool,
    /// The row is about something else, and only mentions this subnet, gateway or range.
    pub(crate) is_implied: bool,
    /// A space that would keep it apart from what it collides with.
    pub(super) apart: Option<Name>,
    /// The claim's generation, if the row is from an export of ipamd.
    pub(crate) generation: Option<u64>,
    /// The pool's subnets and gateways, if the row is from an export of ipamd.
    pub(super) networks: Vec<ResolvedCidr>,
}

impl RowRef {
    pub(super) fn new(file: &Arc<str>, line: u64) -> Self {
        Self {
            file: Arc::clone(file),
            line,
            unit: "line",
            row: 0,
            name: String::new(),
            cidr: String::new(),
            formerly: String::new(),
            is_of_sheet: false,
            is_implied: false,
            apart: None,
            generation: None,
            networks: Vec::new(),
        }
    }

    /// The row has no name, so its claim is named after its block.
    pub(crate) fn is_unnamed(&self) -> bool {
        self.name == super::sanitize_names::named_by_block(&self.cidr)
    }

    /// The file and the line.
    pub(crate) fn at(&self) -> String {
        match self.line {
            0 => self.file.to_string(),
            line => format!("{}, {} {line}", self.file, self.unit),
        }
    }
}

/// Whether a claim that has the block of a row is that row's: its name may be from an earlier release, or from before a sheet
/// was corrected.
pub(crate) fn is_name_of_row(place: &RowRef, name: &str) -> bool {
    name == place.name
        || name == place.formerly
        || (place.is_of_sheet && is_of_row(name, &place.name, &place.cidr))
}
