//! Flags for a pool's network configuration, which holders receive with their blocks: routes, DNS, MTU and parameters.

use api::fields::Labels;
use api::network_config::{Dns, Route};
use clap::{Args, ValueEnum};
use ctl_core::args::pair;

/// A pool's own network configuration, which overrides its parent's.
#[derive(Debug, Args)]
pub(crate) struct NetworkConfigFlags {
    /// A route for holders; may be repeated. DST may be followed by gw, mtu, advmss, priority, table and scope, each as ",NAME=VALUE"
    #[arg(
        long = "route",
        value_parser = parse_route,
        conflicts_with = "no_routes",
        value_name = "DST[,gw=ADDRESS…]"
    )]
    routes: Vec<Route>,
    /// Give holders no routes
    #[arg(long)]
    no_routes: bool,
    /// A nameserver for holders; may be repeated
    #[arg(long, value_name = "ADDRESS")]
    nameserver: Vec<String>,
    /// DNS domain for holders
    #[arg(long, value_name = "DOMAIN")]
    dns_domain: Option<String>,
    /// A DNS search domain for holders; may be repeated
    #[arg(long, value_name = "DOMAIN")]
    dns_search: Vec<String>,
    /// A resolver option for holders, such as ndots:5; may be repeated
    #[arg(long, value_name = "OPTION")]
    dns_option: Vec<String>,
    /// MTU that claims return to their holders. It has no effect on pods: set "mtu" in their CNI configuration
    #[arg(long, value_name = "BYTES")]
    pub(crate) mtu: Option<u32>,
    /// A parameter for holders; may be repeated
    #[arg(long = "parameter", value_parser = pair, value_name = "KEY=VALUE")]
    parameters: Vec<(String, String)>,
}

/// Edits the network configuration: lists are replaced, and parameters are merged by key.
#[derive(Debug, Args)]
pub(crate) struct NetworkConfigEdit {
    #[command(flatten)]
    pub(crate) own: NetworkConfigFlags,
    /// Remove a parameter; may be repeated
    #[arg(long = "remove-parameter", value_name = "KEY")]
    pub(crate) parameters_removed: Vec<String>,
    /// Use the parent's value; may be repeated
    #[arg(long, value_enum, value_name = "PART")]
    pub(crate) inherit: Vec<NetworkConfigField>,
}

/// A part of the network configuration.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum NetworkConfigField {
    /// Routes
    Routes,
    /// DNS settings
    Dns,
    /// The MTU
    Mtu,
    /// Parameters
    Parameters,
}

impl NetworkConfigField {
    /// Returns the name of this part's field in the API.
    pub(crate) fn field(self) -> &'static str {
        match self {
            Self::Routes => "routes",
            Self::Dns => "dns",
            Self::Mtu => "mtu",
            Self::Parameters => "parameters",
        }
    }
}

impl NetworkConfigFlags {
    pub(crate) fn routes(&self) -> Option<Vec<Route>> {
        (self.no_routes || !self.routes.is_empty()).then(|| self.routes.clone())
    }

    pub(crate) fn dns(&self) -> Option<Dns> {
        let stated = |list: &[String]| (!list.is_empty()).then(|| list.to_vec());
        let dns = Dns {
            nameservers: stated(&self.nameserver),
            domain: self.dns_domain.clone(),
            search: stated(&self.dns_search),
            options: stated(&self.dns_option),
        };
        (dns != Dns::default()).then_some(dns)
    }

    pub(crate) fn parameters(&self) -> Option<Labels> {
        (!self.parameters.is_empty()).then(|| Labels(self.parameters.iter().cloned().collect()))
    }
}

/// Parses the value of `--route`, such as `10.0.0.0/8,gw=10.0.0.1,priority=100`.
fn parse_route(text: &str) -> Result<Route, String> {
    let mut parts = text.split(',');
    let mut route = Route {
        dst: parts.next().unwrap_or_default().to_owned(),
        ..Route::default()
    };
    for part in parts {
        let (name, value) = part
            .split_once('=')
            .ok_or_else(|| format!("{part:?} is not of the form NAME=VALUE"))?;
        let number = || {
            let number = value.parse().map(Some);
            number.map_err(|_| format!("{name} is {value:?}, which is not a number"))
        };
        match name {
            "gw" => route.gw = Some(value.to_owned()),
            "mtu" => route.mtu = number()?,
            "advmss" => route.advmss = number()?,
            "priority" => route.priority = number()?,
            "table" => route.table = number()?,
            "scope" => route.scope = number()?,
            _ => {
                return Err(format!(
                    "{name:?} is not one of gw, mtu, advmss, priority, table, scope"
                ));
            }
        }
    }
    Ok(route)
}
