//! Gives an object that is created from a saved copy the block that the copy had.

use ipam_types::answer::FieldProblem;
use ipam_types::prefix::Prefix;
use serde_json::Value;

use super::metadata::BLOCK_ANNOTATION;
use super::translate::Translation;

/// The block that an `IPClaim` or `IPPool` had when it was saved.
#[derive(Debug, Clone)]
pub struct Saved {
    /// The saved block's CIDR, which is not validated yet.
    pub block: Value,
    /// The path of the field from which the block was read, such as `status.allocatedCIDR`, for error messages.
    pub path: String,
    /// The pool's name in a saved claim's `status.poolRef`, or null if the object has none.
    pool: Value,
}

impl Saved {
    /// Reads the block from an object's `status`, or else from its annotation.
    pub fn of(object: &Value) -> Option<Self> {
        let (status, annotations) = (&object["status"], &object["metadata"]["annotations"]);
        let sources = [
            (&status["allocatedCIDR"], "status.allocatedCIDR".to_owned()),
            (
                &annotations[BLOCK_ANNOTATION],
                format!("metadata.annotations.{BLOCK_ANNOTATION}"),
            ),
        ];
        // Skip an empty string too, because Go clients write an unset string that way.
        let (block, path) = sources
            .into_iter()
            .find(|(block, _)| !block.is_null() && *block != "")?;
        Some(Self {
            block: block.clone(),
            path,
            pool: status["poolRef"]["name"].clone(),
        })
    }

    /// Changes a create request so that it asks for the saved block. The request for a root pool stays unchanged,
    /// because its `spec` already has the CIDR.
    ///
    /// # Errors
    /// The saved block is not valid, or the `spec` asks for another block.
    pub fn request(&self, translation: &mut Translation) -> Result<(), FieldProblem> {
        let fields = &mut translation.fields;
        if fields.contains_key("cidrs") {
            return Ok(());
        }
        let refuse = |problem: &str| FieldProblem {
            field: self.path.clone(),
            problem: problem.to_owned(),
            allowed: format!(
                "the block that the object had; for a new one, remove status and the annotation {BLOCK_ANNOTATION}"
            ),
        };
        let parsed = |text: &Value| text.as_str()?.parse::<Prefix>().ok();
        let block = parsed(&self.block).ok_or_else(|| refuse("is not a CIDR"))?;
        let is_other_length = fields
            .remove("prefixLength")
            .is_some_and(|length| length != block.length());
        // Require only that the saved block contains the requested one, because the `spec` of a claim that has grown
        // still has its original address.
        let is_elsewhere = fields
            .get("cidr")
            .is_some_and(|asked| parsed(asked).is_none_or(|asked| !block.contains(asked)));
        if is_other_length || is_elsewhere {
            return Err(refuse(&format!(
                "is {block}, but spec asks for another block"
            )));
        }
        fields.insert("cidr".to_owned(), self.block.clone());
        if fields.contains_key("class") && self.pool.is_string() {
            translation
                .defaults
                .insert("pool".to_owned(), self.pool.clone());
        }
        Ok(())
    }
}
