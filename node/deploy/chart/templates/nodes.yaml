apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ include "name" . }}
  labels: {{- include "labels" . | nindent 4 }}
spec:
  serviceName: {{ include "name" . }}-nodes
  replicas: {{ if .Values.service.certificate }}{{ .Values.replicas }}{{ else }}1{{ end }}
  # One after another, a pod would wait for one that needs it for a majority.
  podManagementPolicy: Parallel
  minReadySeconds: 30
  selector:
    matchLabels: {{- include "labels" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "labels" . | nindent 8 }}
      {{- with .Values.podAnnotations }}
      annotations: {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      automountServiceAccountToken: false
      # The variables of a Service called concordat would look like keys of the configuration.
      enableServiceLinks: false
      terminationGracePeriodSeconds: 30
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      {{- with .Values.nodeSelector }}
      nodeSelector: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.tolerations }}
      tolerations: {{- toYaml . | nindent 8 }}
      {{- end }}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: {{ .Values.spread.topologyKey }}
          whenUnsatisfiable: {{ .Values.spread.whenUnsatisfiable }}
          labelSelector:
            matchLabels: {{- include "labels" . | nindent 14 }}
      containers:
        - name: node
          image: {{ include "image" . | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          {{- with .Values.image.command }}
          command: {{- toYaml . | nindent 12 }}
          {{- end }}
          args:
            - node
            - --config={{ include "files" . }}/config.json
            - --set=network.rpc_interfaces.main.published_address=$(POD_NAME).{{ include "pods" . }}:{{ .Values.ports.rpc }}
            - --set=network.node_to_node_interface.published_address=$(POD_NAME).{{ include "pods" . }}:{{ .Values.ports.node }}
            - --set=node_certificate.subject_alt_names=["dNSName:$(POD_NAME).{{ include "pods" . }}","dNSName:{{ include "host" . }}","dNSName:localhost","iPAddress:127.0.0.1"]
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
          workingDir: /data
          {{- if eq .Values.platform "SGX" }}
          # No signal reaches an enclave. The node hands over and stops when its PID file is gone.
          lifecycle:
            preStop:
              exec: {command: [/usr/bin/concordat, enclave, stop, /data/node/node.pid]}
          {{- end }}
          ports:
            - {name: rpc, containerPort: {{ .Values.ports.rpc }}}
            - {name: node, containerPort: {{ .Values.ports.node }}}
          # Members must reach a service before it is open. There is no liveness probe: a node that
          # cannot go on ends by itself, and each restart is a new node.
          readinessProbe:
            httpGet: {scheme: HTTPS, path: /node/ready/gov, port: rpc}
            periodSeconds: 2
            timeoutSeconds: 2
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          resources: {{- toYaml .Values.resources | nindent 12 }}
          volumeMounts:
            - {name: data, mountPath: {{ include "folder" . }} }
            - name: config
              mountPath: {{ if ne .Values.platform "Virtual" }}{{ include "folder" . }}/{{ end }}{{ include "files" . }}
              readOnly: true
            - {name: tmp, mountPath: /tmp}
      volumes:
        - name: config
          projected:
            sources:
              - configMap: {name: {{ include "name" . }}}
              {{- with .Values.operator.secret }}
              - secret:
                  name: {{ . | quote }}
                  items:
                    - {key: tls.crt, path: operator/cert.pem}
                    - {key: tls.key, path: operator/privk.pem, mode: 0440}
              {{- end }}
        - name: tmp
          emptyDir: {medium: Memory, sizeLimit: 16Mi}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOncePod]
        {{- with .Values.storage.className }}
        storageClassName: {{ . }}
        {{- end }}
        resources: {requests: {storage: {{ .Values.storage.size }}}}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "name" . }}
  labels: {{- include "labels" . | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "labels" . | nindent 6 }}
{{- if .Values.networkPolicy.enabled }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "name" . }}
  labels: {{- include "labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{- include "labels" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - ports: [{port: rpc}]
    - from:
        - podSelector:
            matchLabels: {{- include "labels" . | nindent 14 }}
      ports: [{port: node}]
{{- end }}
