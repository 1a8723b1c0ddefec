//! The provider's own configuration, with the environment variables of `ipamctl` as defaults.

use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use std::{env, fs};

use client::{Client, Consistency, InvalidOptions, Options, Proxy, Trust};
use ipam_types::name::{NAME_ALLOWED, Name};
use serde_json::Value;
use tokio::sync::OnceCell;

use crate::diagnostic::{Diagnostic, ProviderError};
use crate::schema::{Attribute, AttributeRole, AttributeType};
use crate::value::{is_fully_known, list_items};

const TIMEOUT_DEFAULT_SECONDS: u64 = 30;
const TIMEOUT_MAX_SECONDS: u64 = 3_600;
/// The timeout of a request after the previous request found the cluster unreachable. Terraform still tries every
/// resource, which would take hours with the normal timeout.
const TIMEOUT_AFTER_OUTAGE: Duration = Duration::from_secs(1);
/// The maximum length of a workspace name. The limit leaves room for the rest of a marker, `WORKSPACE/RANDOM`, in an
/// annotation.
const WORKSPACE_BYTES_MAX: usize = 200;

/// A configured provider. It has no `Debug`, so that nothing can print the token.
pub(crate) struct ProviderSession {
    /// The ipamd client. `None` while the provider's configuration depends on values that are known only after apply.
    client: Option<Client>,
    unreachable: AtomicBool,
    has_limited_role: OnceCell<bool>,
    /// The default tenant: a string, null or unknown.
    pub(crate) tenant: Value,
    /// Whether the provider block sets no tenant, so that the default tenant, if any, comes from `IPAMCTL_TENANT`.
    pub(crate) is_tenant_implicit: bool,
    /// The provider's `workspace`, which names this Terraform state: a string, null or unknown.
    pub(crate) workspace: Value,
    pub(crate) adopt_existing: bool,
}

/// The attributes of the provider block.
pub(crate) fn provider_attributes() -> Vec<Attribute> {
    let text = |name, description| {
        Attribute::new(
            name,
            AttributeType::String,
            AttributeRole::Setting,
            description,
        )
    };
    let urls = AttributeType::List(Box::new(AttributeType::String));
    vec![
        Attribute::new(
            "endpoints",
            urls,
            AttributeRole::Setting,
            "The URLs of the nodes. Defaults to `IPAMCTL_ENDPOINTS`.",
        ),
        text(
            "tenant",
            "The default tenant. Defaults to `IPAMCTL_TENANT`.",
        ),
        text(
            "workspace",
            "A name for this Terraform state, which no other state uses. Resources require it.",
        ),
        Attribute::new(
            "adopt_existing",
            AttributeType::Bool,
            AttributeRole::Setting,
            "Lets a create take over an existing object of this workspace, as is needed after an interrupted apply.",
        ),
        Attribute {
            sensitive: true,
            ..text("token", "A bearer token.")
        },
        text(
            "token_file",
            "A file with a bearer token. Defaults to `IPAMCTL_TOKEN_FILE`.",
        ),
        text(
            "ca_certificate",
            "The CA certificates of the nodes, in PEM format.",
        ),
        text(
            "ca_file",
            "A file with the CA certificates. Defaults to `IPAMCTL_CA_FILE`.",
        ),
        text(
            "cert",
            "A client certificate: a directory with tls.crt and tls.key, or a file with both. Defaults to `IPAMCTL_CERT`.",
        ),
        Attribute {
            sensitive: true,
            ..text(
                "proxy",
                "An HTTP proxy: its URL, `env` for `HTTPS_PROXY`, `HTTP_PROXY` and `NO_PROXY`, or `none`. Defaults to `IPAMCTL_PROXY`.",
            )
        },
        Attribute::new(
            "timeout_seconds",
            AttributeType::Number,
            AttributeRole::Setting,
            "The time limit of a request with its retries. Defaults to 30.",
        ),
    ]
}

impl ProviderSession {
    /// Reads the configuration and the files that it names, without connecting.
    pub(crate) fn new(config: &Value) -> Result<Self, Diagnostic> {
        let tenant = match &config["tenant"] {
            Value::Null => environment_variable("IPAMCTL_TENANT").into(),
            tenant => tenant.clone(),
        };
        if tenant.is_string() {
            parse_name_attribute("tenant", &tenant)?;
        }
        let workspace = config["workspace"].clone();
        if workspace.is_string()
            && parse_name_attribute("workspace", &workspace)?
                .as_str()
                .len()
                > WORKSPACE_BYTES_MAX
        {
            return Err(invalid_attribute_error(
                "workspace",
                format!("It is longer than {WORKSPACE_BYTES_MAX} bytes."),
            ));
        }
        let mut connection = config.clone();
        connection["tenant"] = Value::Null;
        connection["workspace"] = Value::Null;
        Ok(Self {
            client: is_fully_known(&connection)
                .then(|| build_client(config))
                .transpose()?,
            unreachable: AtomicBool::new(false),
            has_limited_role: OnceCell::new(),
            tenant,
            is_tenant_implicit: config["tenant"].is_null(),
            workspace,
            adopt_existing: config["adopt_existing"] == true,
        })
    }

    pub(crate) fn has_client(&self) -> bool {
        self.client.is_some()
    }

    /// Whether the caller has an access role, other than `node`, that is limited to some pools. Returns false if the
    /// cluster cannot be asked, so that a plan of new resources also works without a cluster.
    pub(crate) async fn has_limited_role(&self) -> bool {
        let asked = async || {
            let Ok(client) = self.client() else {
                return false;
            };
            let caller = self.record_reachability(client.whoami_show().await);
            let mut roles = caller.iter().flat_map(|it| &it.body.roles);
            roles.any(|it| it.role != "node" && !it.pools.is_empty())
        };
        *self.has_limited_role.get_or_init(asked).await
    }

    pub(crate) fn client(&self) -> Result<Client, Diagnostic> {
        match &self.client {
            Some(client) if self.unreachable.load(Ordering::Relaxed) => {
                Ok(client.with_deadline(TIMEOUT_AFTER_OUTAGE))
            }
            Some(client) => Ok(client.clone()),
            None => Err(Diagnostic::new(
                "The provider's configuration is not known yet",
                "It depends on values that are known only after apply, so ipamd cannot be read. Apply those first, with -target.",
            )),
        }
    }

    /// Records whether a request reached the cluster, and passes its result on. After an unreachable cluster, the next
    /// request gets a short timeout.
    pub(crate) fn record_reachability<T>(
        &self,
        result: Result<T, client::Error>,
    ) -> Result<T, ProviderError> {
        let unreachable = matches!(result, Err(client::Error::Unreachable { .. }));
        self.unreachable.store(unreachable, Ordering::Relaxed);
        Ok(result?)
    }

    /// The tenant of a resource or data source: the one in its configuration, or else the provider's.
    pub(crate) fn tenant_of(&self, config: &Value) -> Result<Value, Diagnostic> {
        let tenant = [&config["tenant"], &self.tenant]
            .into_iter()
            .find(|one| !one.is_null());
        let detail = "Set tenant here or in the provider block, or set IPAMCTL_TENANT.";
        tenant
            .cloned()
            .ok_or_else(|| Diagnostic::new("No tenant", detail).at_attribute("tenant"))
    }
}

/// The value of an attribute as a name.
pub(crate) fn parse_name_attribute(attribute: &str, value: &Value) -> Result<Name, Diagnostic> {
    Name::new(value.as_str().unwrap_or_default()).map_err(|_| {
        invalid_attribute_error(
            attribute,
            format!("{attribute} is {value}; allowed: {NAME_ALLOWED}."),
        )
    })
}

/// An error at an attribute.
pub(crate) fn invalid_attribute_error(attribute: &str, detail: impl Into<String>) -> Diagnostic {
    Diagnostic::new(format!("Invalid {attribute}"), detail).at_attribute(attribute)
}

fn build_client(config: &Value) -> Result<Client, Diagnostic> {
    let endpoints: Vec<String> = if config["endpoints"].is_null() {
        let all = environment_variable("IPAMCTL_ENDPOINTS").unwrap_or_default();
        all.split(',')
            .map(str::trim)
            .filter(|one| !one.is_empty())
            .map(str::to_owned)
            .collect()
    } else {
        list_items(&config["endpoints"])
            .map(|one| one.as_str().unwrap_or_default().to_owned())
            .collect()
    };
    let seconds = match &config["timeout_seconds"] {
        Value::Null => Some(TIMEOUT_DEFAULT_SECONDS),
        seconds => seconds
            .as_u64()
            .filter(|seconds| (1..=TIMEOUT_MAX_SECONDS).contains(seconds)),
    };
    let allowed = format!("It must be a whole number from 1 to {TIMEOUT_MAX_SECONDS}.");
    let options = Options {
        token: load_token(config)?,
        deadline: Duration::from_secs(
            seconds.ok_or_else(|| invalid_attribute_error("timeout_seconds", allowed))?,
        ),
        // Use linearizable reads, because a stale node could report an existing claim as missing.
        consistency: Consistency::Linearizable,
        ..Options::new(endpoints)
    };
    let ca = read_inline_or_file(config, "ca_certificate", "ca_file", "IPAMCTL_CA_FILE")?;
    let ca_attribute = ca.as_ref().map_or("ca_file", |(attribute, _)| *attribute);
    let mut trust = ca.map_or_else(Trust::of_the_machine, |(_, pem)| Trust::only(pem));
    if let Some(path) = text_from_config_or_env(config, "cert", "IPAMCTL_CERT") {
        let path = Path::new(&path);
        trust = trust.showing(if path.is_dir() {
            [
                read_configured_file("cert", &path.join("tls.crt"))?,
                read_configured_file("cert", &path.join("tls.key"))?,
            ]
            .concat()
        } else {
            read_configured_file("cert", path)?
        });
        if let Some(problem) = trust.certificate_problem() {
            return Err(invalid_attribute_error(
                "cert",
                format!("{} cannot be used: {problem}.", path.display()),
            ));
        }
    }
    let proxy = text_from_config_or_env(config, "proxy", "IPAMCTL_PROXY");
    let proxy = proxy.map_or_else(|| Ok(Proxy::default()), |text| text.parse::<Proxy>());
    let proxy = proxy.map_err(|error| invalid_attribute_error("proxy", error.to_string()))?;
    Client::through_proxy(&options, &trust, &proxy).map_err(|error| match error {
        InvalidOptions::NoEndpoint => invalid_attribute_error(
            "endpoints",
            "Set endpoints in the provider block, or set IPAMCTL_ENDPOINTS.",
        ),
        InvalidOptions::Endpoint { .. } => invalid_attribute_error("endpoints", error.to_string()),
        InvalidOptions::Authorities => invalid_attribute_error(ca_attribute, error.to_string()),
        InvalidOptions::Token | InvalidOptions::Http(_) => {
            Diagnostic::new("Invalid provider configuration", error.to_string())
        }
    })
}

fn load_token(config: &Value) -> Result<Option<String>, Diagnostic> {
    let Some((attribute, bytes)) =
        read_inline_or_file(config, "token", "token_file", "IPAMCTL_TOKEN_FILE")?
    else {
        return Ok(None);
    };
    // A token is ASCII, so dropping a byte order mark and zero bytes also decodes UTF-16.
    let marks: [&[u8]; 3] = [b"\xef\xbb\xbf", b"\xff\xfe", b"\xfe\xff"];
    let bytes = marks
        .iter()
        .find_map(|mark| bytes.strip_prefix(*mark))
        .unwrap_or(&bytes);
    let text: String = bytes
        .iter()
        .filter(|byte| **byte != 0)
        .map(|byte| char::from(*byte))
        .collect();
    let token = text.trim();
    if token.is_empty() || !token.bytes().all(|byte| byte.is_ascii_graphic()) {
        return Err(invalid_attribute_error(
            attribute,
            "The token must be one word of printable ASCII.",
        ));
    }
    Ok(Some(token.to_owned()))
}

/// Reads a value from the attribute `inline`, or from the file that the attribute `file` or the environment variable
/// `default` names. Returns the name of the attribute, for errors, with the bytes.
fn read_inline_or_file(
    config: &Value,
    inline: &'static str,
    file: &'static str,
    default: &str,
) -> Result<Option<(&'static str, Vec<u8>)>, Diagnostic> {
    match config[inline].as_str() {
        Some(_) if !config[file].is_null() => Err(invalid_attribute_error(
            file,
            format!("Set either {inline} or {file}."),
        )),
        Some(text) => Ok(Some((inline, text.as_bytes().to_vec()))),
        None => text_from_config_or_env(config, file, default)
            .map(|path| Ok((file, read_configured_file(file, Path::new(&path))?)))
            .transpose(),
    }
}

fn text_from_config_or_env(config: &Value, attribute: &str, default: &str) -> Option<String> {
    config[attribute]
        .as_str()
        .map(str::to_owned)
        .or_else(|| environment_variable(default))
}

fn read_configured_file(attribute: &str, path: &Path) -> Result<Vec<u8>, Diagnostic> {
    fs::read(path).map_err(|error| {
        invalid_attribute_error(
            attribute,
            format!("Cannot read {}: {error}.", path.display()),
        )
    })
}

/// Reads an environment variable. An empty variable counts as unset.
fn environment_variable(name: &str) -> Option<String> {
    let value = env::var_os(name).filter(|value| !value.is_empty())?;
    Some(value.to_string_lossy().into_owned())
}
