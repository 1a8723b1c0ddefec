//! Keeps a pool's label `vlan` and parameter `vlan` in agreement with its field `vlan` (invariant 25). Selectors and
//! clients of earlier releases use the label and the parameter.

use alloc::format;
use alloc::string::{String, ToString};
use alloc::sync::Arc;

use crate::state::validation::invalid_field_rejection;
use crate::types::{
    LabelsChange, PoolChange, PoolSpec, Rejection, VLAN_KEY, VlanChoice, vlan_id_in_text,
};

/// Whether a request leaves a value unmentioned, removes it or sets it.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Stated<T> {
    #[default]
    Nothing,
    Remove,
    Set(T),
}

/// What a request says about a pool's VLAN ID.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct StatedVlan<'r> {
    pub(super) field: Stated<&'r VlanChoice>,
    pub(super) label: Stated<&'r str>,
    parameter: Stated<&'r str>,
}

impl<'r> StatedVlan<'r> {
    pub(super) fn in_new_pool(spec: &'r PoolSpec) -> Self {
        Self {
            field: spec.vlan.id.as_ref().map_or(Stated::Nothing, Stated::Set),
            label: spec.vlan_label().map_or(Stated::Nothing, Stated::Set),
            parameter: spec.vlan_parameter().map_or(Stated::Nothing, Stated::Set),
        }
    }

    pub(super) fn in_edit(changes: &'r [PoolChange]) -> Self {
        let named = |change: &'r LabelsChange| {
            let (_, value) = change.entries.iter().rfind(|(key, _)| &**key == VLAN_KEY)?;
            Some(value.as_deref().map_or(Stated::Remove, Stated::Set))
        };
        let mut stated = Self::default();
        for change in changes {
            match change {
                PoolChange::Vlan(choice) => {
                    stated.field = choice.as_ref().map_or(Stated::Remove, Stated::Set);
                }
                PoolChange::Labels(labels) => stated.label = named(labels).unwrap_or(stated.label),
                PoolChange::Parameters(Some(parameters)) => {
                    stated.parameter = named(parameters).unwrap_or(stated.parameter);
                }
                _ => {}
            }
        }
        stated
    }

    /// Returns the VLAN ID in the label or else the parameter `vlan`, if the request sets it to a new text. Returns
    /// `None` if the request changes neither. Fails if the new text is no VLAN ID.
    pub(super) fn changed_id(self, before: Option<&PoolSpec>) -> Result<Option<u16>, Rejection> {
        let old = before.map_or([None, None], |spec| {
            [spec.vlan_label(), spec.vlan_parameter()]
        });
        for ((field, stated), old) in self.texts().into_iter().zip(old) {
            if let Stated::Set(text) = stated
                && Some(text) != old
            {
                let allowed = || String::from("1 to 4094");
                let id = vlan_id_in_text(text).map(Some);
                return id
                    .ok_or_else(|| invalid_field_rejection(field, "is no VLAN ID", allowed()));
            }
        }
        Ok(None)
    }

    /// Checks that the request sets neither the label nor the parameter `vlan` to anything but the VLAN ID `id`.
    pub(super) fn check_texts_agree(self, id: u16) -> Result<(), Rejection> {
        for (field, stated) in self.texts() {
            if matches!(stated, Stated::Set(text) if vlan_id_in_text(text) != Some(id)) {
                let problem = format!("differs from the pool's VLAN {id}");
                return Err(invalid_field_rejection(
                    field,
                    &problem,
                    format!("{id} or absent"),
                ));
            }
        }
        Ok(())
    }

    /// Removes the label `vlan` and the parameter `vlan` from `spec`, each unless the request mentions it.
    pub(super) fn remove_other_texts(self, spec: &mut PoolSpec) {
        if self.label == Stated::Nothing {
            spec.labels.remove(VLAN_KEY);
        }
        if let (Stated::Nothing, Some(all)) = (self.parameter, &mut spec.network_config.parameters)
        {
            Arc::make_mut(all).remove(VLAN_KEY);
        }
    }

    fn texts(self) -> [(&'static str, Stated<&'r str>); 2] {
        [
            ("labels.vlan", self.label),
            ("parameters.vlan", self.parameter),
        ]
    }
}

/// Writes a VLAN ID to whichever of the field, label and parameter the pool has. A pool with the field also gets the
/// label. A text that already names the ID, such as `Servers (8)` for 8, stays as it is.
pub(crate) fn write_vlan_id(spec: &mut PoolSpec, id: u16) {
    if let Some(field) = &mut spec.vlan.id {
        *field = VlanChoice::Id(id);
        spec.labels.entry(VLAN_KEY.into()).or_default();
    }
    let parameters = spec.network_config.parameters.as_mut().map(Arc::make_mut);
    let both = parameters.into_iter().chain([&mut spec.labels]);
    for text in both.filter_map(|entries| entries.get_mut(VLAN_KEY)) {
        if vlan_id_in_text(text) != Some(id) {
            *text = id.to_string().into();
        }
    }
}

/// Copies the label `vlan` from `from` to `spec`, unless `spec` already has that label.
pub(super) fn keep_vlan_label(from: &PoolSpec, spec: &mut PoolSpec) {
    if let Some(text) = from.vlan_label() {
        spec.labels
            .entry(VLAN_KEY.into())
            .or_insert_with(|| text.into());
    }
}
