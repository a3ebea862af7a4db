{{- define "assent.monitoringMetadata" -}}
{{- $metadata := include "assent.metadata" (list . "monitoring") | fromYaml -}}
{{- set $metadata "labels" (merge (dict) (.Values.monitoring.labels | default dict) $metadata.labels) | toYaml -}}
{{- end }}

{{- if .Values.monitoring.serviceMonitor.enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  {{- include "assent.monitoringMetadata" . | nindent 2 }}
spec:
  selector:
    matchLabels:
      {{- include "assent.releaseLabels" . | nindent 6 }}
  endpoints:
    - port: http
      interval: 10s
      authorization:
        credentials:
          name: {{ include "assent.secretPrefix" . }}-http
          key: token
      {{- if .Values.http.tlsSecret }}
      scheme: https
      tlsConfig:
        {{- if not .Values.monitoring.serviceMonitor.tlsConfig }}
        {{- fail "monitoring.serviceMonitor.tlsConfig: Prometheus connects to the pods' addresses, so with http.tlsSecret it needs at least serverName, a name in the certificate." }}
        {{- end }}
        {{- toYaml .Values.monitoring.serviceMonitor.tlsConfig | nindent 8 }}
      {{- end }}
      relabelings:
        # The alert rules expect one job for each group, whose name begins with "assent".
        - action: replace
          targetLabel: job
          replacement: assent/{{ .Release.Namespace }}/{{ include "assent.fullname" . }}
        - action: replace
          sourceLabels: [__meta_kubernetes_pod_name]
          targetLabel: instance
{{- end }}

{{- if .Values.monitoring.rules.enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  {{- include "assent.monitoringMetadata" . | nindent 2 }}
spec:
  {{- .Files.Get "files/alerts.yml" | fromYaml | toYaml | nindent 2 }}
{{- end }}
