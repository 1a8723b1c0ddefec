//! Arguments of the access control commands (`token`, `binding`, `audit`) and of `config`.

use api::views::RoleRequest;
use clap::{Args, Subcommand};
use ctl_core::args::{ConfirmFlags, DryRun, Paging, name};
use ctl_core::failure::CliError;
use ctl_core::output;
use ctl_core::values::{TimeFlag, duration, time};
use ipam_types::name::Name;

/// The access roles that `--pool` limits. If the role `node` is granted too, `--pool` limits only that role.
const WRITING_ROLES: [&str; 2] = ["user", "operator"];

/// `token …`
#[derive(Debug, Subcommand)]
pub(crate) enum TokenCommand {
    /// Create a token and print its secret, which cannot be shown again
    Create {
        /// Token name
        name: String,
        #[command(flatten)]
        roles: RoleFlags,
        /// Lifetime, such as 90d or 12h [default: no expiry]
        #[arg(long, value_parser = duration::<u64>, value_name = "DURATION")]
        expires_in: Option<u64>,
        #[command(flatten)]
        dry_run: DryRun,
    },
    /// List tokens
    #[command(visible_alias = "ls")]
    List {
        #[command(flatten)]
        paging: Paging,
    },
    /// Revoke a token immediately, on all nodes
    Revoke {
        /// Token name
        #[arg(value_parser = name)]
        name: Name,
        #[command(flatten)]
        destroy: ConfirmFlags,
    },
}

/// `binding …`
#[derive(Debug, Subcommand)]
pub(crate) enum BindingCommand {
    /// Grant roles to a JWT subject, a group or a client certificate
    Create {
        /// Binding name
        name: String,
        /// Issuer of the JWTs (their iss claim)
        #[arg(long, value_name = "ISSUER")]
        issuer: Option<String>,
        /// Subject, such as system:serviceaccount:NAMESPACE:NAME
        #[arg(long, value_name = "SUBJECT")]
        subject: Option<String>,
        /// Group of subjects
        #[arg(long, value_name = "GROUP")]
        group: Option<String>,
        /// Claim of the JWT that has the subject or group, if the issuer is configured with several
        #[arg(long, value_name = "CLAIM")]
        jwt_claim: Option<String>,
        /// Common name of a client certificate
        #[arg(long, value_name = "NAME")]
        certificate: Option<String>,
        #[command(flatten)]
        roles: Box<RoleFlags>,
        #[command(flatten)]
        dry_run: DryRun,
    },
    /// List bindings
    #[command(visible_alias = "ls")]
    List {
        #[command(flatten)]
        paging: Paging,
    },
    /// Delete a binding
    #[command(visible_alias = "rm")]
    Delete {
        /// Binding name
        #[arg(value_parser = name)]
        name: Name,
        #[command(flatten)]
        destroy: ConfirmFlags,
    },
}

/// The roles of a token or binding.
#[derive(Debug, Args)]
pub(crate) struct RoleFlags {
    /// Role to grant: viewer, user, operator or node, in one tenant (user@acme) or in all (user); or admin. May be repeated
    #[arg(long = "role", required = true, value_name = "ROLE[@TENANT]")]
    stated: Vec<String>,
    /// For the role node: the host name [default: the host in the token]
    #[arg(long, value_name = "NAME")]
    node: Option<String>,
    /// Limit the role user or operator to this pool and its descendants, or the role node to this pool; may be repeated [default: all pools of the tenant]
    #[arg(long = "pool", value_name = "POOL")]
    pools: Vec<String>,
    /// For the role node: allow it to create root pools
    #[arg(long)]
    make_pools: bool,
}

impl RoleFlags {
    /// Converts the flags to one request for each `--role`.
    ///
    /// # Errors
    /// A restriction was given without a role that accepts it.
    pub(crate) fn requests(&self) -> Result<Vec<RoleRequest>, CliError> {
        let has = |roles: &[&str]| {
            let mut stated = self.stated.iter().filter_map(|text| text.split('@').next());
            stated.any(|role| roles.contains(&role))
        };
        if (self.node.is_some() || self.make_pools) && !has(&["node"]) {
            let reason = "--node and --make-pools apply only to the role node";
            return Err(CliError::Usage(reason.to_owned()));
        }
        let limited: &[&str] = if has(&["node"]) {
            &["node"]
        } else {
            &WRITING_ROLES
        };
        if !self.pools.is_empty() && !has(limited) {
            let reason = "--pool applies only to the roles user, operator and node: a viewer reads the whole tenant";
            return Err(CliError::Usage(reason.to_owned()));
        }
        if !self.pools.is_empty() && has(&["node"]) && has(&WRITING_ROLES) {
            output::note(
                "warning: --pool limits only the role node, since that is among the roles",
            );
        }
        let request = |text: &String| {
            let (role, tenant) = text.split_once('@').unwrap_or((text, ""));
            let is_node = role == "node";
            RoleRequest {
                role: role.to_owned(),
                tenant: Some(tenant.to_owned()).filter(|tenant| !tenant.is_empty()),
                node: self.node.clone().filter(|_| is_node),
                pools: self
                    .pools
                    .iter()
                    .filter(|_| limited.contains(&role))
                    .cloned()
                    .collect(),
                make_pools: self.make_pools && is_node,
            }
        };
        Ok(self.stated.iter().map(request).collect())
    }
}

/// `audit`
#[derive(Debug, Args)]
pub(crate) struct AuditArguments {
    /// Only entries of this actor, such as token:ci
    #[arg(long, value_name = "ACTOR")]
    pub(crate) who: Option<String>,
    /// Only entries from this time on, such as yesterday, 2h or 2026-12-01
    #[arg(long, value_parser = time, value_name = "TIME")]
    pub(crate) since: Option<TimeFlag>,
    /// Include all tenants, and changes to tokens and bindings
    #[arg(long, short = 'A')]
    pub(crate) all_tenants: bool,
    #[command(flatten)]
    pub(crate) paging: Paging,
}

/// `config …`
#[derive(Debug, Subcommand)]
pub(crate) enum ConfigCommand {
    /// List the clusters in the configuration file
    #[command(visible_alias = "ls")]
    List,
    /// Set the default cluster
    Use {
        /// Cluster name
        name: String,
    },
    /// Add or update a cluster from this command's --endpoint, --ca-file, --token-file, --tenant
    Set {
        /// Cluster name
        name: String,
        /// Command that prints a token
        #[arg(long, value_name = "COMMAND")]
        token_command: Option<String>,
    },
    /// Delete a cluster from the file
    #[command(visible_alias = "rm")]
    Delete {
        /// Cluster name
        name: String,
    },
}
