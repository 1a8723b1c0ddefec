//! Sends the requests of the worked example on `/docs` to a secured node, and compares the responses with the example's.

use anyhow::{Context, Result, ensure};
use api::openapi::examples::GUIDE;
use api::scalar::Time;
use bytes::Bytes;
use cluster_tests::access::{ADMIN_TOKEN, create_token, start_secured_cluster};
use cluster_tests::events::WatchEventStream;
use cluster_tests::http::{Connection, Reply};
use cluster_tests::tenant::Tenant;
use http_body_util::Full;
use hyper::Request;
use serde_json::{Value, json};

/// The revision in the example before its first write. A new cluster's first revision depends on its state version.
const GUIDE_START_REVISION: u64 = 12;
/// The time of every event in the example.
const GUIDE_TIME: &str = "2026-03-01T12:00:00.000Z";

/// A request or a response in the example.
struct HttpMessage<'a> {
    first_line: &'a str,
    headers: Vec<(&'a str, &'a str)>,
    body: &'a str,
}

#[tokio::test]
async fn worked_example_shows_the_responses_of_a_real_node() -> Result<()> {
    let (cluster, _folder) = start_secured_cluster(1, &[]).await?;
    let mut admin = cluster.connection(1).with_token(ADMIN_TOKEN);
    Tenant::create(&mut admin, "acme").await?;
    let token = create_token(
        &mut admin,
        "shop",
        json!([{ "role": "operator", "tenant": "acme" }]),
    )
    .await?;
    let start = admin
        .get("/v1/whoami")
        .await?
        .header_number("ipam-revision")
        .context("a revision")?;
    let offset = start
        .checked_signed_diff(GUIDE_START_REVISION)
        .context("a small revision")?;

    let messages: Vec<HttpMessage<'_>> = GUIDE
        .split("```http\n")
        .skip(1)
        .map(parse_message)
        .collect();
    ensure!(messages.len() >= 14, "the example has seven steps");
    let mut watch = None;
    for [request, expected] in messages.as_chunks().0 {
        if request.first_line.contains("/watch") {
            watch = Some((request, expected));
            continue;
        }
        let reply = send(&mut cluster.connection(1), request, &token).await?;
        let name = request.first_line;
        ensure!(
            expected.first_line.contains(&format!(" {} ", reply.status)),
            "{name}: {reply:?}"
        );
        for (header, value) in &expected.headers {
            assert_eq!(reply.headers[*header], value, "{name}");
        }
        assert_eq!(
            as_in_guide(reply.json(), offset),
            serde_json::from_str::<Value>(expected.body)?,
            "{name}"
        );
    }

    // The watch shows the event of a later step.
    let (request, expected) = watch.context("the example has a watch")?;
    let (path, rest) = request.first_line["GET ".len()..]
        .split_once("fromRevision=")
        .context("a revision")?;
    let (from, rest) = rest.split_once('&').context("a filter")?;
    let from = from.parse::<u64>()?.saturating_add_signed(offset);
    let path = format!("{path}fromRevision={from}&{rest}");
    let mut events =
        WatchEventStream::open_with_token(cluster.connection(1).address(), &path, &token).await?;
    let (id, event) = events.next().await?;
    assert_eq!(id, format!("{}.0", from + 1));
    let (_, data) = expected.body.split_once("data: ").context("an event")?;
    assert_eq!(
        as_in_guide(event, offset),
        serde_json::from_str::<Value>(data)?
    );
    Ok(())
}

fn parse_message(block: &str) -> HttpMessage<'_> {
    let text = block.split("\n```").next().unwrap_or_default();
    let (head, body) = text.split_once("\n\n").unwrap_or((text, ""));
    let mut lines = head.lines();
    HttpMessage {
        first_line: lines.next().unwrap_or_default(),
        headers: lines.filter_map(|line| line.split_once(": ")).collect(),
        body,
    }
}

/// Sends a request with only the headers that the example shows.
async fn send(
    connection: &mut Connection,
    message: &HttpMessage<'_>,
    token: &str,
) -> Result<Reply> {
    let (method, path) = message
        .first_line
        .split_once(' ')
        .context("a request line")?;
    let mut request = Request::builder()
        .method(method)
        .uri(path)
        .header("host", connection.address().to_string());
    for (name, value) in &message.headers {
        request = request.header(*name, value.replace("$TOKEN", token));
    }
    connection
        .request(request.body(Full::new(Bytes::from(message.body.to_owned())))?)
        .await
}

/// Replaces the times with the example's, and subtracts `offset` from the revisions.
fn as_in_guide(value: Value, offset: i64) -> Value {
    match value {
        Value::String(text) if text.parse::<Time>().is_ok() => GUIDE_TIME.into(),
        Value::Array(items) => items
            .into_iter()
            .map(|item| as_in_guide(item, offset))
            .collect(),
        Value::Object(members) => members
            .into_iter()
            .map(|(name, member)| match member.as_i64() {
                Some(revision) if name.to_lowercase().ends_with("revision") => {
                    (name, (revision - offset).into())
                }
                _ => (name, as_in_guide(member, offset)),
            })
            .collect(),
        other => other,
    }
}
