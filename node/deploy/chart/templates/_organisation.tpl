{{- /* The parts that the pods of an organisation's release share. */}}

{{- /*
Refuses values that were written for another release, or that no pod would obey. Each template begins
with it. To render nothing without an organisation would make helm upgrade delete the nodes.
*/}}
{{- define "checkOrganisation" }}
{{- $own := .Values.organisation }}
{{- if not $own }}
{{- fail "the value organisation is missing, so nothing was changed: pass the file kubernetes/values.yaml that `concordat kubernetes export` writes. If this release already runs without that value, first convert it with chart 0.7.0, as \"From the chart of 0.5.0\" in the manual of 0.7.0 says" }}
{{- end }}
{{- if or (ne $own.release .Release.Name) (ne $own.namespace .Release.Namespace) }}
{{- fail (printf "these values are for the release %s in the namespace %s, whose names the node's certificate has: install that one, or run `concordat kubernetes export --release %s --namespace %s`" $own.release $own.namespace .Release.Name .Release.Namespace) }}
{{- end }}
{{- if eq (int $own.port) (int $own.peerPort) }}
{{- fail "one Service has both published addresses, so they need different ports: give `init service` or `join` another --peer-address" }}
{{- end }}
{{- end }}

{{- /* The metadata of a pod. It takes the context and the name of the pod's kind. */}}
{{- define "podMetadata" -}}
labels: {{- include "podLabels" . | nindent 2 }}
{{- with (first .).Values.podAnnotations }}
annotations: {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}

{{- /* One key of the organisation's Secret. No pod gets both. It takes the context and the key. */}}
{{- define "secretVolume" -}}
- name: secret
  secret:
    secretName: {{ (first .).Values.organisation.secret | quote }}
    defaultMode: 0440
    items: [{key: {{ last . }}, path: {{ last . }}}]
{{- end }}

{{- /* A container that runs a tool in /data. It takes the context and its resources. */}}
{{- define "tool" -}}
{{ include "containerSettings" (first .) }}
command: [/usr/bin/concordat]
terminationMessagePolicy: FallbackToLogsOnError
resources: {{ toJson (last .) }}
{{- end }}

{{- /* The init container of a tool's pod. It takes the context, the role and the resources. */}}
{{- define "prepare" -}}
- name: prepare
  {{- include "tool" (list (first .) (last .)) | nindent 2 }}
  args: [kubernetes, prepare, {{ index . 1 }}]
  volumeMounts:
    - {name: data, mountPath: /data}
    - {name: tmp, mountPath: /tmp}
    - {name: secret, mountPath: /etc/concordat/secret, readOnly: true}
{{- end }}

{{- /* The volumes of a tool's pod, but for data. */}}
{{- define "toolVolumes" -}}
{{ include "secretVolume" (list . "follower.zip") }}
- {name: tmp, emptyDir: {}}
{{- end }}

{{- /* The claim of a volume. It takes the values of its storage, and its mode. */}}
{{- define "claim" -}}
accessModes: [{{ last . }}]
{{- with (first .).className }}
storageClassName: {{ . | quote }}
{{- end }}
resources: {requests: {storage: {{ (first .).size | quote }}}}
{{- end }}

{{- /* Puts a pod on the worker of another, whose volume it mounts. It takes the same as selector. */}}
{{- define "beside" -}}
affinity:
  podAffinity:
    requiredDuringSchedulingIgnoredDuringExecution:
      - topologyKey: kubernetes.io/hostname
        labelSelector:
          matchLabels: {{- include "selector" . | nindent 12 }}
{{- end }}
