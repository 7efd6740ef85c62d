{{- if include "isEarlier" . }}
{{- $old := lookup "apps/v1" "StatefulSet" .Release.Namespace (include "name" .) }}
{{- include "checkUpgrade" (list . $old) }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ include "name" . | quote }}
  {{- include "metadata" . | nindent 2 }}
spec:
  serviceName: {{ include "name" . }}-nodes
  replicas: {{ .Values.replicas }}
  # One after another, a pod would wait for one that needs it for a majority.
  podManagementPolicy: Parallel
  # A rolling update deletes pods whatever the disruption budget says. Evictions restart them here.
  updateStrategy: {type: OnDelete}
  selector:
    matchLabels: {{- include "labels" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "podLabels" (list . "concordat") | nindent 8 }}
      annotations:
        {{- with .Values.podAnnotations }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
        {{- with .Values.quoteProvider }}
        concordat/quote-provider: {{ toJson . | quote }}
        {{- end }}
        {{- if not .Values.existingFolder }}
        # The configuration is part of the pod, so that it changes together with the image.
        concordat/config: |- {{- mergeOverwrite (include "config" . | fromYaml) .Values.config | toPrettyJson | nindent 10 }}
        {{- end }}
    spec:
      {{- include "podSettings" (list . .Values) | nindent 6 }}
      terminationGracePeriodSeconds: 30
      {{- with .Values.runtimeClassName }}
      runtimeClassName: {{ . | quote }}
      {{- end }}
      {{- if ne (print .Values.spread.topologyKey " " .Values.spread.whenUnsatisfiable) "kubernetes.io/hostname ScheduleAnyway" }}
      # Spreading alone puts two pods on a machine when there are too few.
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {{- include "labels" . | nindent 18 }}
      {{- end }}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: {{ .Values.spread.topologyKey | quote }}
          whenUnsatisfiable: {{ .Values.spread.whenUnsatisfiable }}
          labelSelector:
            matchLabels: {{- include "labels" . | nindent 14 }}
      containers:
        - name: node
          {{- include "containerSettings" . | nindent 10 }}
          {{- with .Values.image.command }}
          command: {{- toYaml . | nindent 12 }}
          {{- end }}
          args:
            - node
            {{- if .Values.existingFolder }}
            - --config=node/config.json
            {{- else }}
            - --config={{ include "files" . }}/config.json
            - --set=network.rpc_interfaces.main.published_address={{ include "published" . }}:{{ .Values.ports.rpc }}
            - --set=network.node_to_node_interface.published_address={{ include "published" . }}:{{ .Values.ports.node }}
            - --set=node_certificate.subject_alt_names={{ include "names" . }}
            - --set=command.join.target_rpc_address=$(JOIN_TARGET)
            {{- end }}
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
          # Both set JOIN_TARGET, and the later one wins.
          envFrom:
            - configMapRef: {name: {{ include "name" . }}-founding}
            - configMapRef: {name: {{ include "name" . }}-certificate, optional: true}
          {{- if eq .Values.platform "SGX" }}
          # No signal reaches an enclave. The node hands over and stops when its PID file is gone.
          lifecycle:
            preStop:
              exec: {command: [/usr/bin/concordat, enclave, stop, /data/node/node.pid]}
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
            - {name: data, mountPath: {{ include "folder" . }} }
            {{- if not .Values.existingFolder }}
            - name: config
              mountPath: {{ if ne .Values.platform "Virtual" }}{{ include "folder" . }}/{{ end }}{{ include "files" . }}
              readOnly: true
            {{- end }}
            {{- if .Values.quoteProvider }}
            - {name: quote-provider, mountPath: /etc/sgx_default_qcnl.conf, subPath: qcnl.conf, readOnly: true}
            {{- end }}
            - {name: tmp, mountPath: /tmp}
      volumes:
        {{- if .Values.quoteProvider }}
        - name: quote-provider
          projected:
            sources:
              - downwardAPI:
                  items:
                    - path: qcnl.conf
                      fieldRef: {fieldPath: "metadata.annotations['concordat/quote-provider']"}
        {{- end }}
        {{- if not .Values.existingFolder }}
        - name: config
          projected:
            sources:
              - downwardAPI:
                  items:
                    - path: config.json
                      fieldRef: {fieldPath: "metadata.annotations['concordat/config']"}
              - configMap: {name: {{ include "name" . }}-founding}
              - configMap: {name: {{ include "name" . }}-certificate, optional: true}
              {{- with .Values.operator.secret }}
              - secret:
                  name: {{ . | quote }}
                  items:
                    - {key: tls.crt, path: operator/cert.pem}
                    - {key: tls.key, path: operator/privk.pem, mode: 0440}
              {{- end }}
        {{- end }}
        - name: tmp
          emptyDir: {medium: Memory, sizeLimit: 16Mi}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOncePod]
        {{- with .Values.storage.className }}
        storageClassName: {{ . | quote }}
        {{- end }}
        {{- /* Kubernetes allows no change here. The notes say how claims grow. */}}
        {{- $size := .Values.storage.size }}
        {{- with $old }}{{ $size = (first .spec.volumeClaimTemplates).spec.resources.requests.storage }}{{ end }}
        resources: {requests: {storage: {{ $size | quote }}}}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "name" . | quote }}
  {{- include "metadata" . | nindent 2 }}
spec:
  maxUnavailable: {{ if eq (int .Values.replicas) 1 }}0{{ else }}1{{ end }}
  selector:
    matchLabels: {{- include "labels" . | nindent 6 }}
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
    - ports: [{port: rpc}]
    - ports: [{port: node}]
      {{- if not (or .Values.existingFolder .Values.external.publish) }}
      from:
        - podSelector:
            matchLabels: {{- include "labels" . | nindent 14 }}
      {{- end }}
{{- end }}
{{- end }}
