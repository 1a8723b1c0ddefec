//! Filters a list, and reads it page by page.

use api::problem::Code;
use api::requests::query::LIMIT_MAX;
use api::views::List;

use crate::request::Request;
use crate::{Answer, Error};

/// How often a pager begins an expired listing again before it returns the error.
const RESTARTS_MAX: u32 = 20;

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
/// revisions, but an object that exists during the whole listing appears exactly once. If the server can no longer
/// ensure that, the listing *expires* with 410 `compacted`. [`Pager::collect`] then begins again.
#[derive(Debug, Clone)]
pub struct Pager {
    filter: Filter,
    next_page_token: Option<String>,
    is_done: bool,
    restarts_left: u32,
    has_restarted: bool,
    /// The revision of the last page.
    revision: u64,
}

impl Pager {
    /// Starts at the page that `filter` selects. Without a limit in the filter, pages are as large as the server allows.
    pub fn new(mut filter: Filter) -> Self {
        filter.limit.get_or_insert(LIMIT_MAX);
        Self {
            // The caller has the pages before its token, so a pager cannot begin such a listing again.
            restarts_left: if filter.page_token.is_none() {
                RESTARTS_MAX
            } else {
                0
            },
            has_restarted: false,
            revision: 0,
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
        self.read_page(list, false).await
    }

    /// Like [`Pager::next`], but if the listing has expired, returns an empty page and begins again at the first page.
    /// The caller must check [`Pager::has_restarted`], because it will get the earlier items again.
    ///
    /// # Errors
    /// Any other error that `list` returns, or the expiry if it keeps recurring.
    pub async fn next_or_restart<'a, T, F: Future<Output = Result<Answer<List<T>>, Error>>>(
        &'a mut self,
        list: impl FnOnce(&'a Filter) -> F,
    ) -> Result<Option<List<T>>, Error> {
        self.read_page(list, true).await
    }

    /// Whether the last call of [`Pager::next_or_restart`] has begun the listing again.
    pub fn has_restarted(&self) -> bool {
        self.has_restarted
    }

    /// Reads the items of all remaining pages with `list`. If the listing expires, reads all of its pages again.
    ///
    /// # Errors
    /// The first error that `list` returns.
    pub async fn collect<T, F: Future<Output = Result<Answer<List<T>>, Error>>>(
        self,
        list: impl FnMut(Filter) -> F,
    ) -> Result<Vec<T>, Error> {
        self.filter_map(list, Some).await
    }

    /// Like [`Pager::collect`], but keeps only what `keep` returns for each item.
    ///
    /// # Errors
    /// The first error that `list` returns.
    pub async fn filter_map<T, U, F: Future<Output = Result<Answer<List<T>>, Error>>>(
        mut self,
        mut list: impl FnMut(Filter) -> F,
        mut keep: impl FnMut(T) -> Option<U>,
    ) -> Result<Vec<U>, Error> {
        let mut items = Vec::new();
        while let Some(page) = self.next_or_restart(|filter| list(filter.clone())).await? {
            if self.has_restarted {
                items.clear();
            }
            items.extend(page.items.into_iter().filter_map(&mut keep));
        }
        Ok(items)
    }

    async fn read_page<'a, T, F: Future<Output = Result<Answer<List<T>>, Error>>>(
        &'a mut self,
        list: impl FnOnce(&'a Filter) -> F,
        may_restart: bool,
    ) -> Result<Option<List<T>>, Error> {
        self.has_restarted = false;
        if self.is_done {
            return Ok(None);
        }
        self.filter.page_token.clone_from(&self.next_page_token);
        let may_restart = may_restart && self.restarts_left > 0;
        let page = match list(&self.filter).await {
            Err(Error::Refused(problem))
                if may_restart && problem.known_code() == Some(Code::Compacted) =>
            {
                (self.restarts_left, self.has_restarted) = (self.restarts_left - 1, true);
                List {
                    items: Vec::new(),
                    next_page_token: None,
                    revision: self.revision,
                }
            }
            answer => answer?.body,
        };
        self.revision = page.revision;
        self.next_page_token.clone_from(&page.next_page_token);
        self.is_done = page.next_page_token.is_none() && !self.has_restarted;
        Ok(Some(page))
    }
}
