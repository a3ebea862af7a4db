{{- $addresses := include "assent.addresses" (list . (include "assent.nodeCount" .)) -}}
{{- /* Each test replaces the last pod. With "hook-succeeded", Helm would delete it before "--logs" has read it. */ -}}
{{- $hook := dict "helm.sh/hook" "test" "helm.sh/hook-delete-policy" "before-hook-creation" -}}
apiVersion: v1
kind: Pod
metadata:
  name: {{ include "assent.fullname" . }}-test
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "assent.podLabels" (list . "test") | nindent 4 }}
  annotations:
    {{- merge $hook (.Values.podAnnotations | default dict) | toYaml | nindent 4 }}
spec:
  {{- include "assent.txadminPod" (list . (list (print "--coordinators=" $addresses) "doctor")) | nindent 2 }}
