//! The `resource!` macro: declares a resource's fields once, and generates both its create request and its response type.
//!
//! A patch has no struct: it is parsed as the request, and only the fields present are applied ([`adapt_patch_schema`](crate::adapt_patch_schema)). So a
//! field's name, meaning and limits are declared in one place.

/// Generates a request struct and a view struct from one list of fields.
///
/// - `field: T,` has the type `T` in both.
/// - `field: T as U,` is a `T` in the request and a `U` in the view.
/// - `field: T as always U,` is shown even if it is empty; other empty fields are omitted.
///
/// The fields in braces belong to one struct only. Both end with `status`: the request ignores it, so that a response can be sent
/// back as a request. The request's `FIELDS` lists the shared fields for [`diff`](crate::diff).
macro_rules! resource {
    (
        $(#[$request_doc:meta])*
        request $request:ident { $($request_own:tt)* }
        $(#[$view_doc:meta])*
        view $view:ident { $($view_own:tt)* } status $status:ty;
        $($fields:tt)*
    ) => {
        resource! {
            @[$(#[$request_doc])* pub struct $request] [$($request_own)*]
            [$(#[$view_doc])* pub struct $view] [$($view_own)*] $status [$request];
            $($fields)*
        }
    };
    (
        @$request:tt [$($in_request:tt)*] $view:tt [$($in_view:tt)*] $status:ty [$($declared:tt)*];
        $(#[$meta:meta])* $field:ident: $asked:ty as always $shown:ty, $($rest:tt)*
    ) => {
        resource! {
            @$request [
                $($in_request)*
                $(#[$meta])*
                #[serde(default, skip_serializing_if = "crate::resource::is_absent")]
                pub $field: $asked,
            ]
            $view [$($in_view)* $(#[$meta])* #[serde(default)] pub $field: $shown,]
            $status [$($declared)* $field: $asked,];
            $($rest)*
        }
    };
    (
        @$request:tt [$($in_request:tt)*] $view:tt [$($in_view:tt)*] $status:ty [$($declared:tt)*];
        $(#[$meta:meta])* $field:ident: $asked:ty as $shown:ty, $($rest:tt)*
    ) => {
        resource! {
            @$request [
                $($in_request)*
                $(#[$meta])*
                #[serde(default, skip_serializing_if = "crate::resource::is_absent")]
                pub $field: $asked,
            ]
            $view [
                $($in_view)*
                $(#[$meta])*
                #[serde(default, skip_serializing_if = "crate::resource::is_absent")]
                pub $field: $shown,
            ] $status [$($declared)* $field: $asked,];
            $($rest)*
        }
    };
    (
        @$request:tt [$($in_request:tt)*] $view:tt [$($in_view:tt)*] $status:ty [$($declared:tt)*];
        $(#[$meta:meta])* $field:ident: $both:ty, $($rest:tt)*
    ) => {
        resource! {
            @$request [$($in_request)*] $view [$($in_view)*] $status [$($declared)*];
            $(#[$meta])* $field: $both as $both, $($rest)*
        }
    };
    (
        @[$($request:tt)*] [$($in_request:tt)*] [$($view:tt)*] [$($in_view:tt)*]
        $status:ty [$name:ident $($field:ident: $asked:ty,)*];
    ) => {
        impl $name {
            /// The fields that the request shares with the response, for computing patches.
            pub const FIELDS: crate::diff::Fields =
                crate::diff::Fields(&[$(crate::diff::FieldDescriptor::of::<$asked>(stringify!($field))),*]);
        }

        #[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
        #[serde(rename_all = "camelCase", deny_unknown_fields)]
        $($request)* {
            $($in_request)*
            /// Accepted and ignored, so that a response can be sent back as a request.
            #[serde(default, skip_serializing)]
            #[schema(value_type = Object)]
            pub status: crate::fields::Ignored,
        }

        #[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
        #[serde(rename_all = "camelCase")]
        $($view)* {
            $($in_view)*
            /// The fields that the server sets.
            pub status: $status,
        }
    };
}
pub(crate) use resource;

/// Whether a field has its default (empty) value, and is therefore omitted from the JSON.
pub(crate) fn is_absent<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}
