//! Prints a pool and its child pools as an indented tree.

use api::views::TreeNode;

use super::rows::{format_labels, format_percent};
use super::{Column, columns, joined, shown, table};

const POOL_TREE_COLUMNS: &[Column] =
    columns!("NAME" "CIDRS" "FULL" "AVAILABLE" "TOTAL" "HELD"; wide "UTIL" "LABELS");

/// The rows of a tree, parents before their children.
#[derive(Debug, Default)]
pub struct TreeRows {
    rows: Vec<Vec<String>>,
}

impl TreeRows {
    /// Renders a pool tree as a table. The column HELD counts what claims hold in a pool and its descendants.
    pub fn render(root: &TreeNode, wide: bool) -> String {
        let mut rows = Self::default();
        rows.push_subtree_rows(root, "", "");
        table::render(POOL_TREE_COLUMNS, &rows.rows, wide, false)
    }

    /// Appends the rows of `node` and its descendants. `branch` is the prefix of the node's own name, and `indent` is
    /// the prefix for its children. Pools nest at most 16 deep, which bounds the recursion.
    fn push_subtree_rows(&mut self, node: &TreeNode, branch: &str, indent: &str) {
        let tenant = || {
            node.tenant
                .as_ref()
                .map(|tenant| format!("(tenant {tenant})"))
        };
        let name = node
            .name
            .as_ref()
            .map(ToString::to_string)
            .or_else(tenant)
            .unwrap_or_default();
        self.rows.push(vec![
            format!("{branch}{name}"),
            joined(&node.cidrs),
            shown(node.fullness.map(format_percent)),
            node.capacity.available.to_string(),
            node.capacity.total.to_string(),
            node.held_below.to_string(),
            format_percent(node.utilization),
            format_labels(&node.labels),
        ]);
        let listed = u64::try_from(node.children.len()).unwrap_or(u64::MAX);
        let hidden = node.children_total.saturating_sub(listed);
        let mut children = node.children.iter().peekable();
        while let Some(child) = children.next() {
            let last = children.peek().is_none() && hidden == 0;
            let (branch, below) = if last {
                ("└─ ", "   ")
            } else {
                ("├─ ", "│  ")
            };
            self.push_subtree_rows(
                child,
                &format!("{indent}{branch}"),
                &format!("{indent}{below}"),
            );
        }
        if hidden > 0 {
            self.rows.push(vec![format!("{indent}└─ … {hidden} more")]);
        }
    }
}

#[cfg(test)]
mod tests {
    use expect_test::expect;
    use serde_json::{Value, json};

    use super::*;

    fn tree_node_json(name: &str, total: u64, children: &[Value]) -> Value {
        json!({
            "name": name, "cidrs": ["10.0.0.0/24"], "utilization": "0.7500", "fullness": "0.5000", "heldBelow": "3",
            "capacity": {
                "total": "256", "allocated": "128", "inUse": "0", "released": "0", "reserved": "0", "available": "128",
            },
            "labels": { "env": "prod" }, "childrenTotal": total, "children": children,
        })
    }

    #[test]
    fn each_level_is_indented_below_its_parent() {
        let mut foreign = tree_node_json("x", 0, &[]);
        foreign["name"] = Value::Null;
        foreign["tenant"] = "umbrella".into();
        let left = tree_node_json("left", 1, &[tree_node_json("leaf", 0, &[])]);
        let right = tree_node_json("right", 5, &[foreign, tree_node_json("last-shown", 0, &[])]);
        let root: TreeNode =
            serde_json::from_value(tree_node_json("root", 2, &[left, right])).unwrap();
        expect![[r#"
            NAME                      CIDRS         FULL     AVAILABLE   TOTAL   HELD
            root                      10.0.0.0/24   50.00%   128         256     3
            ├─ left                   10.0.0.0/24   50.00%   128         256     3
            │  └─ leaf                10.0.0.0/24   50.00%   128         256     3
            └─ right                  10.0.0.0/24   50.00%   128         256     3
               ├─ (tenant umbrella)   10.0.0.0/24   50.00%   128         256     3
               ├─ last-shown          10.0.0.0/24   50.00%   128         256     3
               └─ … 3 more            -             -        -           -       -
        "#]]
        .assert_eq(&TreeRows::render(&root, false));
    }
}
