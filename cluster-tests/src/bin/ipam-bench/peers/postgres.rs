//! The PostgreSQL baseline for the benchmarks: a single server with synchronous commits, which allocates under a row
//! lock.
//!
//! A claim locks its pool's row (`SELECT … FOR UPDATE`), takes the next address, inserts the claim and commits, as a
//! typical database-backed allocator does. This is one function call, so the lock is not held across a network round
//! trip.

use std::net::{IpAddr, Ipv4Addr};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use cluster_tests::ports::PortBlock;
use cluster_tests::process::Process;
use cluster_tests::wait;
use rustix::process::Signal;
use tempfile::TempDir;
use tokio::task::JoinHandle;
use tokio_postgres::{Config, NoTls, Statement};

use crate::load::{LoadClient, LoadTarget};

const READY_TIMEOUT: Duration = Duration::from_secs(30);
const STOP_TIMEOUT: Duration = Duration::from_secs(10);
const STOP_POLL_COUNT: u32 = 1_000;
/// The number of pools.
pub(crate) const POOL_COUNT: usize = 16;
const CONNECTIONS_MAX: usize = 300;
/// The directory in which Debian installs each version.
const POSTGRES_VERSIONS_DIR: &str = "/usr/lib/postgresql";
/// The server does not run as root.
const POSTGRES_USER: &str = "postgres";

const SQL_SCHEMA: &str = "
    CREATE TABLE pools (id integer PRIMARY KEY, next bigint NOT NULL);
    CREATE TABLE claims (
        name text PRIMARY KEY,
        pool integer NOT NULL,
        address inet NOT NULL,
        UNIQUE (pool, address)
    );
    CREATE FUNCTION claim(claim_name text, from_pool integer) RETURNS inet LANGUAGE plpgsql AS $$
    DECLARE taken bigint;
    BEGIN
        SELECT next INTO taken FROM pools WHERE id = from_pool FOR UPDATE;
        UPDATE pools SET next = taken + 1 WHERE id = from_pool;
        INSERT INTO claims VALUES (claim_name, from_pool, inet '10.0.0.0' + taken);
        RETURN inet '10.0.0.0' + taken;
    END $$;
    INSERT INTO pools SELECT id, id::bigint << 20 FROM generate_series(0, 15) AS id;
";

/// The directory with the binaries of the newest version.
pub(super) fn find_postgres_bin_dir() -> Option<PathBuf> {
    let mut versions: Vec<(u32, PathBuf)> = std::fs::read_dir(POSTGRES_VERSIONS_DIR)
        .ok()?
        .filter_map(|entry| {
            let path = entry.ok()?.path();
            let version = path.file_name()?.to_str()?.parse().ok()?;
            let folder = path.join("bin");
            folder.join("initdb").exists().then_some((version, folder))
        })
        .collect();
    versions.sort();
    versions.pop().map(|(_, folder)| folder)
}

#[derive(Debug)]
pub(crate) struct Postgres {
    config: Config,
    process: Process,
    _ports: PortBlock,
    _folder: TempDir,
}

impl Drop for Postgres {
    fn drop(&mut self) {
        // Request a fast shutdown, because `SIGKILL` would leak shared memory and child processes.
        if self.process.signal(Signal::INT).is_err() {
            return;
        }
        for _ in 0..STOP_POLL_COUNT {
            if !self.process.is_running() {
                return;
            }
            std::thread::sleep(STOP_TIMEOUT / STOP_POLL_COUNT);
        }
    }
}

impl Postgres {
    /// Creates a database on the same file system as ipamd's data, and waits until it is ready.
    pub(crate) async fn start(programs: &Path) -> Result<Self> {
        let folder = TempDir::with_prefix("ipam-bench-postgres-")?;
        let owner = PostgresOsUser::detect()?;
        owner.chown_path(folder.path())?;
        let data = folder.path().join("data");
        let mut initdb = Command::new(programs.join("initdb"));
        initdb
            .args([
                "--auth",
                "trust",
                "--username",
                POSTGRES_USER,
                "--encoding",
                "UTF8",
            ])
            .arg("--pgdata")
            .arg(&data);
        let made = owner
            .set_user_and_dir(&mut initdb, folder.path())
            .output()?;
        ensure!(
            made.status.success(),
            "initdb: {}",
            String::from_utf8_lossy(&made.stderr)
        );
        let ports = PortBlock::reserve()?;
        let address = ports.http_address(1);
        let mut server = Command::new(programs.join("postgres"));
        server
            .arg("-D")
            .arg(&data)
            .args(["-h", &address.ip().to_string()])
            .args(["-p", &address.port().to_string()])
            .arg("-k")
            .arg(folder.path())
            .args(["-N", &CONNECTIONS_MAX.to_string()]);
        let log = folder.path().join("server.log");
        let process = Process::start(owner.set_user_and_dir(&mut server, folder.path()), &log)?;
        let mut config = Config::new();
        config
            .host(address.ip().to_string())
            .port(address.port())
            .user(POSTGRES_USER)
            .dbname("postgres");
        let postgres = Self {
            config,
            process,
            _ports: ports,
            _folder: folder,
        };
        let first = wait::until("PostgreSQL serves", READY_TIMEOUT, || async {
            PostgresSession::open(&postgres.config).await.ok()
        });
        first.await?.client.batch_execute(SQL_SCHEMA).await?;
        Ok(postgres)
    }
}

/// The user and group of the server, if this process runs as root.
#[derive(Debug, Clone, Copy)]
struct PostgresOsUser(Option<(u32, u32)>);

impl PostgresOsUser {
    fn detect() -> Result<Self> {
        if !rustix::process::geteuid().is_root() {
            return Ok(Self(None));
        }
        let users = std::fs::read_to_string("/etc/passwd")?;
        let user = users.lines().find_map(|line| {
            let fields: Vec<&str> = line.split(':').collect();
            let [name, _, user, group, ..] = fields[..] else {
                return None;
            };
            (name == POSTGRES_USER).then_some((user.parse().ok()?, group.parse().ok()?))
        });
        Ok(Self(Some(user.context("the user postgres")?)))
    }

    fn chown_path(self, path: &Path) -> Result<()> {
        if let Some((user, group)) = self.0 {
            std::os::unix::fs::chown(path, Some(user), Some(group))?;
        }
        Ok(())
    }

    fn set_user_and_dir<'a>(self, command: &'a mut Command, folder: &Path) -> &'a mut Command {
        if let Some((user, group)) = self.0 {
            command.uid(user).gid(group);
        }
        command.current_dir(folder)
    }
}

#[derive(Debug)]
struct PostgresSession {
    client: tokio_postgres::Client,
    driver: JoinHandle<()>,
}

impl Drop for PostgresSession {
    fn drop(&mut self) {
        self.driver.abort();
    }
}

impl PostgresSession {
    async fn open(config: &Config) -> Result<Self> {
        let (client, connection) = config.connect(NoTls).await?;
        // A connection error also fails the pending request.
        let driver = tokio::spawn(async move { drop(connection.await) });
        Ok(Self { client, driver })
    }
}

/// Claims from some of the pools, over which the connections are spread.
#[derive(Debug)]
pub(crate) struct PostgresClaimTarget {
    postgres: Arc<Postgres>,
    pools: usize,
    next: Arc<AtomicU32>,
}

impl PostgresClaimTarget {
    /// Claims from the first `pools` pools.
    pub(crate) fn new(postgres: &Arc<Postgres>, pools: usize) -> Self {
        Self {
            postgres: Arc::clone(postgres),
            pools,
            next: Arc::default(),
        }
    }
}

impl LoadTarget for PostgresClaimTarget {
    type TargetConnection = ClaimClient;

    async fn connect(&self, number: usize) -> Result<ClaimClient> {
        let session = PostgresSession::open(&self.postgres.config).await?;
        let claim = session.client.prepare("SELECT claim($1, $2)").await?;
        Ok(ClaimClient {
            session,
            claim,
            pool: i32::try_from(number % self.pools)?,
            pools: self.pools,
            next: Arc::clone(&self.next),
        })
    }
}

/// One connection that claims.
#[derive(Debug)]
pub(crate) struct ClaimClient {
    session: PostgresSession,
    claim: Statement,
    pool: i32,
    pools: usize,
    next: Arc<AtomicU32>,
}

impl LoadClient for ClaimClient {
    type Response = Ipv4Addr;

    async fn request(&mut self) -> Result<Ipv4Addr> {
        let number = self.next.fetch_add(1, Ordering::Relaxed);
        let name = format!("claim-{:02}-{number:015}", self.pools);
        let row = self
            .session
            .client
            .query_one(&self.claim, &[&name, &self.pool])
            .await?;
        match row.try_get(0)? {
            IpAddr::V4(address) => Ok(address),
            IpAddr::V6(address) => anyhow::bail!("{address} from a pool of IPv4"),
        }
    }
}
