---
# integrations/package reads this file without a YAML parser, so keep each value on one line, as JSON.
namespace: "ipamd"
name: "ipam"
version: "0.8.0"
description: "Pools, claims and an inventory from ipamd"
readme: "README.md"
authors: ["The ipamd maintainers"]
license: ["Apache-2.0", "MIT"]
tags: ["networking", "infrastructure"]
dependencies: {}
