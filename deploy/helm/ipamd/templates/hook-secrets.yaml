{{- /* Secrets are made in the cluster, not in templates, so that `helm template` and Argo CD never see or replace them. */ -}}
{{- if include "ipamd.hasServer" . }}
{{- $hook := dict "helm.sh/hook" "pre-install,pre-upgrade,pre-rollback" "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded" "argocd.argoproj.io/hook" "PreSync" }}
{{- $hasService := and .Values.secondaryNetworks.enabled (not .Values.podNetwork.enabled) }}
{{- $rules := list
  "apiGroups: [apps], resources: [daemonsets, statefulsets], resourceNames: [ipamd], verbs: [get]"
  "resources: [configmaps], resourceNames: [ipamd-members, ipamd-tenant], verbs: [get]"
  "resources: [services], resourceNames: [ipamd], verbs: [get, update]"
  "resources: [secrets], verbs: [create]"
  "resources: [secrets], resourceNames: [ipamd-ca, ipamd-first-token], verbs: [get]"
  "resources: [secrets], resourceNames: [ipamd-tls], verbs: [get, update]" }}
{{- if include "ipamd.hasCni" . }}{{ $rules = append $rules "resources: [namespaces], verbs: [get]" }}{{ end }}
{{- if $hasService }}
  {{- $rules = append $rules "resources: [services, configmaps], verbs: [create]" }}
  {{- $rules = append $rules "resources: [services, configmaps], resourceNames: [ipamd-hosts], verbs: [get, update]" }}
{{- end }}
{{- $clusterRules := ternary (list "resources: [nodes, pods], verbs: [list]") list .Values.podNetwork.enabled }}
{{- if .Values.aggregatedApi.enabled }}
  {{- $rules = append $rules "resources: [configmaps], verbs: [create]" }}
  {{- $rules = append $rules "resources: [configmaps], resourceNames: [ipamd-front-proxy], verbs: [get, update]" }}
  {{- $clusterRules = append $clusterRules "resources: [configmaps], resourceNames: [extension-apiserver-authentication], verbs: [get]" }}
{{- end }}
{{- include "ipamd.account" (dict "name" "ipamd-secrets" "namespace" .Release.Namespace "rules" $rules "clusterRules" $clusterRules "annotations" $hook) }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: ipamd-secrets
  labels:
    app.kubernetes.io/name: ipamd-secrets
  annotations:
    {{- toYaml $hook | nindent 4 }}
    helm.sh/hook-weight: "1"
    helm.sh/hook-output-log-policy: hook-failed
spec:
  backoffLimit: 1
  # `kubectl apply` neither deletes a Job nor runs it again.
  ttlSecondsAfterFinished: 600
  template:
    metadata:
      labels:
        app.kubernetes.io/name: ipamd-secrets
    spec:
      {{- include "ipamd.helperPod" . | nindent 6 }}
      serviceAccountName: ipamd-secrets
      restartPolicy: Never
      containers:
        - name: secrets
          {{- include "ipamd.image" . | nindent 10 }}
          command: [/usr/bin/ipam-kube]
          args:
            - secrets
            {{- if not .Values.tls.certManager.enabled }}
            - --certificate-names={{ include "ipamd.certificateNames" . }}
            - {{ include "ipamd.certificateLifetime" . }}
            {{- end }}
            {{- if .Values.podNetwork.enabled }}
            - --hosts={{ join "," .Values.podNetwork.hosts }}
            {{- end }}
            {{- range include "ipamd.podPools" . | fromJsonArray }}
            - --pod-cidr={{ .cidr }}
            {{- end }}
            {{- if .Values.podNetwork.enabled }}
            - --refuse-other-cni
            {{- if not .Values.podNetwork.routes }}
            - --no-routes
            {{- end }}
            {{- end }}
            - {{ print "--approve=" (include "ipamd.guardedValues" .) | quote }}
            - --endpoints={{ include "ipamd.endpoints" . }}
            - {{ .Values.podNetwork.enabled | ternary (print "--data-dir=" .Values.podNetwork.dataDir) (print "--replicas=" .Values.replicas) | quote }}
            {{- if include "ipamd.hasCni" . }}
            - --tenant={{ .Values.cni.tenant }}
            {{- end }}
            {{- if include "ipamd.trustsServiceAccounts" . }}
            - --issuer={{ .Values.serviceAccountIssuer }}
            {{- end }}
            {{- if .Values.aggregatedApi.enabled }}
            - --front-proxy
            {{- end }}
            {{- if $hasService }}
            - --service
            {{- with .Values.secondaryNetworks.clusterIP }}
            - --service-address={{ . }}
            {{- end }}
            {{- end }}
          {{- include "ipamd.smallResources" . | nindent 10 }}
          {{- include "ipamd.unprivileged" . | nindent 10 }}
          volumeMounts:
            - name: tmp
              mountPath: /tmp
      volumes:
        - name: tmp
          emptyDir:
            medium: Memory
{{- end }}
