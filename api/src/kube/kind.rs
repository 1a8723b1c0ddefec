//! The description of a Kubernetes kind: its names, verbs, fields and columns.

/// Milo's API group.
pub const MILO: &str = "ipam.miloapis.com";
/// `KubeSlice`'s API group.
pub const KUBESLICE: &str = "controller.kubeslice.io";
/// The version of both groups.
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

/// A kind of object.
#[derive(Debug)]
pub struct Kind {
    /// Its API group.
    pub group: &'static str,
    /// Its name, as in `kind: IPClaim`.
    pub name: &'static str,
    /// Its name in paths.
    pub plural: &'static str,
    /// Whether its objects are in namespaces.
    pub is_namespaced: bool,
    /// The verbs that it supports.
    pub verbs: &'static [&'static str],
    pub(super) short_names: &'static [&'static str],
    pub(super) description: &'static str,
    pub(super) spec: &'static [Field],
    pub(super) status: &'static [Field],
    /// The columns after the name.
    pub(super) columns: &'static [Column],
    /// The fields that a field selector may name, besides name and namespace.
    pub(super) selectable: &'static [&'static str],
}

/// A field of an object: its name, its type, and its description for `kubectl explain`.
#[derive(Debug)]
pub(super) struct Field(
    pub(super) &'static str,
    pub(super) Shape,
    pub(super) &'static str,
);

/// The type of a field.
#[derive(Debug, Clone, Copy)]
pub(super) enum Shape {
    Text,
    Integer,
    Number,
    Flag,
    Object(&'static [Field]),
    List(&'static Shape),
    /// An object with any keys.
    Map(&'static Shape),
    /// An object with any content.
    Opaque,
}

/// A column of `kubectl get`.
#[derive(Debug)]
pub(super) struct Column {
    pub(super) name: &'static str,
    /// The JSON pointer of its value.
    pub(super) pointer: &'static str,
    pub(super) cell: Cell,
    /// Shown only with `-o wide`.
    pub(super) is_wide: bool,
}

/// How a column shows its value.
#[derive(Debug, Clone, Copy)]
pub(super) enum Cell {
    Plain,
    Percent,
    /// The default or the allowed prefix lengths in a class's `spec`.
    PrefixLengths,
    /// The time since a timestamp.
    Age,
}

/// A reference to an object by name.
pub(super) const NAMED: Shape = Shape::Object(&[Field("name", Shape::Text, "Its name.")]);

/// The project of a pool.
pub(super) const PROJECT_REF: Field = Field(
    "projectRef",
    Shape::Object(&[
        Field(
            "name",
            Shape::Text,
            "The name of the project, which is a tenant of ipamd.",
        ),
        Field("apiGroup", Shape::Text, "Not used."),
    ]),
    "Another project, which shares the pool.",
);

/// A reference to a pool.
pub(super) const POOL_REF: Shape = Shape::Object(&[
    Field("name", Shape::Text, "The name of the IPPool."),
    PROJECT_REF,
]);

pub(super) const CONDITIONS: Field = Field(
    "conditions",
    Shape::List(&Shape::Object(&[
        Field(
            "type",
            Shape::Text,
            "The aspect that the condition describes.",
        ),
        Field("status", Shape::Text, "True or False."),
        Field("reason", Shape::Text, "A machine-readable reason."),
        Field("message", Shape::Text, "A human-readable explanation."),
        Field(
            "lastTransitionTime",
            Shape::Text,
            "When the status last changed.",
        ),
    ])),
    "Its conditions, which are True from its creation on.",
);

pub(super) const AGE: Column = Column {
    cell: Cell::Age,
    ..Column::new("Age", "/metadata/creationTimestamp")
};

impl Kind {
    /// The value of `apiVersion`.
    pub fn api_version(&self) -> String {
        format!("{}/{VERSION}", self.group)
    }

    /// Its name in messages: `ipclaims.ipam.miloapis.com`.
    pub fn resource(&self) -> String {
        format!("{}.{}", self.plural, self.group)
    }
}

impl Column {
    pub(super) const fn new(name: &'static str, pointer: &'static str) -> Self {
        Self {
            name,
            pointer,
            cell: Cell::Plain,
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
