//! Validates the class names and scope roles that a request lists.

use alloc::collections::BTreeSet;

use crate::state::validation::FieldProblems;
use crate::types::{
    LABEL_KEY_BYTES_MAX, Labels, Name, ROLE_TENANT, ROLES_MAX, SCOPE_VALUE_BYTES_MAX,
};

/// Checks that a list has at most `most` names, and no name twice.
pub(crate) fn check_name_list(
    field: &str,
    names: &[Name],
    most: usize,
    problems: &mut FieldProblems,
) {
    if names.len() > most {
        let allowed = format_args!("at most {most}");
        problems.add(&field, "has too many entries", &allowed);
    } else if names.iter().collect::<BTreeSet<_>>().len() < names.len() {
        problems.add(&field, "has a name twice", &"each name once");
    }
}

/// Checks the scope of a pool or a claim.
pub(crate) fn check_scope_roles(scope: &Labels, problems: &mut FieldProblems) {
    if scope.len() > ROLES_MAX {
        let allowed = format_args!("at most {ROLES_MAX}");
        problems.add(&"scope", "has too many roles", &allowed);
        return;
    }
    for (role, value) in scope {
        if !is_valid_scope_role(role) {
            let allowed = format_args!("names of at most {LABEL_KEY_BYTES_MAX} bytes");
            problems.add(&"scope", "has a role that is not a valid name", &allowed);
        } else if **role == *ROLE_TENANT {
            let field = format_args!("scope.{role}");
            problems.add(&field, "is reserved for the tenant", &"another role");
        } else if !(1..=SCOPE_VALUE_BYTES_MAX).contains(&value.len())
            || !value.bytes().all(|byte| byte.is_ascii_graphic())
        {
            problems.add(
                &format_args!("scope.{role}"),
                "is not a valid value",
                &format_args!(
                    "1 to {SCOPE_VALUE_BYTES_MAX} bytes of printable ASCII without spaces"
                ),
            );
        }
    }
}

pub(crate) fn is_valid_scope_role(text: &str) -> bool {
    text.len() <= LABEL_KEY_BYTES_MAX && Name::new(text).is_ok()
}
