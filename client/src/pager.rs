//! Filters a list, and reads it page by page.

use api::requests::query::LIMIT_MAX;
use api::views::List;

use crate::request::Request;
use crate::{Answer, Error};

/// Filters and pagination for a list.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Filter {
    limit: Option<u64>,
    page_token: Option<String>,
    pairs: Vec<(&'static str, String)>,
}

impl Filter {
    /// Creates a filter that matches every item and selects the first page.
    pub fn new() -> Self {
        Self::default()
    }

    /// Adds a query parameter of the list, such as `pool`, `owner` or `labelSelector`.
    #[must_use]
    pub fn by(mut self, parameter: &'static str, value: impl Into<String>) -> Self {
        self.pairs.push((parameter, value.into()));
        self
    }

    /// Sets the maximum number of items on the page.
    #[must_use]
    pub fn limit(mut self, limit: u64) -> Self {
        self.limit = Some(limit);
        self
    }

    /// Continues from the previous page's `nextPageToken`.
    #[must_use]
    pub fn page_token(mut self, token: impl Into<String>) -> Self {
        self.page_token = Some(token.into());
        self
    }

    pub(crate) fn add_to_query(&self, mut request: Request) -> Request {
        request.query.extend(self.pairs.iter().cloned());
        request
            .query("limit", self.limit)
            .query("pageToken", self.page_token.as_ref())
    }
}

/// Reads a list page by page, and remembers the position. [`claim_list`](crate::Client::claim_list) and
/// [`pool_list`](crate::Client::pool_list) have examples.
///
/// Each page is a call of its own, with the client's deadline and consistency. So the pages may show different
/// revisions.
#[derive(Debug, Clone)]
pub struct Pager {
    filter: Filter,
    next_page_token: Option<String>,
    is_done: bool,
}

impl Pager {
    /// Starts at the page that `filter` selects. Without a limit in the filter, pages are as large as the server allows.
    pub fn new(mut filter: Filter) -> Self {
        filter.limit.get_or_insert(LIMIT_MAX);
        Self {
            next_page_token: filter.page_token.take(),
            filter,
            is_done: false,
        }
    }

    /// Sets the maximum number of items on each later page.
    pub fn set_limit(&mut self, limit: u64) {
        self.filter.limit = Some(limit);
    }

    /// Whether the last page has been read.
    pub fn is_done(&self) -> bool {
        self.is_done
    }

    /// Reads the next page with `list`, or returns `None` after the last. An empty page need not be the last.
    ///
    /// # Errors
    /// The error that `list` returns. The next call then asks for the same page.
    pub async fn next<'a, T, F: Future<Output = Result<Answer<List<T>>, Error>>>(
        &'a mut self,
        list: impl FnOnce(&'a Filter) -> F,
    ) -> Result<Option<List<T>>, Error> {
        if self.is_done {
            return Ok(None);
        }
        self.filter.page_token.clone_from(&self.next_page_token);
        let page = list(&self.filter).await?.body;
        self.next_page_token.clone_from(&page.next_page_token);
        self.is_done = page.next_page_token.is_none();
        Ok(Some(page))
    }

    /// Reads the items of all remaining pages with `list`.
    ///
    /// # Errors
    /// The first error that `list` returns.
    pub async fn collect<T, F: Future<Output = Result<Answer<List<T>>, Error>>>(
        mut self,
        mut list: impl FnMut(Filter) -> F,
    ) -> Result<Vec<T>, Error> {
        let mut items = Vec::new();
        while let Some(page) = self.next(|filter| list(filter.clone())).await? {
            items.extend(page.items);
        }
        Ok(items)
    }
}
