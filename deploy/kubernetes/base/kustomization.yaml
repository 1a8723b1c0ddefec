# Three nodes, without the choice between open and secured: apply ../try or ../secured.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: ipam
resources:
  - namespace.yaml
  - services.yaml
  - disruption.yaml
  - nodes.yaml
# The name of the generated map has a checksum, so that a changed setting restarts the pods.
configMapGenerator:
  - name: ipamd
    literals:
      - IPAMD_DATA_DIR=/data
      - IPAMD_LISTEN=0.0.0.0:7400
      - IPAMD_PEER_LISTEN=0.0.0.0:7401
      # The pods that form a new cluster. Stays as it is when you scale the set: see docs/guides/kustomize.md.
      - IPAMD_REPLICAS=3
      - IPAMD_LOG_FORMAT=json
