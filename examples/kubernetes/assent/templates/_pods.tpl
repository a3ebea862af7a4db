{{/* The parts that several pods share. */}}

{{/* Quotes an argument. Kubernetes would replace $(NAME) in it, and turns $$ into $. */}}
{{- define "assent.argument" -}}
{{- replace "$" "$$" . | quote -}}
{{- end }}

{{/* Turns a map of settings into flags. toJson keeps a large number out of exponent notation. */}}
{{- define "assent.flags" -}}
{{- range $name, $value := . }}
- {{ include "assent.argument" (print "--" $name "=" (kindIs "string" $value | ternary $value (toJson $value))) }}
{{- end }}
{{- end }}

{{/* (list $ COMPONENT). The chart's labels win, because the selectors need them. */}}
{{- define "assent.podLabels" -}}
{{- merge (include "assent.labels" . | fromYaml) ((first .).Values.podLabels | default dict) | toYaml -}}
{{- end }}

{{/* (list $ COMPONENT) */}}
{{- define "assent.podMetadata" -}}
labels:
  {{- include "assent.podLabels" . | nindent 2 }}
{{- with (first .).Values.podAnnotations }}
annotations:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}

{{- define "assent.pod" -}}
automountServiceAccountToken: false
enableServiceLinks: false
{{- range $field := list "priorityClassName" "serviceAccountName" }}
{{- with get $.Values $field }}
{{ $field }}: {{ quote . }}
{{- end }}
{{- end }}
{{- with .Values.podSecurityContext }}
securityContext:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- range $field := list "imagePullSecrets" "nodeSelector" "tolerations" }}
{{- with get $.Values $field }}
{{ $field }}:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}
{{- end }}

{{- define "assent.container" -}}
{{- $image := .Values.image -}}
{{- $version := empty $image.digest | ternary (print ":" ($image.tag | default .Chart.AppVersion)) (print "@" $image.digest) -}}
image: {{ print $image.repository $version | quote }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
terminationMessagePolicy: FallbackToLogsOnError
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
{{- end }}

{{/* The mode of TLS. With "helm upgrade --reuse-values", the value can be missing. */}}
{{- define "assent.tls" -}}
{{- .Values.tls | default "require" -}}
{{- end }}

{{- define "assent.httpScheme" -}}
{{- empty .Values.http.tlsSecret | ternary "http" "https" -}}
{{- end }}

{{/* (list $ PORT) */}}
{{- define "assent.httpFlags" -}}
- --http_listen=*:{{ last . }}
- --http_token_file=/etc/assent/http.token
{{- if (first .).Values.http.tlsSecret }}
- --http_tls_cert=/etc/assent/tls.crt
- --http_tls_key=/etc/assent/tls.key
{{- end }}
{{- end }}

{{/* The sources of a projected volume that hold the files of assent.httpFlags. */}}
{{- define "assent.httpSources" -}}
- secret:
    name: {{ include "assent.secretPrefix" . }}-http
    items: [{key: token, path: http.token}]
{{- with .Values.http.tlsSecret }}
- secret:
    name: {{ quote . }}
    items: [{key: tls.crt, path: tls.crt}, {key: tls.key, path: tls.key}]
{{- end }}
{{- end }}

{{/* Only /healthz may restart a daemon: the reason for a failing /readyz is usually in another pod. */}}
{{- define "assent.probes" -}}
{{- $scheme := include "assent.httpScheme" . | upper -}}
startupProbe:
  httpGet: {path: /healthz, port: http, scheme: {{ $scheme }}}
  periodSeconds: 2
  timeoutSeconds: 5
  failureThreshold: 150
livenessProbe:
  httpGet: {path: /healthz, port: http, scheme: {{ $scheme }}}
  periodSeconds: 10
  timeoutSeconds: 5
  failureThreshold: 6
readinessProbe:
  httpGet: {path: /readyz, port: http, scheme: {{ $scheme }}}
  periodSeconds: 2
  timeoutSeconds: 5
{{- end }}

{{/* (list $ SPREAD COMPONENT). Nodes use anti-affinity, because the scheduler ignores all soft spread constraints
     on a node that has no zone. */}}
{{- define "assent.spread" -}}
{{- $spread := index . 1 -}}
{{- $labels := include "assent.selectorLabels" (list (first .) (last .)) -}}
{{- $term := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" (dict "matchLabels" (fromYaml $labels)) -}}
{{- if eq $spread.nodes "preferred" -}}
  {{- $term = dict "weight" 100 "podAffinityTerm" $term -}}
{{- end -}}
{{- $rule := print $spread.nodes "DuringSchedulingIgnoredDuringExecution" -}}
{{- $affinity := (first .).Values.affinity | default dict | deepCopy -}}
{{- $rules := $affinity.podAntiAffinity | default dict -}}
{{- $_ := set $rules $rule (append (get $rules $rule | default list) $term) -}}
affinity:
  {{- set $affinity "podAntiAffinity" $rules | toYaml | nindent 2 }}
topologySpreadConstraints:
  - topologyKey: topology.kubernetes.io/zone
    maxSkew: 1
    whenUnsatisfiable: {{ eq $spread.zones "required" | ternary "DoNotSchedule" "ScheduleAnyway" }}
    labelSelector:
      matchLabels:
        {{- $labels | nindent 8 }}
{{- end }}

{{/* (list $ ARGUMENTS [ARGUMENTS]): a pod that runs txadmin with the operator's key, once for each list in turn. */}}
{{- define "assent.txadminPod" -}}
{{- $root := first . -}}
{{ include "assent.pod" $root }}
{{- with $root.Values.affinity }}
affinity:
  {{- toYaml . | nindent 2 }}
{{- end }}
restartPolicy: Never
{{- $txadmin := include "assent.txadminContainer" (list $root "txadmin" (index . 1)) }}
{{- if gt (len .) 2 }}
initContainers:
  {{- $txadmin | nindent 2 }}
containers:
  {{- include "assent.txadminContainer" (list $root "then" (index . 2)) | nindent 2 }}
{{- else }}
containers:
  {{- $txadmin | nindent 2 }}
{{- end }}
volumes:
  - name: keys
    secret:
      secretName: {{ include "assent.secretPrefix" $root }}-operator
      defaultMode: 288 # 0440
{{- end }}

{{/* (list $ NAME ARGUMENTS) */}}
{{- define "assent.txadminContainer" -}}
{{- $root := first . -}}
- name: {{ index . 1 }}
  {{- include "assent.container" $root | nindent 2 }}
  command: [txadmin]
  args:
    {{- toYaml (last .) | nindent 4 }}
  env:
    - {name: ASSENT_IDENTITY, value: /etc/assent/operator.key}
    - {name: ASSENT_TLS, value: {{ include "assent.tls" $root }}}
  resources:
    requests: {cpu: 10m, memory: 64Mi}
    limits: {cpu: 500m, memory: 64Mi}
  volumeMounts:
    - {name: keys, mountPath: /etc/assent, readOnly: true}
{{- end }}

{{/* (list $ COMPONENT): lets Kubernetes evict one of the component's pods at a time. */}}
{{- define "assent.disruptionBudget" -}}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  {{- include "assent.metadata" . | nindent 2 }}
spec:
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      {{- include "assent.selectorLabels" . | nindent 6 }}
{{- end }}
