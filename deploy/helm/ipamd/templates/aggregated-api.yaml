{{- if .Values.aggregatedApi.enabled }}
# The hook ipamd-setup sets caBundle, since the CA is made in the cluster.
apiVersion: apiregistration.k8s.io/v1
kind: APIService
metadata:
  name: v1alpha1.ipam.miloapis.com
  labels:
    app.kubernetes.io/name: ipamd
  annotations:
    # The wave of that hook: the hook needs this object, and this object is not Available before it has caBundle.
    argocd.argoproj.io/sync-wave: "1"
  {{- if .Values.tls.certManager.enabled }}
    cert-manager.io/inject-ca-from: {{ .Release.Namespace }}/ipamd
  {{- end }}
spec:
  group: ipam.miloapis.com
  version: v1alpha1
  groupPriorityMinimum: 1000
  versionPriority: 15
  service:
    namespace: {{ quote .Release.Namespace }}
    name: ipamd
    port: 7402
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: ipamd-view
  labels:
    app.kubernetes.io/name: ipamd
    rbac.authorization.k8s.io/aggregate-to-view: "true"
rules:
  - {apiGroups: [ipam.miloapis.com], resources: ["*"], verbs: [get, list, watch]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: ipamd-claim
  labels:
    app.kubernetes.io/name: ipamd
    rbac.authorization.k8s.io/aggregate-to-edit: "true"
rules:
  - {apiGroups: [ipam.miloapis.com], resources: [ipclaims, ipallocations], verbs: ["*"]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: ipamd-manage
  labels:
    app.kubernetes.io/name: ipamd
rules:
  - {apiGroups: [ipam.miloapis.com], resources: ["*"], verbs: ["*"]}
{{- end }}
