//! The description of a Kubernetes kind: its names, verbs, fields and columns.

use serde_json::{Value, json};

/// Milo's API group.
pub const MILO: &str = "ipam.miloapis.com";
/// `KubeSlice`'s API group.
pub const KUBESLICE: &str = "controller.kubeslice.io";
/// `KubeSlice`'s API group for its workers.
pub(super) const KUBESLICE_WORKER: &str = "worker.kubeslice.io";
/// The API version of every Kubernetes API group that ipamd serves.
pub const VERSION: &str = "v1alpha1";

/// The verbs of a kind that can be written.
pub(super) const ALL_VERBS: &[&str] = &[
    "create",
    "delete",
    "deletecollection",
    "get",
    "list",
    "patch",
    "update",
    "watch",
];

/// The description of a Kubernetes kind that ipamd serves, such as `IPClaim`.
#[derive(Debug)]
pub struct Kind {
    /// The kind's API group, such as `ipam.miloapis.com`.
    pub group: &'static str,
    /// The kind's name, as in `kind: IPClaim`.
    pub name: &'static str,
    /// The kind's name in URL paths, such as `ipclaims`.
    pub plural: &'static str,
    /// Whether the kind's objects are in namespaces. Otherwise they are cluster-scoped.
    pub is_namespaced: bool,
    /// The Kubernetes verbs that the kind supports, such as `get` and `watch`.
    pub verbs: &'static [&'static str],
    pub(super) short_names: &'static [&'static str],
    pub(super) description: &'static str,
    pub(super) spec: &'static [SchemaField],
    pub(super) status: &'static [SchemaField],
    /// The columns that `kubectl get` shows after the object's name.
    pub(super) columns: &'static [TableColumn],
    /// The fields that a field selector may name, besides name and namespace.
    pub(super) selectable: &'static [&'static str],
}

/// A field of an object: its name, its type, and its description for `kubectl explain`.
#[derive(Debug)]
pub(super) struct SchemaField(
    pub(super) &'static str,
    pub(super) FieldShape,
    pub(super) &'static str,
);

/// The type of a field.
#[derive(Debug, Clone, Copy)]
pub(super) enum FieldShape {
    Text,
    Integer,
    /// Kubernetes' `IntOrString`.
    IntegerOrText,
    Number,
    Flag,
    Object(&'static [SchemaField]),
    List(&'static FieldShape),
    /// A map with arbitrary keys, whose values all have the given shape.
    Map(&'static FieldShape),
    /// An object whose content is not checked.
    Opaque,
}

/// A column of `kubectl get`.
#[derive(Debug)]
pub(super) struct TableColumn {
    pub(super) name: &'static str,
    /// The JSON pointer of the column's value in the object, such as `/status/phase`.
    pub(super) pointer: &'static str,
    pub(super) cell: CellFormat,
    /// Whether kubectl shows the column only with `-o wide`.
    pub(super) is_wide: bool,
}

/// How a column shows its value.
#[derive(Debug, Clone, Copy)]
pub(super) enum CellFormat {
    Plain,
    Percent,
    /// The default or the allowed prefix lengths in a class's `spec`.
    PrefixLengths,
    /// The time since a timestamp.
    Age,
}

/// A reference to an object by name.
pub(super) const NAME_REF_SHAPE: FieldShape = FieldShape::Object(&[SchemaField(
    "name",
    FieldShape::Text,
    "The name of the referenced object.",
)]);

/// The field `projectRef`, which names the project (tenant) that shares a pool.
pub(super) const PROJECT_REF_FIELD: SchemaField = SchemaField(
    "projectRef",
    FieldShape::Object(&[
        SchemaField(
            "name",
            FieldShape::Text,
            "The name of the project, which is a tenant of ipamd.",
        ),
        SchemaField("apiGroup", FieldShape::Text, "Not used."),
    ]),
    "Another project, which shares the pool.",
);

/// A reference to a pool.
pub(super) const POOL_REF_SHAPE: FieldShape = FieldShape::Object(&[
    SchemaField("name", FieldShape::Text, "The name of the IPPool."),
    PROJECT_REF_FIELD,
]);

pub(super) const CONDITIONS_FIELD: SchemaField = SchemaField(
    "conditions",
    FieldShape::List(&FieldShape::Object(&[
        SchemaField(
            "type",
            FieldShape::Text,
            "The aspect that the condition describes.",
        ),
        SchemaField("status", FieldShape::Text, "True or False."),
        SchemaField("reason", FieldShape::Text, "A machine-readable reason."),
        SchemaField("message", FieldShape::Text, "A human-readable explanation."),
        SchemaField(
            "lastTransitionTime",
            FieldShape::Text,
            "When the status last changed.",
        ),
    ])),
    "The object's conditions, which are True from its creation on.",
);

pub(super) const AGE_COLUMN: TableColumn = TableColumn {
    cell: CellFormat::Age,
    ..TableColumn::new("Age", "/metadata/creationTimestamp")
};

impl Kind {
    /// The value of `apiVersion`.
    pub fn api_version(&self) -> String {
        format!("{}/{VERSION}", self.group)
    }

    /// Builds an object of this kind that has only a name, an optional namespace and an empty `spec`.
    pub fn stub(&self, namespace: Option<&str>, name: &str) -> Value {
        let mut object = json!({ "apiVersion": self.api_version(), "kind": self.name, "metadata": { "name": name }, "spec": {} });
        if let Some(namespace) = namespace {
            object["metadata"]["namespace"] = namespace.into();
        }
        object
    }

    /// Returns the name by which error messages refer to the kind, such as `ipclaims.ipam.miloapis.com`.
    pub fn resource(&self) -> String {
        format!("{}.{}", self.plural, self.group)
    }
}

impl TableColumn {
    pub(super) const fn new(name: &'static str, pointer: &'static str) -> Self {
        Self {
            name,
            pointer,
            cell: CellFormat::Plain,
            is_wide: false,
        }
    }

    pub(super) const fn wide(name: &'static str, pointer: &'static str) -> Self {
        Self {
            is_wide: true,
            ..Self::new(name, pointer)
        }
    }
}
