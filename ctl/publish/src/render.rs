//! Drafts the files of an output, in its server's format.

use crate::config::{OutputConfig, ServerFormat};
use crate::draft::OutputDraft;
use crate::inventory::InventorySelection;
use crate::static_zone::StaticZone;
use crate::{dns, dnsmasq, kea};

pub(crate) fn render_output<'a>(
    output: &'a OutputConfig,
    selection: &InventorySelection<'_>,
    warnings: &mut Vec<String>,
) -> Result<OutputDraft<'a>, String> {
    match &output.format {
        ServerFormat::Dns(zones) => {
            let statics = zones
                .iter()
                .map(|it| StaticZone::read(&it.static_file, &it.name));
            dns::render_zone_files(
                zones,
                &statics.collect::<Result<Vec<_>, _>>()?,
                selection,
                warnings,
            )
        }
        ServerFormat::Kea(config) => kea::render_kea_file(config, selection, warnings),
        ServerFormat::Dnsmasq(config) => dnsmasq::render_dnsmasq_files(config, selection, warnings),
    }
}
