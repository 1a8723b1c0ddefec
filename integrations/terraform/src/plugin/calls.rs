//! The gRPC methods: each decodes its request, calls the provider, and encodes the outcome.

use hyper::body::Incoming;
use prost::Message;
use serde_json::Value;
use tonic::Status;
use tonic::body::Body;
use tonic::server::Grpc;
use tonic_prost::ProstCodec;

use super::encode::{diagnostics, dynamic, path, schema};
use super::messages::{
    ApplyResponse, ChangeRequest, ConfigRequest, DiagnosticsResponse, DynamicValue, Empty,
    ImportRequest, ImportResponse, ImportedResource, PlanResponse, ReadRequest, SchemaResponse,
    StateResponse, UpgradeRequest,
};
use crate::attributes::Kind;
use crate::data_sources::DataSource;
use crate::diagnostic::Failure;
use crate::provider::{Outcome, Provider};
use crate::schema::Type;
use crate::{plan, refresh, session, value};

pub(super) async fn route(
    provider: &Provider,
    request: hyper::Request<Incoming>,
) -> hyper::Response<Body> {
    let method = request.uri().path().to_owned();
    match method.trim_start_matches("/tfplugin6.Provider/") {
        "GetProviderSchema" => unary(request, |_: Empty| async { Ok(schemas()) }).await,
        "ValidateResourceConfig" => unary(request, |call| async move { validate(&call) }).await,
        "UpgradeResourceState" => unary(request, |call| async move { upgrade(call) }).await,
        "ConfigureProvider" => {
            unary(request, |call| async move { configure(provider, &call) }).await
        }
        "ReadResource" => unary(request, |call| read(provider, call)).await,
        "PlanResourceChange" => unary(request, |call| plan_change(provider, call)).await,
        "ApplyResourceChange" => unary(request, |call| apply_change(provider, call)).await,
        "ImportResourceState" => unary(request, |call| import(provider, call)).await,
        "ReadDataSource" => unary(request, |call| read_data_source(provider, call)).await,
        // A stop cancels nothing: an abandoned create could leak its block, and every call has a deadline.
        "ValidateProviderConfig"
        | "ValidateDataResourceConfig"
        | "StopProvider"
        | "/plugin.GRPCController/Shutdown" => {
            unary(request, |_: Empty| async { Ok(Empty {}) }).await
        }
        _ => Status::unimplemented(method.as_str()).into_http(),
    }
}

async fn unary<Call, Reply, Handling>(
    request: hyper::Request<Incoming>,
    handler: impl Fn(Call) -> Handling,
) -> hyper::Response<Body>
where
    Call: Message + Default + 'static,
    Reply: Message + 'static,
    Handling: Future<Output = Result<Reply, Status>>,
{
    let service = tower::service_fn(move |call: tonic::Request<Call>| {
        let handling = handler(call.into_inner());
        async move { handling.await.map(tonic::Response::new) }
    });
    let mut grpc = Grpc::new(ProstCodec::<Reply, Call>::default());
    grpc.unary(service, request).await
}

fn schemas() -> SchemaResponse {
    SchemaResponse {
        provider: Some(schema(&session::attributes())),
        resource_schemas: Kind::ALL
            .map(|kind| (kind.type_name(), schema(kind.attributes())))
            .into(),
        data_source_schemas: DataSource::ALL
            .map(|source| (source.type_name(), schema(&source.attributes())))
            .into(),
    }
}

fn validate(call: &ConfigRequest) -> Result<DiagnosticsResponse, Status> {
    let config = decoded(call.config.as_ref())?;
    let result = plan::validate(kind_of(&call.type_name)?, &config);
    Ok(DiagnosticsResponse {
        diagnostics: diagnostics(Vec::new(), result, &config),
    })
}

fn upgrade(call: UpgradeRequest) -> Result<StateResponse, Status> {
    let attributes = kind_of(&call.type_name)?.attributes();
    let stored = call.raw_state.unwrap_or_default().json;
    let stored: Value = serde_json::from_slice(&stored)
        .map_err(|error| Status::invalid_argument(error.to_string()))?;
    let state = Type::Object(attributes.to_vec()).conform(&stored);
    Ok(StateResponse {
        state: Some(dynamic(&state)),
        ..StateResponse::default()
    })
}

fn configure(provider: &Provider, call: &ConfigRequest) -> Result<DiagnosticsResponse, Status> {
    let result = provider.configure(&decoded(call.config.as_ref())?);
    Ok(DiagnosticsResponse {
        diagnostics: diagnostics(Vec::new(), result, &Value::Null),
    })
}

async fn read(provider: &Provider, call: ReadRequest) -> Result<StateResponse, Status> {
    let (kind, state) = (
        kind_of(&call.type_name)?,
        decoded(call.current_state.as_ref())?,
    );
    let mut outcome = Outcome::default();
    let result = provider.read(kind, &state, &mut outcome).await;
    Ok(StateResponse {
        state: Some(dynamic(&outcome.state)),
        diagnostics: diagnostics(outcome.warnings, result, &state),
        private: outcome.private,
    })
}

async fn plan_change(provider: &Provider, call: ChangeRequest) -> Result<PlanResponse, Status> {
    let kind = kind_of(&call.type_name)?;
    let (prior, config) = (
        decoded(call.prior_state.as_ref())?,
        decoded(call.config.as_ref())?,
    );
    let mut outcome = Outcome::default();
    let result = provider
        .plan(kind, &prior, &config, &call.private, &mut outcome)
        .await;
    Ok(PlanResponse {
        planned_state: Some(dynamic(&outcome.state)),
        requires_replace: outcome.replace.into_iter().map(path).collect(),
        planned_private: outcome.private,
        diagnostics: diagnostics(outcome.warnings, result, &config),
    })
}

async fn apply_change(provider: &Provider, call: ChangeRequest) -> Result<ApplyResponse, Status> {
    let (kind, config) = (kind_of(&call.type_name)?, decoded(call.config.as_ref())?);
    let (prior, planned) = (
        decoded(call.prior_state.as_ref())?,
        decoded(call.planned_state.as_ref())?,
    );
    let mut outcome = Outcome::default();
    let result = provider.apply(kind, &prior, &planned, &mut outcome).await;
    Ok(ApplyResponse {
        new_state: Some(dynamic(&outcome.state)),
        diagnostics: diagnostics(outcome.warnings, result, &config),
    })
}

async fn import(provider: &Provider, call: ImportRequest) -> Result<ImportResponse, Status> {
    let kind = kind_of(&call.type_name)?;
    let (mut imported_resources, mut warnings) = (Vec::new(), Vec::new());
    let result: Result<(), Failure> = async {
        let session = provider.session()?;
        let state = refresh::import(&session, kind, &call.id, &mut warnings).await?;
        imported_resources.push(ImportedResource {
            type_name: kind.type_name(),
            state: Some(dynamic(&state)),
        });
        Ok(())
    }
    .await;
    Ok(ImportResponse {
        imported_resources,
        diagnostics: diagnostics(warnings, result, &Value::Null),
    })
}

async fn read_data_source(
    provider: &Provider,
    call: ConfigRequest,
) -> Result<StateResponse, Status> {
    let source = DataSource::ALL
        .into_iter()
        .find(|source| source.type_name() == call.type_name);
    let source = source.ok_or_else(|| Status::not_found(call.type_name.as_str()))?;
    let config = decoded(call.config.as_ref())?;
    let mut state = Value::Null;
    let result: Result<(), Failure> = async {
        let session = provider.session()?;
        state = source.read(&session, &config).await?;
        Ok(())
    }
    .await;
    Ok(StateResponse {
        state: Some(dynamic(&state)),
        diagnostics: diagnostics(Vec::new(), result, &config),
        private: Vec::new(),
    })
}

fn kind_of(type_name: &str) -> Result<Kind, Status> {
    let kind = Kind::ALL
        .into_iter()
        .find(|kind| kind.type_name() == type_name);
    kind.ok_or_else(|| Status::not_found(type_name))
}

fn decoded(encoded: Option<&DynamicValue>) -> Result<Value, Status> {
    let bytes = encoded
        .map(|one| one.msgpack.as_slice())
        .unwrap_or_default();
    value::decode(bytes).map_err(|error| Status::invalid_argument(error.to_string()))
}
