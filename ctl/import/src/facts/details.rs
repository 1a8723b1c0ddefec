//! The names, labels and other details of a fact, and the claim requests that are built from them.

use std::collections::BTreeMap;

use api::fields::Labels;
use api::requests::ClaimCreate;
use ipam_types::name::{DESCRIPTION_BYTES_MAX, LABEL_VALUE_BYTES_MAX, Name, Owner};
use ipam_types::prefix::Prefix;

use crate::text::sanitize_names::{
    ORIGINAL_NAME_ANNOTATION, ORIGINAL_OWNER_ANNOTATION, dashed_cidr, default_claim_name,
    default_pool_name, sanitize_name, sanitize_owner,
};

/// The owner, description, labels and annotations of a fact. An empty string means that the fact has no such value.
#[derive(Debug, Clone, Default)]
pub(crate) struct Details {
    pub(crate) owner: String,
    pub(crate) description: String,
    pub(crate) labels: BTreeMap<String, String>,
    pub(crate) annotations: BTreeMap<String, String>,
}

/// The names of a fact's blocks. A block without a written name is named after its addresses.
#[derive(Debug, Clone, Default)]
pub(crate) struct BlockNames {
    pub(crate) written: String,
    /// Whether another fact has the same name. The block's address is then appended to the name.
    pub(crate) is_shared: bool,
    /// The space to append to the name, if another space may have the same name and address.
    pub(crate) space: Option<Name>,
}

impl Details {
    /// Sets an annotation, unless the key already has a value.
    pub(crate) fn annotate(&mut self, key: &str, text: &str) {
        self.annotations
            .entry(key.to_owned())
            .or_insert_with(|| text.to_owned());
    }

    /// Copies the owner, description and labels from `other`, where `self` lacks them.
    pub(crate) fn fill_from(&mut self, other: &Self) {
        for (own, text) in [
            (&mut self.owner, &other.owner),
            (&mut self.description, &other.description),
        ] {
            if own.is_empty() {
                own.clone_from(text);
            }
        }
        for (key, text) in &other.labels {
            self.labels
                .entry(key.clone())
                .or_insert_with(|| text.clone());
        }
    }

    pub(crate) fn keep_written_name(&mut self, names: &BlockNames, name: &str) {
        if !names.written.is_empty() && names.written != name {
            self.annotate(ORIGINAL_NAME_ANNOTATION, &names.written);
        }
    }

    /// Truncates the description and the label values to the lengths that a node accepts. Returns the name and the byte
    /// limit of each field that was too long.
    pub(crate) fn cut_to_limits(&mut self) -> Vec<(String, usize)> {
        let mut cut = Vec::new();
        let mut limit = |kind: &str, key: &str, text: &mut String, bytes: usize| {
            if text.len() > bytes {
                text.truncate(text.floor_char_boundary(bytes));
                cut.push((format!("{kind}{key}"), bytes));
            }
        };
        limit(
            "",
            "description",
            &mut self.description,
            DESCRIPTION_BYTES_MAX,
        );
        for (key, text) in &mut self.labels {
            limit("label ", key, text, LABEL_VALUE_BYTES_MAX);
        }
        cut
    }

    /// Builds the claim request for a block. The caller chooses the pool.
    pub(crate) fn into_claim(
        mut self,
        names: &BlockNames,
        name: String,
        block: Prefix,
    ) -> ClaimCreate {
        self.keep_written_name(names, &name);
        let owner = match std::mem::take(&mut self.owner) {
            owner if owner.is_empty() => None,
            owner if Owner::new(&owner).is_ok() => Some(owner),
            owner => {
                self.annotate(ORIGINAL_OWNER_ANNOTATION, &owner);
                sanitize_owner(&owner)
            }
        };
        ClaimCreate {
            // Sanitize the name again if it is invalid, because the appended address or space may have made it too
            // long.
            name: if Name::new(&name).is_ok() {
                Some(name)
            } else {
                sanitize_name(&name)
            },
            cidr: Some(block.to_string()),
            owner,
            description: self.description,
            labels: Labels(self.labels),
            annotations: Labels(self.annotations),
            ..ClaimCreate::default()
        }
    }
}

impl BlockNames {
    pub(crate) fn new(written: &str) -> Self {
        Self {
            written: written.to_owned(),
            ..Self::default()
        }
    }

    /// The names for a reservation's blocks, which are named after their addresses and, outside the default space,
    /// after the space.
    pub(crate) fn unnamed_in(space: &Name) -> Self {
        Self {
            space: (space.as_str() != "default").then(|| space.clone()),
            ..Self::default()
        }
    }

    pub(crate) fn of_claim(&self, block: Prefix, is_first: bool) -> String {
        self.with_space(match sanitize_name(&self.written) {
            Some(name) if is_first && !self.is_shared => name,
            Some(name) => format!("{name}-{}", block.first()),
            None => default_claim_name(&block.to_string()),
        })
    }

    pub(crate) fn of_pool(&self, block: Prefix) -> String {
        self.with_space(match sanitize_name(&self.written) {
            Some(name) if self.is_shared => format!("{name}-{}", dashed_cidr(block)),
            Some(name) => name,
            None => default_pool_name(block),
        })
    }

    fn with_space(&self, name: String) -> String {
        match &self.space {
            Some(space) => format!("{name}-{space}"),
            None => name,
        }
    }
}
