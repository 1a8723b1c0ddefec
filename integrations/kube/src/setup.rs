//! `ipam-kube setup`: the chart's hook after an installation or upgrade. It can be repeated, and keeps what an operator has
//! changed in the tenant and the pool.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use api::kube::{FRONT_PROXY_ISSUER, MILO, VERSION};
use api::problem::Code;
use api::requests::{BindingCreate, TenantCreate, TokenCreate};
use api::views::RoleRequest;
use client::Client;
use ipam_types::name::Name;
use ipam_types::prefix::Prefix;
use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use tokio::time::{Instant, sleep};

use crate::ipamd::{self, ReloadingClient, ignore_error_code, parse_prefix};
use crate::kubernetes::{self, KubernetesClient, config_value, new_object, secret_value};
use crate::log::{self, LoggedProblems};
use crate::pod_pool::{PodPool, PodPoolChange};

/// The `ConfigMap` that records that the tenant was created.
pub(crate) const TENANT_CREATED_CONFIG_MAP: &str = "ipamd-tenant";
/// How long the hook retries while ipamd rejects the first token. A new cluster accepts that token only about a second
/// after it has formed.
const FIRST_TOKEN_WAIT_MAX: Duration = Duration::from_secs(20);
/// How long the hook waits for the hosts to answer the roll call. Secondary networks should work when Helm returns, but
/// a host that is down must not fail the installation.
const ROLL_CALL_WAIT_MAX: Duration = Duration::from_secs(45);
/// How long the hook waits for the `APIService` to exist. Argo CD applies that object just after it has started the hook.
const API_SERVICE_WAIT_MAX: Duration = Duration::from_secs(60);
const FIRST_TOKEN_REMEDY: &str = "ipamd rejects the token in Secret ipamd-first-token. It was revoked, or ipamd has the data of an earlier \
installation, in podNetwork.dataDir on the hosts or in its volumes. To make the token valid and keep that data, run \
`kubectl exec service/ipamd -- ipam-kube volume accept-token` in this namespace, and then `helm upgrade`";

#[derive(Debug, clap::Args)]
#[expect(clippy::struct_excessive_bools, reason = "command-line flags")]
pub(crate) struct SetupArguments {
    #[command(flatten)]
    kubernetes: kubernetes::ApiServerFlags,
    #[command(flatten)]
    ipamd: ipamd::ConnectionFlags,
    /// Create the tenant, and bindings for the service accounts ipamd-agent and ipamd-controller
    #[arg(long)]
    cni: bool,
    /// Allow the CNI plugin to create pools for the ranges in network configurations
    #[arg(long, requires = "cni")]
    make_pools: bool,
    /// Give the CNI plugin the role user, which sticky addresses need
    #[arg(long, requires = "cni")]
    sticky: bool,
    /// The pool of the pod network. The IPv6 pool is called NAME-6
    #[arg(long, value_name = "NAME", requires_all = ["cni", "cidr"], value_parser = ipamd::parse_name)]
    pool: Option<Name>,
    /// Create or grow the pool of each of these CIDRs, one per family
    #[arg(long, requires = "pool", value_delimiter = ',', value_parser = parse_prefix)]
    cidr: Vec<Prefix>,
    /// The former --cidr. A pool shrinks only if its --cidr is narrower now
    #[arg(long, value_name = "CIDR", requires = "pool", value_delimiter = ',', value_parser = parse_prefix)]
    previous_cidr: Vec<Prefix>,
    /// Keep a valid token with the role admin in the Secret ipamd-backup
    #[arg(long)]
    backup_token: bool,
    /// Keep a valid token with the role viewer in the Secret ipamd-metrics
    #[arg(long)]
    metrics_token: bool,
    /// Create this tenant, let the users of Kubernetes manage it, and give the CA to the API service
    #[arg(long, value_name = "TENANT", value_parser = ipamd::parse_name)]
    aggregated_tenant: Option<Name>,
    /// Let the users of Kubernetes manage all tenants, for Milo's projects
    #[arg(long, requires = "aggregated_tenant")]
    aggregated_projects: bool,
    /// Let the service account ipamd-node-cidrs claim the pod CIDRs of the cluster with this name
    #[arg(long, value_name = "NAME", requires = "node_cidr_tenant", value_parser = ipamd::parse_name)]
    node_cidr_cluster: Option<Name>,
    /// Create this tenant for the pod CIDRs of --node-cidr-cluster
    #[arg(long, value_name = "NAME", requires = "node_cidr_cluster", value_parser = ipamd::parse_name)]
    node_cidr_tenant: Option<Name>,
    /// Let the service account ipamd-load-balancers claim addresses under this name
    #[arg(long, value_name = "NAME", requires = "load_balancer_tenant", value_parser = ipamd::parse_name)]
    load_balancer_cluster: Option<Name>,
    /// Create this tenant for the addresses of --load-balancer-cluster
    #[arg(long, value_name = "NAME", requires = "load_balancer_cluster", value_parser = ipamd::parse_name)]
    load_balancer_tenant: Option<Name>,
}

pub(crate) async fn run_setup_hook(arguments: &SetupArguments) -> Result<()> {
    let kubernetes = KubernetesClient::new(&arguments.kubernetes)?;
    let (mut connection, mut problems) = (ReloadingClient::default(), LoggedProblems::default());
    let mut rejected_since = None;
    // Retry until ipamd is available. The loop has no time limit of its own, because the Job's deadline ends it.
    loop {
        let client = connection.client(&arguments.ipamd)?;
        let Err(error) = ensure_ipamd_objects(arguments, &kubernetes, client).await else {
            return Ok(());
        };
        match error.downcast_ref::<client::Error>() {
            Some(client::Error::Refused(problem))
                if problem.known_code() == Some(Code::Unauthenticated) =>
            {
                let since = rejected_since.get_or_insert_with(Instant::now);
                ensure!(since.elapsed() < FIRST_TOKEN_WAIT_MAX, FIRST_TOKEN_REMEDY);
            }
            Some(client::Error::Refused(problem)) if !problem.retryable => return Err(error),
            Some(_) => rejected_since = None,
            None => return Err(error),
        }
        problems.replace_and_return_new([format!("waiting for ipamd: {error:#}")]);
        sleep(Duration::from_secs(1)).await;
    }
}

async fn ensure_ipamd_objects(
    arguments: &SetupArguments,
    kubernetes: &KubernetesClient,
    client: &Client,
) -> Result<()> {
    let tenant = &arguments.ipamd.tenant;
    // Send one request even if there is nothing to create, so that the hook ends only once ipamd serves requests.
    client.tenant_list(&client::Filter::new().limit(1)).await?;
    if arguments.cni {
        ensure_tenant(arguments, kubernetes, client).await?;
        if !have_agents_access(client, tenant).await? {
            client.roll_call_start(tenant).await?;
        }
        if let Some(name) = &arguments.pool {
            ensure_pools(arguments, kubernetes, client, name).await?;
        }
        let role = |role: &str| RoleRequest {
            make_pools: role == "node" && arguments.make_pools,
            ..role_in(role, tenant)
        };
        // Also give the agent the role `viewer`. It reads the other hosts' blocks for its routes, and the claims that
        // were imported from whereabouts.
        let mut agent = vec![role("node"), role("viewer")];
        // Sticky addresses need the role `user`, because such an address belongs to its pod and not to a host.
        agent.extend(arguments.sticky.then(|| role("user")));
        for (account, roles) in [("agent", agent), ("controller", vec![role("operator")])] {
            let name = format!("ipamd-{account}");
            ensure_binding(kubernetes, client, &name, roles).await?;
        }
    }
    if let Some(tenant) = &arguments.aggregated_tenant {
        set_up_aggregation(arguments, kubernetes, client, tenant).await?;
    }
    set_up_controllers(arguments, kubernetes, client).await?;
    if arguments.backup_token {
        ensure_token(arguments, kubernetes, client, "backup", "admin").await?;
    }
    if arguments.metrics_token {
        ensure_token(arguments, kubernetes, client, "metrics", "viewer").await?;
    }
    let end = Instant::now() + ROLL_CALL_WAIT_MAX;
    while arguments.make_pools
        && client
            .tenant_recovery_show(tenant)
            .await?
            .body
            .has_roll_call()
    {
        if Instant::now() >= end {
            log::log_to_stderr(
                "warning: new pods still wait; `ipamctl cluster recover --status` shows why",
            );
            break;
        }
        sleep(Duration::from_secs(1)).await;
    }
    log::log_to_stderr("ipamd is set up");
    Ok(())
}

async fn set_up_controllers(
    arguments: &SetupArguments,
    kubernetes: &KubernetesClient,
    client: &Client,
) -> Result<()> {
    for (account, cluster, tenant) in [
        (
            "ipamd-node-cidrs",
            &arguments.node_cidr_cluster,
            &arguments.node_cidr_tenant,
        ),
        (
            "ipamd-load-balancers",
            &arguments.load_balancer_cluster,
            &arguments.load_balancer_tenant,
        ),
    ] {
        let (Some(cluster), Some(tenant)) = (cluster, tenant) else {
            continue;
        };
        create_tenant_if_missing(client, tenant).await?;
        let own_claims = RoleRequest {
            node: Some(cluster.to_string()),
            ..role_in("node", tenant)
        };
        let roles = vec![own_claims, role_in("viewer", tenant)];
        ensure_binding(kubernetes, client, account, roles).await?;
    }
    Ok(())
}

fn role_in(role: &str, tenant: &Name) -> RoleRequest {
    RoleRequest {
        role: role.to_owned(),
        tenant: Some(tenant.to_string()),
        ..RoleRequest::default()
    }
}

async fn create_tenant_if_missing(client: &Client, tenant: &Name) -> Result<()> {
    let request = TenantCreate {
        name: tenant.to_string(),
        ..TenantCreate::default()
    };
    ignore_error_code(client.tenant_create(&request).await, Code::AlreadyExists).map(drop)
}

/// Whether the agents' binding has an access role in the tenant. If not, ipamd has never heard of their pods. Reads the
/// binding with a dry run of its deletion, because the API has no other way to show a single binding.
async fn have_agents_access(client: &Client, tenant: &Name) -> Result<bool> {
    let name = ipamd::parse_name("ipamd-agent")?;
    let binding = client.with_dry_run().binding_delete(&name).await;
    let binding = ignore_error_code(binding, Code::BindingNotFound)?;
    let mut roles = binding.into_iter().flat_map(|one| one.body.roles);
    Ok(roles.any(|role| role.tenant.is_some_and(|of| of.as_str() == tenant.as_str())))
}

/// Sets up the aggregated Kubernetes API: creates the tenant and a binding, and gives the CA to the `APIService`. The
/// binding lets all users of Kubernetes manage the tenant, because Kubernetes' RBAC decides who may do what.
async fn set_up_aggregation(
    arguments: &SetupArguments,
    kubernetes: &KubernetesClient,
    client: &Client,
    tenant: &Name,
) -> Result<()> {
    create_tenant_if_missing(client, tenant).await?;
    let role = RoleRequest {
        role: "operator".to_owned(),
        tenant: (!arguments.aggregated_projects).then(|| tenant.to_string()),
        ..RoleRequest::default()
    };
    let binding = BindingCreate {
        name: "ipamd-kubernetes-users".to_owned(),
        issuer: Some(FRONT_PROXY_ISSUER.to_owned()),
        group: Some("system:authenticated".to_owned()),
        roles: vec![role],
        ..BindingCreate::default()
    };
    save_binding(client, &binding).await?;
    let ca = arguments.ipamd.read_ca()?;
    let ca = ca.context("--aggregated-tenant needs --ca")?;
    let (name, end) = (
        format!("{VERSION}.{MILO}"),
        Instant::now() + API_SERVICE_WAIT_MAX,
    );
    while !kubernetes.set_api_service_ca(&name, &ca).await? {
        ensure!(Instant::now() < end, "the APIService {name} does not exist");
        sleep(Duration::from_secs(1)).await;
    }
    Ok(())
}

/// Creates the CNI plugin's tenant on the first run, and later only checks that it still exists. A lost tenant is not
/// created again, because an empty tenant would allocate the addresses of running pods a second time.
async fn ensure_tenant(
    arguments: &SetupArguments,
    kubernetes: &KubernetesClient,
    client: &Client,
) -> Result<()> {
    let tenant = &arguments.ipamd.tenant;
    let Some(recorded) = recorded_tenant(kubernetes).await? else {
        create_tenant_if_missing(client, tenant).await?;
        let mut record = new_object::<ConfigMap>(TENANT_CREATED_CONFIG_MAP);
        record.data = Some([("tenant".to_owned(), tenant.to_string())].into());
        return kubernetes.save(&record).await.map(drop);
    };
    let condition = if arguments.pool.is_some() && !arguments.make_pools {
        "To start again with only the addresses of running pods"
    } else {
        "If no pod uses its addresses"
    };
    let remedy = format!("{condition}, delete ConfigMap {TENANT_CREATED_CONFIG_MAP}");
    ensure!(
        recorded == tenant.as_str(),
        "cni.tenant is {tenant}, but this cluster uses the tenant {recorded}. {remedy}"
    );
    let found = ignore_error_code(client.tenant_show(tenant).await, Code::TenantNotFound)?;
    ensure!(
        found.is_some(),
        "ipamd has lost the tenant {tenant}: restore a backup. {remedy}"
    );
    Ok(())
}

/// The tenant that an earlier run has created for the CNI plugin.
pub(crate) async fn recorded_tenant(kubernetes: &KubernetesClient) -> Result<Option<String>> {
    let record = kubernetes.get(TENANT_CREATED_CONFIG_MAP).await?;
    Ok(record.map(|map| config_value(&map, "tenant").unwrap_or_default().to_owned()))
}

/// Creates or resizes the pools of the pod network. Changes no pool unless every change passes a dry run.
async fn ensure_pools(
    arguments: &SetupArguments,
    kubernetes: &KubernetesClient,
    client: &Client,
    name: &Name,
) -> Result<()> {
    let (tenant, cidrs, previous) = (
        &arguments.ipamd.tenant,
        &arguments.cidr,
        &arguments.previous_cidr,
    );
    for (pool, change) in plan_pools(kubernetes, client, tenant, name, cidrs, previous).await? {
        log::log_to_stderr(&pool.apply(client, &change).await?);
        pool.skip_roll_call(client, &change).await?;
    }
    Ok(())
}

/// The changes that give the pod network these ranges. Each has passed a dry run.
pub(crate) async fn plan_pools<'a>(
    kubernetes: &KubernetesClient,
    client: &Client,
    tenant: &'a Name,
    name: &Name,
    cidrs: &[Prefix],
    previous: &[Prefix],
) -> Result<Vec<(PodPool<'a>, PodPoolChange)>> {
    let mut changes = Vec::new();
    for cidr in cidrs {
        let pool = PodPool::new(tenant, name, *cidr)?;
        if let Some(change) = pool.needed_change(kubernetes, client, previous).await? {
            pool.apply(&client.with_dry_run(), &change).await?;
            changes.push((pool, change));
        }
    }
    Ok(changes)
}

async fn ensure_binding(
    kubernetes: &KubernetesClient,
    client: &Client,
    name: &str,
    roles: Vec<RoleRequest>,
) -> Result<()> {
    let namespace = &kubernetes.namespace;
    let binding = BindingCreate {
        name: name.to_owned(),
        issuer: Some(kubernetes.issuer()?),
        subject: Some(format!("system:serviceaccount:{namespace}:{name}")),
        roles,
        ..BindingCreate::default()
    };
    save_binding(client, &binding).await
}

async fn save_binding(client: &Client, binding: &BindingCreate) -> Result<()> {
    if ignore_error_code(client.binding_create(binding).await, Code::AlreadyExists)?.is_none() {
        // The binding exists with other roles. Delete it and create it again, because bindings cannot be edited.
        client
            .binding_delete(&ipamd::parse_name(&binding.name)?)
            .await?;
        client.binding_create(binding).await?;
    }
    Ok(())
}

/// Makes sure that the Secret `ipamd-PURPOSE` has a valid token, and otherwise creates a token with `role`. An existing
/// token is checked, because a restore drops all tokens.
async fn ensure_token(
    arguments: &SetupArguments,
    kubernetes: &KubernetesClient,
    client: &Client,
    purpose: &str,
    role: &str,
) -> Result<()> {
    let name = format!("ipamd-{purpose}");
    let mut secret: Secret = kubernetes.get_or_new(&name).await?;
    if let Some(token) = secret_value(&secret, "token") {
        let bearer = arguments.ipamd.client_with_token(token.trim().to_owned())?;
        if ignore_error_code(bearer.whoami_show().await, Code::Unauthenticated)?.is_some() {
            return Ok(());
        }
    }
    let revoked = client.token_revoke(&ipamd::parse_name(&name)?).await;
    ignore_error_code(revoked, Code::TokenNotFound)?;
    let request = TokenCreate {
        name: name.clone(),
        roles: vec![RoleRequest {
            role: role.to_owned(),
            ..RoleRequest::default()
        }],
        ..TokenCreate::default()
    };
    let token = client.token_create(&request).await?.body.token;
    let token = token.context("ipamd returned no token")?;
    secret.string_data = Some([("token".to_owned(), token)].into());
    kubernetes.save(&secret).await?;
    log::log_to_stderr(&format!("wrote a new token to Secret {name}"));
    Ok(())
}
