//! The labels of a Node, in a compact form.

/// The labels of a Node, as lines of `KEY=VALUE`. Kubernetes allows neither `=` nor a line break in a key or a value.
///
/// One string takes far less memory than a map, and each host of the pod network keeps the labels of every Node.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct NodeLabels(Box<str>);

impl NodeLabels {
    pub(crate) fn get(&self, key: &str) -> Option<&str> {
        let found = self.pairs().find(|(own, _)| *own == key);
        found.map(|(_, value)| value)
    }

    /// Returns the labels as (key, value) pairs.
    pub(crate) fn pairs(&self) -> impl Iterator<Item = (&str, &str)> {
        self.0.lines().filter_map(|line| line.split_once('='))
    }
}

impl<T: AsRef<str>> FromIterator<(T, T)> for NodeLabels {
    fn from_iter<I: IntoIterator<Item = (T, T)>>(pairs: I) -> Self {
        let mut lines = String::new();
        for (key, value) in pairs {
            lines.extend([key.as_ref(), "=", value.as_ref(), "\n"]);
        }
        Self(lines.into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn label_is_found_by_its_whole_key_and_may_be_empty() {
        let labels = NodeLabels::from_iter([("example.com/rack", "a"), ("worker", "")]);
        assert_eq!(labels.get("example.com/rack"), Some("a"));
        assert_eq!(labels.get("worker"), Some(""));
        assert_eq!(labels.get("rack"), None);
    }
}
