# For clients, and for nodes that join: the pods that can serve.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "name" . | quote }}
  labels: {{- include "labels" . | nindent 4 }}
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
  labels: {{- include "labels" . | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "labels" . | nindent 4 }}
  ports:
    - {name: rpc, port: {{ .Values.ports.rpc }}, targetPort: rpc}
    - {name: node, port: {{ .Values.ports.node }}, targetPort: node}
{{- if dig "external" "domain" "" .Values.AsMap }}
{{- range until (int .Values.replicas) }}
---
# For followers outside the cluster: this pod, ready or not.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "name" $ }}-{{ . }}
  labels: {{- include "labels" $ | nindent 4 }}
spec:
  type: {{ dig "external" "type" "LoadBalancer" $.Values.AsMap }}
  publishNotReadyAddresses: true
  selector:
    statefulset.kubernetes.io/pod-name: {{ include "name" $ }}-{{ . }}
  ports:
    - {name: rpc, port: {{ $.Values.ports.rpc }}, targetPort: rpc}
    {{- if $.Values.existingFolder }}
    - {name: node, port: {{ $.Values.ports.node }}, targetPort: node} # for other organisations' nodes
    {{- end }}
{{- end }}
{{- end }}
