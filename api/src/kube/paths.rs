//! The paths of `/v1` fields in another document, so that an error names the field as the user wrote it.

/// Maps API fields to their paths in a document: `prefixLength` may be `spec.prefixLength`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Paths(Vec<(&'static str, String)>);

impl Paths {
    /// Records that the API field `field` is at `path` in the document. An empty `field` makes `path` the prefix of all
    /// fields that were not added earlier.
    pub fn add(&mut self, field: &'static str, path: impl Into<String>) {
        self.0.push((field, path.into()));
    }

    /// Records the path of `field`, overriding any path that was recorded for it earlier.
    pub fn replace(&mut self, field: &'static str, path: &str) {
        self.0.insert(0, (field, path.to_owned()));
    }

    /// Translates the path of an API field, which may be nested like `cidrs[0].gateway`, to its path in the document. A
    /// field without a recorded path is returned unchanged.
    pub fn of(&self, field: &str) -> String {
        let inside = |part: &str| {
            let whole =
                |rest: &&str| part.is_empty() || rest.is_empty() || rest.starts_with(['.', '[']);
            field.strip_prefix(part).filter(whole)
        };
        self.0
            .iter()
            .find_map(|(part, path)| inside(part).map(|rest| format!("{path}{rest}")))
            .unwrap_or_else(|| field.to_owned())
    }
}
