apiVersion: v2
name: ipamd
description: A replicated IPAM service, and optionally the pod network or the pod CIDRs of a Kubernetes cluster
type: application
version: 0.8.0
appVersion: 0.8.0
kubeVersion: ">=1.30.0-0"
keywords: [ipam, cni, network]
