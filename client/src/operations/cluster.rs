//! Client methods for the cluster's status, membership and settings. The client never retries a membership change automatically.

use api::requests::MemberAdd;
use api::views::{Cluster, Digest, Rebuild, Settings};
use serde::Serialize;

use crate::request::{Request, RetrySafety};
use crate::{Answer, Client, Error};

impl Client {
    /// Shows the cluster as the responding node sees it.
    pub async fn cluster_show(&self) -> Result<Answer<Cluster>, Error> {
        self.call(Request::get("/v1/cluster".to_owned())).await
    }

    /// Shows a hash of the responding node's state at `revision`, or at the latest revision if `None`.
    pub async fn digest_show(&self, revision: Option<u64>) -> Result<Answer<Digest>, Error> {
        self.call(Request::get("/v1/cluster/digest".to_owned()).query("revision", revision))
            .await
    }

    /// Adds a node as a learner.
    pub async fn member_add(&self, id: u64, member: &MemberAdd) -> Result<Answer<Cluster>, Error> {
        self.mutate(
            Request::post(
                format!("/v1/cluster/members/{id}"),
                RetrySafety::NotRepeatable,
            )
            .json(member)?,
        )
        .await
    }

    /// Promotes a learner to a voter.
    pub async fn member_promote(&self, id: u64) -> Result<Answer<Cluster>, Error> {
        self.mutate(Request::post(
            format!("/v1/cluster/members/{id}/promote"),
            RetrySafety::NotRepeatable,
        ))
        .await
    }

    /// Removes a member.
    pub async fn member_remove(&self, id: u64) -> Result<Answer<Cluster>, Error> {
        self.mutate(Request::delete(
            format!("/v1/cluster/members/{id}"),
            RetrySafety::NotRepeatable,
        ))
        .await
    }

    /// Transfers leadership to a voter.
    pub async fn member_lead(&self, id: u64) -> Result<Answer<Cluster>, Error> {
        self.mutate(Request::post(
            format!("/v1/cluster/members/{id}/lead"),
            RetrySafety::Repeatable,
        ))
        .await
    }

    /// Starts rebuilding a member's state. Call it again until the result is `done`.
    pub async fn member_rebuild(&self, id: u64) -> Result<Answer<Rebuild>, Error> {
        self.mutate(Request::post(
            format!("/v1/cluster/members/{id}/rebuild"),
            RetrySafety::Repeatable,
        ))
        .await
    }

    /// Activates the newest state version, if all members support it.
    pub async fn cluster_upgrade(&self) -> Result<Answer<Cluster>, Error> {
        self.mutate(Request::post(
            "/v1/cluster/upgrade".to_owned(),
            RetrySafety::Repeatable,
        ))
        .await
    }

    /// Sets the cluster's wall time back to the time of the hosts' clocks, and corrects the dates in the history.
    pub async fn time_correct(&self) -> Result<Answer<api::views::TimeCorrected>, Error> {
        let path = "/v1/cluster/time/correct".to_owned();
        self.mutate(Request::post(path, RetrySafety::Repeatable))
            .await
    }

    /// Shows the settings that all nodes share.
    pub async fn settings_show(&self) -> Result<Answer<Settings>, Error> {
        self.read(Request::get("/v1/cluster/settings".to_owned()))
            .await
    }

    /// Edits the settings that all nodes share.
    pub async fn settings_edit(&self, patch: &impl Serialize) -> Result<Answer<Settings>, Error> {
        self.mutate(Request::patch("/v1/cluster/settings".to_owned()).json(patch)?)
            .await
    }
}
