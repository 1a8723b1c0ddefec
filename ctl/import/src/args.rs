//! Arguments of `import`, `export` and `compare`.

use std::path::PathBuf;
use std::sync::LazyLock;

use api::fields::PoolRef;
use clap::{Args, ValueEnum};
use ctl_core::args::{DryRun, ListFilter, name, pair, pool_ref};
use ctl_core::values::duration;
use ctl_servers::names::parse_zone_name;
use encoding_rs::Encoding;
use ipam_types::name::Name;

/// The arguments of `ipamctl export`.
#[derive(Debug, Args)]
pub struct Export {
    /// What to export
    #[arg(value_enum)]
    pub what: Exported,
    /// File format [default: csv; json with -o json]
    #[arg(long, value_enum)]
    pub format: Option<ExportFormat>,
    /// Only from this pool
    #[arg(long, value_parser = name, value_name = "POOL")]
    pub pool: Option<Name>,
    /// The filters of the list.
    #[command(flatten)]
    pub narrow: ListFilter,
}

/// A list that can be exported.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Exported {
    /// Claims with their blocks
    Claims,
    /// All allocated blocks: claims, child pools and reservations
    Allocations,
    /// Pools
    Pools,
    /// Classes, always as JSON
    Classes,
}

/// The file format of an export.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum ExportFormat {
    /// CSV with a header row
    Csv,
    /// API objects, one per line (JSON Lines)
    Json,
}

/// The arguments of `ipamctl import`.
#[derive(Debug, Args)]
pub struct Import {
    /// CSV, Excel, OpenDocument, JSON or YAML files, lease files, hosts files, zone files, configurations of Kea, dhcpd, dnsmasq or Windows DHCP; - for stdin
    #[arg(required = true, value_name = "FILE")]
    pub files: Vec<PathBuf>,
    /// Read another IPAM system's data: the output of 'kubectl get ... -o json', or a host-local directory. 'text' reads the addresses of any file
    #[arg(long, value_enum, value_name = "SYSTEM")]
    pub from: Option<Source>,
    /// Node name for --from host-local [default: this host's name]
    #[arg(long, requires = "from", value_name = "NODE")]
    pub node: Option<String>,
    /// Claim all blocks from this pool: NAME or TENANT/NAME [default: the pool in the row, else the smallest pool that contains the block]
    #[arg(long, value_parser = pool_ref, value_name = "POOL")]
    pub pool: Option<PoolRef>,
    /// Routing domain in which to find the pool [default: default]
    #[arg(long, value_parser = name, conflicts_with = "pool", value_name = "SPACE")]
    pub space: Option<Name>,
    /// Read the tables as this mapping says
    #[arg(long, conflicts_with_all = ["from", "columns", "sheets"], value_name = "FILE")]
    pub mapping: Option<PathBuf>,
    /// Save the guessed mapping; implies --dry-run
    #[arg(long, conflicts_with_all = ["from", "mapping"], value_name = "FILE")]
    pub write_mapping: Option<PathBuf>,
    /// Meaning of a column; may be repeated. FIELD is cidr, network, parent, mask, gateway, dhcp-range, reserved, name, dns-name, mac, owner, description, state, space, vlan, vlan-domain, label:KEY, ignore, or another field of a mapping
    #[arg(long = "column", value_parser = pair, value_name = "HEADING=FIELD")]
    pub columns: Vec<(String, String)>,
    /// Read only this sheet of a workbook; may be repeated [default: every sheet with addresses]
    #[arg(long = "sheet", conflicts_with = "from", value_name = "NAME")]
    pub sheets: Vec<String>,
    /// Name of a zone whose file has no $ORIGIN; may be repeated with FILE=. A CIDR stands for its reverse zone
    #[arg(long = "origin", value_parser = parse_origin, value_name = "[FILE=]ZONE")]
    pub origins: Vec<ZoneOrigin>,
    /// Text encoding, such as windows-1251 or gbk [default: guessed]
    #[arg(long, value_parser = parse_encoding, value_name = "NAME")]
    pub encoding: Option<&'static Encoding>,
    /// Grace period of the files' pools, such as 2h; changing an existing one needs --update
    #[arg(long, value_parser = duration::<u32>, value_name = "DURATION")]
    pub grace: Option<u32>,
    /// Update existing claims that differ from their rows
    #[arg(long)]
    pub update: bool,
    /// Write the rows that were not imported to this CSV file
    #[arg(long, value_name = "FILE")]
    pub report: Option<PathBuf>,
    /// The flag `--dry-run`.
    #[command(flatten)]
    pub dry_run: DryRun,
}

impl Import {
    /// The space for rows that name no space: the value of `--space`, or else `default`.
    pub(crate) fn space(&self) -> &Name {
        static DEFAULT: LazyLock<Name> =
            LazyLock::new(|| Name::new("default").expect("it is a name"));
        self.space.as_ref().unwrap_or(&DEFAULT)
    }
}

/// The arguments of `ipamctl compare`.
#[derive(Debug, Args)]
pub struct Compare {
    /// Files that import reads, or any text such as the output of 'ip neigh' or 'nmap -oX -'; - for stdin
    #[arg(required = true, value_name = "FILE")]
    pub files: Vec<PathBuf>,
    /// Read the files as in import [default: as tables, else as text]
    #[arg(long, value_enum, value_name = "SYSTEM")]
    pub from: Option<Source>,
    /// Routing domain of the addresses
    #[arg(long, value_parser = name, default_value = "default", value_name = "SPACE")]
    pub space: Name,
    /// Read the tables as this mapping says
    #[arg(long, conflicts_with_all = ["from", "columns", "sheets"], value_name = "FILE")]
    pub mapping: Option<PathBuf>,
    /// Meaning of a column, as in import; may be repeated
    #[arg(long = "column", value_parser = pair, value_name = "HEADING=FIELD")]
    pub columns: Vec<(String, String)>,
    /// Read only this sheet of a workbook; may be repeated
    #[arg(long = "sheet", conflicts_with = "from", value_name = "NAME")]
    pub sheets: Vec<String>,
    /// Text encoding [default: guessed]
    #[arg(long, value_parser = parse_encoding, value_name = "NAME")]
    pub encoding: Option<&'static Encoding>,
    /// Also list the claims that were not seen, in the networks that the files cover
    #[arg(long)]
    pub unseen: bool,
    /// Write the addresses that were seen but are free to this CSV file, for import
    #[arg(long, value_name = "FILE")]
    pub unknown: Option<PathBuf>,
}

impl Compare {
    /// Returns the arguments of a dry-run import that reads the same files.
    pub(crate) fn as_import(&self) -> Import {
        Import {
            files: self.files.clone(),
            from: self.from,
            node: None,
            pool: None,
            space: Some(self.space.clone()),
            mapping: self.mapping.clone(),
            write_mapping: None,
            columns: self.columns.clone(),
            sheets: self.sheets.clone(),
            origins: Vec::new(),
            encoding: self.encoding,
            grace: None,
            update: false,
            report: None,
            dry_run: DryRun { dry_run: true },
        }
    }
}

/// What `cluster recover` does besides applying its files.
#[derive(Debug, Clone, Copy, Default)]
pub struct RecoverFlags {
    /// Whether `--release-unlisted` is set: the files are complete, so the backup's claims that they lack are released.
    pub release_unlisted: bool,
    /// Whether `--keep-closed` is set: the recovery opens no pool.
    pub keep_closed: bool,
}

/// The command for which files are read.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Task {
    #[default]
    Import,
    Compare,
    Recover,
}

/// A value of `--origin`.
#[derive(Debug, Clone)]
pub struct ZoneOrigin {
    /// The zone file that this origin is for. `None` for every file that no other `--origin` names.
    pub(crate) file: Option<PathBuf>,
    pub(crate) name: String,
}

fn parse_origin(text: &str) -> Result<ZoneOrigin, String> {
    let (file, name) = text.rsplit_once('=').unzip();
    Ok(ZoneOrigin {
        file: file.map(PathBuf::from),
        name: parse_zone_name(name.unwrap_or(text))?,
    })
}

fn parse_encoding(name: &str) -> Result<&'static Encoding, String> {
    let known = Encoding::for_label(name.as_bytes());
    known.ok_or_else(|| "unknown encoding; examples are windows-1251, iso-8859-2, gbk, big5, shift_jis and euc-kr".to_owned())
}

/// A system to import from.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Source {
    /// Output of kubectl get ipclaims -A -o json (-o yaml works for all systems)
    Milo,
    /// kubectl get sliceipams -A -o json
    Kubeslice,
    /// kubectl get ipamblocks.crd.projectcalico.org -o json
    Calico,
    /// kubectl get ippools.whereabouts.cni.cncf.io -A -o json
    Whereabouts,
    /// /var/lib/cni/networks of a node
    HostLocal,
    /// Any text, such as an ARP table or a router's configuration: claims its addresses in existing pools
    Text,
}
