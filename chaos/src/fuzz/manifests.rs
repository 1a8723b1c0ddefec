//! Fuzz target for the manifest parser of `ipamctl`: YAML, JSON, and the manifests of other IPAM systems.

use ctl::reading::documents;
use ipam_types::name::Name;

/// Each accepted object must be written as one document that parses to the same object.
pub(super) fn fuzz_manifest(input: &[u8]) -> bool {
    let Ok(text) = std::str::from_utf8(input) else {
        return false;
    };
    let acme = Name::new("acme").ok();
    let Ok(found) = documents(text, acme.as_ref()) else {
        return false;
    };
    let is_taken = !found.is_empty();
    for document in found {
        let again = documents(&document.to_string(), None);
        assert_eq!(
            again,
            Ok(vec![document]),
            "a document of {text:?} changed in a round trip"
        );
    }
    is_taken
}
