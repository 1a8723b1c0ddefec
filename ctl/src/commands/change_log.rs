//! `ipamctl claim log` and `ipamctl pool log`: who changed what and when, with one row for each field.

use api::views::ObjectChange;
use client::Filter;
use ctl_core::context::Context;
use ctl_core::failure::CliError;
use ctl_core::output::{Column, Row, columns, shown};
use serde::Serialize;
use serde_json::Value;

use super::history::print_history_list;
use crate::args::ChangeLogArguments;

pub(super) async fn print_claim_log(
    context: &Context,
    asked: &ChangeLogArguments,
) -> Result<(), CliError> {
    let (client, tenant) = (&context.client, context.tenant()?);
    let page = |filter| async move { client.claim_changes(tenant, &asked.name, &filter).await };
    print_history_list(context, Filter::new(), &asked.paging, page, |items| {
        context.output.list(&to_rows(items), None)
    })
    .await
}

pub(super) async fn print_pool_log(
    context: &Context,
    asked: &ChangeLogArguments,
) -> Result<(), CliError> {
    let (client, tenant) = (&context.client, context.tenant()?);
    let page = |filter| async move { client.pool_changes(tenant, &asked.name, &filter).await };
    print_history_list(context, Filter::new(), &asked.paging, page, |items| {
        context.output.list(&to_rows(items), None)
    })
    .await
}

#[derive(Serialize)]
struct FieldRow(Vec<String>);

impl Row for FieldRow {
    const COLUMNS: &'static [Column] = columns!("REVISION" "TIME" "WHO" "CHANGE" "FIELD" "BEFORE" "AFTER"; wide "NAME" "GENERATION");

    fn name(&self) -> String {
        self.0[0].clone()
    }

    fn cells(&self, _: u64) -> Vec<String> {
        self.0.clone()
    }
}

fn to_rows(changes: Vec<ObjectChange>) -> Vec<FieldRow> {
    let text = |value: Value| match value {
        Value::Null => String::new(),
        Value::String(text) if !text.is_empty() => text,
        other => other.to_string(),
    };
    let mut rows = Vec::new();
    for change in changes {
        let fields = change.fields.into_iter().map(|mut it| {
            // For `exclude` and `aliases`, which can be long lists, show only the entries that differ.
            if let (Value::Array(before), Value::Array(after), "exclude" | "aliases") =
                (&mut it.before, &mut it.after, it.field.as_str())
            {
                let old = before.clone();
                before.retain(|entry| !after.contains(entry));
                after.retain(|entry| !old.contains(entry));
            }
            let key = shown(it.key.map(|key| format!(".{key}")));
            [it.field + &key, text(it.before), text(it.after)]
        });
        let unknown = change
            .values_unknown
            .then(|| ["(not recorded)", "?", "?"].map(String::from));
        let mut fields: Vec<[String; 3]> = fields.chain(unknown).collect();
        fields.resize(fields.len().max(1), Default::default());
        let who = shown(change.actor.or(change.source));
        let first = [
            change.revision.to_string(),
            change.at.to_string(),
            who,
            change.kind,
        ];
        let last = [change.name.to_string(), shown(change.generation)];
        rows.extend(
            fields
                .iter()
                .map(|field| FieldRow([&first[..], field, &last].concat())),
        );
    }
    rows
}
