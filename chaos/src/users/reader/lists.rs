//! The paged lists of the API, and what identifies an item of each list while it is renamed or moved.

use api::routes::{Operation, ResponseBody, operations};
use serde_json::Value;

use super::changes::{ChangingTenant, FIXED_NAME};

const KUBERNETES_LISTS: [&str; 3] = ["ipclaims", "ippools", "ipallocations"];

/// A list with page tokens.
#[derive(Debug, Clone, Copy)]
pub enum PagedList {
    /// A list under `/v1`.
    Route(&'static Operation),
    /// The list of this resource in the Kubernetes API.
    Kubernetes(&'static str),
}

impl PagedList {
    /// Every route that takes a page token, and the Kubernetes lists.
    pub fn all() -> Vec<Self> {
        let is_paged = |route: &&Operation| has_parameter(route, "pageToken");
        let routes = operations().filter(is_paged).map(Self::Route);
        routes
            .chain(KUBERNETES_LISTS.map(Self::Kubernetes))
            .collect()
    }

    /// The route's ID, or the Kubernetes resource.
    pub fn name(&self) -> &'static str {
        match self {
            Self::Route(route) => route.id,
            Self::Kubernetes(resource) => resource,
        }
    }

    pub(super) fn page_path(
        &self,
        tenant: &ChangingTenant,
        limit: usize,
        token: Option<&str>,
    ) -> String {
        let name = &tenant.name;
        let mut query = form_urlencoded::Serializer::new(String::new());
        query.append_pair("limit", &limit.to_string());
        let path = match self {
            Self::Kubernetes(resource) => {
                query.extend_pairs(token.map(|token| ("continue", token)));
                format!("/kube/{name}/apis/ipam.miloapis.com/v1alpha1/{resource}")
            }
            Self::Route(route) => {
                // Only the first page is linearizable, because later pages must cope with a node that lags.
                let first = ("consistency", "linearizable");
                query.extend_pairs([token.map_or(first, |token| ("pageToken", token))]);
                // Keep the other clients' objects out of the lists of all tenants.
                let cidr = format!("{}0/24", tenant.network);
                let filters = [("within", &cidr), ("cidr", &cidr), ("tenant", name)];
                let filters = filters.into_iter().filter(|_| !route.path.contains('{'));
                let filters = filters.chain([("q", &tenant.network)]);
                query.extend_pairs(filters.filter(|(key, _)| has_parameter(route, key)));
                let path = route.path.replace("{tenant}", name);
                path.replace("{pool}", FIXED_NAME)
                    .replace("{claim}", FIXED_NAME)
            }
        };
        format!("{path}?{}", query.finish())
    }

    /// The identities of a page's items that belong to the tenant, and the token of the next page.
    pub(super) fn objects_and_token(
        &self,
        tenant: &ChangingTenant,
        page: &Value,
    ) -> (Vec<String>, Option<String>) {
        let items = page["items"].as_array().into_iter().flatten();
        let own = items.filter(|item| item.get("tenant").is_none_or(|it| *it == *tenant.name));
        let objects = own.map(|item| {
            let fields = self.identifying_fields(item).iter();
            let values = fields.filter_map(|field| item.pointer(field));
            values.map(Value::to_string).collect::<Vec<_>>().join(" ")
        });
        let token = page["nextPageToken"].as_str();
        let token = token.or(page["metadata"]["continue"].as_str());
        let token = token.filter(|token| !token.is_empty());
        (objects.collect(), token.map(str::to_owned))
    }

    /// The fields that stay the same while an item exists. The reader gives each claim a unique description.
    fn identifying_fields(&self, item: &Value) -> &'static [&'static str] {
        let Self::Route(route) = self else {
            return &["/metadata/uid"];
        };
        match route.responses[0].body {
            ResponseBody::ListOf("Claim") => &["/description"],
            ResponseBody::ListOf("SearchHit") if item["kind"] == "Claim" => &["/description"],
            ResponseBody::ListOf("SearchHit" | "Pool") => &["/cidrs", "/status/allocatedCIDRs"],
            ResponseBody::ListOf("Allocation") => &["/cidr", "/purpose"],
            ResponseBody::ListOf("Holding") => &["/cidr", "/generation"],
            _ => &["/revision", "/type", "/name", "/claim", "/pool"],
        }
    }
}

fn has_parameter(route: &Operation, name: &str) -> bool {
    route.query_and_headers().any(|it| it.name == name)
}
