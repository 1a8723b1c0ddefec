//! Parses the `CNI_*` environment variables of a call (CNI specification, section "Parameters").

use std::collections::BTreeMap;

use crate::failure::{CniError, CniErrorCode};

/// The maximum length of an interface name on Linux.
const INTERFACE_NAME_BYTES_MAX: usize = 15;
/// The supported keys of `CNI_ARGS`.
const KNOWN_CNI_ARGS_KEYS: [&str; 6] = [
    "IgnoreUnknown",
    "IP",
    "K8S_POD_NAMESPACE",
    "K8S_POD_NAME",
    "K8S_POD_UID",
    "K8S_POD_INFRA_CONTAINER_ID",
];

/// The value of `CNI_COMMAND`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum CniCommand {
    Add,
    Del,
    Check,
    Gc,
    Status,
    Version,
}

/// A container's interface in a network.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Attachment {
    pub(crate) container: String,
    pub(crate) interface: String,
}

/// The environment variables of one CNI call. The network configuration on stdin is parsed separately.
#[derive(Debug)]
pub(crate) struct CniCall {
    pub(crate) command: CniCommand,
    /// The container and interface that the call is about. Both are empty for GC, STATUS and VERSION.
    pub(crate) attachment: Attachment,
    /// The path of the container's network namespace. It may be empty for DEL.
    pub(crate) namespace: String,
    args: String,
}

impl CniCall {
    /// Reads the environment variables. The error lists all missing ones.
    pub(crate) fn from_env(variable: impl Fn(&str) -> Option<String>) -> Result<Self, CniError> {
        let text = |name: &str| variable(name).unwrap_or_default();
        let name = text("CNI_COMMAND");
        let (command, required): (CniCommand, &[&str]) = match name.as_str() {
            "ADD" | "CHECK" => (
                if name == "ADD" {
                    CniCommand::Add
                } else {
                    CniCommand::Check
                },
                &["CNI_CONTAINERID", "CNI_NETNS", "CNI_IFNAME", "CNI_PATH"],
            ),
            "DEL" => (
                CniCommand::Del,
                &["CNI_CONTAINERID", "CNI_IFNAME", "CNI_PATH"],
            ),
            "GC" => (CniCommand::Gc, &["CNI_PATH"]),
            "STATUS" => (CniCommand::Status, &["CNI_PATH"]),
            "VERSION" => (CniCommand::Version, &[]),
            other => {
                let message = format!("unknown CNI_COMMAND: {other}");
                return Err(CniError::new(CniErrorCode::Environment, message)
                    .with_details("Supported commands: ADD, DEL, CHECK, GC, STATUS and VERSION"));
            }
        };
        let missing = required.iter().filter(|name| text(name).is_empty());
        let missing: Vec<&str> = missing.copied().collect();
        if !missing.is_empty() {
            let message = format!("required env variables [{}] missing", missing.join(","));
            return Err(CniError::new(CniErrorCode::Environment, message));
        }
        let has_attachment = required.contains(&"CNI_CONTAINERID");
        let of_attachment = |name| {
            let text = has_attachment.then(|| text(name));
            text.unwrap_or_default()
        };
        Ok(Self {
            command,
            attachment: Attachment {
                container: of_attachment("CNI_CONTAINERID"),
                interface: of_attachment("CNI_IFNAME"),
            },
            namespace: of_attachment("CNI_NETNS"),
            args: text("CNI_ARGS"),
        })
    }

    /// The pairs of `CNI_ARGS`.
    pub(crate) fn parse_cni_args(&self) -> Result<BTreeMap<&str, &str>, CniError> {
        let mut pairs = BTreeMap::new();
        for pair in self.args.split(';').filter(|pair| !pair.is_empty()) {
            let Some((key, value)) = pair.split_once('=') else {
                let message = format!("CNI_ARGS: {pair:?} is not KEY=VALUE");
                return Err(CniError::new(CniErrorCode::Environment, message));
            };
            pairs.insert(key, value);
        }
        let ignored = pairs.get("IgnoreUnknown").copied().unwrap_or_default();
        let is_ignored = match ignored.to_ascii_lowercase().as_str() {
            "" | "0" | "f" | "false" => false,
            "1" | "t" | "true" => true,
            _ => {
                let message =
                    format!("CNI_ARGS: IgnoreUnknown={ignored} is neither true nor false");
                return Err(CniError::new(CniErrorCode::Environment, message));
            }
        };
        let unknown = pairs
            .keys()
            .filter(|key| !KNOWN_CNI_ARGS_KEYS.contains(key));
        let unknown: Vec<&str> = unknown.copied().collect();
        if unknown.is_empty() || is_ignored {
            return Ok(pairs);
        }
        let message = format!("CNI_ARGS has unknown keys: {}", unknown.join(", "));
        Err(CniError::new(CniErrorCode::Environment, message)
            .with_details("Set IgnoreUnknown=true to ignore them"))
    }
}

impl Attachment {
    /// Validates the container ID and the interface name.
    pub(crate) fn validate_names(&self) -> Result<(), CniError> {
        let wrong = |message: String| Err(CniError::new(CniErrorCode::Environment, message));
        if !is_valid_cni_identifier(&self.container) {
            return wrong(format!(
                "CNI_CONTAINERID is {:?}: invalid characters in container ID",
                self.container
            ));
        }
        let interface = &self.interface;
        let problem = if interface.len() > INTERFACE_NAME_BYTES_MAX {
            "interface name is longer than 15 characters"
        } else if interface == "." || interface == ".." {
            "interface name is . or .."
        } else if interface.contains(['/', ':']) || interface.contains(char::is_whitespace) {
            "interface name contains / or : or whitespace characters"
        } else {
            return Ok(());
        };
        wrong(format!("CNI_IFNAME is {interface:?}: {problem}"))
    }
}

/// Whether the text is a valid container ID or network name: `[a-zA-Z0-9][a-zA-Z0-9_.\-]*`.
pub(crate) fn is_valid_cni_identifier(text: &str) -> bool {
    let mut bytes = text.bytes();
    bytes
        .next()
        .is_some_and(|first| first.is_ascii_alphanumeric())
        && bytes.all(|byte| byte.is_ascii_alphanumeric() || b"_.-".contains(&byte))
}
