# Puts the newest backup into a new volume of the first pod. Prefer ../restore-backup, which verifies it first.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: ipam
resources:
  - restore.yaml
images:
  - name: ipamd
    newName: ipamd
    newTag: latest
