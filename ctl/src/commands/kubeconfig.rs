//! `ipamctl kubeconfig`: prints a self-contained kubectl configuration for a tenant, from the settings of `ipamctl`.

use api::kube::metadata::DEFAULT_NAMESPACE;
use api::kube::slice_ipam;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use ctl_core::args::Format;
use ctl_core::context::Context;
use ctl_core::failure::CliError;
use ctl_core::output;
use serde_json::json;

pub(super) async fn run_kubeconfig_command(context: &Context) -> Result<(), CliError> {
    let (settings, tenant) = (&context.settings, context.tenant()?);
    let endpoint = settings.endpoints[0].trim_end_matches('/');
    // Check the tenant and the token now, because an error here is easier to understand than a later error in kubectl.
    let client = settings.client_of(&settings.endpoints[..1])?;
    client.tenant_show(tenant).await?;
    if settings.token.is_some() && endpoint.starts_with("http://") {
        return Err(CliError::Usage(format!(
            "kubectl sends no token to {endpoint}; use an https:// endpoint, or no token if access control is off"
        )));
    }
    if settings.endpoints.len() > 1 {
        output::note(&format!(
            "kubectl takes one server, {endpoint}; for failover, use a DNS name or load balancer for all nodes"
        ));
    }

    let encoded = |pem: &[u8]| STANDARD.encode(api::pem::normalized(pem));
    let mut cluster = json!({ "server": format!("{endpoint}/kube/{tenant}") });
    if let Some(ca_pem) = &settings.ca_pem {
        cluster["certificate-authority-data"] = encoded(ca_pem).into();
    }
    // Write `proxy-url` only for a single proxy without exceptions. kubectl reads the proxy environment variables by
    // itself, and does not apply `NO_PROXY` to a `proxy-url`.
    let proxy = &settings.proxy;
    if let Some(url) = &proxy.https
        && proxy.http == proxy.https
        && proxy.exceptions.is_empty()
    {
        cluster["proxy-url"] = url.as_str().into();
    }
    let mut user = json!({});
    if let Some(token) = &settings.token {
        user["token"] = token.as_str().into();
    }
    if let Some(certificate) = &settings.certificate {
        // Put the whole PEM text, certificate and key, into both fields. kubectl takes from each field the PEM blocks
        // that it needs.
        user["client-certificate-data"] = encoded(certificate).into();
        user["client-key-data"] = encoded(certificate).into();
    }
    let is_of_kubeslice = slice_ipam::namespace(tenant) == tenant.as_str();
    let namespace = if is_of_kubeslice {
        tenant.as_str()
    } else {
        DEFAULT_NAMESPACE
    };
    let name = format!("ipamd-{tenant}");
    let config = json!({
        "apiVersion": "v1",
        "kind": "Config",
        "clusters": [{ "name": name, "cluster": cluster }],
        "users": [{ "name": name, "user": user }],
        "contexts": [{ "name": name, "context": { "cluster": name, "user": name, "namespace": namespace } }],
        "current-context": name,
    });
    match context.output.format() {
        Format::Json => output::write(&format!("{config:#}\n")),
        Format::Table | Format::Wide | Format::Yaml => output::write(&output::yaml(&config)?),
        Format::Name => Err(CliError::Usage(
            "a kubeconfig is YAML or JSON: -o yaml or -o json".to_owned(),
        )),
    }
}
