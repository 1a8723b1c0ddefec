{{- /* It shares no volume with the CronJob: with ReadWriteOnce, the nightly backup would then depend on this pod's host. */ -}}
{{- if .Values.backup.continuous }}
{{- $name := "ipamd-continuous-backup" }}
{{- $volume := .Values.backup.continuousVolume }}
{{- if not $volume }}
{{- $volume = dict "persistentVolumeClaim" (dict "claimName" $name) }}
{{ include "ipamd.backupClaim" (dict "name" $name "backup" .Values.backup) }}
---
{{- end }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}
  labels:
    app.kubernetes.io/name: {{ $name }}
  annotations: {{ include "ipamd.guarded" . }}
spec:
  replicas: 1
  # The directory has one writer at a time.
  strategy:
    type: Recreate
  selector:
    matchLabels:
      app.kubernetes.io/name: {{ $name }}
  template:
    metadata:
      labels:
        app.kubernetes.io/name: {{ $name }}
    spec:
      {{- include "ipamd.helperPod" . | nindent 6 }}
      automountServiceAccountToken: false
      containers:
        - name: backup
          {{- include "ipamd.image" . | nindent 10 }}
          command: [/usr/bin/ipamctl]
          args: [cluster, backup, --follow, /data, --keep-for, {{ .Values.backup.keepFor | default "7d" | quote }}]
          {{- include "ipamd.backupEnvironment" . | nindent 10 }}
          {{- include "ipamd.smallResources" . | nindent 10 }}
          {{- include "ipamd.unprivileged" . | nindent 10 }}
          volumeMounts:
            {{- include "ipamd.credentialMounts" . | nindent 12 }}
            - name: data
              mountPath: /data
      volumes:
        {{- include "ipamd.caVolume" . | nindent 8 }}
        # A backup needs the role admin anyway. Only this token exists while `helm install --wait` waits for this pod, and
        # is valid as soon as a restored cluster runs.
        - name: token
          secret:
            secretName: ipamd-first-token
            defaultMode: 0440
        # restore-backup finds the volume by this name.
        - {{ merge (dict "name" "data") $volume | toJson }}
{{- end }}
