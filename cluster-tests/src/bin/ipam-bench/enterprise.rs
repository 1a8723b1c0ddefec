//! Fills a cluster with an enterprise's address plan: sites with subnets and hosts, and many small tenants beside it.

use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use cluster_tests::cluster::STABLE_LEADER_FLAGS;
use cluster_tests::http::Connection;
use cluster_tests::tenant::Tenant;
use cluster_tests::{TestCluster, binary};
use serde_json::{Value, json};
use tokio::task::JoinSet;

/// The tenant with the sites. Its pool [`ROOT`] contains them all.
pub(crate) const LARGE_TENANT: &str = "corp";
/// A tenant with one subnet, which has the same names and addresses as the last subnet of the large tenant.
pub(crate) const SMALL_TENANT: &str = "small";
pub(crate) const ROOT: &str = "root";
/// A pool without claims, and a class without claims, in both tenants.
pub(crate) const UNUSED: &str = "unused";
/// The selector of a label that only the last subnet and its first host have.
pub(crate) const RARE_LABEL: &str = "rare=yes";

const SUBNETS_PER_SITE: u32 = 100;
const HOSTS_PER_SUBNET: u32 = 10;
const SUBNETS_PER_OTHER_TENANT: u32 = 10;
/// The number of requests in flight.
const WRITER_COUNT: usize = 32;

/// One subnet of the plan, by its number. A site is a /17 of 10.0.0.0/8, and a subnet is a /24 in it.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Subnet(pub(crate) u32);

impl Subnet {
    pub(crate) fn name(self) -> String {
        format!("lan-{:05}", self.0)
    }

    pub(crate) fn site(self) -> String {
        format!("site-{:03}", self.0 / SUBNETS_PER_SITE)
    }

    pub(crate) fn cidr(self) -> String {
        format!("{}/24", self.address(0))
    }

    pub(crate) fn site_cidr(self) -> String {
        let first = Self(self.0 - self.0 % SUBNETS_PER_SITE);
        format!("{}/17", first.address(0))
    }

    pub(crate) fn host_name(self, host: u32) -> String {
        format!("host-{:05}-{host}.example.org", self.0)
    }

    pub(crate) fn host_address(self, host: u32) -> Ipv4Addr {
        self.address(10 + host)
    }

    /// The first segment of the owners of the subnet's hosts, and the owner of the subnet itself.
    pub(crate) fn rack(self) -> String {
        format!("rack-{}", self.0)
    }

    fn address(self, last_octet: u32) -> Ipv4Addr {
        let (site, subnet) = (self.0 / SUBNETS_PER_SITE, self.0 % SUBNETS_PER_SITE);
        Ipv4Addr::from_bits((10 << 24) + (site << 15) + (subnet << 8) + last_octet)
    }

    fn site_body(self) -> Value {
        let name = self.site();
        json!({ "name": name, "parent": ROOT, "cidr": self.site_cidr(), "vlanDomain": name })
    }

    fn pool_body(self) -> Value {
        json!({
            "name": self.name(),
            "parent": self.site(),
            "cidr": self.cidr(),
            "owner": self.rack(),
            "gateway": "first",
            "vlan": 1 + self.0 % SUBNETS_PER_SITE,
            "dhcpRanges": [format!("{}-{}", self.address(100), self.address(199))],
        })
    }

    fn host_body(self, host: u32) -> Value {
        json!({
            "name": self.host_name(host),
            "pool": self.name(),
            "cidr": self.host_address(host),
            "owner": format!("{}/{host}", self.rack()),
            "labels": { "role": "server" },
        })
    }

    /// A batch that creates the subnet's hosts, and one more host that it releases again for the history.
    fn hosts_batch(self) -> Value {
        let creations =
            (0..=HOSTS_PER_SUBNET).map(|host| json!({ "createClaim": self.host_body(host) }));
        let release = json!({ "releaseClaim": { "name": self.host_name(HOSTS_PER_SUBNET) } });
        json!({ "atomic": true, "operations": creations.chain([release]).collect::<Value>() })
    }
}

/// The `ipamd` binaries to measure, each with its name in the results: `other` if it is given, and this build's.
pub(crate) fn builds(other: Option<&Path>) -> Result<Vec<(&'static str, PathBuf)>> {
    let other = other.map(|path| {
        path.canonicalize()
            .with_context(|| path.display().to_string())
    });
    let other = other.transpose()?.map(|path| ("other", path));
    Ok(other
        .into_iter()
        .chain([("this", binary::ipamd_path()?)])
        .collect())
}

/// Starts a cluster of `node_count` processes of `program`.
pub(crate) async fn start_cluster(program: &Path, node_count: u64) -> Result<TestCluster> {
    let mut cluster = TestCluster::unstarted(node_count, STABLE_LEADER_FLAGS, None)?;
    for id in cluster.ids() {
        cluster.set_binary(id, Some(program.to_owned()));
    }
    cluster.start_and_wait().await
}

/// Creates `subnet_count` subnets with ten hosts each, and one more tenant for every ten subnets. Returns the last subnet,
/// whose names sort after all others, so that a scan reaches it last.
pub(crate) async fn create_enterprise(cluster: &TestCluster, subnet_count: u32) -> Result<Subnet> {
    let last = Subnet(subnet_count - 1);
    create_plan(
        cluster,
        LARGE_TENANT,
        (0..subnet_count).map(Subnet).collect(),
    )
    .await?;
    create_plan(cluster, SMALL_TENANT, vec![last]).await?;
    let others =
        || (0..subnet_count / SUBNETS_PER_OTHER_TENANT).map(|number| format!("team-{number}"));
    let tenants = others().map(|name| ("/v1/tenants".to_owned(), json!({ "name": name })));
    post_all(cluster, tenants).await?;
    for (resource, body) in [
        ("pools", json!({ "name": "p", "cidrs": ["172.16.0.0/24"] })),
        ("claims", json!({ "name": "c", "pool": "p" })),
    ] {
        let path = |name| format!("/v1/tenants/{name}/{resource}");
        post_all(cluster, others().map(|name| (path(name), body.clone()))).await?;
    }
    Ok(last)
}

async fn create_plan(cluster: &TestCluster, tenant: &str, subnets: Vec<Subnet>) -> Result<()> {
    let mut connection = cluster.connection(1);
    let root = json!({ "name": ROOT, "cidrs": ["10.0.0.0/8"] });
    let tenant = Tenant::with_pool(&mut connection, tenant, &root).await?;
    let unused = json!({ "name": UNUSED, "cidrs": ["192.168.0.0/24"] });
    tenant.pool_create(&mut connection, &unused).await?;
    let class = json!({ "name": UNUSED, "family": "IPv4" });
    connection
        .post(&tenant.path("classes"), &class)
        .await?
        .expect(201)?;

    let sites = subnets.chunks(SUBNETS_PER_SITE as usize);
    post_all(
        cluster,
        sites.map(|site| (tenant.path("pools"), site[0].site_body())),
    )
    .await?;
    let pools = subnets
        .iter()
        .map(|subnet| (tenant.path("pools"), subnet.pool_body()));
    post_all(cluster, pools).await?;
    let hosts = subnets
        .iter()
        .map(|subnet| (tenant.path("batch"), subnet.hosts_batch()));
    post_all(cluster, hosts).await?;

    let last = subnets.last().context("a subnet")?;
    let (key, value) = RARE_LABEL.split_once('=').context("a label")?;
    for object in [
        format!("pools/{}", last.name()),
        format!("claims/{}", last.host_name(0)),
    ] {
        let patch = json!({ "labels": { key: value } });
        connection
            .call("PATCH", &tenant.path(&object), &patch)
            .await?
            .expect(200)?;
    }
    Ok(())
}

/// Posts each body to its path, in no particular order.
async fn post_all(
    cluster: &TestCluster,
    requests: impl Iterator<Item = (String, Value)>,
) -> Result<()> {
    let mut shares = vec![Vec::new(); WRITER_COUNT];
    for (number, request) in requests.enumerate() {
        shares[number % WRITER_COUNT].push(request);
    }
    let (leader, _) = cluster.leader().await?;
    let mut writers = JoinSet::new();
    for share in shares {
        let mut connection = Connection::new(cluster.address(leader));
        writers.spawn(async move {
            for (path, body) in share {
                let reply = connection.post(&path, &body).await?;
                if reply.status != 200 {
                    reply.expect(201)?;
                }
            }
            anyhow::Ok(())
        });
    }
    while let Some(writer) = writers.join_next().await {
        writer??;
    }
    Ok(())
}
