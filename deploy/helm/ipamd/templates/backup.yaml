{{- define "ipamd.backupVolume" -}}
- name: backup
  persistentVolumeClaim:
    claimName: ipamd-backup
{{- end }}

{{- if .Values.backup.enabled }}
{{ include "ipamd.backupClaim" (dict "name" "ipamd-backup" "backup" .Values.backup) }}
---
apiVersion: batch/v1
kind: CronJob
metadata:
  name: ipamd-backup
  labels:
    app.kubernetes.io/name: ipamd-backup
  # Argo CD calls a CronJob Degraded after a failed run. It does not wait for the health of a last wave without hooks, so the
  # sync succeeds, and the hook ipamd-setup has replaced a revoked token by then.
  annotations: {{ include "ipamd.guarded" . | fromJson | merge (dict "argocd.argoproj.io/sync-wave" "2") | toJson }}
spec:
  schedule: {{ quote .Values.backup.schedule }}
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 3
      template:
        metadata:
          labels:
            app.kubernetes.io/name: ipamd-backup
        spec:
          {{- include "ipamd.helperPod" . | nindent 10 }}
          restartPolicy: Never
          automountServiceAccountToken: false
          containers:
            - name: backup
              {{- include "ipamd.image" . | nindent 14 }}
              command: [/usr/bin/ipamctl]
              args: [cluster, backup, /backup, --keep, {{ quote .Values.backup.keep }}]
              {{- include "ipamd.backupEnvironment" . | nindent 14 }}
              resources:
                requests:
                  cpu: 50m
                  memory: 64Mi
                limits:
                  memory: 64Mi
              {{- include "ipamd.unprivileged" . | nindent 14 }}
              volumeMounts:
                {{- include "ipamd.credentialMounts" . | nindent 16 }}
                - name: backup
                  mountPath: /backup
          volumes:
            {{- include "ipamd.caVolume" . | nindent 12 }}
            - name: token
              secret:
                secretName: ipamd-backup
                defaultMode: 0440
            {{- include "ipamd.backupVolume" . | nindent 12 }}
---
# Many storage classes bind a volume only when a pod uses it. Without this Job, `helm --wait` would wait for the first backup.
apiVersion: batch/v1
kind: Job
metadata:
  name: ipamd-backup-volume-{{ list .Chart.Version .Values | toJson | sha256sum | trunc 8 }}
  labels:
    app.kubernetes.io/name: ipamd-backup-volume
spec:
  template:
    spec:
      {{- include "ipamd.helperPod" . | nindent 6 }}
      restartPolicy: Never
      automountServiceAccountToken: false
      containers:
        - name: bind
          {{- include "ipamd.image" . | nindent 10 }}
          args: [--version]
          {{- include "ipamd.smallResources" . | nindent 10 }}
          {{- include "ipamd.unprivileged" . | nindent 10 }}
      volumes:
        {{- include "ipamd.backupVolume" . | nindent 8 }}
{{- end }}
