{{- /*
The templates in this folder serve releases without the value organisation, as 0.5.0 and earlier made
them: those that the chart founded, and those with existingFolder. docs/spec/chart.md describes them.
*/}}

{{- /* Is not empty for such a release, and fills in the defaults of the values that only it has. */}}
{{- define "isEarlier" }}
{{- if not .Values.organisation }}
{{- $_ := merge .Values.AsMap (.Files.Get "earlier-defaults.yaml" | fromYaml) }}yes
{{- end }}
{{- end }}

{{- /* The host of clients and of nodes that join: any pod that is ready. */}}
{{- define "host" -}}
{{ include "name" . }}.{{ .Release.Namespace }}.svc
{{- end }}

{{- /* The domain of the pods' own names. */}}
{{- define "pods" -}}
{{ include "name" . }}-nodes.{{ .Release.Namespace }}.svc
{{- end }}

{{- /* The node's folder. An enclave sees only the folder node in the working directory. */}}
{{- define "folder" -}}
/data{{ if or (eq .Values.platform "SGX") .Values.existingFolder }}/node{{ end }}
{{- end }}

{{- /* The chart's files, as the node names them. Only a virtual node reads outside its folder. */}}
{{- define "files" -}}
{{ if eq .Values.platform "Virtual" }}/etc/concordat{{ else }}config{{ end }}
{{- end }}

{{- /* The certificate that pods trust: the value, else the one that this chart or chart 0.1 stored. */}}
{{- define "certificate" -}}
{{- $kept := lookup "v1" "ConfigMap" .Release.Namespace (print (include "name" .) "-certificate") }}
{{- $old := lookup "v1" "ConfigMap" .Release.Namespace (include "name" .) }}
{{- coalesce .Values.service.certificate (dig "binaryData" "service_cert.pem" "" $kept | b64dec) (dig "data" "service_cert.pem" "" $old) | default "" }}
{{- end }}

{{- /* The host at which a pod says that it is reached. */}}
{{- define "published" -}}
$(POD_NAME).{{ if .Values.external.publish }}{{ required "external.publish needs external.domain" .Values.external.domain }}{{ else }}{{ include "pods" . }}{{ end }}
{{- end }}

{{- /* The names in a node's certificate. With other names, a node needs a vote to return. */}}
{{- define "names" -}}
{{- $names := list (print "dNSName:$(POD_NAME)." (include "pods" .)) (print "dNSName:" (include "host" .)) "dNSName:localhost" "iPAddress:127.0.0.1" }}
{{- with .Values.external.domain }}
{{- $names = append $names (print "dNSName:$(POD_NAME)." .) }}
{{- end }}
{{- toJson $names }}
{{- end }}

{{- /* The configuration of all pods, for every boot. What differs is in the command line. */}}
{{- define "config" -}}
{{- $files := include "files" . -}}
network:
  node_to_node_interface: {bind_address: "0.0.0.0:{{ .Values.ports.node }}"}
  rpc_interfaces:
    main:
      bind_address: "0.0.0.0:{{ .Values.ports.rpc }}"
      enabled_operator_features: [LedgerChunkRead, SnapshotRead]
attestation:
  platform: {{ .Values.platform }}
  {{- if eq .Values.platform "Virtual" }}
  virtual_sealing_key_file: sealing.key
  {{- end }}
node_certificate: {initial_validity_days: {{ .Values.founding.certificateDays }}}
snapshots: {backup_fetch: {enabled: true}}
files_cleanup: {max_snapshots: 3}
logging: {host_level: Notice}
output_files:
  # Only an enclave needs a PID file: it stops when that is removed.
  pid_file: "{{ if eq .Values.platform "SGX" }}node.pid{{ end }}"
  node_certificate_file: ""
  {{- if ne .Values.platform "TDX" }}
  sealed_ledger_secret_location: sealed
  {{- end }}
{{- if .Values.operator.secret }}
operator:
  certificate_file: {{ $files }}/operator/cert.pem
  private_key_file: {{ $files }}/operator/privk.pem
{{- end }}
command:
  type: Auto
  service_certificate_file: {{ $files }}/service_cert.pem
  recover: {initial_service_certificate_validity_days: {{ .Values.founding.certificateDays }}}
{{- if and .Values.founding.constitution .Values.founding.members }}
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
