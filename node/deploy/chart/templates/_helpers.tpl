{{- /*
With --reuse-values Helm takes the defaults of the chart that was installed. So the templates must
do without each value that the previous release's chart lacks.
*/}}

{{- define "name" -}}
{{ .Release.Name | trunc 40 | trimSuffix "-" }}
{{- end }}

{{- /* The labels that select one kind of pod. It takes the context and the kind's name. */}}
{{- define "selector" -}}
app.kubernetes.io/name: {{ last . }}
app.kubernetes.io/instance: {{ (first .).Release.Name | quote }}
{{- end }}

{{- /* The labels that select the nodes' pods. Kubernetes allows no change of a selector. */}}
{{- define "labels" -}}
{{ include "selector" (list . "concordat") }}
{{- end }}

{{- /* The namespace and the labels of an object. */}}
{{- define "metadata" -}}
namespace: {{ .Release.Namespace | quote }}
labels: {{- merge (include "labels" . | fromYaml) (.Values.commonLabels | default dict) | toYaml | nindent 2 }}
{{- end }}

{{- /* All labels of a pod. It takes the same as selector, whose labels no value replaces. */}}
{{- define "podLabels" -}}
{{- $values := (first .).Values }}
{{- merge (include "selector" . | fromYaml) ($values.podLabels | default dict) ($values.commonLabels | default dict) | toYaml }}
{{- end }}

{{- /* Helm stores a tag of digits as a float, which would be printed with an exponent. */}}
{{- define "image" -}}
{{- with .Values.image }}
{{- $tag := .tag | default $.Chart.AppVersion }}
{{- if and (kindIs "float64" $tag) (eq (floor $tag) $tag) }}{{ $tag = int64 $tag }}{{ end -}}
{{ .repository }}{{ if .digest }}@{{ .digest }}{{ else }}:{{ $tag }}{{ end }}
{{- end }}
{{- end }}

{{- /* Changes a map by a value, and prints it. It takes both, and null removes a key. */}}
{{- define "overridden" -}}
{{- $result := first . }}
{{- range $key, $value := last . | default dict }}
{{- if kindIs "invalid" $value }}{{ $_ := unset $result $key }}{{ else }}{{ $_ := set $result $key $value }}{{ end }}
{{- end }}
{{- toYaml $result }}
{{- end }}

{{- /* What all pods have. It takes the context, and the values that place this kind of pod. */}}
{{- define "podSettings" -}}
{{- $values := (first .).Values }}
{{- $security := dict "runAsNonRoot" true "runAsUser" 65532 "runAsGroup" 65532 "fsGroup" 65532 "fsGroupChangePolicy" "OnRootMismatch" "seccompProfile" (dict "type" "RuntimeDefault") }}
{{- with (last .).deviceGroups }}{{ $_ := set $security "supplementalGroups" . }}{{ end -}}
automountServiceAccountToken: false
# The variables of a Service called concordat would look like keys of the configuration.
enableServiceLinks: false
securityContext: {{- include "overridden" (list $security $values.podSecurityContext) | nindent 2 }}
{{- with $values.imagePullSecrets }}
imagePullSecrets: {{- toYaml . | nindent 2 }}
{{- end }}
{{- with $values.priorityClassName }}
priorityClassName: {{ . | quote }}
{{- end }}
{{- with (last .).nodeSelector }}
nodeSelector: {{- toYaml . | nindent 2 }}
{{- end }}
{{- with (last .).tolerations }}
tolerations: {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}

{{- /* What all containers have. */}}
{{- define "containerSettings" -}}
{{- $security := dict "allowPrivilegeEscalation" false "readOnlyRootFilesystem" true "capabilities" (dict "drop" (list "ALL")) -}}
image: {{ include "image" . | quote }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
workingDir: /data
securityContext: {{- include "overridden" (list $security .Values.securityContext) | nindent 2 }}
{{- end }}
