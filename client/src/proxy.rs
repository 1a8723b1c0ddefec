//! Decides which requests go through a proxy. reqwest's own list of exceptions (`NO_PROXY`) is not enough, because it
//! does not support ports.

use api::proxy::Proxy;
use hyper_util::client::proxy::matcher::Matcher;

use crate::InvalidOptions;

pub(crate) fn proxy_route(proxy: &Proxy) -> Result<reqwest::Proxy, InvalidOptions> {
    // Validate the proxy URLs first. If the custom route below returned an invalid URL, reqwest would connect directly.
    for url in proxy.http.iter().chain(&proxy.https) {
        reqwest::Proxy::all(url).map_err(|error| InvalidOptions::Http(error.without_url()))?;
    }
    let proxy = proxy.clone();
    Ok(reqwest::Proxy::custom(move |target| {
        let url = if target.scheme() == "https" {
            &proxy.https
        } else {
            &proxy.http
        };
        url.clone()
            .filter(|_| !is_exception(&proxy, target.as_str()))
    }))
}

fn is_exception(proxy: &Proxy, target: &str) -> bool {
    target.parse().is_ok_and(|target| {
        // The matcher needs a proxy URL, so give it a placeholder. Only its decision whether to use a proxy is read.
        let matcher = Matcher::builder().all("http://proxy.invalid");
        let matcher = matcher.no(proxy.exceptions_for(&target)).build_lossy();
        matcher.intercept(&target).is_none()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn exception_with_a_port_applies_to_that_port_only() {
        for (entry, direct, proxied) in [
            ("a.test:7400", "http://a.test:7400", "http://a.test:7401"),
            ("a.test:443", "https://b.a.test", "http://b.a.test"),
            (".a.test:80", "http://b.a.test", "http://ba.test"),
            ("a.test", "http://a.test:1", "http://b.test:1"),
            ("192.0.2.1:1", "http://192.0.2.1:1", "http://192.0.2.1:2"),
            ("[::1]:1", "http://[::1]:1", "http://[::1]:2"),
            ("[::1]", "http://[::1]:1", "http://[::2]:1"),
            ("::1:80", "http://[::1:80]:1", "http://[::1]:80"),
            ("fd00::/8", "http://[fd00::1]:1", "http://[::1]:1"),
        ] {
            let proxy = Proxy {
                exceptions: format!("b.test:x, {entry}"),
                ..Proxy::default()
            };
            assert!(is_exception(&proxy, direct), "{entry}");
            assert!(!is_exception(&proxy, proxied), "{entry}");
        }
    }
}
