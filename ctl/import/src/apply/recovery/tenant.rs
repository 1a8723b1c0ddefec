//! Gives the tenant the settings and the marker annotation that its resource has in a Terraform state.

use api::diff::Document;
use api::requests::TenantCreate;
use api::views::TenantRecovery;
use ctl_core::args::DryRun;
use ctl_core::context::Context;
use ctl_core::failure::CliError;
use ctl_core::output;
use serde_json::{Value, json};

use crate::inventory::claims::terraform_marker;

/// Updates the tenant from its Terraform resource, or creates the tenant if the backup lacks it. A tenant that belongs
/// to another resource stays as it is.
pub(crate) async fn recover_tenant(
    context: &Context,
    fields: Document,
    recovery: &TenantRecovery,
    dry_run: DryRun,
) -> Result<(), CliError> {
    let (name, writer) = (context.tenant()?, context.writer(dry_run));
    let stated: TenantCreate = serde_json::from_value(fields.into())
        .map_err(|error| CliError::File(format!("the resource of tenant {name}: {error}")))?;
    let known = match context.client.tenant_show(name).await {
        Err(client::Error::Refused(problem)) if problem.status == 404 && !dry_run.dry_run => {
            writer.tenant_create(&stated).await?;
            output::note(&format!("tenant {name} created"));
            return Ok(());
        }
        answer => answer?.body,
    };
    let settings = |document: Value| -> Document {
        let fields = TenantCreate::FIELDS.names();
        fields
            .filter_map(|it| Some((it.clone(), document.get(it)?.clone())))
            .collect()
    };
    let patch = TenantCreate::FIELDS.patch(&settings(json!(known)), &settings(json!(stated)));
    if patch.is_empty() {
        return Ok(());
    }
    let marker = terraform_marker(&known.annotations);
    let outcome = if marker.is_some() && marker != terraform_marker(&stated.annotations) {
        "is kept, since it belongs to another resource"
    } else if !recovery.active {
        "is kept, since the recovery has ended"
    } else {
        writer.tenant_edit(name, &patch).await?;
        if dry_run.dry_run {
            "would be updated (dry run)"
        } else {
            "was updated"
        }
    };
    output::note(&format!(
        "tenant {name} differs from the Terraform state, and {outcome}"
    ));
    Ok(())
}
