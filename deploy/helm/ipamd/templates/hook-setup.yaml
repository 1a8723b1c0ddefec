{{- /*
The hook ipamd-setup runs after the rollout. If a range of the pod network changes, the hook ipamd-range does the same for the
pools before the rollout, so that a refusal changes nothing.

Argo CD starts a sync wave, or the phase PostSync, only when all earlier objects are healthy. No object that needs ipamd-setup to
become healthy may therefore come before it. Wave 0 is the rollout, wave 1 has this hook and the APIService, and wave 2 the CronJob.
*/ -}}
{{- $hooks := dict }}
{{- $hasWork := or (include "ipamd.trustsServiceAccounts" .) .Values.backup.enabled .Values.backup.continuous .Values.monitoring.enabled .Values.aggregatedApi.enabled }}
{{- if and $hasWork (include "ipamd.hasServer" .) }}
  {{- $_ := set $hooks "ipamd-setup" "post-install,post-upgrade,post-rollback" }}
{{- end }}
{{- if ne (include "ipamd.podCidrs" .) (include "ipamd.installedPodCidrs" .) }}
  {{- $_ := set $hooks "ipamd-range" "pre-upgrade" }}
{{- end }}
{{- range $name, $events := $hooks }}
{{- with $ }}
{{- $isSetup := eq $name "ipamd-setup" }}
{{- $hook := dict "helm.sh/hook" $events "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded" }}
{{- $hook = merge $hook (dict "argocd.argoproj.io/hook" (ternary "Sync" "PreSync" $isSetup) "argocd.argoproj.io/sync-wave" "1") }}
{{- $hook = include "ipamd.guarded" . | fromJson | merge $hook }}
{{- $rules := list
  "resources: [secrets, configmaps], verbs: [create]"
  "resources: [configmaps], resourceNames: [ipamd-tenant], verbs: [get]"
  "resources: [secrets], resourceNames: [ipamd-backup, ipamd-metrics], verbs: [get, update]" }}
{{- $apiService := "apiGroups: [apiregistration.k8s.io], resources: [apiservices], resourceNames: [v1alpha1.ipam.miloapis.com], verbs: [patch]" }}
{{- $clusterRules := ternary (list $apiService) list .Values.aggregatedApi.enabled }}
{{- if .Values.podNetwork.enabled }}{{ $clusterRules = append $clusterRules "resources: [pods], verbs: [list]" }}{{ end }}
---
{{ include "ipamd.account" (dict "name" $name "namespace" .Release.Namespace "rules" $rules "clusterRules" $clusterRules "annotations" $hook) }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}
  labels:
    app.kubernetes.io/name: {{ $name }}
  annotations:
    {{- toYaml $hook | nindent 4 }}
    helm.sh/hook-weight: "2"
    helm.sh/hook-output-log-policy: hook-failed
spec:
  backoffLimit: 1
  # `kubectl apply` neither deletes a Job nor runs it again.
  ttlSecondsAfterFinished: 600
  activeDeadlineSeconds: 900
  template:
    metadata:
      labels:
        app.kubernetes.io/name: {{ $name }}
    spec:
      {{- include "ipamd.helperPod" . | nindent 6 }}
      serviceAccountName: {{ $name }}
      restartPolicy: Never
      containers:
        - name: setup
          {{- include "ipamd.image" . | nindent 10 }}
          command: [/usr/bin/ipam-kube]
          args:
            - setup
            - --endpoints={{ include "ipamd.endpoints" . }}
            - --token=/token/token
            - --ca=/authority/ca.crt
            {{- if include "ipamd.hasCni" . }}
            - --cni
            - --tenant={{ .Values.cni.tenant }}
            {{- end }}
            {{- if .Values.podNetwork.enabled }}
            - --pool=pods
            - --cidr={{ include "ipamd.podCidrs" . }}
            {{- end }}
            {{- if not $isSetup }}
            - --previous-cidr={{ include "ipamd.installedPodCidrs" . }}
            {{- end }}
            {{- if .Values.secondaryNetworks.enabled }}
            - --make-pools
            {{- end }}
            {{- if .Values.secondaryNetworks.sticky }}
            - --sticky
            {{- end }}
            {{- if $isSetup }}
            {{- if .Values.aggregatedApi.enabled }}
            - --aggregated-tenant={{ .Values.aggregatedApi.tenant }}
            {{- end }}
            {{- if .Values.aggregatedApi.projects }}
            - --aggregated-projects
            {{- end }}
            {{- if include "ipamd.hasNodeCidrs" . }}
            - --node-cidr-cluster={{ .Values.nodeCidrs.cluster }}
            - --node-cidr-tenant={{ .Values.nodeCidrs.tenant }}
            {{- end }}
            {{- if include "ipamd.hasLoadBalancers" . }}
            - --load-balancer-cluster={{ .Values.loadBalancers.cluster }}
            - --load-balancer-tenant={{ .Values.loadBalancers.tenant }}
            {{- end }}
            {{- if .Values.backup.enabled }}
            - --backup-token
            {{- end }}
            {{- if .Values.monitoring.enabled }}
            - --metrics-token
            {{- end }}
            {{- end }}
          {{- include "ipamd.smallResources" . | nindent 10 }}
          {{- include "ipamd.unprivileged" . | nindent 10 }}
          volumeMounts:
            {{- include "ipamd.credentialMounts" . | nindent 12 }}
      volumes:
        {{- include "ipamd.caVolume" . | nindent 8 }}
        - name: token
          secret:
            secretName: ipamd-first-token
            defaultMode: 0440
{{- end }}
{{- end }}
