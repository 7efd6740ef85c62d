{{- include "checkOrganisation" . }}
{{- if .Values.backup.enabled }}
{{- $backup := .Values.backup }}
{{- if not (or $backup.place $backup.onVolume) }}
{{- fail "set backup.place to a store elsewhere, as s3://BUCKET/PREFIX; or backup.onVolume=true for a volume that is lost with the node" }}
{{- end }}
apiVersion: batch/v1
kind: CronJob
metadata:
  name: {{ include "name" . }}-backup
  {{- include "metadata" . | nindent 2 }}
spec:
  schedule: {{ $backup.schedule | quote }}
  {{- with $backup.timeZone }}
  timeZone: {{ . | quote }}
  {{- end }}
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 2
      activeDeadlineSeconds: {{ int $backup.deadlineSeconds }}
      template:
        metadata: {{- include "podMetadata" (list . "concordat-backup") | nindent 10 }}
        spec: {{- include "backupPod" . | nindent 10 }}
{{- if not $backup.place }}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: {{ include "name" . }}-backup
  {{- include "metadata" . | nindent 2 }}
  annotations: {helm.sh/resource-policy: keep}
spec: {{- include "claim" (list $backup.storage "ReadWriteOnce") | nindent 2 }}
{{- else if $backup.ca }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "name" . }}-backup
  {{- include "metadata" . | nindent 2 }}
data:
  ca.pem: {{ $backup.ca | quote }}
{{- end }}
{{- end }}
