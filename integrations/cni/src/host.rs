//! The per-network context of a host: its name and ID, its state directory, and an ipamd client that lists and releases
//! its claims.

use std::fs;
use std::path::Path;
use std::time::Duration;

use ipam_types::name::Name;

use api::requests::{Batch, BatchOperation, ClaimRelease};
use api::views::{self, Claim, TenantRecovery};
use client::{Client, Consistency, Filter, Options, Pager, Trust};

use crate::call::Attachment;
use crate::config::ConnectionConfig;
use crate::failure::CniError;
use crate::identity::{
    CLAIM_NETWORK_LABEL, CONTAINER_LABEL, HOST_ID_LABEL, INTERFACE_LABEL, STICKY_OWNER_PREFIX,
};
use crate::state::{
    AttachmentRecord, ClaimRecord, NetworkStateDir, load_or_create_host_id, node_name_file_path,
};
use crate::token;

/// The longest time to wait for one ipamd node. `build_client` shortens it if necessary, so that every node can be
/// tried within the call's deadline.
const ATTEMPT_TIMEOUT: Duration = Duration::from_millis(2_500);
/// The timeout for connecting to an ipamd node. It is short, because a node whose host is down does not answer at all,
/// not even with a TCP reset.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(500);
/// The maximum number of releases in one request.
const RELEASES_PER_BATCH_MAX: usize = 1_000;

/// This host's identity, state directory and ipamd client for one CNI network.
#[derive(Debug)]
pub(crate) struct HostNetworkContext {
    pub(crate) network: String,
    pub(crate) state: NetworkStateDir,
    pub(crate) server: ConnectionConfig,
    pub(crate) tenant: Name,
    /// The host's name (`nodeName`), which is the first segment of its claims' owners.
    pub(crate) node: String,
    /// The host's random ID.
    pub(crate) host_id: String,
    pub(crate) client: Client,
    /// The endpoint that is tried first.
    first_endpoint: String,
}

impl HostNetworkContext {
    /// Sets up the context and its ipamd client, without sending a request. Each later client call times out after
    /// `deadline`.
    pub(crate) fn new(
        state_dir: &Path,
        network: &str,
        server: ConnectionConfig,
        deadline: Duration,
    ) -> Result<Self, CniError> {
        let state = NetworkStateDir::new(state_dir, network);
        let token = server
            .token_file
            .as_deref()
            .map(token::read_token_file)
            .transpose()?;
        let tenant = Name::new(&server.tenant).map_err(|error| {
            CniError::invalid_config(format!("ipam.tenant is {:?}: {error}", server.tenant))
        })?;
        let node = resolve_node_name(&server, token.as_deref(), state_dir)?;
        let mut endpoints = server.endpoints.clone();
        let last = state.load_last_endpoint();
        if let Some(index) = endpoints.iter().position(|one| Some(one) == last.as_ref()) {
            endpoints.rotate_left(index);
        }
        let client = build_client(&endpoints, token, server.ca_file.as_deref(), deadline)?;
        Ok(Self {
            network: network.to_owned(),
            host_id: load_or_create_host_id(state_dir)?,
            first_endpoint: endpoints.into_iter().next().unwrap_or_default(),
            state,
            server,
            tenant,
            node,
            client,
        })
    }

    /// Saves the endpoint that responded, so that the next call does not start with one that is down.
    pub(crate) fn save_responding_endpoint(&self) {
        let answering = self.client.endpoint_answering();
        if answering.trim_end_matches('/') != self.first_endpoint.trim_end_matches('/') {
            let stated = self.server.endpoints.iter();
            let mut stated = stated.filter(|one| one.trim_end_matches('/') == answering);
            // Ignore a failure to save the endpoint: it only makes the next CNI call slower.
            drop(stated.next().map(|one| self.state.save_last_endpoint(one)));
        }
    }

    /// Releases claims, and returns the error for each, if any. A claim that is already released is not an error.
    pub(crate) async fn release_claims(
        &self,
        claims: &[&ClaimRecord],
    ) -> Result<Vec<Option<CniError>>, client::Error> {
        let mut results = Vec::with_capacity(claims.len());
        for some in claims.chunks(RELEASES_PER_BATCH_MAX) {
            let operations = some.iter().map(|held| BatchOperation {
                release_claim: Some(ClaimRelease {
                    name: held.name.clone(),
                    generation: Some(held.generation),
                }),
                ..BatchOperation::default()
            });
            let batch = Batch {
                atomic: false,
                operations: operations.collect(),
            };
            let answer = self.client.batch_apply(&self.tenant, &batch).await?;
            results.extend(answer.body.results.iter().map(error_of_release_result));
        }
        Ok(results)
    }

    /// Reads the tenant's recovery state.
    pub(crate) async fn fetch_recovery_state(&self) -> Result<TenantRecovery, client::Error> {
        let client = self.client.with_consistency(Consistency::Linearizable);
        Ok(client.tenant_recovery_show(&self.tenant).await?.body)
    }

    /// All claims that match a filter.
    pub(crate) async fn list_claims(&self, filter: Filter) -> Result<Vec<Claim>, client::Error> {
        let client = self.client.with_consistency(Consistency::Linearizable);
        let list = async |filter| client.claim_list(&self.tenant, &filter).await;
        Pager::new(filter).collect(list).await
    }

    /// The claims under this host's name in this network, including those of other hosts with the same name.
    pub(crate) async fn list_claims_by_host_name(&self) -> Result<Vec<Claim>, client::Error> {
        let prefix = format!("{}/{}", self.node, self.network);
        let mut claims = self
            .list_claims(Filter::new().by("ownerPrefix", prefix))
            .await?;
        if self.server.sticky {
            let labels = format!(
                "{HOST_ID_LABEL}={},{CLAIM_NETWORK_LABEL}={}",
                self.host_id, self.network
            );
            let filter = Filter::new().by("ownerPrefix", STICKY_OWNER_PREFIX);
            claims.extend(self.list_claims(filter.by("labelSelector", labels)).await?);
        }
        Ok(claims)
    }

    /// This host's claims in this network, with their attachments.
    pub(crate) async fn list_own_claims(&self) -> Result<Vec<(Attachment, Claim)>, client::Error> {
        let claims = self.list_claims_by_host_name().await?.into_iter();
        let own = claims.filter_map(|claim| self.attachment_if_own(&claim).map(|own| (own, claim)));
        Ok(own.collect())
    }

    /// The claim's attachment, if the claim belongs to this host. An imported claim has no host ID label, and belongs
    /// to the host that has a record of it.
    pub(crate) fn attachment_if_own(&self, claim: &Claim) -> Option<Attachment> {
        let label = |key: &str| claim.labels.0.get(key);
        let attachment = attachment_from_labels(claim)?;
        let is_own = match label(HOST_ID_LABEL) {
            Some(id) => *id == self.host_id,
            None => self.state.read_record(&attachment).is_some(),
        };
        is_own.then_some(attachment)
    }

    /// The claims that ipamd has for an attachment.
    pub(crate) async fn list_attachment_claims(
        &self,
        record: &AttachmentRecord,
    ) -> Result<Vec<Claim>, client::Error> {
        let mut claims = self
            .list_claims(Filter::new().by("owner", record.owner.as_str()))
            .await?;
        // Keep only this attachment's claims: the owner of a sticky pod may also have a claim for a newer container.
        claims.retain(|claim| attachment_from_labels(claim) == Some(record.attachment()));
        Ok(claims)
    }

    /// Releases all claims of an attachment. Returns ipamd's first refusal, or `None` on success.
    pub(crate) async fn release_attachment(
        &self,
        record: &AttachmentRecord,
    ) -> Result<Option<CniError>, client::Error> {
        let claims: Vec<&ClaimRecord> = record.claims.iter().collect();
        match self
            .release_claims(&claims)
            .await?
            .into_iter()
            .flatten()
            .next()
        {
            Some(failure) => Ok(Some(failure)),
            None => self.release_claims_found_by_lookup(record).await,
        }
    }

    /// Looks up the attachment's claims, and releases their current generations. A restore and a migration change generations,
    /// and a release with the old one succeeds without effect.
    pub(crate) async fn release_claims_found_by_lookup(
        &self,
        record: &AttachmentRecord,
    ) -> Result<Option<CniError>, client::Error> {
        let mut claims = match self.list_attachment_claims(record).await {
            Err(error) if is_tenant_missing(&error) => Vec::new(),
            claims => claims?,
        };
        // Skip the claims of other host IDs, but only if the record lists claims. Otherwise the state directory may
        // have been recreated, which gives this host a new ID.
        if !record.claims.is_empty() {
            claims.retain(|claim| {
                let id = claim.labels.0.get(HOST_ID_LABEL);
                id.is_none_or(|id| *id == self.host_id)
            });
        }
        let claims: Vec<ClaimRecord> = claims.iter().map(claim_record).collect();
        let refusals = self
            .release_claims(&claims.iter().collect::<Vec<_>>())
            .await?;
        Ok(refusals.into_iter().flatten().next())
    }
}

pub(crate) fn is_tenant_missing(error: &client::Error) -> bool {
    error.code() == Some(api::problem::Code::TenantNotFound.entry().name)
}

/// A client whose calls time out after `deadline`.
pub(crate) fn build_client(
    endpoints: &[String],
    token: Option<String>,
    ca_file: Option<&Path>,
    deadline: Duration,
) -> Result<Client, CniError> {
    let count = u32::try_from(endpoints.len()).unwrap_or(1).max(1);
    let attempt_max = ATTEMPT_TIMEOUT.min(deadline / count);
    let options = Options {
        token,
        deadline,
        attempt_timeout: attempt_max,
        connect_timeout: CONNECT_TIMEOUT.min(attempt_max),
        ..Options::new(endpoints.iter().cloned())
    };
    let trust = match ca_file {
        Some(path) => {
            Trust::only(fs::read(path).map_err(|error| CniError::from_file_error(path, &error))?)
        }
        None => Trust::of_the_machine(),
    };
    Client::trusting(&options, &trust).map_err(|error| {
        CniError::invalid_config(format!("ipam.endpoints, tokenFile or caFile: {error}"))
    })
}

/// Converts a claim to the format of the state directory.
pub(crate) fn claim_record(claim: &Claim) -> ClaimRecord {
    let status = &claim.status;
    let block = || status.allocated_cidr.0.to_string();
    ClaimRecord {
        name: claim.name.to_string(),
        generation: status.generation,
        address: status.address.clone().unwrap_or_else(block),
        origin: None,
        gateway: None,
    }
}

/// The attachment that a claim's labels name.
pub(crate) fn attachment_from_labels(claim: &Claim) -> Option<Attachment> {
    Some(Attachment {
        container: claim.labels.0.get(CONTAINER_LABEL)?.clone(),
        interface: claim.labels.0.get(INTERFACE_LABEL)?.clone(),
    })
}

fn error_of_release_result(result: &views::BatchResult) -> Option<CniError> {
    use api::problem::Code;

    let problem = result.problem.as_deref()?;
    match problem.known_code() {
        Some(Code::ClaimNotFound | Code::GenerationStale | Code::TenantNotFound) => None,
        _ => Some(CniError::from_problem(problem)),
    }
}

/// The host's name, from the first of: the configuration, the token, the installer's file, the hostname.
fn resolve_node_name(
    server: &ConnectionConfig,
    token: Option<&str>,
    state_dir: &Path,
) -> Result<String, CniError> {
    let read = |path: &Path| {
        let text = fs::read_to_string(path).ok()?;
        let text = text.trim();
        (!text.is_empty()).then(|| text.to_owned())
    };
    let stated = server.node_name.clone();
    let node = stated
        .or_else(|| node_of_token(token))
        .or_else(|| read(&node_name_file_path(state_dir)))
        .or_else(|| read(Path::new("/proc/sys/kernel/hostname")));
    let node = node.unwrap_or_default();
    match Name::new(&node) {
        Ok(_) => Ok(node),
        Err(error) => Err(
            CniError::invalid_config(format!("the host's name {node:?} is {error}"))
                .with_details("Set ipam.nodeName"),
        ),
    }
}

fn node_of_token(token: Option<&str>) -> Option<String> {
    token.and_then(token::node_name_from_token)
}
