//! Asks a running DNS server or Kea whether it serves the published files.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

use ctl_servers::source::{from_bytes, read_file};
use ctl_servers::zone::parse_soa_serial;
use serde_json::{Value, json};
use simple_dns::rdata::RData;
use simple_dns::{CLASS, Name, Packet, PacketFlag, Question, TYPE};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpStream, UnixStream};
use tokio::time::timeout;

use crate::config::ServerEndpoint;
use crate::draft::FileDraft;
use crate::error::{FileError, ServerError};
use crate::kea::parse_published;
use crate::kea::records::{records, served};

const DNS_TIMEOUT: Duration = Duration::from_secs(2);
/// The time limit for a command on Kea's control socket. The limit is long, because Kea answers only after it has
/// reloaded.
const KEA_TIMEOUT: Duration = Duration::from_secs(30);
/// The parameters that are compared with Kea's running configuration, if the file states them. Kea reports their values
/// as written, but also adds them to each record that lacks them.
const KEA_PARAMETERS: [&str; 5] = [
    "id",
    "valid-lifetime",
    "match-client-id",
    "next-server",
    "boot-file-name",
];

impl ServerEndpoint {
    /// The serial with which the DNS server serves the draft's zone. `None` if the server does not answer, or is not a
    /// DNS server.
    pub(crate) async fn serial(&self, draft: &FileDraft<'_>) -> Option<u32> {
        match self {
            Self::Dns(address) => query_serial(*address, draft.zone_name()).await.ok(),
            Self::Kea(_) => None,
        }
    }

    /// Fails unless the server serves the content that the draft's file has on disk.
    pub(crate) async fn verify(&self, draft: &FileDraft<'_>) -> Result<(), ServerError> {
        let (text, zone) = (
            read_file(draft.file).map_err(FileError::Unreadable)?,
            draft.zone_name(),
        );
        match self {
            Self::Dns(address) => {
                let (zone, server) = (zone.to_owned(), *address);
                let written = parse_soa_serial(&text).unwrap_or(0);
                match query_serial(server, &zone).await {
                    Ok(serial) if serial == written => Ok(()),
                    Ok(serial) => Err(ServerError::OtherSerial {
                        zone,
                        server,
                        served: serial,
                        written,
                    }),
                    Err(cause) => Err(ServerError::NoSerial {
                        zone,
                        server,
                        cause,
                    }),
                }
            }
            Self::Kea(socket) => {
                let running = send_kea_command(socket, "config-get").await?;
                compare_kea(&parse_published(&text), &running)?;
                // Also check that Kea has reloaded since the file was written. The static settings cannot be compared,
                // because Kea reports them in notations of its own.
                let status = send_kea_command(socket, "status-get").await?;
                let age = draft
                    .file
                    .metadata()
                    .ok()
                    .and_then(|it| it.modified().ok()?.elapsed().ok());
                match status["reload"].as_u64().zip(age) {
                    Some((seconds, age)) if seconds > age.as_secs() + 1 => {
                        Err(ServerError::KeaNotReloaded)
                    }
                    _ => Ok(()),
                }
            }
        }
    }
}

/// Asks a DNS server for a zone's serial. The query uses TCP, which every server must offer (RFC 7766), and which needs
/// no retries.
async fn query_serial(server: SocketAddr, zone: &str) -> io::Result<u32> {
    let mut query = Packet::new_query(1);
    let name = Name::new_unchecked(zone);
    query.questions.push(Question::new(
        name,
        TYPE::SOA.into(),
        CLASS::IN.into(),
        false,
    ));
    let query = query.build_bytes_vec().map_err(io::Error::other)?;
    let length = u16::try_from(query.len()).map_err(io::Error::other)?;
    let exchange = async {
        let mut stream = TcpStream::connect(server).await?;
        stream
            .write_all(&[&length.to_be_bytes()[..], &query].concat())
            .await?;
        let mut reply = vec![0; stream.read_u16().await?.into()];
        stream.read_exact(&mut reply).await.map(|_| reply)
    };
    let reply = timeout(DNS_TIMEOUT, exchange).await??;
    let reply = Packet::parse(&reply).map_err(io::Error::other)?;
    match reply.answers.first().map(|record| &record.rdata) {
        Some(RData::SOA(soa)) if reply.has_flags(PacketFlag::AUTHORITATIVE_ANSWER) => {
            Ok(soa.serial)
        }
        _ => Err(io::Error::other(format!(
            "it has not loaded the zone ({:?})",
            reply.rcode()
        ))),
    }
}

/// Sends a command to Kea's control socket, and returns the `arguments` of the response.
pub(crate) async fn send_kea_command(
    socket: &Path,
    command: &'static str,
) -> Result<Value, ServerError> {
    let exchange = async {
        let (mut stream, mut reply) = (UnixStream::connect(socket).await?, Vec::new());
        stream
            .write_all(json!({ "command": command }).to_string().as_bytes())
            .await?;
        stream.read_to_end(&mut reply).await?;
        let mut reply: Value = serde_json::from_str(&from_bytes(&reply))?;
        if reply["result"] != 0 {
            return Err(io::Error::other(reply["text"].to_string()));
        }
        Ok(reply["arguments"].take())
    };
    let reply = timeout(KEA_TIMEOUT, exchange)
        .await
        .unwrap_or_else(|late| Err(late.into()));
    reply.map_err(|cause| ServerError::KeaCommand {
        command,
        socket: socket.to_owned(),
        cause,
    })
}

fn compare_kea(written: &Value, running: &Value) -> Result<(), ServerError> {
    let running = if written.is_array() {
        &running["Dhcp4"]["subnet4"]
    } else {
        running
    };
    if served(written) != served(running) {
        return Err(ServerError::KeaHasOtherRecords);
    }
    let running = records(running);
    for (name, written) in records(written) {
        let differs = |running: &BTreeMap<String, String>| {
            let mut keys = written.keys().chain(running.keys()).filter(|key| {
                let is_stated = written
                    .get(*key)
                    .is_some_and(|it| !matches!(it.as_str(), "0" | "\"\""));
                key.starts_with("option ")
                    || *key == "hostname"
                    || (is_stated && KEA_PARAMETERS.contains(&key.as_str()))
            });
            keys.find(|key| written.get(*key) != running.get(*key))
                .cloned()
        };
        if let Some(key) = running.get(&name).and_then(differs) {
            return Err(ServerError::KeaHasOtherValue { key, record: name });
        }
    }
    Ok(())
}
