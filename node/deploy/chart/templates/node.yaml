{{- include "checkOrganisation" . }}
{{- $backup := .Values.backup }}
{{- $grace := int .Values.terminationGracePeriodSeconds }}
# There is no disruption budget: only the node knows whether the others are a quorum, and it waits
# for that itself.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ include "name" . | quote }}
  {{- include "metadata" . | nindent 2 }}
spec:
  serviceName: {{ include "name" . }}-nodes
  replicas: 1
  # With Parallel, corrected values also replace a pod that never became ready.
  podManagementPolicy: Parallel
  updateStrategy: {type: RollingUpdate}
  selector:
    matchLabels: {{- include "labels" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "podLabels" (list . "concordat") | nindent 8 }}
      {{- $annotations := deepCopy .Values.podAnnotations }}
      {{- with .Values.quoteProvider }}{{ $_ := set $annotations "concordat/quote-provider" (toJson .) }}{{ end }}
      {{- with $annotations }}
      annotations: {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      {{- include "podSettings" (list . .Values) | nindent 6 }}
      terminationGracePeriodSeconds: {{ $grace }}
      {{- with .Values.runtimeClassName }}
      runtimeClassName: {{ . | quote }}
      {{- end }}
      {{- with .Values.affinity }}
      affinity: {{- toYaml . | nindent 8 }}
      {{- end }}
      initContainers:
        - name: prepare
          {{- include "tool" (list . .Values.resources) | nindent 10 }}
          args:
            - kubernetes
            - prepare
            - node
            {{- with .Values.config }}
            {{- /* The kubelet would read $(NAME) as a variable. */}}
            - {{ print "--overrides=" (toJson .) | replace "$" "$$" | quote }}
            {{- end }}
            {{- if $backup.enabled }}
            - {{ print "--backup=" (include "backupPlace" .) | quote }}
          {{- include "backupEnvironment" . | nindent 10 }}
            {{- end }}
          volumeMounts:
            - {name: work, mountPath: /data}
            - {name: data, mountPath: /data/node}
            - {name: work, mountPath: /tmp, subPath: tmp}
            - {name: secret, mountPath: /etc/concordat/secret, readOnly: true}
            {{- if $backup.enabled }}
            - {name: backup, mountPath: /backup}
            {{- end }}
      containers:
        - name: node
          {{- include "containerSettings" . | nindent 10 }}
          {{- with .Values.image.command }}
          command: {{- toYaml . | nindent 12 }}
          {{- end }}
          args:
            - node
            - --config=node/config.json
            - --set=consensus.drain_timeout={{ sub $grace 20 }}s
          terminationMessagePolicy: FallbackToLogsOnError
          {{- if eq .Values.platform "SGX" }}
          # No signal reaches an enclave. The node hands over and stops when its PID file is gone.
          lifecycle:
            preStop:
              exec: {command: [/usr/bin/concordat, enclave, stop, /data/node/node.pid, --timeout={{ $grace }}s]}
          {{- end }}
          ports:
            - {name: rpc, containerPort: {{ .Values.ports.rpc }}}
            - {name: node, containerPort: {{ .Values.ports.node }}}
          # Members must reach a service before it is open. There is no liveness or startup probe: a
          # node may wait for others for any time, and one that cannot go on ends by itself.
          readinessProbe:
            httpGet: {scheme: HTTPS, path: /node/ready/gov, port: rpc}
            periodSeconds: 2
            timeoutSeconds: 2
          resources: {{- toYaml .Values.resources | nindent 12 }}
          volumeMounts:
            - {name: data, mountPath: /data/node}
            - {name: tmp, mountPath: /tmp}
            {{- if .Values.quoteProvider }}
            - {name: quote-provider, mountPath: /etc/sgx_default_qcnl.conf, subPath: qcnl.conf, readOnly: true}
            {{- end }}
      volumes:
        {{- include "secretVolume" (list . "node.zip") | nindent 8 }}
        - {name: work, emptyDir: {}}
        - {name: tmp, emptyDir: {medium: Memory, sizeLimit: 16Mi}}
        {{- if $backup.enabled }}
        {{- include "backupVolume" . | nindent 8 }}
        {{- end }}
        {{- if .Values.quoteProvider }}
        - name: quote-provider
          downwardAPI:
            items:
              - path: qcnl.conf
                fieldRef: {fieldPath: "metadata.annotations['concordat/quote-provider']"}
        {{- end }}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec: {{- include "claim" (list .Values.storage "ReadWriteOncePod") | nindent 8 }}
{{- if .Values.networkPolicy.enabled }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "name" . | quote }}
  {{- include "metadata" . | nindent 2 }}
spec:
  podSelector:
    matchLabels: {{- include "labels" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - ports: [{port: {{ .Values.ports.rpc }}}]
    - ports: [{port: {{ .Values.ports.node }}}]
{{- end }}
