{{- /* The pods of helm test, in the order in which it runs them. */}}

{{- /* The metadata of a test's pod. It takes the context, the test's name and its place in that order. */}}
{{- define "testMetadata" -}}
{{- $top := first . }}
{{- $hook := dict "helm.sh/hook" "test" "helm.sh/hook-weight" (toString (last .)) "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded" -}}
name: {{ include "name" $top }}-test-{{ index . 1 }}
namespace: {{ $top.Release.Namespace | quote }}
labels: {{- include "podLabels" (list $top "concordat-test") | nindent 2 }}
annotations: {{- merge $hook $top.Values.podAnnotations | toYaml | nindent 2 }}
{{- end }}

{{- include "checkOrganisation" . }}
{{- $follower := .Values.follower }}
{{- $own := .Values.organisation }}
{{- $host := ternary (printf "[%s]" $own.host) $own.host (contains ":" $own.host) }}
apiVersion: v1
kind: Pod
metadata: {{- include "testMetadata" (list . "node" 1) | nindent 2 }}
spec:
  {{- include "podSettings" (list . $follower) | nindent 2 }}
  restartPolicy: Never
  initContainers: {{- include "prepare" (list . "client" $follower.resources) | nindent 4 }}
  containers:
    - name: status
      {{- include "tool" (list . $follower.resources) | nindent 6 }}
      args: [status, --wait, --timeout=1m, --memory=none, {{ printf "--url=https://%s:%d" $host (int $own.port) | quote }}]
      volumeMounts:
        - {name: data, mountPath: /data}
        - {name: tmp, mountPath: /tmp}
  volumes:
    - {name: data, emptyDir: {}}
    {{- include "toolVolumes" . | nindent 4 }}
{{- if $follower.enabled }}
---
apiVersion: v1
kind: Pod
metadata: {{- include "testMetadata" (list . "follower" 2) | nindent 2 }}
spec:
  {{- include "podSettings" (list . $follower) | nindent 2 }}
  {{- include "beside" (list . "concordat-follower") | nindent 2 }}
  restartPolicy: Never
  containers:
    - name: status
      {{- include "tool" (list . $follower.resources) | nindent 6 }}
      args: [follow, status, follower, --wait, --running, --timeout=1m, --profile=none]
      volumeMounts:
        - {name: data, mountPath: /data, readOnly: true}
  volumes:
    - name: data
      persistentVolumeClaim: {claimName: data-{{ include "name" . }}-follower-0, readOnly: true}
{{- end }}
{{- if .Values.backup.enabled }}
---
apiVersion: v1
kind: Pod
metadata: {{- include "testMetadata" (list . "backup" 3) | nindent 2 }}
spec: {{- include "backupPod" . | nindent 2 }}
{{- end }}
