# TLS on both ports and access control. Expects two secrets, which ../secured and docs/guides/kustomize.md make:
# `ipamd-tls` with tls.crt, tls.key and ca.crt, and `ipamd-first-token` with the first administrator's token.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: ipam
resources:
  - ../base
images:
  - name: ipamd
    newName: ipamd
    newTag: latest
configMapGenerator:
  - name: ipamd
    behavior: merge
    literals:
      - IPAMD_TLS_CERT=/tls
      - IPAMD_PEER_CERT=/tls
      - IPAMD_BOOTSTRAP_TOKEN_FILE=/first-token/token
      # For `kubectl exec ipamd-0 -- ipamctl …`, as the administrator.
      - IPAMCTL_ENDPOINTS=https://localhost:7400
      - IPAMCTL_CA_FILE=/tls/ca.crt
      - IPAMCTL_TOKEN_FILE=/first-token/token
patches:
  - path: nodes.yaml
