{{- $addresses := include "assent.addresses" (list . (include "assent.nodeCount" .)) -}}
apiVersion: v1
kind: Pod
metadata:
  {{- include "assent.metadata" (list . "test") | nindent 2 }}
  annotations:
    {{- merge (dict "helm.sh/hook" "test") (.Values.podAnnotations | default dict) | toYaml | nindent 4 }}
spec:
  {{- include "assent.txadminPod" (list . (list (print "--coordinators=" $addresses) "doctor")) | nindent 2 }}
