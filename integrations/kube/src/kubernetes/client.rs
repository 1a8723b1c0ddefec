//! The connection to the API server, and the single requests that this binary sends.
//!
//! kube-rs reloads the token and the CA, and retries after 429, 503 and 504, no sooner than `Retry-After` allows.

use std::fmt::Debug;
use std::fs;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result, anyhow};
use base64::Engine;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use ipam_types::prefix::Prefix;
use k8s_openapi::NamespaceResourceScope;
use k8s_openapi::api::core::v1::{self as core, ConfigMap, Namespace, Secret};
use k8s_openapi::api::networking::v1::ServiceCIDR;
use k8s_openapi::kube_aggregator::pkg::apis::apiregistration::v1::APIService;
use kube::api::{
    ApiResource, DynamicObject, GroupVersionKind, ListParams, Patch, PatchParams, PostParams,
};
use kube::{Api, Config, Resource, ResourceExt};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::objects::{LIST_PAGE_SIZE, Node, Pod, PodAddress, PodSightings, Summary, parse_cidr};
use crate::files::read_trimmed_file;

/// How long the API server may be silent during a request.
const REQUEST_SILENCE_MAX: Duration = Duration::from_secs(20);

/// The flags for connecting to the API server. The defaults work inside a pod.
#[derive(Debug, clap::Args)]
#[group(id = "kubernetes")]
pub(crate) struct ApiServerFlags {
    /// Host of the Kubernetes API server
    #[arg(long, value_name = "HOST", env = "KUBERNETES_SERVICE_HOST")]
    pub(crate) api_host: String,
    /// Port of the Kubernetes API server
    #[arg(long, value_name = "PORT", env = "KUBERNETES_SERVICE_PORT")]
    api_port: u16,
    /// Directory with the service account's token, ca.crt and namespace
    #[arg(
        long,
        value_name = "DIR",
        default_value = "/var/run/secrets/kubernetes.io/serviceaccount"
    )]
    service_account: PathBuf,
}

/// A client that acts as the pod's service account.
#[derive(Clone)]
pub(crate) struct KubernetesClient {
    pub(super) client: kube::Client,
    config: Config,
    token_file: PathBuf,
    pub(crate) namespace: String,
}

/// A Kubernetes resource type whose objects belong to a namespace.
pub(crate) trait Namespaced:
    Resource<Scope = NamespaceResourceScope, DynamicType = ()>
    + Clone
    + Debug
    + Serialize
    + DeserializeOwned
{
}

impl<K> Namespaced for K where
    K: Resource<Scope = NamespaceResourceScope, DynamicType = ()>
        + Clone
        + Debug
        + Serialize
        + DeserializeOwned
{
}

impl KubernetesClient {
    pub(crate) fn new(arguments: &ApiServerFlags) -> Result<Self> {
        #[expect(deprecated, reason = "the same TLS provider as in ipam-client")]
        drop(rustls::crypto::ring::default_provider().install_default());
        let file = |name: &str| arguments.service_account.join(name);
        let origin = https_origin(&arguments.api_host, arguments.api_port);
        let mut config = Config::new(origin.parse().context("--api-host is not a host")?);
        let ca = read_trimmed_file(&file("ca.crt"))?;
        let ca = CertificateDer::pem_slice_iter(ca.as_bytes()).map(|one| Ok(one?.to_vec()));
        config.root_cert = Some(ca.collect::<Result<_>>()?);
        config.root_cert_file = Some(file("ca.crt"));
        let (token_file, token) = (file("token"), read_trimmed_file(&file("token"))?);
        // Let kube-rs reload the token file only if the file has no surrounding white space, because kube-rs sends its
        // content untrimmed. A file that ends with a newline was not written by a kubelet, so nothing renews it and
        // reading it once is enough.
        if fs::read_to_string(&token_file)? == token {
            config.auth_info.token_file = Some(token_file.display().to_string());
        } else {
            config.auth_info.token = Some(token.into());
        }
        config.connect_timeout = Some(Duration::from_secs(3));
        config.reset_reader_on_write = true;
        Ok(Self {
            client: connect(&config, REQUEST_SILENCE_MAX)?,
            config,
            token_file,
            namespace: read_trimmed_file(&file("namespace"))?,
        })
    }

    /// Builds a client for watches that the API server ends after `duration`. Its read timeout is extended by that
    /// time, because a watch may stay silent throughout.
    pub(super) fn for_watches(&self, duration: Duration) -> Result<kube::Client> {
        connect(&self.config, duration + REQUEST_SILENCE_MAX)
    }

    /// The issuer of this cluster's service account tokens.
    pub(crate) fn issuer(&self) -> Result<String> {
        let token = read_trimmed_file(&self.token_file)?;
        let issuer = || {
            let claims = URL_SAFE_NO_PAD.decode(token.split('.').nth(1)?).ok()?;
            let claims: Value = serde_json::from_slice(&claims).ok()?;
            Some(claims["iss"].as_str()?.to_owned())
        };
        issuer().context("the service account's token names no issuer")
    }

    /// Lists all Nodes with a consistent read, so a Node that is not listed did not exist at that moment.
    pub(crate) async fn nodes(&self) -> Result<Vec<Node>> {
        self.summaries(Node::FIELD_SELECTOR).await
    }

    /// Reads one Node with a consistent read. Uses a filtered list instead of a get, so that it needs no further RBAC
    /// permission.
    pub(crate) async fn node(&self, name: &str) -> Result<Option<Node>> {
        let (mut found, selector) = (None, format!("metadata.name={name}"));
        self.list(&selector, |node| found = Some(Node::of(node)))
            .await?;
        Ok(found)
    }

    /// The addresses of all pods, by a consistent read.
    pub(crate) async fn pod_addresses(&self) -> Result<Vec<PodAddress>> {
        let pods: Vec<Pod> = self.summaries(Pod::FIELD_SELECTOR).await?;
        Ok(pods.iter().flat_map(Pod::addresses).collect())
    }

    pub(crate) async fn pod_sightings(&self) -> Result<PodSightings> {
        let mut seen = PodSightings::default();
        self.list(Pod::FIELD_SELECTOR, |pod| seen.add(pod)).await?;
        Ok(seen)
    }

    pub(super) async fn summaries<T: Summary>(&self, selector: &str) -> Result<Vec<T>> {
        let mut summaries = Vec::new();
        self.list(selector, |object| summaries.push(T::of(object)))
            .await?;
        Ok(summaries)
    }

    async fn list<K>(&self, selector: &str, mut visit: impl FnMut(K)) -> Result<()>
    where
        K: Resource<DynamicType = ()> + Clone + Debug + DeserializeOwned,
    {
        let api = Api::<K>::all(self.client.clone());
        let mut parameters = ListParams::default().fields(selector).limit(LIST_PAGE_SIZE);
        loop {
            let page = api.list(&parameters).await.map_err(describe_api_error)?;
            page.items.into_iter().for_each(&mut visit);
            parameters.continue_token = page.metadata.continue_.filter(|it| !it.is_empty());
            if parameters.continue_token.is_none() {
                return Ok(());
            }
        }
    }

    /// Lists the CIDRs of the Services' cluster IPs, starting with those of `--service-cluster-ip-range`. The list is
    /// empty if the API server does not show them, which it does from Kubernetes 1.33 on.
    pub(crate) async fn service_cidrs(&self) -> Result<Vec<Prefix>> {
        let api = Api::<ServiceCIDR>::all(self.client.clone());
        let mut ranges = match api.list(&ListParams::default()).await {
            Err(kube::Error::Api(status)) if status.is_not_found() => Vec::new(),
            listed => listed.map_err(describe_api_error)?.items,
        };
        ranges.sort_by_key(|one| one.name_any() != "kubernetes");
        let texts = ranges
            .into_iter()
            .filter_map(|one| one.spec?.cidrs)
            .flatten();
        Ok(texts.filter_map(|text| parse_cidr(&text)).collect())
    }

    /// Sets a Node's pod CIDRs. Returns the patched Node, or `None` if the Node has changed or is gone. The inner error
    /// is the API server's refusal.
    pub(crate) async fn set_pod_cidrs(
        &self,
        node: &Node,
        cidrs: &[Prefix],
    ) -> Result<Result<Option<Node>>> {
        let cidrs: Vec<String> = cidrs.iter().map(Prefix::to_string).collect();
        let change = json!({
            "metadata": {"resourceVersion": node.version_without_cidrs},
            // Set both fields, because if they disagreed, `podCIDR` would silently replace the list in `podCIDRs`.
            "spec": {"podCIDR": cidrs.first(), "podCIDRs": cidrs},
        });
        let patched = patch_outcome(self.patch(&node.name, change).await)?;
        Ok(patched.map(|it| it.map(Node::of)))
    }

    /// Applies a merge patch to a Service's status. Returns the patched Service, or `None` if the Service has changed
    /// or is gone. The inner error is the API server's refusal.
    pub(crate) async fn patch_service_status(
        &self,
        namespace: &str,
        name: &str,
        change: Value,
    ) -> Result<Result<Option<core::Service>>> {
        let api = Api::namespaced(self.client.clone(), namespace);
        let parameters = PatchParams {
            field_manager: Some("ipam-kube".to_owned()),
            ..PatchParams::default()
        };
        patch_outcome(
            api.patch_status(name, &parameters, &Patch::Merge(change))
                .await,
        )
    }

    /// The objects of a custom resource in all namespaces; `None` if the cluster lacks that kind.
    pub(crate) async fn list_custom(
        &self,
        kind: &GroupVersionKind,
    ) -> Result<Option<Vec<DynamicObject>>> {
        let api = Api::all_with(self.client.clone(), &ApiResource::from_gvk(kind));
        match api.list(&ListParams::default()).await {
            Err(kube::Error::Api(status)) if status.code == 404 => Ok(None),
            listed => Ok(Some(listed.map_err(describe_api_error)?.items)),
        }
    }

    /// Sets a label to `true`, or removes it.
    pub(crate) async fn set_node_label(&self, node: &str, label: &str, set: bool) -> Result<()> {
        let change = json!({"metadata": {"labels": {label: set.then_some("true")}}});
        let patched = self.patch::<core::Node>(node, change).await;
        patched.map(drop).map_err(describe_api_error)
    }

    /// Sets the CA with which the API server verifies an aggregated API. Returns `false` if the `APIService` does not
    /// exist.
    pub(crate) async fn set_api_service_ca(&self, name: &str, ca: &str) -> Result<bool> {
        let change = json!({"spec": {"caBundle": STANDARD.encode(ca)}});
        match self.patch::<APIService>(name, change).await {
            Err(kube::Error::Api(status)) if status.code == 404 => Ok(false),
            patched => patched.map(|_| true).map_err(describe_api_error),
        }
    }

    /// Applies a merge patch to a cluster-scoped object, such as a Node.
    async fn patch<K>(&self, name: &str, change: Value) -> kube::Result<K>
    where
        K: Resource<DynamicType = ()> + Clone + Debug + DeserializeOwned,
    {
        let api = Api::all(self.client.clone());
        api.patch(name, &PatchParams::default(), &Patch::Merge(change))
            .await
    }

    /// The config map in which the API server describes its front proxy.
    pub(crate) async fn front_proxy_config(&self) -> Result<Option<ConfigMap>> {
        let api = Api::namespaced(self.client.clone(), "kube-system");
        let map = api.get_opt("extension-apiserver-authentication").await;
        map.map_err(describe_api_error)
    }

    pub(crate) async fn get_namespace(&self, name: &str) -> Result<Namespace> {
        let namespace = Api::all(self.client.clone()).get(name).await;
        namespace.map_err(describe_api_error)
    }

    /// Reads an object in this pod's namespace. Returns `None` if it does not exist.
    pub(crate) async fn get<K: Namespaced>(&self, name: &str) -> Result<Option<K>> {
        let api = Api::namespaced(self.client.clone(), &self.namespace);
        api.get_opt(name).await.map_err(describe_api_error)
    }

    /// Reads an object in this pod's namespace. If it does not exist, returns a new, empty object that [`Self::save`]
    /// can create.
    pub(crate) async fn get_or_new<K: Namespaced + Default>(&self, name: &str) -> Result<K> {
        Ok(self.get(name).await?.unwrap_or_else(|| new_object(name)))
    }

    /// Creates an object, or updates one that [`Self::get`] returned. Fails if another client wrote it in between.
    pub(crate) async fn save<K: Namespaced>(&self, object: &K) -> Result<K> {
        let api = Api::namespaced(self.client.clone(), &self.namespace);
        let parameters = PostParams::default();
        let saved = match object.resource_version() {
            None => api.create(&parameters, object).await,
            Some(_) => api.replace(&object.name_any(), &parameters, object).await,
        };
        saved.map_err(describe_api_error)
    }
}

fn patch_outcome<K>(result: kube::Result<K>) -> Result<Result<Option<K>>> {
    match result {
        Ok(patched) => Ok(Ok(Some(patched))),
        Err(kube::Error::Api(status)) if status.is_conflict() || status.is_not_found() => {
            Ok(Ok(None))
        }
        Err(refusal @ kube::Error::Api(_)) => Ok(Err(describe_api_error(refusal))),
        Err(error) => Err(describe_api_error(error)),
    }
}

fn connect(config: &Config, silence_max: Duration) -> Result<kube::Client> {
    let mut config = config.clone();
    config.read_timeout = Some(silence_max);
    config.try_into().context("cannot use the service account")
}

/// Converts a kube-rs error to a short message. Shows only the root cause, because kube-rs repeats each cause at every
/// level of its errors.
pub(super) fn describe_api_error(error: impl Into<anyhow::Error>) -> anyhow::Error {
    let error = error.into();
    let cause = error.root_cause();
    match cause.downcast_ref::<Box<kube::core::Status>>() {
        Some(status) => anyhow!(
            "the Kubernetes API answered {}: {}",
            status.code,
            status.message
        ),
        None => anyhow!("cannot reach the Kubernetes API: {cause}"),
    }
}

/// Builds an object that has only a name and the label that marks it as managed by `ipam-kube`.
pub(crate) fn new_object<K: Resource + Default>(name: &str) -> K {
    let mut object = K::default();
    object.meta_mut().name = Some(name.to_owned());
    let label = ("app.kubernetes.io/managed-by".into(), "ipam-kube".into());
    object.meta_mut().labels = Some([label].into());
    object
}

/// The value of a key of a Secret.
pub(crate) fn secret_value(secret: &Secret, key: &str) -> Option<String> {
    String::from_utf8(secret.data.as_ref()?.get(key)?.0.clone()).ok()
}

/// The value of a key of a `ConfigMap`.
pub(crate) fn config_value<'a>(map: &'a ConfigMap, key: &str) -> Option<&'a str> {
    map.data.as_ref()?.get(key).map(String::as_str)
}

pub(crate) fn https_origin(host: &str, port: u16) -> String {
    if host.contains(':') {
        format!("https://[{host}]:{port}")
    } else {
        format!("https://{host}:{port}")
    }
}
