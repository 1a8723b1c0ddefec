//! Pluralization for messages: `1 row`, `2 rows`.

use std::fmt;

/// So many of a thing: `1 row`, `2 rows`.
pub fn counted(count: impl fmt::Display, thing: &str) -> String {
    match count.to_string().as_str() {
        "1" => format!("1 {thing}"),
        count => format!("{count} {thing}s"),
    }
}

#[cfg(test)]
mod tests {
    use super::counted;

    #[test]
    fn one_is_not_many() {
        let told = [0, 1, 2, 11].map(|count| counted(count, "row"));
        assert_eq!(told, ["0 rows", "1 row", "2 rows", "11 rows"]);
    }
}
