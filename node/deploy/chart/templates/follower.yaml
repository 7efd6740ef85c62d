{{- include "checkOrganisation" . }}
{{- if .Values.follower.enabled }}
{{- $follower := .Values.follower }}
{{- $kind := list . "concordat-follower" }}
# A StatefulSet, since a member must never have two followers.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ include "name" . }}-follower
  {{- include "metadata" . | nindent 2 }}
spec:
  serviceName: {{ include "name" . }}-follower
  replicas: 1
  podManagementPolicy: Parallel
  updateStrategy: {type: RollingUpdate}
  selector:
    matchLabels: {{- include "selector" $kind | nindent 6 }}
  template:
    metadata: {{- include "podMetadata" $kind | nindent 6 }}
    spec:
      {{- include "podSettings" (list . $follower) | nindent 6 }}
      affinity:
        {{- with $follower.affinity }}
        {{- toYaml . | nindent 8 }}
        {{- else }}
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {{- include "labels" . | nindent 20 }}
        {{- end }}
      initContainers: {{- include "prepare" (list . "follower" $follower.resources) | nindent 8 }}
      containers:
        - name: follower
          {{- include "tool" (list . $follower.resources) | nindent 10 }}
          args: {{ prepend $follower.flags "follow" | toJson }}
          {{- if .Values.monitor.enabled }}
          env: [{name: CONCORDAT_METRICS, value: ":8501"}]
          ports: [{name: metrics, containerPort: 8501}]
          {{- end }}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: tmp, mountPath: /tmp}
      volumes: {{- include "toolVolumes" . | nindent 8 }}
  volumeClaimTemplates:
    # helm test reads this volume beside the follower, so it is not ReadWriteOncePod.
    - metadata: {name: data}
      spec: {{- include "claim" (list $follower.storage "ReadWriteOnce") | nindent 8 }}
{{- end }}
