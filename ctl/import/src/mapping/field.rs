//! The fields that a column can have.

/// The meaning of a column in an imported table.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum ColumnMeaning {
    /// An address, alone or with a length.
    Address,
    /// A network. If the row also has an address, this is its subnet.
    Network,
    /// The first address of a range.
    First,
    /// The last address of a range.
    Last,
    /// Addresses or ranges that are in use, though the row is about something else.
    Reserved,
    /// Addresses that only refer to something else, such as DNS servers.
    Reference,
    /// Addresses under a heading that does not say what they are.
    Other,
    /// The prefix length or mask for the address column.
    Mask,
    Name,
    Description,
    Owner,
    /// Whether it is in use.
    State,
    /// A routing domain.
    Space,
    Gateway,
    /// When a lease ends, in seconds since 1970.
    Expires,
    /// When a lease ends, as a date in the exporting host's locale.
    ExpiresText,
    Label(String),
    /// Data that is not imported.
    Ignored,
    /// The heading is not known.
    Unknown,
}

impl ColumnMeaning {
    /// Whether the column has free text, which may mention an address.
    pub(crate) fn is_free_text(&self) -> bool {
        matches!(
            self,
            Self::Name | Self::Description | Self::Owner | Self::Label(_)
        )
    }
}
