//! Tests of the CNI protocol that need no ipamd: invalid environments and configurations, and VERSION.

use std::io::Write;
use std::process::{Command, Stdio};

use serde_json::{Value, json};

/// The output of a call, and whether it succeeded.
struct PluginOutput {
    ok: bool,
    stdout: String,
    stderr: String,
}

fn call_plugin(variables: &[(&str, &str)], input: &str) -> PluginOutput {
    let mut child = Command::new(env!("CARGO_BIN_EXE_ipam-cni"))
        .env_clear()
        .envs(variables.iter().copied())
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    // The plugin does not read stdin if the environment is invalid.
    drop(child.stdin.take().unwrap().write_all(input.as_bytes()));
    let output = child.wait_with_output().unwrap();
    let text = |bytes| String::from_utf8(bytes).unwrap();
    PluginOutput {
        ok: output.status.success(),
        stdout: text(output.stdout),
        stderr: text(output.stderr),
    }
}

/// The environment of a valid ADD, with changes. An empty value removes the variable.
fn cni_add_env_with<'a>(changes: &[(&'a str, &'a str)]) -> Vec<(&'a str, &'a str)> {
    let mut all = vec![
        ("CNI_COMMAND", "ADD"),
        ("CNI_CONTAINERID", "c1"),
        ("CNI_NETNS", "/run/netns/c1"),
        ("CNI_IFNAME", "eth0"),
        ("CNI_PATH", "/opt/cni/bin"),
    ];
    for (name, value) in changes {
        all.retain(|(known, _)| known != name);
        all.push((name, value));
    }
    all.retain(|(_, value)| !value.is_empty());
    all
}

/// Code and message of a failure.
fn expect_plugin_error(variables: &[(&str, &str)], input: &str) -> String {
    let outcome = call_plugin(variables, input);
    assert!(!outcome.ok, "{}", outcome.stdout);
    let document: Value = serde_json::from_str(&outcome.stdout).unwrap();
    let details = document["details"]
        .as_str()
        .map(|text| format!(" | {text}"));
    format!(
        "{} {}{}",
        document["code"],
        document["msg"].as_str().unwrap(),
        details.unwrap_or_default()
    )
}

fn network_config_json(ipam: &Value) -> String {
    let mut ipam = ipam.clone();
    ipam["type"] = json!("ipam-cni");
    // No test may get as far as connecting.
    ipam["endpoints"] = json!(["http://127.0.0.1:1"]);
    ipam["stateDir"] = json!("/proc/none");
    json!({ "cniVersion": "1.0.0", "name": "podnet", "ipam": ipam }).to_string()
}

#[test]
fn invalid_environment_variables_are_rejected() {
    for (changes, expected) in [
        (
            &[
                ("CNI_CONTAINERID", ""),
                ("CNI_NETNS", ""),
                ("CNI_IFNAME", ""),
                ("CNI_PATH", ""),
            ][..],
            "4 required env variables [CNI_CONTAINERID,CNI_NETNS,CNI_IFNAME,CNI_PATH] missing",
        ),
        (
            &[
                ("CNI_COMMAND", "DEL"),
                ("CNI_NETNS", ""),
                ("CNI_IFNAME", ""),
            ],
            "4 required env variables [CNI_IFNAME] missing",
        ),
        (
            &[("CNI_COMMAND", "GC"), ("CNI_PATH", "")],
            "4 required env variables [CNI_PATH] missing",
        ),
        (
            &[("CNI_COMMAND", "NOTHING")],
            "4 unknown CNI_COMMAND: NOTHING | Supported commands: ADD, DEL, CHECK, GC, STATUS and VERSION",
        ),
        (
            &[("CNI_CONTAINERID", "-c")],
            "4 CNI_CONTAINERID is \"-c\": invalid characters in container ID",
        ),
        (
            &[("CNI_IFNAME", "0123456789abcdef")],
            "4 CNI_IFNAME is \"0123456789abcdef\": interface name is longer than 15 characters",
        ),
        (
            &[("CNI_IFNAME", "..")],
            "4 CNI_IFNAME is \"..\": interface name is . or ..",
        ),
        (
            &[("CNI_IFNAME", "a/b")],
            "4 CNI_IFNAME is \"a/b\": interface name contains / or : or whitespace characters",
        ),
        (
            &[("CNI_ARGS", "IP=10.0.0.5;FOO=1")],
            "4 CNI_ARGS has unknown keys: FOO | Set IgnoreUnknown=true to ignore them",
        ),
        (&[("CNI_ARGS", "IP")], "4 CNI_ARGS: \"IP\" is not KEY=VALUE"),
    ] {
        let input = network_config_json(&json!({ "pools": "p" }));
        assert_eq!(
            expect_plugin_error(&cni_add_env_with(changes), &input),
            expected
        );
    }
}

#[test]
fn an_invalid_configuration_is_rejected_with_its_cause() {
    let supported = "plugin supports [0.1.0 0.2.0 0.3.0 0.3.1 0.4.0 1.0.0 1.1.0]";
    for (command, input, expected) in [
        (
            "ADD",
            "{",
            "6 the network configuration on stdin is not a JSON object: EOF while parsing an object at line 1 column 1".to_owned(),
        ),
        ("ADD", "{}", "7 missing network name".to_owned()),
        (
            "ADD",
            r#"{"name":"a b"}"#,
            "7 invalid characters found in network name \"a b\"".to_owned(),
        ),
        (
            "ADD",
            r#"{"name":"a","cniVersion":"2.0.0"}"#,
            format!("1 incompatible CNI versions | config is \"2.0.0\", {supported}"),
        ),
        (
            "CHECK",
            r#"{"name":"a","cniVersion":"0.3.1"}"#,
            "1 config version does not allow CHECK | config is 0.3.1, CHECK requires 0.4.0".to_owned(),
        ),
        (
            "GC",
            r#"{"name":"a","cniVersion":"1.0.0"}"#,
            "1 config version does not allow GC | config is 1.0.0, GC requires 1.1.0".to_owned(),
        ),
        (
            "STATUS",
            r#"{"name":"a","cniVersion":"1.0.0"}"#,
            "1 config version does not allow STATUS | config is 1.0.0, STATUS requires 1.1.0".to_owned(),
        ),
        (
            "GC",
            r#"{"name":"a","cniVersion":"1.1.0","ipam":{"endpoints":["http://127.0.0.1:1"]}}"#,
            "7 cni.dev/valid-attachments is missing: GC requires it".to_owned(),
        ),
    ] {
        let variables = cni_add_env_with(&[("CNI_COMMAND", command)]);
        assert_eq!(expect_plugin_error(&variables, input), expected);
    }
    let message = expect_plugin_error(
        &cni_add_env_with(&[]),
        r#"{"name":"a","cniVersion":"1.0.0"}"#,
    );
    assert!(
        message.starts_with("7 ipam.endpoints is missing"),
        "{message}"
    );
}

#[test]
fn invalid_address_settings_are_rejected_with_their_cause() {
    for (ipam, expected) in [
        (json!({}), "7 no IP ranges specified"),
        (
            json!({ "pool": "pods" }),
            "2 unsupported field in the configuration: ipam.pool: \"pods\"",
        ),
        (
            json!({ "range": "10.1.0.0" }),
            "7 \"10.1.0.0\" is not a CIDR such as 10.0.0.0/24",
        ),
        (
            json!({ "ranges": [[]] }),
            "7 invalid range set 0: empty range set",
        ),
        (
            json!({ "pools": "a", "subnet": "10.0.0.0/24" }),
            "7 ipam sets pools and ranges",
        ),
        (
            json!({ "subnet": "10.0.0.1/24" }),
            "7 invalid range set 0: network 10.0.0.1/24 has host bits set",
        ),
        (
            json!({ "ranges": [[{ "subnet": "10.1.0.0/22" }, { "subnet": "10.1.2.0/24" }]] }),
            "7 invalid range set 0: subnets 10.1.0.1-10.1.3.254 and 10.1.2.1-10.1.2.254 overlap",
        ),
        (
            json!({ "ranges": [[{ "subnet": "10.1.0.0/22" }, { "subnet": "2001:db8::/64" }]] }),
            "7 invalid range set 0: mixed address families",
        ),
        (
            json!({ "ranges": [[{ "subnet": "10.1.0.0/22" }], [{ "subnet": "10.1.2.0/24" }]] }),
            "7 range set 0 overlaps with 1",
        ),
        (
            json!({ "subnet": "10.1.0.0/22", "ranges": [[{ "subnet": "10.1.2.0/24" }]] }),
            "7 range set 0 overlaps with 1",
        ),
        (
            json!({ "ranges": [[{ "subnet": 5 }]] }),
            "7 the configuration's ipam.ranges: invalid type: integer `5`, expected a string",
        ),
        (
            json!({ "pools": "a", "rangs": [] }),
            "2 unsupported field in the configuration: ipam.rangs: []",
        ),
        (
            json!({ "pools": "a", "sticky": "node" }),
            "7 ipam.sticky is \"node\"",
        ),
        (
            json!({ "subnet": "10.1.0.0/22", "nodeBlock": { "prefixLength": 26 } }),
            "7 ipam.nodeBlock needs ipam.pools",
        ),
        (
            json!({ "pools": "a", "nodeLabels": ["rack"] }),
            "7 ipam.nodeLabels needs ipam.poolSelector",
        ),
        (
            json!({ "poolSelector": {}, "nodeLabels": ["rack=a"] }),
            "7 ipam.nodeLabels has \"rack=a\", not a label key",
        ),
        (
            json!({ "poolSelector": {}, "nodeLabels": { "rack": "a" } }),
            "7 the configuration's ipam.nodeLabels: invalid type: map",
        ),
        (
            json!({ "poolSelector": { "matchLabels": { "rack": "a" } }, "nodeLabels": ["rack"] }),
            "7 the label rack is in both ipam.nodeLabels and ipam.poolSelector.matchLabels",
        ),
        (
            json!({ "pools": "a", "routes": [{ "dst": "10.0.0.0" }] }),
            "7 ipam.routes: dst \"10.0.0.0\" is not a CIDR",
        ),
        (
            json!({ "pools": "a", "resolvConf": "/nowhere" }),
            "5 /nowhere: No such file",
        ),
        (
            json!({ "pools": "a" }),
            "5 /proc/none/machine: No such file",
        ),
    ] {
        let message = expect_plugin_error(&cni_add_env_with(&[]), &network_config_json(&ipam));
        assert!(
            message.starts_with(expected),
            "{ipam}\n{message}\n{expected}"
        );
    }
    let old = json!({ "name": "a", "cniVersion": "0.2.0", "ipam": {
        "endpoints": ["http://127.0.0.1:1"],
        "ranges": [[{ "subnet": "10.1.0.0/24" }], [{ "subnet": "10.2.0.0/24" }]],
    }});
    assert_eq!(
        expect_plugin_error(&cni_add_env_with(&[]), &old.to_string()),
        "7 CNI version 0.2.0 does not support more than 1 address per family"
    );
}

#[test]
fn node_labels_outside_the_ipam_section_are_refused() {
    let config = network_config_json(&json!({ "poolSelector": {} }));
    let mut config: Value = serde_json::from_str(&config).unwrap();
    config["nodeLabels"] = json!(["rack"]);
    let message = expect_plugin_error(&cni_add_env_with(&[]), &config.to_string());
    assert!(message.starts_with("7 nodeLabels is outside"), "{message}");
}

#[test]
fn use_pod_cidr_is_refused_with_the_guide_to_read() {
    for ipam in [
        json!({ "subnet": "usePodCidr" }),
        json!({ "ranges": [[{ "subnet": "usePodCidrIPv6" }]] }),
    ] {
        let message = expect_plugin_error(&cni_add_env_with(&[]), &network_config_json(&ipam));
        assert!(message.starts_with("7 "), "{message}");
        assert!(message.contains("Keep host-local"), "{message}");
        assert!(message.contains("node-pod-cidrs.md"), "{message}");
    }
}

#[test]
fn del_succeeds_for_a_container_without_an_address() {
    let del = cni_add_env_with(&[("CNI_COMMAND", "DEL"), ("CNI_NETNS", "")]);
    for input in [
        r#"{"name":"a","cniVersion":"1.0.0"}"#.to_owned(),
        network_config_json(&json!({ "ranges": 5 })),
    ] {
        let outcome = call_plugin(&del, &input);
        assert!(
            outcome.ok && outcome.stdout.is_empty(),
            "{}",
            outcome.stdout
        );
        assert!(
            outcome.stderr.contains("skipping the release"),
            "{}",
            outcome.stderr
        );
    }
}

#[test]
fn version_command_replies_in_the_requested_cni_version() {
    let versions = json!([
        "0.1.0", "0.2.0", "0.3.0", "0.3.1", "0.4.0", "1.0.0", "1.1.0"
    ]);
    for (input, expected) in [
        (r#"{"cniVersion":"0.4.0"}"#, "0.4.0"),
        ("", "1.1.0"),
        (r#"{"cniVersion":"9.0.0"}"#, "1.1.0"),
    ] {
        let outcome = call_plugin(&[("CNI_COMMAND", "VERSION")], input);
        assert!(outcome.ok);
        let document: Value = serde_json::from_str(&outcome.stdout).unwrap();
        let expected = json!({ "cniVersion": expected, "supportedVersions": versions });
        assert_eq!(document, expected);
    }
}

#[test]
fn plugin_without_a_command_prints_supported_versions() {
    let outcome = call_plugin(&[], "");
    assert!(outcome.ok && outcome.stdout.is_empty());
    assert!(
        outcome
            .stderr
            .contains("CNI protocol versions supported: 0.1.0, "),
        "{}",
        outcome.stderr
    );
}
