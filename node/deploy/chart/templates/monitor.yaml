{{- if dig "monitor" "enabled" false .Values.AsMap }}
{{- $monitor := .Values.monitor }}
{{- $tls := dict "serverName" (include "host" .) }}
{{- with .Values.organisation }}
{{- $tls = dict "serverName" .host "ca" (dict "secret" (dict "name" .secret "key" "ca_cert.pem")) }}
{{- else }}
{{- $_ := required "a release without organisation needs monitor.tlsConfig.ca" (dig "tlsConfig" "ca" nil $monitor) }}
{{- end }}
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
{{- if and .Values.organisation (dig "follower" "enabled" false .Values.AsMap) }}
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
