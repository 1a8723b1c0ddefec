# Archives the events every five minutes, for a cluster of ../try. For ../secured see ../archive-secured.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: ipam
resources:
  - cronjob.yaml
images:
  - name: ipamd
    newName: ipamd
    newTag: latest
