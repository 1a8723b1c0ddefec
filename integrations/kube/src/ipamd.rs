//! The connection to ipamd.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Result, anyhow};
use api::problem::Code;
use api::views::{Claim, Pool};
use client::{Client, Consistency, Filter, Options, Pager, Trust};
use ipam_types::name::Name;
use ipam_types::prefix::Prefix;

use crate::files::read_trimmed_file;

/// The name of the pod network in its CNI configuration.
pub(crate) const POD_NETWORK_NAME: &str = "podnet";

/// The flags for connecting to ipamd.
#[derive(Debug, clap::Args)]
#[group(id = "ipamd")]
pub(crate) struct ConnectionFlags {
    /// URLs of ipamd, separated by commas
    #[arg(
        long,
        value_name = "URL",
        env = "IPAM_CNI_ENDPOINTS",
        value_delimiter = ',',
        required = true
    )]
    endpoints: Vec<String>,
    /// The tenant that holds this Kubernetes cluster's addresses
    #[arg(long, value_name = "NAME", env = "IPAM_CNI_TENANT", default_value = "default", value_parser = parse_name)]
    pub(crate) tenant: Name,
    /// Token for ipamd; the file is read again when it changes
    #[arg(long, value_name = "FILE")]
    token: Option<PathBuf>,
    /// CA certificate with which to verify ipamd [default: the system's]
    #[arg(long, value_name = "FILE")]
    ca: Option<PathBuf>,
}

/// The token and the CA certificate.
type Credentials = (Option<String>, Option<String>);

/// A client that is rebuilt when its token or CA file changes.
#[derive(Debug, Default)]
pub(crate) struct ReloadingClient(Option<(Credentials, Client)>);

impl ReloadingClient {
    pub(crate) fn client(&mut self, arguments: &ConnectionFlags) -> Result<&Client> {
        let token = arguments.token.as_deref().map(read_trimmed_file);
        let files = (token.transpose()?, arguments.read_ca()?);
        let current = match self.0.take() {
            Some(current) if current.0 == files => current,
            _ => (files.clone(), connect(&arguments.endpoints, files)?),
        };
        Ok(&self.0.insert(current).1)
    }
}

impl ConnectionFlags {
    pub(crate) fn client_with_token(&self, token: String) -> Result<Client> {
        connect(&self.endpoints, (Some(token), self.read_ca()?))
    }

    pub(crate) fn read_ca(&self) -> Result<Option<String>> {
        self.ca.as_deref().map(read_trimmed_file).transpose()
    }
}

/// Builds an ipamd client. Its reads are linearizable, because a partitioned ipamd node must not return an outdated
/// list of blocks.
pub(crate) fn connect(endpoints: &[String], (token, ca): Credentials) -> Result<Client> {
    let options = Options {
        token,
        deadline: Duration::from_secs(10),
        attempt_timeout: Duration::from_secs(3),
        consistency: Consistency::Linearizable,
        ..Options::new(endpoints)
    };
    let trust = ca.map_or_else(Trust::of_the_machine, Trust::only);
    Ok(Client::trusting(&options, &trust)?)
}

pub(crate) fn parse_name(text: &str) -> Result<Name> {
    Name::new(text).map_err(|error| anyhow!("{text:?} is {error}"))
}

pub(crate) fn parse_prefix(text: &str) -> Result<Prefix> {
    text.parse().map_err(|error| anyhow!("{error}"))
}

/// Turns one expected refusal into `None`.
pub(crate) fn ignore_error_code<T>(
    result: Result<T, client::Error>,
    code: Code,
) -> Result<Option<T>> {
    match result {
        Err(client::Error::Refused(problem)) if problem.known_code() == Some(code) => Ok(None),
        result => Ok(Some(result?)),
    }
}

/// Lists the per-host blocks among the pools that match `filter`. It recognizes them by the owner and
/// `keepEmptySeconds` that `nodeBlock` sets.
pub(crate) async fn list_node_blocks(
    client: &Client,
    tenant: &Name,
    filter: Filter,
) -> Result<Vec<Pool>> {
    let list = |filter| async move { client.pool_list(tenant, &filter).await };
    let block =
        |pool: Pool| (pool.owner.is_some() && pool.keep_empty_seconds.is_some()).then_some(pool);
    Ok(Pager::new(filter).filter_map(list, block).await?)
}

/// Lists the claims that match `filter`, and maps each with `keep`. Drops the claims for which `keep` returns `None`.
pub(crate) async fn list_claims<T>(
    client: &Client,
    tenant: &Name,
    filter: Filter,
    keep: impl Fn(Claim) -> Option<T>,
) -> Result<Vec<T>> {
    let list = |filter| async move { client.claim_list(tenant, &filter).await };
    Ok(Pager::new(filter).filter_map(list, keep).await?)
}
