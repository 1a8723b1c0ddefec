//! A client for the few requests that this binary sends to the Kubernetes API.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, bail};
use api::scalar::Time;
use base64::Engine;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use reqwest::{Certificate, Method, StatusCode};
use rustls::pki_types::UnixTime;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::log;

const LIVE_PODS_SELECTOR: &str = "status.phase!=Succeeded,status.phase!=Failed";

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

#[derive(Debug)]
pub(crate) struct KubernetesClient {
    http: reqwest::Client,
    origin: String,
    token_file: PathBuf,
    pub(crate) namespace: String,
}

/// The fields of a Node that are used here.
#[derive(Debug, Deserialize)]
pub(crate) struct Node {
    pub(crate) metadata: ObjectMeta,
    #[serde(default)]
    status: NodeStatus,
}

#[derive(Debug, Deserialize)]
pub(crate) struct ObjectMeta {
    pub(crate) name: String,
    pub(crate) uid: String,
    #[serde(default)]
    pub(crate) namespace: String,
    #[serde(default)]
    pub(crate) labels: BTreeMap<String, String>,
    #[serde(default)]
    annotations: NetworkAnnotations,
}

/// Where Multus reports the addresses of a Pod, now and in its older releases.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct NetworkAnnotations {
    #[serde(rename = "k8s.v1.cni.cncf.io/network-status")]
    status: String,
    #[serde(rename = "k8s.v1.cni.cncf.io/networks-status")]
    older_status: String,
}

#[derive(Debug, Default, Deserialize)]
struct NodeStatus {
    #[serde(default)]
    addresses: Vec<NodeAddress>,
    #[serde(default)]
    conditions: Vec<NodeCondition>,
    #[serde(default, rename = "nodeInfo")]
    system: NodeSystem,
}

#[derive(Debug, Deserialize)]
struct NodeCondition {
    #[serde(rename = "type")]
    kind: String,
    status: String,
}

#[derive(Debug, Default, Deserialize)]
struct NodeSystem {
    #[serde(default, rename = "bootID")]
    boot_id: String,
}

#[derive(Debug, Deserialize)]
struct NodeAddress {
    #[serde(rename = "type")]
    kind: String,
    address: String,
}

/// An address that a pod has on the pod network.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct PodAddress {
    pub(crate) address: IpAddr,
    pub(crate) namespace: String,
    pub(crate) pod: String,
    pub(crate) uid: String,
    pub(crate) node: String,
}

/// What the Pods that have not ended say about themselves.
#[derive(Debug, Default)]
pub(crate) struct PodSightings {
    /// Their addresses on any network.
    pub(crate) addresses: BTreeSet<IpAddr>,
    /// The Node, namespace and name of those that have a Pod IP.
    pub(crate) running: BTreeSet<[String; 3]>,
}

#[derive(Debug, Deserialize)]
struct Pod {
    metadata: ObjectMeta,
    spec: PodSpec,
    #[serde(default)]
    status: PodStatus,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct PodSpec {
    node_name: String,
    host_network: bool,
}

#[derive(Debug, Default, Deserialize)]
struct PodStatus {
    #[serde(default, rename = "podIPs")]
    addresses: Vec<PodIp>,
}

#[derive(Debug, Deserialize)]
struct PodIp {
    ip: IpAddr,
}

#[derive(Debug, Deserialize)]
struct ListPage<T> {
    metadata: ListMetadata,
    items: Vec<T>,
}

#[derive(Debug, Deserialize)]
struct ListMetadata {
    #[serde(default, rename = "continue")]
    next: String,
}

impl Node {
    pub(crate) fn is_ready(&self) -> bool {
        let mut conditions = self.status.conditions.iter();
        conditions.any(|one| one.kind == "Ready" && one.status == "True")
    }

    pub(crate) fn uid_and_boot_id(&self) -> String {
        format!("{}/{}", self.metadata.uid, self.status.system.boot_id)
    }

    pub(crate) fn internal_addresses(&self) -> impl Iterator<Item = IpAddr> {
        let addresses = self.status.addresses.iter();
        let internal = addresses.filter(|address| address.kind == "InternalIP");
        internal.filter_map(|address| address.address.parse().ok())
    }
}

impl KubernetesClient {
    pub(crate) fn new(arguments: &ApiServerFlags) -> Result<Self> {
        #[expect(deprecated, reason = "the same TLS provider as in ipam-client")]
        drop(rustls::crypto::ring::default_provider().install_default());
        let directory = &arguments.service_account;
        let ca =
            Certificate::from_pem_bundle(read_trimmed_file(&directory.join("ca.crt"))?.as_bytes())?;
        let http = reqwest::Client::builder()
            .tls_certs_only(ca)
            .no_proxy()
            .connect_timeout(Duration::from_secs(3))
            .timeout(Duration::from_secs(20))
            .build()?;
        Ok(Self {
            http,
            origin: https_origin(&arguments.api_host, arguments.api_port),
            token_file: directory.join("token"),
            namespace: read_trimmed_file(&directory.join("namespace"))?,
        })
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

    /// All Nodes, by a consistent read: one that is not listed did not exist at that moment.
    pub(crate) async fn nodes(&self) -> Result<Vec<Node>> {
        let mut nodes = Vec::new();
        self.list("nodes", "", |node| nodes.push(node)).await?;
        Ok(nodes)
    }

    /// The addresses of all pods. A pod that has ended keeps its last address in its status, and is left out.
    pub(crate) async fn pod_addresses(&self) -> Result<Vec<PodAddress>> {
        let mut addresses = Vec::new();
        let add = |pod: Pod| {
            let own = pod
                .status
                .addresses
                .iter()
                .filter(|_| !pod.spec.host_network);
            addresses.extend(own.map(|one| PodAddress {
                address: one.ip,
                namespace: pod.metadata.namespace.clone(),
                pod: pod.metadata.name.clone(),
                uid: pod.metadata.uid.clone(),
                node: pod.spec.node_name.clone(),
            }));
        };
        self.list("pods", LIVE_PODS_SELECTOR, add).await?;
        Ok(addresses)
    }

    pub(crate) async fn pod_sightings(&self) -> Result<PodSightings> {
        let mut seen = PodSightings::default();
        let add = |Pod {
                       metadata,
                       spec,
                       status,
                   }| {
            // Any address in the text counts, so that an unknown format frees nothing.
            for text in [
                metadata.annotations.status,
                metadata.annotations.older_status,
            ] {
                let words =
                    text.split(|it: char| !it.is_ascii_hexdigit() && it != '.' && it != ':');
                seen.addresses.extend(words.flat_map(str::parse::<IpAddr>));
            }
            seen.addresses
                .extend(status.addresses.iter().map(|one| one.ip));
            if !status.addresses.is_empty() {
                seen.running
                    .insert([spec.node_name, metadata.namespace, metadata.name]);
            }
        };
        self.list("pods", LIVE_PODS_SELECTOR, add).await?;
        Ok(seen)
    }

    async fn list<T: DeserializeOwned>(
        &self,
        resource: &str,
        selector: &str,
        mut visit: impl FnMut(T),
    ) -> Result<()> {
        let mut next = String::new();
        loop {
            let query = form_urlencoded::Serializer::new(String::new())
                .extend_pairs([("fieldSelector", selector), ("continue", &next)])
                .finish();
            let path = format!("/api/v1/{resource}?limit=250&{query}");
            let page: Option<ListPage<T>> = self.send(Method::GET, &path, None).await?;
            let page = page.with_context(|| format!("the Kubernetes API lists no {resource}"))?;
            page.items.into_iter().for_each(&mut visit);
            next = page.metadata.next;
            if next.is_empty() {
                return Ok(());
            }
        }
    }

    /// Sets a label to `true`, or removes it.
    pub(crate) async fn set_node_label(&self, node: &str, label: &str, set: bool) -> Result<()> {
        let change = json!({"metadata": {"labels": {label: set.then_some("true")}}});
        let path = format!("/api/v1/nodes/{node}");
        self.write(Method::PATCH, &path, &change).await.map(drop)
    }

    /// The data of the config map in which the API server describes its front proxy.
    pub(crate) async fn front_proxy_config(&self) -> Result<Value> {
        let path = "/api/v1/namespaces/kube-system/configmaps/extension-apiserver-authentication";
        let map: Option<Value> = self.send(Method::GET, path, None).await?;
        Ok(map.unwrap_or_default()["data"].take())
    }

    /// Sets the CA with which the API server verifies an aggregated API.
    pub(crate) async fn set_api_service_ca(&self, name: &str, ca: &str) -> Result<()> {
        let change = json!({"spec": {"caBundle": STANDARD.encode(ca)}});
        let path = format!("/apis/apiregistration.k8s.io/v1/apiservices/{name}");
        self.write(Method::PATCH, &path, &change).await.map(drop)
    }

    /// Records a warning that `kubectl describe node` shows. A failure is only logged.
    pub(crate) async fn warn_on_node(&self, node: &str, reason: &str, message: &str) {
        let now = Time(UnixTime::now().as_secs() * 1_000).to_string();
        let event = json!({
            "metadata": {"generateName": format!("{node}-")},
            // As in the kubelet's events, the name stands for the UID.
            "involvedObject": {"kind": "Node", "name": node, "uid": node},
            "type": "Warning",
            "firstTimestamp": now,
            "lastTimestamp": now,
            "reason": reason,
            "message": message,
            "source": {"component": "ipam-kube", "host": node},
        });
        let path = "/api/v1/namespaces/default/events";
        if let Err(error) = self.write(Method::POST, path, &event).await {
            log::log_to_stderr(&format!("warning: cannot record an event: {error:#}"));
        }
    }

    /// An object in this namespace, such as `secrets`, `ipamd-tls`.
    pub(crate) async fn get(&self, resource: &str, name: &str) -> Result<Option<Value>> {
        let path = format!("{}/{name}", self.path(resource));
        self.send(Method::GET, &path, None).await
    }

    /// Creates an object, or updates one that [`Self::get`] returned. Fails if another client wrote it in between.
    pub(crate) async fn save(&self, resource: &str, object: &Value) -> Result<Value> {
        let (path, metadata) = (self.path(resource), &object["metadata"]);
        if metadata["resourceVersion"].is_null() {
            return self.write(Method::POST, &path, object).await;
        }
        let name = metadata["name"].as_str().unwrap_or_default();
        self.write(Method::PUT, &format!("{path}/{name}"), object)
            .await
    }

    fn path(&self, resource: &str) -> String {
        let group = match resource {
            "namespaces" => return "/api/v1/namespaces".to_owned(),
            "daemonsets" | "statefulsets" => "apis/apps",
            _ => "api",
        };
        format!("/{group}/v1/namespaces/{}/{resource}", self.namespace)
    }

    async fn write(&self, method: Method, path: &str, body: &Value) -> Result<Value> {
        let written = self.send(method, path, Some(body)).await?;
        written.with_context(|| format!("the Kubernetes API has no {path}"))
    }

    /// Returns `None` for 404.
    async fn send<T: DeserializeOwned>(
        &self,
        method: Method,
        path: &str,
        body: Option<&Value>,
    ) -> Result<Option<T>> {
        let content_type = match method {
            Method::PATCH => "application/merge-patch+json",
            _ => "application/json",
        };
        let url = format!("{}{path}", self.origin);
        // The kubelet renews the token.
        let token = read_trimmed_file(&self.token_file)?;
        let mut request = self.http.request(method, url).bearer_auth(token);
        if let Some(body) = body {
            request = request.header("content-type", content_type);
            request = request.body(body.to_string());
        }
        let response = request.send().await;
        let response = response.context("cannot reach the Kubernetes API")?;
        let status = response.status();
        let bytes = response.bytes().await?;
        if status == StatusCode::NOT_FOUND {
            return Ok(None);
        }
        if !status.is_success() {
            let refusal: Value = serde_json::from_slice(&bytes).unwrap_or_default();
            let message = refusal["message"].as_str().unwrap_or(path);
            bail!("the Kubernetes API answered {status}: {message}");
        }
        let object = serde_json::from_slice(&bytes);
        object.map(Some).with_context(|| format!("reading {path}"))
    }
}

/// A new object without content.
pub(crate) fn empty_kube_object(name: &str) -> Value {
    json!({"metadata": {"name": name, "labels": {"app.kubernetes.io/managed-by": "ipam-kube"}}})
}

/// The value of a key of a Secret.
pub(crate) fn secret_value(secret: &Value, key: &str) -> Option<String> {
    let bytes = STANDARD.decode(secret["data"][key].as_str()?).ok()?;
    String::from_utf8(bytes).ok()
}

pub(crate) fn https_origin(host: &str, port: u16) -> String {
    if host.contains(':') {
        format!("https://[{host}]:{port}")
    } else {
        format!("https://{host}:{port}")
    }
}

/// A text file, without the white space around it.
pub(crate) fn read_trimmed_file(path: &Path) -> Result<String> {
    let text = fs::read_to_string(path);
    let text = text.with_context(|| format!("cannot read {}", path.display()))?;
    Ok(text.trim().to_owned())
}
