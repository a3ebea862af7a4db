{{- /*
One Job makes all coordinators members of the group, and then grants the agents' resources to the key "client". It is
not a hook: Helm would run that only after "--wait" has seen ready pods, and no pod is ready before the Job has run.

Only the Job FULLNAME-create may create a group. Helm keeps it, like the volumes, and a finished Job never runs again.
So a rollback, a second installation or a tool that renders every change as an installation creates no second group.
An installation from a backup leaves that Job too, but runs it without --create.
*/ -}}
{{- $fullname := include "assent.fullname" . -}}
{{- $isRestoring := include "assent.isRestoring" . -}}
{{- $hasVolume := false -}}
{{- range $id := list 1 2 3 4 5 -}}
  {{- if lookup "v1" "PersistentVolumeClaim" $.Release.Namespace (printf "data-%s-coordinator-%d" $fullname $id) -}}
    {{- $hasVolume = true -}}
  {{- end -}}
{{- end -}}
{{- $isInstall := .Release.IsInstall -}}
{{- /* An upgrade of a parent chart can install this one. */ -}}
{{- if and (not $isInstall) (include "assent.isDependency" .) (include "assent.seesCluster" .) -}}
  {{- $isInstall = not (or $hasVolume (lookup "apps/v1" "StatefulSet" .Release.Namespace (print $fullname "-coordinator"))) -}}
{{- end -}}
{{- $isFirst := and $isInstall .Values.group.create -}}
{{- if $isFirst -}}
  {{- with lookup "batch/v1" "Job" .Release.Namespace (print $fullname "-create") -}}
    {{- $isFirst = false -}}
    {{- $remedy := printf "If no application uses an earlier group, run \"kubectl --namespace %s delete job %s-create\" and install again." $.Release.Namespace $fullname -}}
    {{- if and (not $isRestoring) (not (.status).succeeded) -}}
      {{- fail (print "An earlier installation did not finish creating its group. " $remedy " Otherwise set group.create=false.") -}}
    {{- else if not (or $isRestoring $hasVolume) -}}
      {{- fail (print "An earlier installation created a group, and its volumes are gone. Restore a backup; see docs/operations/recover.md. " $remedy) -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
{{- if and $isFirst .Values.stopped -}}
  {{- fail "stopped: a first installation must start its group. Set stopped=false, or for an existing group set group.create=false." -}}
{{- end -}}
{{- $creates := and $isFirst (not $isRestoring) -}}
{{- $addresses := include "assent.addresses" (list . (include "assent.nodeCount" .)) -}}
{{- $arguments := concat (list "node" "form" "--timeout=10min") ($creates | ternary (list "--create") list) (list $addresses) -}}
{{- $metadata := include "assent.podMetadata" (list . "form") -}}
{{- $commands := list $arguments -}}
{{- with include "assent.resources" . -}}
  {{- $commands = append $commands (list "key" "grant" "--unless-withdrawn" "--timeout=10min" (print "--coordinators=" $addresses) "client" .) -}}
{{- end -}}
{{- $pod := include "assent.txadminPod" (prepend $commands .) -}}
{{- if not .Values.stopped -}}
apiVersion: batch/v1
kind: Job
metadata:
  {{- if $isFirst }}
  name: {{ $fullname }}-create
  annotations:
    helm.sh/resource-policy: keep
  {{- else }}
  # A Job cannot be changed, so each revision and each specification gets its own.
  name: {{ $fullname }}-form-{{ print .Release.Revision $metadata $pod | sha256sum | trunc 8 }}
  {{- end }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "assent.labels" (list . "form") | nindent 4 }}
spec:
  activeDeadlineSeconds: 3600 # a Job that is stuck must not act on a much later state
  template:
    metadata:
      {{- $metadata | nindent 6 }}
    spec:
      {{- $pod | nindent 6 }}
{{- end }}
