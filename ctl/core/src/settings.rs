//! Resolves the client settings from flags, then environment variables, then the configuration file. An empty variable counts as
//! unset.

use std::collections::BTreeMap;
use std::env;
use std::ffi::OsString;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use client::{Client, Consistency, Options, Proxy, Trust};
use ipam_types::name::Name;
use serde::Deserialize;

use crate::args::Global;
use crate::failure::CliError;
use crate::input::text;

/// The default endpoint.
const ENDPOINT_DEFAULT: &str = "http://127.0.0.1:7400";

/// A cluster in the configuration file.
#[derive(Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
struct ClusterConfig {
    /// Base URLs of nodes.
    #[serde(default)]
    endpoints: Vec<String>,
    /// The default tenant.
    tenant: Option<String>,
    /// File with a bearer token.
    token_file: Option<PathBuf>,
    /// Command that prints a bearer token.
    token_command: Option<String>,
    /// File with the CA certificates for the nodes.
    ca_file: Option<PathBuf>,
    /// The client certificate.
    cert: Option<PathBuf>,
    /// The HTTP proxy.
    proxy: Option<String>,
}

/// The configuration file, `$XDG_CONFIG_HOME/ipamctl/config.toml`, else under `~/.config`: one cluster, or several by name.
#[derive(Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
struct ConfigFile {
    /// The name of the default cluster in `contexts`.
    context: Option<String>,
    #[serde(default)]
    contexts: BTreeMap<String, ClusterConfig>,
    // The following fields repeat those of `ClusterConfig`, because serde cannot combine `deny_unknown_fields` with
    // `flatten`.
    #[serde(default)]
    endpoints: Vec<String>,
    tenant: Option<String>,
    token_file: Option<PathBuf>,
    token_command: Option<String>,
    ca_file: Option<PathBuf>,
    cert: Option<PathBuf>,
    proxy: Option<String>,
}

impl ConfigFile {
    /// Returns the settings of the cluster `named`, or else of the default cluster. If there is neither, returns the
    /// file's top-level settings.
    fn into_selected_cluster(self, named: Option<&str>) -> Result<ClusterConfig, CliError> {
        let name = named.map(str::to_owned).or(self.context);
        let Some(name) = name else {
            return Ok(ClusterConfig {
                endpoints: self.endpoints,
                tenant: self.tenant,
                token_file: self.token_file,
                token_command: self.token_command,
                ca_file: self.ca_file,
                cert: self.cert,
                proxy: self.proxy,
            });
        };
        let mut contexts = self.contexts;
        contexts.remove(&name).ok_or_else(|| {
            let reason =
                "is not in the configuration file; `ipamctl config list` shows the clusters";
            CliError::Usage(format!("the cluster {name:?} {reason}"))
        })
    }
}

/// The values of the `IPAMCTL_*` environment variables. An empty variable counts as unset.
#[derive(Debug, Default)]
struct Environment {
    /// `IPAMCTL_ENDPOINTS`, separated by commas.
    endpoints: Vec<String>,
    /// The value of `IPAMCTL_TENANT`.
    tenant: Option<String>,
    /// The value of `IPAMCTL_TOKEN_FILE`.
    token_file: Option<PathBuf>,
    /// The value of `IPAMCTL_CA_FILE`.
    ca_file: Option<PathBuf>,
    /// The value of `IPAMCTL_CERT`.
    cert: Option<PathBuf>,
    /// The value of `IPAMCTL_PROXY`.
    proxy: Option<String>,
    /// The value of `IPAMCTL_CONTEXT`.
    context: Option<String>,
}

impl Environment {
    fn read(value_of: impl Fn(&str) -> Option<OsString>) -> Result<Self, CliError> {
        let given = |name: &str| value_of(name).filter(|value| !value.is_empty());
        let text = |name: &str| match given(name).map(OsString::into_string) {
            None => Ok(None),
            Some(Ok(text)) => Ok(Some(text)),
            Some(Err(_)) => Err(CliError::Usage(format!("{name} is not UTF-8"))),
        };
        let endpoints = text("IPAMCTL_ENDPOINTS")?.unwrap_or_default();
        let endpoints = endpoints.split(',').filter(|one| !one.is_empty());
        Ok(Self {
            endpoints: endpoints.map(str::to_owned).collect(),
            tenant: text("IPAMCTL_TENANT")?,
            token_file: given("IPAMCTL_TOKEN_FILE").map(PathBuf::from),
            ca_file: given("IPAMCTL_CA_FILE").map(PathBuf::from),
            cert: given("IPAMCTL_CERT").map(PathBuf::from),
            proxy: text("IPAMCTL_PROXY")?,
            context: text("IPAMCTL_CONTEXT")?,
        })
    }
}

/// The resolved settings.
#[derive(Debug)]
pub struct Settings {
    /// The base URLs of the nodes. Never empty.
    pub endpoints: Vec<String>,
    /// The bearer token.
    pub token: Option<String>,
    /// The CA certificates, in PEM format.
    pub ca_pem: Option<Vec<u8>>,
    /// The client certificate and its key, in PEM format.
    pub certificate: Option<Vec<u8>>,
    /// The HTTP proxy.
    pub proxy: Proxy,
    /// The connection flags of this invocation, for commands that are suggested to the user. See
    /// [`Global::connection_flags`].
    pub connection_flags: String,
    trust: Trust,
    deadline: Duration,
    tenant: Option<Name>,
    /// Whether the tenant came from `--tenant`, rather than from the environment or the configuration file.
    is_tenant_flag: bool,
}

impl Settings {
    /// Resolves the settings from the flags in `global`, the environment and the configuration file.
    pub fn load(global: &Global) -> Result<Self, CliError> {
        let file = match config_path() {
            Some(path) => read_config(&path)?,
            None => ConfigFile::default(),
        };
        let variables = Environment::read(|name| env::var_os(name))?;
        let named = global.context.as_ref().or(variables.context.as_ref());
        let cluster = file.into_selected_cluster(named.map(String::as_str))?;
        Self::resolve(global, &variables, &cluster)
    }

    fn resolve(
        global: &Global,
        variables: &Environment,
        file: &ClusterConfig,
    ) -> Result<Self, CliError> {
        let endpoints = [&global.endpoint, &variables.endpoints, &file.endpoints]
            .into_iter()
            .find(|list| !list.is_empty());
        let tenant = match (&global.tenant, &variables.tenant, &file.tenant) {
            (Some(tenant), ..) => Some(tenant.clone()),
            (None, Some(text), _) => Some(Name::new(text).map_err(|error| {
                CliError::Usage(format!("IPAMCTL_TENANT is {text:?}, which is {error}"))
            })?),
            (None, None, Some(text)) => Some(Name::new(text).map_err(|error| {
                CliError::File(format!(
                    "the configuration file says tenant = {text:?}, which is {error}"
                ))
            })?),
            (None, None, None) => None,
        };
        let token_file = global.token_file.as_ref();
        let token_file = token_file.or(variables.token_file.as_ref());
        let token = match (token_file, &file.token_command, &file.token_file) {
            (Some(path), ..) | (None, None, Some(path)) => Some(read_token_file(path)?),
            (None, Some(command), _) => Some(token_from_command(command)?),
            (None, None, None) => None,
        };
        let ca_file = global.ca_file.as_ref();
        let ca_file = ca_file.or(variables.ca_file.as_ref());
        let ca_file = ca_file.or(file.ca_file.as_ref());
        let ca_pem = ca_file
            .map(|path| read_pem(path, "authorities"))
            .transpose()?;
        let trust = ca_pem
            .clone()
            .map_or_else(Trust::of_the_machine, Trust::only);
        let cert = global.cert.as_ref();
        let cert = cert.or(variables.cert.as_ref()).or(file.cert.as_ref());
        let certificate = cert
            .map(|path| read_certificate_and_key(path))
            .transpose()?;
        let trust = match cert.zip(certificate.clone()) {
            Some((path, certificate)) => {
                let trust = trust.showing(certificate);
                if let Some(problem) = trust.certificate_problem() {
                    let path = path.display();
                    return Err(CliError::Usage(format!(
                        "the client certificate in {path} cannot be used: {problem}"
                    )));
                }
                trust
            }
            None => trust,
        };
        let proxy = match (&global.proxy, &variables.proxy, &file.proxy) {
            (Some(text), ..) => parse_proxy("--proxy", text)?,
            (None, Some(text), _) => parse_proxy("IPAMCTL_PROXY", text)?,
            (None, None, Some(text)) => parse_proxy("the configuration file", text)?,
            (None, None, None) => Proxy::default(),
        };
        Ok(Self {
            proxy,
            ca_pem,
            certificate,
            trust,
            endpoints: endpoints
                .cloned()
                .unwrap_or_else(|| vec![ENDPOINT_DEFAULT.to_owned()]),
            token,
            deadline: Duration::from_secs(global.timeout),
            tenant,
            is_tenant_flag: global.tenant.is_some(),
            connection_flags: global.connection_flags(),
        })
    }

    /// Creates an API client that uses all configured endpoints.
    pub fn client(&self) -> Result<Client, CliError> {
        self.client_of(&self.endpoints)
    }

    /// A client for these endpoints only. Its reads are linearizable, because users expect current data.
    pub fn client_of(&self, endpoints: &[String]) -> Result<Client, CliError> {
        let options = Options {
            token: self.token.clone(),
            deadline: self.deadline,
            consistency: Consistency::Linearizable,
            ..Options::new(endpoints)
        };
        Ok(Client::through_proxy(&options, &self.trust, &self.proxy)?)
    }

    /// The tenant, for commands that can do without one.
    pub fn optional_tenant(&self) -> Option<&Name> {
        self.tenant.as_ref()
    }

    /// The value of `--tenant`.
    pub fn tenant_flag(&self) -> Option<&Name> {
        self.tenant.as_ref().filter(|_| self.is_tenant_flag)
    }

    /// The tenant, for commands that need one.
    pub fn tenant(&self) -> Result<&Name, CliError> {
        self.tenant.as_ref().ok_or_else(|| {
            let reason = "no tenant: specify --tenant, set IPAMCTL_TENANT, or write tenant = \"…\" in the configuration file";
            CliError::Usage(reason.to_owned())
        })
    }
}

/// Parses a proxy setting. The error names the setting's `source` but omits `text`, which may contain a password.
pub fn parse_proxy(source: &str, text: &str) -> Result<Proxy, CliError> {
    let proxy = text.parse();
    proxy.map_err(|error| CliError::Usage(format!("{source} is not valid: {error}")))
}

/// The path of the configuration file.
pub fn config_path() -> Option<PathBuf> {
    let given = |name: &str| {
        env::var_os(name)
            .filter(|value| !value.is_empty())
            .map(PathBuf::from)
    };
    let directory =
        given("XDG_CONFIG_HOME").or_else(|| given("HOME").map(|home| home.join(".config")))?;
    Some(directory.join("ipamctl").join("config.toml"))
}

/// Reads the configuration file. A missing file counts as empty, but an unreadable file is an error.
fn read_config(path: &Path) -> Result<ConfigFile, CliError> {
    let is_missing = |error: io::Error| error.kind() == io::ErrorKind::NotFound;
    if path.metadata().is_err_and(is_missing) {
        return Ok(ConfigFile::default());
    }
    let text = text::whole(path)?;
    toml::from_str(&text).map_err(|error| {
        let error = api::confusables::explain(&error.to_string(), &text, error.span());
        let path = path.display();
        CliError::File(format!("{path} is not a valid configuration file: {error}"))
    })
}

/// Reads a PEM file, which must not be empty.
fn read_pem(path: &Path, what: &str) -> Result<Vec<u8>, CliError> {
    let (shown, read) = (path.display(), fs::read(path));
    match read {
        Ok(bytes) if bytes.trim_ascii().is_empty() => Err(CliError::File(format!(
            "{shown} is empty; it has to contain the {what} in PEM format"
        ))),
        Ok(bytes) => Ok(bytes),
        Err(source) if source.kind() == io::ErrorKind::NotFound => Err(CliError::Local {
            what: format!("cannot read the {what} in {shown}: the file is missing"),
            source,
        }),
        Err(source) => Err(CliError::Local {
            what: format!("cannot read the {what} in {shown}"),
            source,
        }),
    }
}

/// Reads a certificate and its key, from one file or from a directory with both.
fn read_certificate_and_key(path: &Path) -> Result<Vec<u8>, CliError> {
    let read = |path: &Path| read_pem(path, "certificate");
    if path.is_dir() {
        return Ok([read(&path.join("tls.crt"))?, read(&path.join("tls.key"))?].concat());
    }
    read(path)
}

/// Runs a shell command, such as `vault read -field=token …`, and returns its output as the bearer token.
fn token_from_command(command: &str) -> Result<String, CliError> {
    let what = || format!("the token command {command:?} failed");
    let output = Command::new("sh")
        .args(["-c", command])
        .stdin(Stdio::inherit())
        .stderr(Stdio::inherit())
        .output();
    let output = output.map_err(|source| CliError::Local {
        what: what(),
        source,
    })?;
    let token = String::from_utf8(output.stdout).unwrap_or_default();
    if output.status.success() && !token.trim().is_empty() {
        return Ok(token.trim().to_owned());
    }
    let source = io::Error::other(format!(
        "it ended with {} and printed no token",
        output.status
    ));
    Err(CliError::Local {
        what: what(),
        source,
    })
}

/// Reads a token from a file, and checks that the token is valid in an HTTP header. The error can then name the file,
/// whereas a node could only report a bad header.
fn read_token_file(path: &Path) -> Result<String, CliError> {
    let text = text::whole(path)?;
    let token = text.trim();
    let wrong = match token {
        "" => "is empty",
        token if !token.bytes().all(|byte| byte.is_ascii_graphic()) => {
            "has more than one word, or non-ASCII characters"
        }
        token => return Ok(token.to_owned()),
    };
    let name = text::named(path);
    Err(CliError::File(format!(
        "the token file {name} {wrong}; it must contain only the token"
    )))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn default_global_flags() -> Global {
        Global {
            endpoint: Vec::new(),
            tenant: None,
            token_file: None,
            timeout: 15,
            ..Global::default()
        }
    }

    fn parse_cluster_config(text: &str) -> ClusterConfig {
        let file: ConfigFile = toml::from_str(text).unwrap();
        file.into_selected_cluster(None).unwrap()
    }

    #[test]
    fn context_selects_cluster_from_config_file() {
        let text = "context = \"a\"\ntenant = \"x\"\n[contexts.a]\ntenant = \"y\"\n[contexts.b]\ntenant = \"z\"";
        let of = |named: Option<&str>| {
            let file: ConfigFile = toml::from_str(text).unwrap();
            file.into_selected_cluster(named)
                .map(|cluster| cluster.tenant.unwrap())
        };
        assert_eq!(
            (of(None).unwrap(), of(Some("b")).unwrap()),
            ("y".to_owned(), "z".to_owned())
        );
        assert_eq!(of(Some("c")).unwrap_err().exit_code(), 2);
    }

    #[test]
    fn token_command_output_is_the_token() {
        assert_eq!(token_from_command("echo secret").unwrap(), "secret");
        for bad in ["true", "echo secret; exit 1"] {
            assert_eq!(token_from_command(bad).unwrap_err().exit_code(), 1, "{bad}");
        }
    }

    #[test]
    fn flags_override_environment_and_config_file() {
        let full = "endpoints = [\"http://a:1\", \"http://b:1\"]\ntenant = \"acme\"";
        let unset = Environment::default();
        let from_file =
            Settings::resolve(&default_global_flags(), &unset, &parse_cluster_config(full))
                .unwrap();
        assert_eq!(from_file.endpoints, ["http://a:1", "http://b:1"]);
        assert_eq!(from_file.tenant().unwrap().as_str(), "acme");
        let flags = Global {
            endpoint: vec!["http://c:1".to_owned()],
            tenant: Name::new("umbrella").ok(),
            ..default_global_flags()
        };
        let variables = environment_from_pairs(&[
            ("IPAMCTL_ENDPOINTS", "http://d:1,http://e:1"),
            ("IPAMCTL_TENANT", "initech"),
        ])
        .unwrap();
        let from_variables = Settings::resolve(
            &default_global_flags(),
            &variables,
            &parse_cluster_config(full),
        )
        .unwrap();
        assert_eq!(from_variables.endpoints, ["http://d:1", "http://e:1"]);
        assert_eq!(from_variables.tenant().unwrap().as_str(), "initech");
        let from_flags =
            Settings::resolve(&flags, &variables, &parse_cluster_config(full)).unwrap();
        assert_eq!(from_flags.endpoints, ["http://c:1"]);
        assert_eq!(from_flags.tenant().unwrap().as_str(), "umbrella");
        let nothing =
            Settings::resolve(&default_global_flags(), &unset, &ClusterConfig::default()).unwrap();
        assert_eq!(nothing.endpoints, [ENDPOINT_DEFAULT]);
        assert_eq!(nothing.tenant().unwrap_err().exit_code(), 2);
    }

    fn environment_from_pairs(set: &[(&str, &str)]) -> Result<Environment, CliError> {
        Environment::read(|name| {
            let found = set.iter().find(|(set, _)| *set == name);
            found.map(|(_, value)| OsString::from(value))
        })
    }

    #[test]
    fn empty_environment_variable_counts_as_unset() {
        let empty = environment_from_pairs(&[
            ("IPAMCTL_ENDPOINTS", ""),
            ("IPAMCTL_TENANT", ""),
            ("IPAMCTL_TOKEN_FILE", ""),
        ])
        .unwrap();
        let full = "endpoints = [\"http://a:1\"]\ntenant = \"acme\"";
        let settings =
            Settings::resolve(&default_global_flags(), &empty, &parse_cluster_config(full))
                .unwrap();
        assert_eq!(settings.endpoints, ["http://a:1"]);
        assert_eq!(settings.tenant().unwrap().as_str(), "acme");
        assert!(settings.token.is_none());
        let odd = environment_from_pairs(&[("IPAMCTL_TENANT", "a b")]).unwrap();
        let refused = Settings::resolve(&default_global_flags(), &odd, &parse_cluster_config(full))
            .unwrap_err();
        assert_eq!(refused.exit_code(), 2, "{refused}");
    }

    #[test]
    fn invalid_config_file_is_an_error_and_missing_one_is_empty() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("config.toml");
        assert_eq!(read_config(&path).unwrap(), ConfigFile::default());
        for bad in [
            "endpoint = \"http://a:1\"",
            "endpoints = \"http://a:1\"",
            "=",
            "tenant = 7",
        ] {
            fs::write(&path, bad).unwrap();
            assert_eq!(read_config(&path).unwrap_err().exit_code(), 1, "{bad}");
        }
        let unset = Environment::default();
        let odd = Settings::resolve(
            &default_global_flags(),
            &unset,
            &parse_cluster_config("tenant = \"a b\""),
        )
        .unwrap_err();
        assert_eq!(odd.exit_code(), 1);
    }

    #[test]
    fn documented_config_file_parses() {
        let page = concat!(
            env!("CARGO_MANIFEST_DIR"),
            "/../../docs/reference/ipamctl.md"
        );
        let page = fs::read_to_string(page).unwrap();
        let example = page.split("```toml\n").nth(1).unwrap();
        let shown = parse_cluster_config(example.split("```").next().unwrap());
        assert_eq!(shown.endpoints.len(), 2);
        assert!(shown.tenant.is_some() && shown.token_file.is_some());
    }

    #[test]
    fn token_file_must_contain_exactly_one_token() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("token");
        fs::write(&path, "secret\n").unwrap();
        assert_eq!(read_token_file(&path).unwrap(), "secret");
        for text in ["", " \n", "a b", "a\nb", "Bearer secret"] {
            fs::write(&path, text).unwrap();
            let error = read_token_file(&path).unwrap_err().to_string();
            assert!(error.contains(&path.display().to_string()), "{error}");
        }
        assert_eq!(
            read_token_file(&directory.path().join("none"))
                .unwrap_err()
                .exit_code(),
            1
        );
    }
}
