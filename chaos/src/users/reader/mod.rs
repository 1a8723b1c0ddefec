//! A reader that pages through a list while the listed objects are renamed, moved, released, split and merged.
//!
//! Between two pages, the reader makes one change and then reads the whole list while nothing changes. An object that is
//! in all of these readings existed throughout the listing. The checker `complete_lists` compares those objects with the
//! pages. Each page comes from a random node, which may lag behind the others or have restarted.

mod changes;
mod lists;

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::Duration;

use anyhow::{Result, ensure};
use rand::RngExt;
use rand::rngs::StdRng;
use serde_json::Value;

use super::session::Session;
use crate::history::Listing;
use changes::ChangingTenant;
pub use lists::PagedList;

const RESPONSE_TIMEOUT: Duration = Duration::from_secs(10);
/// Maximum number of changes during one listing. Later pages follow at once, so that a long list ends.
const CHANGES_PER_LISTING_MAX: usize = 10;
/// The number of listings after which the reader starts again with a new tenant.
const LISTINGS_PER_TENANT: u64 = 8;

/// The client.
#[derive(Debug)]
pub struct ListReader {
    session: Session,
    tenant: Option<ChangingTenant>,
    listing_count: u64,
}

impl ListReader {
    /// Creates a reader that uses these nodes.
    pub fn new(nodes: &[SocketAddr], random: StdRng) -> Self {
        Self {
            session: Session::new(nodes, RESPONSE_TIMEOUT, random),
            tenant: None,
            listing_count: 0,
        }
    }

    /// Pages through a list. Returns `None` if the listing proves nothing: the cluster has asked for a new listing, or a
    /// change has an unknown outcome, and so could take effect at any later time.
    ///
    /// # Errors
    /// A node refuses a valid request, or the cluster has stopped answering.
    pub async fn page_through(&mut self, list: &PagedList) -> Result<Option<Listing>> {
        self.listing_count += 1;
        let mut tenant = match self.tenant.take() {
            Some(tenant) => tenant,
            None => ChangingTenant::create(&mut self.session, self.listing_count).await?,
        };
        let listing = self.page_during_changes(list, &mut tenant).await?;
        if listing.is_none() || self.listing_count.is_multiple_of(LISTINGS_PER_TENANT) {
            tenant.delete(&mut self.session).await?;
        } else {
            self.tenant = Some(tenant);
        }
        Ok(listing)
    }

    async fn page_during_changes(
        &mut self,
        list: &PagedList,
        tenant: &mut ChangingTenant,
    ) -> Result<Option<Listing>> {
        let limit = self.session.random.random_range(1..=5);
        let mut throughout = self.read_quietly(list, tenant).await?;
        let (mut listed, mut token, mut change_count) = (Vec::new(), None, 0);
        loop {
            let Some((objects, next)) = self.read_page(list, tenant, limit, token).await? else {
                return Ok(None);
            };
            let is_due = !objects.is_empty() && change_count < CHANGES_PER_LISTING_MAX;
            listed.extend(objects);
            token = next;
            if token.is_some() && is_due {
                change_count += 1;
                if !tenant.change(&mut self.session).await? {
                    return Ok(None);
                }
            }
            if token.is_none() || is_due {
                throughout = &throughout & &self.read_quietly(list, tenant).await?;
            }
            if token.is_none() {
                return Ok(Some(Listing {
                    list: list.name().to_owned(),
                    throughout: throughout.into_iter().collect(),
                    listed,
                }));
            }
        }
    }

    /// Reads the whole list while the tenant does not change. Leaves out objects that cannot be told apart.
    async fn read_quietly(
        &mut self,
        list: &PagedList,
        tenant: &ChangingTenant,
    ) -> Result<BTreeSet<String>> {
        let (mut all, mut token) = (Vec::new(), None);
        loop {
            let Some((objects, next)) = self.read_page(list, tenant, 1_000, token).await? else {
                (all, token) = (Vec::new(), None);
                continue;
            };
            all.extend(objects);
            token = next;
            if token.is_none() {
                break;
            }
        }
        all.sort_unstable();
        let unique = all.chunk_by(|a, b| a == b).filter(|same| same.len() == 1);
        Ok(unique.flatten().cloned().collect())
    }

    /// Returns a page's objects and the next token; `None` if the token has expired.
    async fn read_page(
        &mut self,
        list: &PagedList,
        tenant: &ChangingTenant,
        limit: usize,
        token: Option<String>,
    ) -> Result<Option<(Vec<String>, Option<String>)>> {
        let path = list.page_path(tenant, limit, token.as_deref());
        let page = self.session.send("GET", &path, &Value::Null).await?;
        if page.status == 410 && token.is_some() {
            return Ok(None);
        }
        ensure!(page.is_success(), "GET {path}: {}", page.body);
        Ok(Some(list.objects_and_token(tenant, &page.body)))
    }
}
