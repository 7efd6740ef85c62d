{{- if include "isEarlier" . }}
{{- if .Values.existingFolder }}
{{- if ne (int .Values.replicas) 1 }}
{{- fail "the folder of `concordat init service` or `concordat join` is that of one node: set replicas=1" }}
{{- end }}
{{- else if not (or .Values.service.certificate (and .Values.founding.constitution .Values.founding.members)) }}
{{- fail "pass the values that `concordat kubernetes export` writes: --values kubernetes/values.yaml. A release of 0.5.0 or earlier needs its founding.constitution and founding.members, or its service.certificate" }}
{{- end }}
# Files are binaryData: that keeps each byte, and keeps them out of the pods' environment.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "name" . }}-founding
  {{- include "metadata" . | nindent 2 }}
data:
  # Only the pod that is its own target founds a service.
  JOIN_TARGET: {{ include "name" . }}-0.{{ include "pods" . }}:{{ .Values.ports.rpc }}
binaryData:
  constitution.js: {{ .Values.founding.constitution | b64enc | quote }}
{{- range $name, $member := .Values.founding.members }}
  {{ $name }}_cert.pem: {{ $member.certificate | b64enc | quote }}
{{- with $member.encryptionKey }}
  {{ $name }}_enc_pubk.pem: {{ b64enc . | quote }}
{{- end }}
{{- end }}
{{- with include "certificate" . }}
---
# While this exists no pod founds a service. It stays like the volumes: through a rollback, an
# upgrade without the value, and helm uninstall.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "name" $ }}-certificate
  {{- include "metadata" $ | nindent 2 }}
  annotations: {helm.sh/resource-policy: keep}
data:
  JOIN_TARGET: {{ include "host" $ }}:{{ $.Values.ports.rpc }}
binaryData:
  service_cert.pem: {{ b64enc . | quote }}
{{- end }}
{{- with lookup "v1" "ConfigMap" .Release.Namespace (include "name" .) }}
{{- if eq (dig "metadata" "labels" "app.kubernetes.io/name" "" .) "concordat" }}
---
# Pods of chart 0.1 read this until they are restarted. No rollback may have them found a service.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "name" $ | quote }}
  {{- include "metadata" $ | nindent 2 }}
immutable: true
data: {{ toJson .data }}
{{- end }}
{{- end }}
{{- end }}
