//! Parsers for path parameters: names, member ids and CIDRs. The router has already percent-decoded them.

use ipam_types::name::Name;
use ipam_types::prefix::Prefix;

use crate::parse;
use crate::problem::Problem;
use crate::scalar::JSON_SAFE_INTEGER_MAX;

/// Parses a name in a URL path. `parameter` is the segment's name in the path template, such as `pool`, for the error
/// message.
pub fn name(parameter: &str, text: &str) -> Result<Name, Problem> {
    parse::name(text).map_err(|wrong| wrong.into_parameter_problem(parameter))
}

/// Parses a cluster member's ID in a URL path.
pub fn member_id(text: &str) -> Result<u64, Problem> {
    parse::whole_number(text, 1, JSON_SAFE_INTEGER_MAX)
        .map_err(|wrong| wrong.into_parameter_problem("id"))
}

/// Parses the block at the end of a URL path, such as `10.1.0.0/24`. A plain address is a /32 or /128 block. The router
/// has already decoded `%2F`, so the text is not decoded again.
///
/// # Errors
/// `invalid_parameter`. If host bits are set, the error names the block that was probably meant.
pub fn block(text: &str) -> Result<Prefix, Problem> {
    parse::block(text).map_err(|wrong| wrong.into_parameter_problem("cidr"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cidr_in_a_path_keeps_its_slash() {
        for (text, expected) in [
            ("10.1.0.0/24", "10.1.0.0/24"),
            ("10.1.0.7", "10.1.0.7/32"),
            ("2001:db8::/48", "2001:db8::/48"),
            ("2001:db8::1", "2001:db8::1/128"),
        ] {
            assert_eq!(block(text).unwrap().to_string(), expected);
        }
    }

    #[test]
    fn invalid_cidr_in_a_path_is_rejected_with_the_allowed_form() {
        for (text, allowed) in [
            (
                "10.1.0.1/24",
                "10.1.0.1/32 for the address, 10.1.0.0/24 for the block",
            ),
            ("10.1.0.0/33", "a prefix length from 0 to 32"),
            ("10.1.0.0/24/", "an address or a CIDR such as 10.0.1.0/24"),
            ("10.1.0.0%2F24", "an address or a CIDR such as 10.0.1.0/24"),
            ("acme", "an address or a CIDR such as 10.0.1.0/24"),
            ("", "an address or a CIDR such as 10.0.1.0/24"),
        ] {
            let problem = block(text).unwrap_err();
            assert_eq!(
                (problem.code.as_str(), &problem.facts["allowed"]),
                ("invalid_parameter", &allowed.into()),
                "{text}"
            );
        }
    }
}
