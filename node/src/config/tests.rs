//! Table tests of the node's configuration: precedence of sources, validation errors and defaults.

use std::assert_matches;

use clap::{Args, Parser};

use super::*;

#[derive(Debug, Parser)]
struct ServeFlagsParser {
    #[command(flatten)]
    flags: ServeFlags,
}

const COMPLETE_CONFIG_TOML: &str = r#"
    node-id = 2
    data-dir = "/var/lib/ipamd"
    listen = "127.0.0.1:7400"
    peer-listen = "127.0.0.1:7401"
    cluster = "1=a:7401,2=b:7401,3=c:7401"
"#;

fn parse_serve_flags(arguments: &[&str]) -> ServeFlags {
    ServeFlagsParser::try_parse_from([&["ipamd"], arguments].concat())
        .unwrap()
        .flags
}

fn settings_with_file(arguments: &[&str], file: &str) -> Result<Settings, ConfigError> {
    let file = ServeFlags::from_toml(file).map_err(|reason| ConfigError::FileInvalid {
        path: "ipamd.toml".into(),
        reason,
    })?;
    Settings::from_merged_flags(parse_serve_flags(arguments).with_fallback(file), "ipamd-1")
}

#[test]
fn flag_overrides_file_and_file_overrides_default() {
    /// Flags, file, the setting to check, its expected value.
    type SettingCase<'a> = (&'a [&'a str], &'a str, fn(&Settings) -> String, &'a str);
    let cases: &[SettingCase<'_>] = &[
        (&[], "", |s| s.node_id.to_string(), "2"),
        (&["--node-id", "3"], "", |s| s.node_id.to_string(), "3"),
        (
            &[],
            "",
            |s| s.log_filter.clone(),
            "info,openraft=off,sled::config=error",
        ),
        (
            &[],
            "log-filter = \"warn\"",
            |s| s.log_filter.clone(),
            "warn",
        ),
        (
            &["--log-filter", "debug"],
            "log-filter = \"warn\"",
            |s| s.log_filter.clone(),
            "debug",
        ),
        (&[], "", |s| format!("{:?}", s.log_format), "Text"),
        (
            &[],
            "log-format = \"json\"",
            |s| format!("{:?}", s.log_format),
            "Json",
        ),
        (
            &["--log-format", "text"],
            "log-format = \"json\"",
            |s| format!("{:?}", s.log_format),
            "Text",
        ),
        (
            &[],
            "profile = \"slow-disk\"",
            |s| format!("{:?}", s.profile),
            "SlowDisk",
        ),
        (
            &["--profile", "default"],
            "profile = \"slow-disk\"",
            |s| format!("{:?}", s.profile),
            "Default",
        ),
        (&[], "", |s| s.advertise.clone(), "http://127.0.0.1:7400"),
        (
            &[],
            "advertise = \"https://x/\"",
            |s| s.advertise.clone(),
            "https://x",
        ),
        (
            &["--insecure", "--listen", "0.0.0.0:80"],
            "",
            |s| s.advertise.clone(),
            "http://b:80",
        ),
        (
            &["--listen", "0.0.0.0:80"],
            "insecure = true",
            |s| s.listen.to_string(),
            "0.0.0.0:80",
        ),
        (
            &[],
            "request-timeout-ms = 250",
            |s| s.limits.request_deadline.as_millis().to_string(),
            "250",
        ),
        (
            &[],
            "requests-in-flight-max = 7",
            |s| s.limits.requests_in_flight_max.to_string(),
            "7",
        ),
        (&[], "", |s| s.limits.test_clock.to_string(), "false"),
        (
            &["--insecure"],
            "test-clock = true",
            |s| s.limits.test_clock.to_string(),
            "true",
        ),
        (
            &["--connections-max=9"],
            "connections-max = 7",
            |s| s.limits.connections_max.to_string(),
            "9",
        ),
        (
            &[],
            "watches-max = 7",
            |s| s.limits.watches_max.to_string(),
            "7",
        ),
    ];
    for (arguments, extra, show, expected) in cases {
        let settings =
            settings_with_file(arguments, &format!("{COMPLETE_CONFIG_TOML}\n{extra}")).unwrap();
        assert_eq!(show(&settings), *expected, "{arguments:?} over {extra:?}");
    }
}

#[test]
fn memory_limit_below_128_mib_is_rejected() {
    let error = settings_with_file(&["--memory-limit=127MiB"], COMPLETE_CONFIG_TOML).unwrap_err();
    assert!(
        error.to_string().ends_with("expected 128MiB or more"),
        "{error}"
    );
    assert!(settings_with_file(&["--memory-limit=128MiB"], COMPLETE_CONFIG_TOML).is_ok());
}

#[test]
fn small_memory_limit_lowers_only_the_default_limits() {
    let counts = |arguments: &[&str]| {
        let limits = settings_with_file(arguments, COMPLETE_CONFIG_TOML)
            .unwrap()
            .limits;
        (limits.connections_max, limits.watches_max)
    };
    assert_eq!(counts(&["--memory-limit=256MiB"]), (4_096, 2_500));
    assert_eq!(
        counts(&["--memory-limit=256MiB", "--watches-max=10000"]),
        (4_096, 10_000)
    );
}

#[test]
fn certificates_are_given_as_files_or_as_a_directory() {
    let folder = tempfile::tempdir().unwrap();
    std::fs::write(folder.path().join("ca.crt"), "").unwrap();
    let beside = |file: &str| folder.path().join(file);
    let text = folder.path().to_str().unwrap();
    let settings = settings_with_file(
        &["--tls-cert", text, "--peer-cert", text],
        COMPLETE_CONFIG_TOML,
    )
    .unwrap();
    assert_eq!(settings.advertise, "https://127.0.0.1:7400");
    let (tls, peers) = (settings.tls.unwrap(), settings.peer_tls.unwrap());
    assert_eq!(
        (tls.certificate, tls.key),
        (beside("tls.crt"), beside("tls.key"))
    );
    // The peer CA does not also authenticate clients; that needs its own flag.
    assert_eq!(
        (tls.authority, peers.authority),
        (None, Some(beside("ca.crt")))
    );

    let apart = [
        "--peer-cert",
        "a.pem",
        "--peer-key",
        "b.pem",
        "--peer-ca",
        "c.pem",
    ];
    let open = ["--peer-listen", "0.0.0.0:7401"];
    let settings = settings_with_file(&[&apart[..], &open].concat(), COMPLETE_CONFIG_TOML).unwrap();
    assert_eq!(settings.peer_tls.unwrap().key, PathBuf::from("b.pem"));
    for (arguments, expected) in [
        (&["--tls-key", "b.pem"][..], "tls-cert is missing"),
        (&["--tls-cert", "a.pem"], "tls-key is missing"),
        (&["--client-ca", "c.pem"], "tls-cert is missing"),
        (&apart[..4], "peer-ca is missing"),
        (&["--allow-plain"], "without certificates"),
        (
            &[&apart[..], &open, &["--allow-plain"]].concat(),
            "peer-listen is",
        ),
    ] {
        let error = settings_with_file(arguments, COMPLETE_CONFIG_TOML)
            .unwrap_err()
            .to_string();
        assert!(error.contains(expected), "{arguments:?}: {error}");
    }
}

#[test]
fn every_flag_has_an_environment_variable_and_a_config_key() {
    let command = ServeFlags::augment_args(clap::Command::new("ipamd"));
    let unknown = ServeFlags::from_toml("no-such-key = 1").unwrap_err();
    assert!(unknown.contains("no-such-key"), "{unknown}");
    for argument in command
        .get_arguments()
        .filter(|argument| !argument.is_hide_set())
    {
        let flag = argument.get_long().unwrap();
        let expected = env_var_for_flag(flag);
        assert_eq!(
            argument.get_env().and_then(|name| name.to_str()),
            Some(expected.as_str())
        );
        assert!(
            flag == "config" || unknown.contains(&format!("`{flag}`")),
            "{flag} is no key: {unknown}"
        );
    }
}

#[test]
fn empty_data_dir_value_counts_as_missing() {
    let others = COMPLETE_CONFIG_TOML
        .lines()
        .filter(|line| !line.contains("data-dir"));
    let lines: Vec<&str> = others.chain(["data-dir = ''"]).collect();
    let error = settings_with_file(&[], &lines.join("\n"))
        .unwrap_err()
        .to_string();
    assert!(error.contains("data-dir is missing"), "{error}");
}

#[test]
fn invalid_setting_is_named_in_the_error() {
    let cases: &[(&[&str], &str, &str)] = &[
        (&[], "colour = 1", "unknown field `colour`"),
        (&[], "listen = 7400", "listen"),
        (&[], "cluster = \"1=a\"", "has no port"),
        (&["--node-id", "0"], "", "node-id is 0"),
        (&["--advertise", "ftp://x"], "", "advertise is ftp://x"),
        (
            &["--request-timeout-ms", "1"],
            "",
            "request-timeout-ms is 1; expected 10 to 600000",
        ),
        (
            &["--requests-in-flight-max", "0"],
            "",
            "requests-in-flight-max is 0",
        ),
        (&["--tenant-rate-max", "0"], "", "tenant-rate-max is 0"),
        (&[], "token-rate-max = 0", "token-rate-max is 0"),
        (&["--connections-max", "0"], "", "connections-max is 0"),
        (
            &["--connections-max", "18446744073709551615"],
            "",
            "connections-max is 18446744073709551615; expected 1 to 1000000",
        ),
        (
            &["--requests-in-flight-max", "1000001"],
            "",
            "requests-in-flight-max is 1000001",
        ),
        (&["--listen", "192.0.2.1:80"], "", "listen is 192.0.2.1:80"),
        (
            &["--listen", "0.0.0.0:80", "--insecure=false"],
            "insecure = true",
            "set --insecure",
        ),
        (&["--peer-listen", "[::]:80"], "", "peer-listen is [::]:80"),
        (&["--test-clock"], "", "requires --insecure"),
        (&[], "test-clock = true", "requires --insecure"),
    ];
    for (arguments, extra, expected) in cases {
        // A key may appear only once, so the extra line replaces the complete file's.
        let key = extra.split(' ').next().filter(|key| !key.is_empty());
        let kept = COMPLETE_CONFIG_TOML
            .lines()
            .filter(|line| !key.is_some_and(|key| line.trim().starts_with(key)));
        let file = kept.chain([*extra]).collect::<Vec<_>>().join("\n");
        let error = settings_with_file(arguments, &file)
            .unwrap_err()
            .to_string();
        assert!(
            error.contains(expected),
            "{arguments:?} over {extra:?}: {error}"
        );
    }
}

#[test]
fn missing_setting_error_names_flag_variable_and_key() {
    for flag in ["node-id", "data-dir", "listen", "peer-listen", "cluster"] {
        let file = COMPLETE_CONFIG_TOML
            .lines()
            .filter(|line| !line.trim().starts_with(flag))
            .collect::<Vec<_>>()
            .join("\n");
        let error = settings_with_file(&[], &file).unwrap_err().to_string();
        assert!(error.contains(&format!("--{flag}")), "{error}");
        assert!(error.contains(&env_var_for_flag(flag)), "{error}");
    }
}

#[test]
fn member_list_is_parsed_and_errors_name_the_bad_item() {
    let good = "2=[::1]:7401, 1=host.example:7401"
        .parse::<Members>()
        .unwrap();
    assert_eq!(
        good.iter().collect::<Vec<_>>(),
        [(1, "host.example:7401"), (2, "[::1]:7401")]
    );
    assert_eq!(good.host(2), Some("[::1]"));
    for (text, expected) in [
        ("", "has no `=`"),
        ("1", "`1` has no `=`"),
        ("0=a:1", "has no id of 1 or more"),
        ("x=a:1", "has no id of 1 or more"),
        ("1=a", "has no port"),
        ("1=a:0", "has no port from 1"),
        ("1=a:70000", "has no port from 1"),
        ("1=::1:7401", "brackets"),
        ("1=:7401", "has no valid host"),
        ("1=a:1,1=b:1", "node 1 is listed twice"),
        ("1=a:1,2=a:1", "a:1 is listed twice"),
    ] {
        let error = text.parse::<Members>().unwrap_err().to_string();
        assert!(error.contains(expected), "{text:?}: {error}");
    }
}

#[test]
fn missing_config_file_is_an_error() {
    let flags = parse_serve_flags(&["--config", "/nonexistent/ipamd.toml"]);
    assert_matches!(
        Settings::resolve(flags),
        Err(ConfigError::FileUnreadable { .. })
    );
}

/// The flags that all pods share.
const POD_CONFIG_TOML: &str = r#"
    data-dir = "/var/lib/ipamd"
    listen = "0.0.0.0:7400"
    peer-listen = "0.0.0.0:7401"
    insecure = true
    cluster-dns = "peers.ipam.svc:7401"
    replicas = 3
"#;

fn settings_for_pod(arguments: &[&str], host_name: &str) -> Result<Settings, ConfigError> {
    let file = ServeFlags::from_toml(POD_CONFIG_TOML).unwrap();
    Settings::from_merged_flags(parse_serve_flags(arguments).with_fallback(file), host_name)
}

#[test]
fn pod_derives_its_node_id_from_its_host_name() {
    let named = [
        (1, "ipamd-0.peers.ipam.svc:7401"),
        (2, "ipamd-1.peers.ipam.svc:7401"),
        (3, "ipamd-2.peers.ipam.svc:7401"),
    ];
    // Host name, flags, id, URL. The last two are beyond the replicas, so they are not initial members.
    let cases: [(&str, &[&str], u64, &str); 5] = [
        ("ipamd-0", &[], 1, "http://ipamd-0.peers.ipam.svc:7400"),
        (
            "ipamd-2",
            &["--node-id", "3"],
            3,
            "http://ipamd-2.peers.ipam.svc:7400",
        ),
        (
            "ipamd-1.peers.ipam.svc",
            &[],
            2,
            "http://ipamd-1.peers.ipam.svc:7400",
        ),
        ("ipamd-3", &[], 4, "http://ipamd-3.peers.ipam.svc:7400"),
        ("ipamd-10", &[], 11, "http://ipamd-10.peers.ipam.svc:7400"),
    ];
    for (host_name, arguments, node_id, advertise) in cases {
        let settings = settings_for_pod(arguments, host_name).unwrap();
        assert_eq!(settings.node_id, node_id, "{host_name}");
        assert_eq!(settings.advertise, advertise, "{host_name}");
        assert_eq!(
            settings.cluster.iter().collect::<Vec<_>>(),
            named,
            "{host_name}"
        );
    }
    // A set that begins elsewhere: `spec.ordinals.start`.
    let from_one = settings_for_pod(&["--ordinals-start", "1"], "ipamd-3").unwrap();
    assert_eq!(from_one.node_id, 4);
    let members: Vec<(u64, &str)> = from_one.cluster.iter().collect();
    assert_eq!(members.first(), Some(&(2, "ipamd-1.peers.ipam.svc:7401")));
    assert_eq!(members.last(), Some(&(4, "ipamd-3.peers.ipam.svc:7401")));
    // A host name without an ordinal: the set is taken to have the service's name.
    let by_id = settings_for_pod(&["--node-id", "2"], "worker").unwrap();
    assert_eq!(by_id.cluster.host(2), Some("peers-1.peers.ipam.svc"));
}

#[test]
fn pod_that_cannot_derive_its_node_id_is_rejected() {
    let cases: &[(&str, &[&str], &str)] = &[
        ("worker", &[], "`worker` does not end in -ORDINAL"),
        ("ipamd-x", &[], "does not end in -ORDINAL"),
        ("ipamd-0", &["--node-id", "2"], "must be the ordinal"),
        ("ipamd-0", &["--cluster", "1=a:1"], "both set"),
        (
            "ipamd-0",
            &["--replicas", "0"],
            "replicas is 0; expected 1 to 9",
        ),
        ("ipamd-0", &["--replicas", "10"], "replicas is 10"),
    ];
    for (host_name, arguments, expected) in cases {
        let error = settings_for_pod(arguments, host_name)
            .unwrap_err()
            .to_string();
        assert!(
            error.contains(expected),
            "{host_name} {arguments:?}: {error}"
        );
    }
    for (extra, expected) in [
        ("replicas = 3", "replicas is set without cluster-dns"),
        ("cluster-dns = \"a\"", "has no port"),
    ] {
        let error =
            settings_with_file(&[], &format!("{COMPLETE_CONFIG_TOML}\n{extra}")).unwrap_err();
        assert!(error.to_string().contains(expected), "{extra}: {error}");
    }
    let alone = parse_serve_flags(&["--cluster-dns", "a:1", "--node-id", "1"]);
    let error = Settings::from_merged_flags(alone, "ipamd-0")
        .unwrap_err()
        .to_string();
    assert!(error.contains("--replicas"), "{error}");
}
