{{- include "checkOrganisation" . }}
{{- if .Values.monitor.enabled }}
{{- $monitor := .Values.monitor }}
{{- $own := .Values.organisation }}
{{- $tls := dict "serverName" $own.host "ca" (dict "secret" (dict "name" $own.secret "key" "ca_cert.pem")) }}
{{- $metadata := include "metadata" . | fromYaml }}
{{- $_ := mergeOverwrite $metadata.labels ($monitor.labels | default dict) }}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ include "name" . | quote }}
  {{- toYaml $metadata | nindent 2 }}
spec:
  selector:
    matchLabels: {{- include "labels" . | nindent 6 }}
  podMetricsEndpoints:
    - port: rpc
      scheme: https
      path: /node/metrics
      interval: {{ $monitor.interval | default "30s" | quote }}
      tlsConfig: {{- include "overridden" (list $tls $monitor.tlsConfig) | nindent 8 }}
{{- if .Values.follower.enabled }}
---
# Only a follower can report a fork or a rollback.
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ include "name" . }}-follower
  {{- toYaml $metadata | nindent 2 }}
spec:
  selector:
    matchLabels: {{- include "selector" (list . "concordat-follower") | nindent 6 }}
  podMetricsEndpoints:
    - port: metrics
      path: /metrics
      interval: {{ $monitor.interval | default "30s" | quote }}
{{- end }}
{{- end }}
