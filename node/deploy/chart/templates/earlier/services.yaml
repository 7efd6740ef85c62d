{{- if include "isEarlier" . }}
{{- if .Values.external.domain }}
{{- range until (int .Values.replicas) }}
---
# For followers outside the cluster: this pod, ready or not.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "name" $ }}-{{ . }}
  {{- include "metadata" $ | nindent 2 }}
  {{- with $.Values.external.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  {{- include "balancerSettings" $ | nindent 2 }}
  publishNotReadyAddresses: true
  selector:
    statefulset.kubernetes.io/pod-name: {{ include "name" $ }}-{{ . }}
  ports:
    - {name: rpc, port: {{ $.Values.ports.rpc }}, targetPort: rpc}
    {{- if or $.Values.existingFolder $.Values.external.publish }}
    - {name: node, port: {{ $.Values.ports.node }}, targetPort: node} # for other organisations' nodes
    {{- end }}
{{- end }}
{{- end }}
{{- end }}
