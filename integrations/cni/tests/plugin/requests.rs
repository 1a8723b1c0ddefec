//! Tests of the HTTP requests that the plugin sends, against a mock ipamd node.

use std::fs;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpListener;
use std::path::Path;
use std::process::{Command, Output, Stdio};
use std::thread::JoinHandle;

use serde_json::{Value, json};

/// Starts a mock that answers one request with this body. Its thread returns the request line and body.
fn start_mock_node(answer: &Value) -> (String, JoinHandle<(String, Value)>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let answer = answer.to_string();
    let thread = std::thread::spawn(move || {
        let (mut stream, _) = listener.accept().unwrap();
        let mut request = BufReader::new(stream.try_clone().unwrap());
        let mut lines = Vec::new();
        loop {
            let mut line = String::new();
            request.read_line(&mut line).unwrap();
            if line.trim().is_empty() {
                break;
            }
            lines.push(line.trim().to_ascii_lowercase());
        }
        let length = lines
            .iter()
            .find_map(|line| line.strip_prefix("content-length: "));
        let mut body = vec![0; length.unwrap().parse().unwrap()];
        request.read_exact(&mut body).unwrap();
        let head = format!(
            "HTTP/1.1 200 OK\r\ncontent-type: application/json\r\ncontent-length: {}\r\n\r\n",
            answer.len()
        );
        stream.write_all((head + &answer).as_bytes()).unwrap();
        (lines[0].clone(), serde_json::from_slice(&body).unwrap())
    });
    (url, thread)
}

fn claim_created_json(block: &str, address: &str) -> Value {
    let at = "2026-01-01T00:00:00.000Z";
    json!({ "status": 201, "body": { "name": "c", "labels": {}, "status": {
        "phase": "Allocated", "allocatedCIDR": block, "address": address, "subnet": "10.1.0.0/16",
        "gateway": "10.1.0.1", "pool": "pods.1", "generation": 7, "returned": false, "allocatedAt": at,
        "firstAllocatedAt": at, "revision": 9, "conditions": [],
    } } })
}

fn cni_add(config: &Value) -> Output {
    let mut child = Command::new(env!("CARGO_BIN_EXE_ipam-cni"))
        .env_clear()
        .env("CNI_COMMAND", "ADD")
        .env("CNI_CONTAINERID", "c1")
        .env("CNI_NETNS", "/run/netns/c1")
        .env("CNI_IFNAME", "eth0")
        .env("CNI_PATH", "/opt/cni/bin")
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let mut stdin = child.stdin.take().unwrap();
    stdin.write_all(config.to_string().as_bytes()).unwrap();
    drop(stdin);
    child.wait_with_output().unwrap()
}

fn network_config_json(endpoints: &[&str], state_dir: &Path, ipam: &Value) -> Value {
    let mut ipam = ipam.clone();
    ipam["endpoints"] = json!(endpoints);
    ipam["stateDir"] = json!(state_dir);
    ipam["nodeName"] = json!("worker-1");
    json!({ "cniVersion": "1.0.0", "name": "podnet", "ipam": ipam })
}

#[test]
fn add_sends_node_block_settings_in_the_claim() {
    let folder = tempfile::tempdir().unwrap();
    let answer = json!({ "results": [claim_created_json("10.1.0.2/32", "10.1.0.2/16")] });
    let (url, received) = start_mock_node(&answer);
    let ipam = json!({ "pools": "pods", "nodeBlock": { "prefixLength": 26 } });
    let output = cni_add(&network_config_json(&[&url], folder.path(), &ipam));
    assert!(output.status.success(), "{output:?}");
    let (line, body) = received.join().unwrap();
    assert_eq!(line, "post /v1/tenants/default/batch http/1.1");
    let claim = &body["operations"][0]["createClaim"];
    let expected = json!({ "parent": "pods", "prefixLength": 26, "blocksMax": 20, "keepEmptySeconds": 300, "owner": "worker-1" });
    assert_eq!(claim["nodeBlock"], expected);
    assert!(claim.get("pool").is_none() && claim.get("poolSelector").is_none());
    assert_eq!(claim["owner"], "worker-1/podnet/c1/eth0");
}

#[test]
fn last_responding_endpoint_is_saved_for_the_next_call() {
    let folder = tempfile::tempdir().unwrap();
    let answer = json!({ "results": [claim_created_json("10.1.0.2/32", "10.1.0.2/16")] });
    let (url, received) = start_mock_node(&answer);
    let unused = TcpListener::bind("127.0.0.1:0").unwrap();
    let gone = format!("http://{}", unused.local_addr().unwrap());
    drop(unused);
    let output = cni_add(&network_config_json(
        &[&gone, &url],
        folder.path(),
        &json!({ "pools": "pods" }),
    ));
    assert!(output.status.success(), "{output:?}");
    received.join().unwrap();
    let remembered = folder.path().join("networks/podnet/endpoint");
    assert_eq!(fs::read_to_string(remembered).unwrap(), url);
}
