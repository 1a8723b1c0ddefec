//! A benchmark workload that releases each claim immediately, so that the number of allocations stays constant.

use anyhow::Result;

use super::claims::{Claimant, Claims};
use super::http::Answer;
use super::{Client, Target};

/// Where they go. A turn is a claim and its release.
#[derive(Debug)]
pub(crate) struct Churn(pub(crate) Claims);

impl Target for Churn {
    type Client = Churner;

    async fn connect(&self, number: usize) -> Result<Churner> {
        Ok(Churner(self.0.connect(number).await?))
    }
}

/// One connection that claims and releases.
#[derive(Debug)]
pub(crate) struct Churner(Claimant);

impl Client for Churner {
    /// Whether the outcome of both was known in time. A disk that stands still for seconds is no reason to end the load.
    type Told = bool;

    async fn turn(&mut self) -> Result<bool> {
        let claimed = known(&self.0.claim().await?, 201)?;
        let released = self.0.release().await?;
        Ok(claimed && known(&released, 200)?)
    }
}

/// Whether it was done; an error where the answer is neither that nor 504 `outcome_unknown`.
fn known(answer: &Answer<'_>, done: u16) -> Result<bool> {
    if answer.status == 504 {
        return Ok(false);
    }
    answer.expect(done)?;
    Ok(true)
}
