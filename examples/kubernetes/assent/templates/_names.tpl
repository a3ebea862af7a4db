{{/* Names, labels and addresses. A template that takes a list gets the root context first. */}}

{{- define "assent.name" -}}
{{- .Values.nameOverride | default "assent" -}}
{{- end }}

{{- define "assent.fullname" -}}
{{- $name := include "assent.name" . -}}
{{- .Values.fullnameOverride | default (contains $name .Release.Name | ternary .Release.Name (print .Release.Name "-" $name)) -}}
{{- end }}

{{- define "assent.secretPrefix" -}}
{{- .Values.keys.secretPrefix | default (include "assent.fullname" .) -}}
{{- end }}

{{- define "assent.releaseLabels" -}}
app.kubernetes.io/name: {{ include "assent.name" . | quote }}
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{/* (list $ COMPONENT) */}}
{{- define "assent.selectorLabels" -}}
{{ include "assent.releaseLabels" (first .) }}
app.kubernetes.io/component: {{ last . }}
{{- end }}

{{/* (list $ COMPONENT) */}}
{{- define "assent.labels" -}}
{{- $root := first . -}}
{{ include "assent.selectorLabels" . }}
app.kubernetes.io/version: {{ $root.Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ $root.Release.Service }}
helm.sh/chart: {{ print $root.Chart.Name "-" $root.Chart.Version | replace "+" "_" }}
{{- end }}

{{/* (list $ COMPONENT): the metadata of the object FULLNAME-COMPONENT. It ends with the labels. */}}
{{- define "assent.metadata" -}}
name: {{ include "assent.fullname" (first .) }}-{{ last . }}
namespace: {{ (first .).Release.Namespace | quote }}
labels:
  {{- include "assent.labels" . | nindent 2 }}
{{- end }}

{{/* Not empty during a restore. */}}
{{- define "assent.isRestoring" -}}
{{- or .Values.restore.existingSecret .Values.restore.existingClaim -}}
{{- end }}

{{/* Not empty if this chart is part of another one. */}}
{{- define "assent.isDependency" -}}
{{- if contains "/charts/" .Template.BasePath }}true{{ end -}}
{{- end }}

{{/* Not empty if "lookup" works. Every namespace has this ConfigMap, and "helm template" finds nothing. */}}
{{- define "assent.seesCluster" -}}
{{- if lookup "v1" "ConfigMap" .Release.Namespace "kube-root-ca.crt" }}true{{ end -}}
{{- end }}

{{/* The resources that the agents serve, with commas. It is "*" if they do not fit into a key's list. */}}
{{- define "assent.resources" -}}
{{- $served := (.Values.agents.settings).serve | default "" | toString | nospace -}}
{{- $names := append (.Values.databases | default dict | keys | sortAlpha) $served | compact | join "," -}}
{{- gt (len $names) 511 | ternary "*" $names -}}
{{- end }}

{{/* The number of coordinators that run. */}}
{{- define "assent.nodeCount" -}}
{{- if include "assent.isRestoring" . }}1{{ else }}{{ .Values.coordinators.replicas }}{{ end -}}
{{- end }}

{{/* (list $ NUMBER): a coordinator's host name. */}}
{{- define "assent.host" -}}
{{- $root := first . -}}
{{- $service := print (include "assent.fullname" $root) "-coordinator" -}}
{{ $service }}-{{ last . }}.{{ $service }}.{{ $root.Release.Namespace }}.svc.{{ $root.Values.clusterDomain }}
{{- end }}

{{/* (list $ COUNT): the addresses of the first COUNT coordinators, with commas. */}}
{{- define "assent.addresses" -}}
{{- range $i := until (int (last .)) -}}
{{ if $i }},{{ end }}tcp://{{ include "assent.host" (list (first $) (add1 $i)) }}:7401
{{- end -}}
{{- end }}
