{{- define "name" -}}
{{ .Release.Name | trunc 40 | trimSuffix "-" }}
{{- end }}

{{- define "labels" -}}
app.kubernetes.io/name: concordat
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end }}

{{- /* The host of clients and of nodes that join: any pod that is ready. */}}
{{- define "host" -}}
{{ include "name" . }}.{{ .Release.Namespace }}.svc
{{- end }}

{{- /* The domain of the pods' own names. */}}
{{- define "pods" -}}
{{ include "name" . }}-nodes.{{ .Release.Namespace }}.svc
{{- end }}

{{- define "image" -}}
{{- with .Values.image -}}
{{ .repository }}{{ if .digest }}@{{ .digest }}{{ else }}:{{ .tag | default $.Chart.AppVersion }}{{ end }}
{{- end }}
{{- end }}

{{- /* The node's folder. An enclave sees only the folder node in the working directory. */}}
{{- define "folder" -}}
/data{{ if eq .Values.platform "SGX" }}/node{{ end }}
{{- end }}

{{- /* The ConfigMap's files, as the node names them. Only a virtual node reads outside its folder. */}}
{{- define "files" -}}
{{ if eq .Values.platform "Virtual" }}/etc/concordat{{ else }}config{{ end }}
{{- end }}

{{- /* The configuration file. What differs from pod to pod is in the command line. */}}
{{- define "config" -}}
{{- $files := include "files" . -}}
network:
  node_to_node_interface: {bind_address: "0.0.0.0:{{ .Values.ports.node }}"}
  rpc_interfaces:
    main: {bind_address: "0.0.0.0:{{ .Values.ports.rpc }}"}
attestation: {platform: {{ .Values.platform }}}
node_certificate: {initial_validity_days: {{ .Values.founding.certificateDays }}}
# Only an enclave needs a PID file: it stops when that is removed.
output_files: {pid_file: "{{ if eq .Values.platform "SGX" }}node.pid{{ end }}", node_certificate_file: ""}
{{- if .Values.operator.secret }}
operator:
  certificate_file: {{ $files }}/operator/cert.pem
  private_key_file: {{ $files }}/operator/privk.pem
{{- end }}
command:
{{- if .Values.service.certificate }}
  type: Join
  service_certificate_file: {{ $files }}/service_cert.pem
  join: {target_rpc_address: "{{ include "host" . }}:{{ .Values.ports.rpc }}"}
{{- else }}
  type: Start
  service_certificate_file: service_cert.pem
  start:
    constitution_files: [{{ $files }}/constitution.js]
    initial_service_certificate_validity_days: {{ .Values.founding.certificateDays }}
    service_configuration: {recovery_threshold: {{ .Values.founding.recoveryThreshold }}}
    members:
    {{- range $name, $member := .Values.founding.members }}
      - certificate_file: {{ $files }}/{{ $name }}_cert.pem
        {{- if $member.encryptionKey }}
        encryption_public_key_file: {{ $files }}/{{ $name }}_enc_pubk.pem
        {{- end }}
    {{- end }}
{{- end }}
{{- end }}
