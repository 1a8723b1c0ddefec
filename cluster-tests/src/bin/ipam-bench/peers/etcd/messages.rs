//! The protobuf messages that the etcd benchmarks need, from `rpc.proto` of etcd 3.4 (`etcdserverpb`).
//!
//! Only the fields in use are declared; protobuf skips the others.

use prost::Message;

#[derive(Clone, PartialEq, Message)]
pub(super) struct RangeRequest {
    #[prost(bytes = "vec", tag = "1")]
    pub(super) key: Vec<u8>,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct RangeResponse {
    #[prost(message, repeated, tag = "2")]
    pub(super) kvs: Vec<KeyValue>,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct KeyValue {
    #[prost(bytes = "vec", tag = "1")]
    pub(super) key: Vec<u8>,
    #[prost(bytes = "vec", tag = "5")]
    pub(super) value: Vec<u8>,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct TxnRequest {
    #[prost(message, repeated, tag = "1")]
    pub(super) compare: Vec<Compare>,
    #[prost(message, repeated, tag = "2")]
    pub(super) success: Vec<RequestOp>,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct Compare {
    /// 0: equal.
    #[prost(int32, tag = "1")]
    result: i32,
    /// 1: the revision at which the key was made.
    #[prost(int32, tag = "2")]
    target: i32,
    #[prost(bytes = "vec", tag = "3")]
    key: Vec<u8>,
    #[prost(oneof = "CompareTarget", tags = "5")]
    wanted: Option<CompareTarget>,
}

#[derive(Clone, PartialEq, prost::Oneof)]
enum CompareTarget {
    #[prost(int64, tag = "5")]
    CreateRevision(i64),
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct RequestOp {
    #[prost(oneof = "RequestOpKind", tags = "2")]
    request: Option<RequestOpKind>,
}

#[derive(Clone, PartialEq, prost::Oneof)]
enum RequestOpKind {
    #[prost(message, tag = "2")]
    Put(PutRequest),
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct PutRequest {
    #[prost(bytes = "vec", tag = "1")]
    key: Vec<u8>,
    #[prost(bytes = "vec", tag = "2")]
    value: Vec<u8>,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct TxnResponse {
    #[prost(bool, tag = "2")]
    pub(super) succeeded: bool,
}

/// The first two fields of `AuthUserAddRequest`, `AuthUserGrantRoleRequest` and `AuthenticateRequest`.
#[derive(Clone, PartialEq, Message)]
pub(super) struct UserRequest {
    #[prost(string, tag = "1")]
    pub(super) name: String,
    #[prost(string, tag = "2")]
    pub(super) password_or_role: String,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct AuthenticateResponse {
    #[prost(string, tag = "2")]
    pub(super) token: String,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct StatusResponse {
    #[prost(message, optional, tag = "1")]
    pub(super) header: Option<ResponseHeader>,
    #[prost(uint64, tag = "4")]
    pub(super) leader: u64,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct ResponseHeader {
    #[prost(uint64, tag = "2")]
    pub(super) member_id: u64,
}

impl Compare {
    /// Holds where the key is not there: then it was made at revision 0.
    pub(super) fn key_is_absent(key: &str) -> Self {
        Self {
            result: 0,
            target: 1,
            key: key.into(),
            wanted: Some(CompareTarget::CreateRevision(0)),
        }
    }
}

impl RequestOp {
    pub(super) fn put(key: &str, value: &str) -> Self {
        Self {
            request: Some(RequestOpKind::Put(PutRequest {
                key: key.into(),
                value: value.into(),
            })),
        }
    }
}
