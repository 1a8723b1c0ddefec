//! Drafts the files of an output, in its server's format.

use std::collections::BTreeMap;

use ipam_types::prefix::{Address, Prefix};

use crate::config::{OutputConfig, ServerFormat};
use crate::dns::StaticZone;
use crate::draft::{DraftRequest, OutputDraft, generated_text};
use crate::error::PublishError;
use crate::warning::Warnings;
use crate::{dns, dnsmasq, kea};

pub(crate) fn render_output<'a>(
    output: &'a OutputConfig,
    request: &DraftRequest<'_>,
    warnings: &mut Warnings,
) -> Result<OutputDraft<'a>, PublishError> {
    let draft = match &output.format {
        ServerFormat::Dns(zones) => {
            let statics = zones
                .iter()
                .map(|it| StaticZone::read(&it.static_file, &it.name));
            dns::render_zone_files(
                zones,
                &statics.collect::<Result<Vec<_>, _>>()?,
                request,
                warnings,
            )?
        }
        ServerFormat::Kea(config) => {
            kea::render_kea_file(config, output.kea_socket(), request, warnings)?
        }
        ServerFormat::Dnsmasq(config) => dnsmasq::render_dnsmasq_files(config, request, warnings)?,
    };
    // Fail if subnets must keep their old data but a published file is missing. The server may still serve those
    // subnets from a file that was deleted.
    if !draft.holds.is_empty() && !draft.was_published() {
        return Err(PublishError::NothingToHold(draft.holds));
    }
    Ok(draft)
}

/// The host names of the fixed addresses in the files on disk. Empty for a DNS output.
pub(crate) fn served_host_names<'a>(
    output: &OutputConfig,
    draft: &'a OutputDraft<'_>,
) -> BTreeMap<Address, &'a str> {
    let texts = draft
        .files
        .iter()
        .filter_map(|it| generated_text(&it.previous));
    let lines = texts.flat_map(str::lines);
    match &output.format {
        ServerFormat::Dns(_) => BTreeMap::new(),
        ServerFormat::Kea(_) => lines.filter_map(kea::named_host).collect(),
        ServerFormat::Dnsmasq(_) => lines.filter_map(dnsmasq::named_host).collect(),
    }
}

/// The subnets (in DNS, the addresses) that a draft changes, and that could keep their old data instead. Empty if a
/// file has not been published yet.
pub(crate) fn changed_subnets(output: &OutputConfig, draft: &OutputDraft<'_>) -> Vec<Prefix> {
    if !draft.was_published() {
        return Vec::new();
    }
    Vec::from_iter(match &output.format {
        ServerFormat::Dns(_) => dns::changed_addresses(&draft.files),
        ServerFormat::Kea(_) => kea::changed_subnets(&draft.files[0]),
        ServerFormat::Dnsmasq(_) => dnsmasq::changed_subnets(&draft.files),
    })
}
