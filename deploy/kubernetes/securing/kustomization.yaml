# The step between ../try and ../secured-own-ca: nodes accept both TLS and plaintext. See docs/guides/kustomize.md.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: ipam
resources:
  - ../secured-own-ca
configMapGenerator:
  - name: ipamd
    namespace: ipam
    behavior: merge
    literals:
      - IPAMD_ALLOW_PLAIN=true
      - IPAMD_INSECURE=true
      # Access control begins with the next step.
      - IPAMD_BOOTSTRAP_TOKEN_FILE=
      - IPAMCTL_TOKEN_FILE=
