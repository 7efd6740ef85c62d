{{- include "checkOrganisation" . }}
# For clients, and for nodes that join: the pods that can serve.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "name" . | quote }}
  {{- include "metadata" . | nindent 2 }}
spec:
  selector: {{- include "labels" . | nindent 4 }}
  ports:
    - {name: rpc, port: {{ .Values.ports.rpc }}, targetPort: rpc}
---
# For nodes among each other, and for followers: a name for each pod, ready or not.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "name" . }}-nodes
  {{- include "metadata" . | nindent 2 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "labels" . | nindent 4 }}
  ports:
    - {name: rpc, port: {{ .Values.ports.rpc }}, targetPort: rpc}
    - {name: node, port: {{ .Values.ports.node }}, targetPort: node}
---
# The node's published address. Other nodes and the founder must reach it also while it is not ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "name" . }}-0
  {{- include "metadata" . | nindent 2 }}
  {{- with .Values.external.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.external.type }}
  {{- with .Values.external.loadBalancerClass }}
  loadBalancerClass: {{ . | quote }}
  {{- end }}
  {{- with .Values.external.loadBalancerSourceRanges }}
  loadBalancerSourceRanges: {{ toJson . }}
  {{- end }}
  publishNotReadyAddresses: true
  selector:
    statefulset.kubernetes.io/pod-name: {{ include "name" . }}-0
  ports:
    {{- range $name, $port := dict "rpc" .Values.organisation.port "node" .Values.organisation.peerPort }}
    - name: {{ $name }}
      port: {{ $port }}
      targetPort: {{ $name }}
      {{- if eq $.Values.external.type "NodePort" }}
      nodePort: {{ $port }}
      {{- end }}
    {{- end }}
