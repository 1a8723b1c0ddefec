//! Translates the VLAN fields of an `IPPool`.

use serde_json::{Value, json};

use super::KubeObjectTranslator;
use crate::vlan::{KEY, VlanRequest, id_in_text};

impl KubeObjectTranslator {
    pub(super) fn translate_vlan_fields(&mut self) {
        self.move_spec_field("vlanDomain", "vlanDomain");
        self.move_spec_field("vlanRanges", "vlanRanges");
        let text = self.spec.get("vlan").and_then(Value::as_str);
        let request = match text.filter(|text| !text.is_empty()).map(str::parse) {
            // For `next`, reuse the ID in the label `vlan` if there is one. The object of an existing pool, or a saved
            // copy of it, has that label.
            Some(Ok(VlanRequest::Next)) => {
                let label = self.fields.get("labels").and_then(|all| all[KEY].as_str());
                let id = label.and_then(id_in_text);
                id.map_or(VlanRequest::Next, VlanRequest::Id)
            }
            Some(Ok(request)) => request,
            Some(Err(_)) => {
                self.spec.remove("vlan");
                let allowed = "an ID from 1 to 4094, next or same-as:POOL";
                return self.reject_field("spec.vlan", "is not valid", allowed);
            }
            None => return self.move_spec_field("vlan", "vlan"),
        };
        self.preserve_spec_field("vlan");
        self.spec.remove("vlan");
        self.set_request_field("vlan", "spec.vlan", Some(json!(request)));
    }
}
