{{- if .Values.networkPolicy.enabled }}
{{- range $component := list "coordinator" "agent" }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  {{- include "assent.metadata" (list $ $component) | nindent 2 }}
spec:
  podSelector:
    matchLabels:
      {{- include "assent.selectorLabels" (list $ $component) | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - ports: [{port: assent}]
      from:
        - podSelector:
            matchLabels:
              {{- include "assent.releaseLabels" $ | nindent 14 }}
        {{- with $.Values.networkPolicy.clients }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    {{- if eq $component "coordinator" }}
    - ports: [{port: peer}]
      from:
        - podSelector:
            matchLabels:
              {{- include "assent.selectorLabels" (list $ $component) | nindent 14 }}
    {{- end }}
    {{- /* A rule with an empty "from" would admit everybody. */}}
    {{- with $.Values.networkPolicy.monitoring }}
    - ports: [{port: http}]
      from:
        {{- toYaml . | nindent 8 }}
    {{- end }}
{{- end }}
{{- end }}
