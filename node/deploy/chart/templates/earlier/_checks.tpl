{{- /* Refuses an upgrade before it changes anything. It takes the context and the live StatefulSet. */}}
{{- define "checkUpgrade" }}
{{- $top := first . }}
{{- with last . }}
{{- $want := int $top.Values.replicas }}
{{- if and (lt $want (int .spec.replicas)) (ne (toString $want) (dig "metadata" "annotations" "concordat/shrink-to" "" .)) }}
{{- fail (printf "%d pods in place of %d could take the quorum away: set replicas=%d, or see \"Scale up or down\" in docs/spec/chart.md" $want (int .spec.replicas) (int .spec.replicas)) }}
{{- end }}
{{- /* Helm cannot remove rollingUpdate, which the API server added, and OnDelete forbids it. */}}
{{- if ne .spec.updateStrategy.type "OnDelete" }}
{{- fail (printf "this release has rolling updates, which can take the quorum away. Turn them off, which restarts nothing, and upgrade again:\nkubectl -n %s patch statefulset %s -p '{\"spec\":{\"updateStrategy\":{\"type\":\"OnDelete\",\"rollingUpdate\":null}}}'" .metadata.namespace .metadata.name) }}
{{- end }}
{{- end }}
{{- end }}
