{{- if include "assent.resources" . -}}
{{- $component := list . "agent" -}}
apiVersion: apps/v1
kind: Deployment
metadata:
  {{- include "assent.metadata" $component | nindent 2 }}
spec:
  replicas: {{ if .Values.stopped }}0{{ else }}{{ .Values.agents.replicas }}{{ end }}
  # An old agent stops only after a new one has worked for a while.
  strategy:
    rollingUpdate: {maxUnavailable: 0, maxSurge: 1}
  minReadySeconds: 5
  selector:
    matchLabels:
      {{- include "assent.selectorLabels" $component | nindent 6 }}
  # A restore changes nothing in the template: a restart would erase the agents' memory of recent decisions.
  template:
    metadata:
      {{- include "assent.podMetadata" $component | nindent 6 }}
    spec:
      {{- include "assent.pod" . | nindent 6 }}
      {{- include "assent.spread" (list . (dict "nodes" "preferred" "zones" "preferred") "agent") | nindent 6 }}
      terminationGracePeriodSeconds: 75 # above the largest stop_timeout, in which open branches finish
      containers:
        - name: txagentd
          {{- include "assent.container" . | nindent 10 }}
          command: [txagentd]
          args:
            - --name=$(POD_NAME)
            - --identity=/etc/assent/agent.key
            - --keys=/etc/assent/keys
            - --coordinators={{ include "assent.addresses" (list . .Values.coordinators.replicas) }}
            - --listen=tcp://*:7501
            - --advertise=tcp://$(POD_IP):7501
            - --tls={{ include "assent.tls" . }}
            {{- include "assent.httpFlags" (list . 7580) | nindent 12 }}
            {{- range $name, $database := .Values.databases }}
            {{- $password := empty .passwordSecret | ternary "" (print "password_file=/etc/assent/" $name ".password ") }}
            - {{ include "assent.argument" (print "--resource." $name "=" .kind " " $password (trim .settings)) }}
            {{- end }}
            {{- include "assent.flags" .Values.agents.settings | trim | nindent 12 }}
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef: {fieldPath: metadata.name}
            - name: POD_IP
              valueFrom:
                fieldRef: {fieldPath: status.podIP}
            {{- with .Values.agents.env }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          ports:
            - {name: assent, containerPort: 7501}
            - {name: http, containerPort: 7580}
          {{- include "assent.probes" . | nindent 10 }}
          resources:
            {{- toYaml .Values.agents.resources | nindent 12 }}
          volumeMounts:
            - {name: keys, mountPath: /etc/assent, readOnly: true}
            {{- if .Values.agents.files }}
            - {name: files, mountPath: /files, readOnly: true}
            {{- end }}
      volumes:
        - name: keys
          projected:
            defaultMode: 288 # 0440
            sources:
              - secret:
                  name: {{ include "assent.secretPrefix" . }}-agent
              {{- include "assent.httpSources" . | nindent 14 }}
              {{- range $name, $database := .Values.databases }}
              {{- with .passwordSecret }}
              - secret:
                  name: {{ quote .name }}
                  items: [{key: {{ quote .key }}, path: {{ print $name ".password" | quote }}}]
              {{- end }}
              {{- end }}
        {{- with .Values.agents.files }}
        - name: files
          projected:
            defaultMode: 288
            sources:
              {{- toYaml . | nindent 14 }}
        {{- end }}
---
# For Prometheus only. Applications learn the agents' addresses from the leader.
apiVersion: v1
kind: Service
metadata:
  {{- include "assent.metadata" $component | nindent 2 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    {{- include "assent.selectorLabels" $component | nindent 4 }}
  ports:
    - {name: http, port: 7580, appProtocol: {{ include "assent.httpScheme" . }}}
---
{{ include "assent.disruptionBudget" $component }}
{{- end }}
