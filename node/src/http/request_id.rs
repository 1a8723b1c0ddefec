//! Request ids: taken from the client or generated, and included in the log and the response.

use std::fmt::Write;

use hyper::HeaderMap;
use hyper::header::{HeaderName, HeaderValue};

/// The header that carries the request id, in both requests and responses.
const REQUEST_ID_HEADER: HeaderName = HeaderName::from_static("x-request-id");
/// Longest id that a client may give.
const REQUEST_ID_BYTES_MAX: usize = 128;
/// The maximum length of the number in a generated id.
const REQUEST_NUMBER_DIGITS_MAX: usize = 20;

/// A request id that is safe to log. It is stored as a header value, so that the request, the log and the response share one
/// buffer.
#[derive(Debug, Clone)]
pub(crate) struct RequestId(HeaderValue);

impl RequestId {
    /// The client's id, if it is safe to log.
    pub(crate) fn from_headers(headers: &HeaderMap) -> Option<Self> {
        let value = headers.get(&REQUEST_ID_HEADER)?;
        let fits = !value.is_empty()
            && value.len() <= REQUEST_ID_BYTES_MAX
            && value.as_bytes().iter().all(u8::is_ascii_graphic);
        fits.then(|| Self(value.clone()))
    }

    /// A generated id: `prefix`, which is safe to log, and a number.
    pub(super) fn from_prefix_and_number(prefix: &str, number: u64) -> Self {
        let mut text = String::with_capacity(prefix.len() + REQUEST_NUMBER_DIGITS_MAX);
        text.push_str(prefix);
        write!(text, "{number}").expect("writing to memory");
        Self(HeaderValue::try_from(text).expect("printable ASCII is a header's value"))
    }

    pub(crate) fn as_str(&self) -> &str {
        self.0.to_str().expect("it is printable ASCII")
    }

    /// Adds the request id to a response's headers.
    pub(super) fn add_to_headers(self, headers: &mut HeaderMap) {
        headers.insert(REQUEST_ID_HEADER, self.0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn client_request_id_is_accepted_only_if_safe_to_log() {
        let longest = "x".repeat(REQUEST_ID_BYTES_MAX);
        let too_long = "x".repeat(REQUEST_ID_BYTES_MAX + 1);
        let cases = [
            ("r-1", true),
            (longest.as_str(), true),
            (too_long.as_str(), false),
            ("", false),
            ("two words", false),
            ("ä", false),
        ];
        for (text, fits) in cases {
            let mut headers = HeaderMap::new();
            let value = HeaderValue::from_bytes(text.as_bytes()).expect("a header's value");
            headers.insert(REQUEST_ID_HEADER, value);
            let given = RequestId::from_headers(&headers);
            let expected = fits.then_some(text);
            assert_eq!(given.as_ref().map(RequestId::as_str), expected, "{text}");
        }
        assert!(RequestId::from_headers(&HeaderMap::new()).is_none());
    }

    #[test]
    fn generated_request_id_is_a_prefix_and_a_number() {
        let id = RequestId::from_prefix_and_number("00000000000000ff-", u64::MAX);
        assert_eq!(id.as_str(), "00000000000000ff-18446744073709551615");
    }
}
