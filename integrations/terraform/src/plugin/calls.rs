//! The gRPC methods: each decodes its request, calls the provider, and encodes the outcome.

use hyper::body::Incoming;
use prost::Message;
use serde_json::Value;
use tonic::Status;
use tonic::body::Body;
use tonic::server::Grpc;
use tonic_prost::ProstCodec;

use super::encode::{
    encode_attribute_path, encode_diagnostics, encode_dynamic_value, encode_schema,
};
use super::messages::{
    ApplyResponse, ConfigRequest, DiagnosticsResponse, DynamicValue, Empty, ImportRequest,
    ImportResponse, ImportedResource, PlanOrApplyRequest, PlanResponse, ReadResourceRequest,
    SchemaResponse, ServerCapabilities, StateResponse, UpgradeStateRequest,
};
use crate::attributes::ResourceKind;
use crate::data_sources::DataSource;
use crate::diagnostic::ProviderError;
use crate::private::ResourcePrivateState;
use crate::provider::{Provider, ProviderCallOutcome};
use crate::schema::AttributeType;
use crate::{plan, recovery, refresh, session, value};

pub(super) async fn route_grpc_request(
    provider: &Provider,
    request: hyper::Request<Incoming>,
) -> hyper::Response<Body> {
    let method = request.uri().path().to_owned();
    match method.trim_start_matches("/tfplugin6.Provider/") {
        "GetProviderSchema" => {
            serve_unary_call(request, |_: Empty| async { Ok(get_provider_schema()) }).await
        }
        "ValidateResourceConfig" => {
            serve_unary_call(
                request,
                |call| async move { validate_resource_config(&call) },
            )
            .await
        }
        "UpgradeResourceState" => {
            serve_unary_call(request, |call| async move {
                upgrade_resource_state(provider, call)
            })
            .await
        }
        "ConfigureProvider" => {
            serve_unary_call(request, |call| async move {
                configure_provider(provider, &call)
            })
            .await
        }
        "ReadResource" => serve_unary_call(request, |call| read_resource(provider, call)).await,
        "PlanResourceChange" => serve_unary_call(request, |call| plan_change(provider, call)).await,
        "ApplyResourceChange" => {
            serve_unary_call(request, |call| apply_change(provider, call)).await
        }
        "ImportResourceState" => {
            serve_unary_call(request, |call| import_resource_state(provider, call)).await
        }
        "ReadDataSource" => {
            serve_unary_call(request, |call| read_data_source(provider, call)).await
        }
        // The following calls do nothing. In particular, `StopProvider` cancels no call: an abandoned create could leak
        // its block, and every call has a deadline.
        "ValidateProviderConfig"
        | "ValidateDataResourceConfig"
        | "StopProvider"
        | "/plugin.GRPCController/Shutdown" => {
            serve_unary_call(request, |_: Empty| async { Ok(Empty {}) }).await
        }
        _ => Status::unimplemented(method.as_str()).into_http(),
    }
}

async fn serve_unary_call<Call, Reply, Handling>(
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

fn get_provider_schema() -> SchemaResponse {
    SchemaResponse {
        capabilities: Some(ServerCapabilities { plan_destroy: true }),
        provider: Some(encode_schema(&session::provider_attributes())),
        resource_schemas: ResourceKind::ALL
            .map(|kind| (kind.type_name(), encode_schema(kind.attributes())))
            .into(),
        data_source_schemas: DataSource::ALL
            .map(|source| (source.type_name(), encode_schema(&source.attributes())))
            .into(),
    }
}

fn validate_resource_config(call: &ConfigRequest) -> Result<DiagnosticsResponse, Status> {
    let config = decode_dynamic_value(call.config.as_ref())?;
    let result = plan::validate_config_offline(parse_resource_kind(&call.type_name)?, &config);
    Ok(DiagnosticsResponse {
        diagnostics: encode_diagnostics(Vec::new(), result, &config),
    })
}

fn upgrade_resource_state(
    provider: &Provider,
    call: UpgradeStateRequest,
) -> Result<StateResponse, Status> {
    let kind = parse_resource_kind(&call.type_name)?;
    let stored = call.raw_state.unwrap_or_default().json;
    let stored: Value = serde_json::from_slice(&stored)
        .map_err(|error| Status::invalid_argument(error.to_string()))?;
    let mut state =
        AttributeType::Object(kind.attributes().to_vec()).conform_value_to_type(&stored);
    // Give the attributes that the stored state lacks their defaults. A plan without a refresh would otherwise show
    // each new attribute as a change.
    for new in kind
        .attributes()
        .iter()
        .filter(|one| stored.get(&one.name).is_none())
    {
        state[&new.name] = new.default.clone();
    }
    provider.record_prior_state_identity(kind, &state);
    Ok(StateResponse {
        state: Some(encode_dynamic_value(&state)),
        ..StateResponse::default()
    })
}

fn configure_provider(
    provider: &Provider,
    call: &ConfigRequest,
) -> Result<DiagnosticsResponse, Status> {
    let result = provider.configure(&decode_dynamic_value(call.config.as_ref())?);
    Ok(DiagnosticsResponse {
        diagnostics: encode_diagnostics(Vec::new(), result, &Value::Null),
    })
}

async fn read_resource(
    provider: &Provider,
    call: ReadResourceRequest,
) -> Result<StateResponse, Status> {
    let (kind, state) = (
        parse_resource_kind(&call.type_name)?,
        decode_dynamic_value(call.current_state.as_ref())?,
    );
    let mut outcome = ProviderCallOutcome::default();
    let private = ResourcePrivateState::decode(&call.private);
    let result = provider
        .refresh_resource(kind, &state, private, &mut outcome)
        .await;
    Ok(StateResponse {
        state: Some(encode_dynamic_value(&outcome.state)),
        diagnostics: encode_diagnostics(outcome.warnings, result, &state),
        private: outcome.private.encode(),
    })
}

async fn plan_change(
    provider: &Provider,
    call: PlanOrApplyRequest,
) -> Result<PlanResponse, Status> {
    let kind = parse_resource_kind(&call.type_name)?;
    let (prior, config) = (
        decode_dynamic_value(call.prior_state.as_ref())?,
        decode_dynamic_value(call.config.as_ref())?,
    );
    let mut outcome = ProviderCallOutcome::default();
    let result = provider
        .plan(
            kind,
            &prior,
            &config,
            &ResourcePrivateState::decode(&call.private),
            &mut outcome,
        )
        .await;
    Ok(PlanResponse {
        planned_state: Some(encode_dynamic_value(&outcome.state)),
        requires_replace: outcome
            .replace
            .into_iter()
            .map(encode_attribute_path)
            .collect(),
        planned_private: outcome.private.encode(),
        diagnostics: encode_diagnostics(outcome.warnings, result, &config),
    })
}

async fn apply_change(
    provider: &Provider,
    call: PlanOrApplyRequest,
) -> Result<ApplyResponse, Status> {
    let (kind, config) = (
        parse_resource_kind(&call.type_name)?,
        decode_dynamic_value(call.config.as_ref())?,
    );
    let (prior, planned) = (
        decode_dynamic_value(call.prior_state.as_ref())?,
        decode_dynamic_value(call.planned_state.as_ref())?,
    );
    let mut outcome = ProviderCallOutcome::default();
    let result = provider
        .apply(
            kind,
            &prior,
            &planned,
            &ResourcePrivateState::decode(&call.private),
            &mut outcome,
        )
        .await;
    Ok(ApplyResponse {
        new_state: Some(encode_dynamic_value(&outcome.state)),
        private: outcome.private.encode(),
        diagnostics: encode_diagnostics(outcome.warnings, result, &config),
    })
}

async fn import_resource_state(
    provider: &Provider,
    call: ImportRequest,
) -> Result<ImportResponse, Status> {
    let kind = parse_resource_kind(&call.type_name)?;
    let (mut imported_resources, mut warnings) = (Vec::new(), Vec::new());
    let result: Result<(), ProviderError> = async {
        let session = provider.session()?;
        let state = refresh::import_resource(&session, kind, &call.id, &mut warnings).await?;
        imported_resources.push(ImportedResource {
            type_name: kind.type_name(),
            state: Some(encode_dynamic_value(&state)),
        });
        Ok(())
    }
    .await;
    Ok(ImportResponse {
        imported_resources,
        diagnostics: encode_diagnostics(warnings, result, &Value::Null),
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
    let config = decode_dynamic_value(call.config.as_ref())?;
    let (mut state, mut warnings) = (Value::Null, Vec::new());
    let result: Result<(), ProviderError> = async {
        let session = provider.session()?;
        state = source.read(&session, &config).await?;
        warnings.extend(recovery::outdated_data_warning(&session, &state["tenant"]).await?);
        Ok(())
    }
    .await;
    Ok(StateResponse {
        state: Some(encode_dynamic_value(&state)),
        diagnostics: encode_diagnostics(warnings, result, &config),
        private: Vec::new(),
    })
}

fn parse_resource_kind(type_name: &str) -> Result<ResourceKind, Status> {
    let kind = ResourceKind::ALL
        .into_iter()
        .find(|kind| kind.type_name() == type_name);
    kind.ok_or_else(|| Status::not_found(type_name))
}

fn decode_dynamic_value(encoded: Option<&DynamicValue>) -> Result<Value, Status> {
    let bytes = encoded.map_or_default(|one| one.msgpack.as_slice());
    value::decode_msgpack(bytes).map_err(|error| Status::invalid_argument(error.to_string()))
}
