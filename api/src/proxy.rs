//! The setting that sends outgoing requests through an HTTP proxy.
//!
//! It lives in this crate because `ipamd` and its clients take the same values.
//!
//! 1. The usual environment variables apply only if the setting is `env`, so they never reroute a setup that works without them.
//! 2. A proxy that cannot be used is an error. The HTTP libraries would ignore it and connect directly.
//! 3. No error and no `Debug` output has the proxy's credentials.

use std::str::FromStr;
use std::{env, fmt};

use http::Uri;

/// The proxies for outgoing requests, parsed from `http://[USER:PASSWORD@]HOST[:PORT]`, `env` or `none`. The default is none.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Proxy {
    /// The proxy for `http` URLs.
    pub http: Option<String>,
    /// The proxy for `https` URLs.
    pub https: Option<String>,
    /// The domains, addresses and CIDRs that are reached directly, separated by commas. A domain or an address may have a port.
    pub exceptions: String,
}

/// Why a proxy setting is invalid.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct InvalidProxy {
    /// The environment variable with the invalid URL, if the setting is `env`.
    variable: Option<&'static str>,
}

const HTTP_VARIABLES: [&str; 2] = ["HTTP_PROXY", "http_proxy"];
const HTTPS_VARIABLES: [&str; 2] = ["HTTPS_PROXY", "https_proxy"];

impl Proxy {
    /// Whether any request may go through a proxy.
    pub fn is_set(&self) -> bool {
        self.http.is_some() || self.https.is_some()
    }

    /// Returns the comma-separated exceptions that apply to the port of `url`. The entries' ports are removed, because
    /// the HTTP libraries do not support them.
    pub fn exceptions_for(&self, url: &Uri) -> String {
        let default_port = if url.scheme_str() == Some("https") {
            443
        } else {
            80
        };
        let port = url.port_u16().unwrap_or(default_port);
        let hosts = self
            .exceptions
            .split(',')
            .map(str::trim)
            .filter_map(|entry| {
                match entry.rsplit_once(':') {
                    // Treat the text after the last colon as a port, unless the host is an IPv6 address without
                    // brackets.
                    Some((host, stated)) if host.ends_with(']') || !host.contains(':') => {
                        (stated.is_empty() || stated.parse() == Ok(port)).then_some(host)
                    }
                    _ => Some(entry),
                }
            });
        let hosts = hosts.map(|host| host.trim_matches(['[', ']']));
        hosts.collect::<Vec<_>>().join(",")
    }

    fn from_environment(value_of: impl Fn(&str) -> Option<String>) -> Result<Self, InvalidProxy> {
        let first = |names: [&'static str; 2]| {
            let given = |name| Some((name, value_of(name).filter(|it| !it.is_empty())?));
            names.into_iter().find_map(given)
        };
        let url = |names| {
            let parsed = first(names).map(|(name, text)| {
                // Add `http://` if it is missing. As in curl, an environment variable may omit the scheme.
                let scheme = if text.contains("://") { "" } else { "http://" };
                checked_url(&format!("{scheme}{}", text.trim()), Some(name))
            });
            parsed.transpose()
        };
        let (_, exceptions) = first(["NO_PROXY", "no_proxy"]).unwrap_or_default();
        // Rewrite the list for the HTTP libraries. They support neither `*.example.com` nor spaces as separators, and
        // their `*` matches no IP addresses.
        let exceptions = exceptions.split([',', ' ']).map(|entry| match entry {
            "*" => "*,0.0.0.0/0,::/0",
            entry => entry.trim_start_matches('*'),
        });
        Ok(Self {
            http: url(HTTP_VARIABLES)?,
            https: url(HTTPS_VARIABLES)?,
            exceptions: exceptions.collect::<Vec<_>>().join(","),
        })
    }
}

impl FromStr for Proxy {
    type Err = InvalidProxy;

    fn from_str(text: &str) -> Result<Self, InvalidProxy> {
        match text {
            "none" => Ok(Self::default()),
            "env" => Self::from_environment(environment_variable),
            url => checked_url(url, None).map(|url| Self {
                http: Some(url.clone()),
                https: Some(url),
                exceptions: String::new(),
            }),
        }
    }
}

impl fmt::Debug for Proxy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Proxy").finish_non_exhaustive()
    }
}

impl fmt::Display for InvalidProxy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.variable {
            Some(name) => write!(f, "the proxy in {name} must be ")?,
            None => write!(f, "the proxy must be `env`, `none` or ")?,
        }
        write!(
            f,
            "http://HOST:PORT, with any user and password percent-encoded; https:// and SOCKS proxies are not supported"
        )
    }
}

impl std::error::Error for InvalidProxy {}

/// Returns the name of a proxy environment variable that is set, if any, so that the error for a failed connection can
/// mention it.
pub fn variable_with_proxy() -> Option<&'static str> {
    let mut names = HTTPS_VARIABLES.into_iter().chain(HTTP_VARIABLES);
    names.find(|name| environment_variable(name).is_some_and(|it| !it.is_empty()))
}

/// Replaces the user and password of each URL in `message` with asterisks. Each character becomes one asterisk, so that
/// column numbers stay correct.
pub fn hide_credentials(message: &str) -> String {
    let mut pieces = message.split("://");
    let start = pieces.next().unwrap_or_default().to_owned();
    pieces.fold(start, |hidden, piece| {
        let line = piece.lines().next().unwrap_or_default();
        let (credentials, rest) = piece.split_at(line.rfind('@').unwrap_or(0));
        let asterisks = "*".repeat(credentials.chars().count());
        format!("{hidden}://{asterisks}{rest}")
    })
}

fn checked_url(url: &str, variable: Option<&'static str>) -> Result<String, InvalidProxy> {
    let is_valid = url.parse::<Uri>().is_ok_and(|uri| {
        let host = uri.host().unwrap_or_default();
        let port = uri.port_u16().map(|port| format!(":{port}"));
        // Compare the URL's text with the parsed host and port, to refuse parts that the parser skips, such as a
        // fragment or a port that is not a number.
        let rest = url.strip_prefix("http://").unwrap_or_default();
        let address = rest.split_once('@').map_or(rest, |(_, address)| address);
        let address = address.strip_suffix('/').unwrap_or(address);
        !host.is_empty()
            && uri.path() == "/"
            && !url.contains(['?', '#'])
            && address == format!("{host}{}", port.unwrap_or_default())
    });
    is_valid
        .then(|| url.to_owned())
        .ok_or(InvalidProxy { variable })
}

fn environment_variable(name: &str) -> Option<String> {
    Some(env::var_os(name)?.to_string_lossy().into_owned())
}

#[cfg(test)]
mod tests {
    use rand::rngs::StdRng;
    use rand::{RngExt, SeedableRng};

    use super::*;

    fn in_environment(pairs: &[(&str, &str)]) -> Result<Proxy, InvalidProxy> {
        Proxy::from_environment(|name| {
            let found = pairs.iter().find(|(key, _)| *key == name);
            found.map(|(_, value)| (*value).to_owned())
        })
    }

    #[test]
    fn only_a_usable_url_is_a_proxy() {
        for url in ["http://p", "http://[::1]:8/", "http://u:a%40b@p:3128"] {
            assert_eq!(url.parse::<Proxy>().unwrap().https.as_deref(), Some(url));
        }
        assert!(!"none".parse::<Proxy>().unwrap().is_set());
        for url in [
            "",
            "environment",
            "p:3128",
            "https://p",
            "socks5://p",
            "http://",
            "http://:1",
            "http://p:x",
            "http://p:65536",
            "http://p/proxy.pac",
            "http://u:a@b@p",
            "http://p:1#a@p:1",
            "http://p:1/a@p:1",
        ] {
            assert!(url.parse::<Proxy>().is_err(), "{url}");
        }
    }

    #[test]
    fn environment_variables_are_read_as_people_write_them() {
        let proxy = in_environment(&[
            ("HTTPS_PROXY", ""),
            ("https_proxy", "p:3128"),
            ("no_proxy", "*.a.example 10.0.0.0/8"),
        ]);
        let expected = Proxy {
            http: None,
            https: Some("http://p:3128".to_owned()),
            exceptions: ".a.example,10.0.0.0/8".to_owned(),
        };
        assert_eq!(proxy.unwrap(), expected);
        assert!(!in_environment(&[]).unwrap().is_set());
        let error = in_environment(&[("HTTPS_PROXY", "socks5://p")]).unwrap_err();
        assert!(error.to_string().contains("HTTPS_PROXY"));
    }

    #[test]
    fn no_password_is_shown() {
        let mut random = StdRng::seed_from_u64(1);
        let alphabet: Vec<char> = "§§§@:/#?%, \"'".chars().collect();
        for _ in 0..1_000 {
            let password: String = (0..8)
                .map(|_| alphabet[random.random_range(0..alphabet.len())])
                .collect();
            let line = format!("proxy = 'http://u:{password}@p:1'\n  ^ a@b");
            let hidden = hide_credentials(&line);
            let is_hidden = hidden == "proxy = 'http://**********@p:1'\n  ^ a@b";
            assert!(is_hidden || line.matches("://").count() > 1, "{hidden}");
        }
        let proxy: Proxy = "http://u:secret@p".parse().unwrap();
        assert!(!format!("{proxy:?}").contains("secret"));
    }
}
