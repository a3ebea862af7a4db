{{- /* Refuses what the schema cannot express. This file renders no object. */ -}}
{{- $fullname := include "assent.fullname" . -}}
{{- $namespace := .Release.Namespace -}}

{{- if eq (toString .Values.enabled) "false" -}}
  {{- fail (printf "enabled: false works only in a dependency. Add \"condition: %s.enabled\" to it in the parent's Chart.yaml." .Chart.Name) -}}
{{- end -}}

{{- /* YAML reads an unquoted off as false. */ -}}
{{- if has (toString .Values.tls) (list "off" "false") -}}
  {{- fail "tls cannot be off, because TLS is always on. Set tls=require, which needs no certificates. If your values do not say off, --reuse-values has kept the old chart's default." -}}
{{- end -}}

{{- /* An agent's name is its pod's, which is 23 characters longer and may have 63. */ -}}
{{- if not (regexMatch "^[a-z][-a-z0-9]{0,39}$" $fullname) -}}
  {{- fail (printf "The name %q must begin with a letter, and have at most 40 characters and no dot. Choose another release name, or set fullnameOverride." $fullname) -}}
{{- end -}}

{{- $address := include "assent.addresses" (list . 1) -}}
{{- if gt (len $address) 127 -}}
  {{- fail (printf "The address %s is longer than 127 bytes. Choose a shorter release name or namespace, or set fullnameOverride." $address) -}}
{{- end -}}

{{- if and .Values.restore.existingSecret .Values.restore.existingClaim -}}
  {{- fail "restore: set existingSecret or existingClaim, not both." -}}
{{- end -}}

{{- /* These messages must not show the settings. */ -}}
{{- range $name, $database := .Values.databases -}}
  {{- if regexMatch "(?is)password\\s*=|://.*:.*@" .settings -}}
    {{- fail (printf "databases.%s.settings contains a password, which every reader of the pod could see. Put it into a Secret, and name that in databases.%s.passwordSecret." $name $name) -}}
  {{- end -}}
{{- end -}}

{{- $reserved := list "advertise" "backup_dir" "config" "coordinators" "data_dir" "http_listen" "http_tls_cert" "http_tls_key" "http_token_file" "identity" "insecure" "keys" "listen" "name" "node_id" "peer_advertise" "peer_listen" "restore" -}}
{{- range $part := list "coordinators" "agents" -}}
  {{- range $name, $value := (get $.Values $part).settings -}}
    {{- if has $name $reserved -}}
      {{- fail (printf "%s.settings.%s: the chart controls this setting. Remove it." $part $name) -}}
    {{- else if has $name (list "tls" "tls_ca" "tls_cert" "tls_key") -}}
      {{- fail (printf "%s.settings.%s: the chart's own txadmin would lack this setting. Remove it. The pods make their certificates from their keys, and the value tls sets the mode." $part $name) -}}
    {{- else if contains "password" $name -}}
      {{- fail (printf "%s.settings.%s: every reader of the pod could see a password here. Put it into a Secret, and name that in databases.NAME.passwordSecret." $part $name) -}}
    {{- end -}}
  {{- end -}}
  {{- range (get $.Values $part).env -}}
    {{- if has .name (eq $part "agents" | ternary (list "POD_NAME" "POD_IP") (list "NODE_ID" "ASSENT_IDENTITY")) -}}
      {{- fail (printf "%s.env: the chart controls the variable %s. Remove it." $part .name) -}}
    {{- else if and .value (regexMatch "(?i)(password|_pwd)$" .name) -}}
      {{- fail (printf "%s.env: every reader of the pod could see %s. Put it into a Secret, and name that in databases.NAME.passwordSecret." $part .name) -}}
    {{- end -}}
  {{- end -}}
{{- end -}}

{{- if include "assent.seesCluster" . -}}
  {{- $prefix := include "assent.secretPrefix" . -}}
  {{- range $suffix := list "coordinator" "operator" "agent" "http" -}}
    {{- if not (lookup "v1" "Secret" $namespace (print $prefix "-" $suffix)) -}}
      {{- fail (printf "The Secret %s-%s is missing in the namespace %s. For a new group, run \"txadmin keygen --kubernetes %s | kubectl --namespace %s create -f -\". For an existing group, bring its Secrets back, or set keys.secretPrefix." $prefix $suffix $namespace $prefix $namespace) -}}
    {{- end -}}
  {{- end -}}

  {{- /* Each entry has the value's name, the Secret and its key. */ -}}
  {{- $needed := list (list "restore.existingSecret" .Values.restore.existingSecret .Values.restore.file) -}}
  {{- /* A parent chart may create these in the same release. */ -}}
  {{- if not (include "assent.isDependency" .) -}}
    {{- range $key := list "tls.crt" "tls.key" -}}
      {{- $needed = append $needed (list "http.tlsSecret" $.Values.http.tlsSecret $key) -}}
    {{- end -}}
    {{- range $name, $database := .Values.databases -}}
      {{- $needed = append $needed (list (print "databases." $name ".passwordSecret") (.passwordSecret).name (.passwordSecret).key) -}}
    {{- end -}}
  {{- end -}}
  {{- range $entry := $needed -}}
    {{- with $secret := index $entry 1 -}}
      {{- if not (hasKey ((lookup "v1" "Secret" $namespace $secret).data | default dict) (last $entry)) -}}
        {{- fail (printf "%s: the namespace %s has no Secret %s with the key %q. Create it first." (first $entry) $namespace $secret (last $entry)) -}}
      {{- end -}}
    {{- end -}}
  {{- end -}}

  {{- /* Releases refuse each other, so a rolling update would never finish. A pod that is terminating counts too. */ -}}
  {{- if not .Values.stopped -}}
    {{- range (lookup "v1" "Pod" $namespace "").items -}}
      {{- $labels := .metadata.labels | default dict -}}
      {{- $version := get $labels "app.kubernetes.io/version" -}}
      {{- $isOwn := and (eq (get $labels "app.kubernetes.io/name") (include "assent.name" $)) (eq (get $labels "app.kubernetes.io/instance") $.Release.Name) -}}
      {{- $isDaemon := has (get $labels "app.kubernetes.io/component") (list "coordinator" "agent") -}}
      {{- if and $isOwn $isDaemon (ne $version $.Chart.AppVersion) (not (has (.status).phase (list "Succeeded" "Failed"))) -}}
        {{- fail (printf "The pod %s runs Assent %s, and must stop before %s starts. Stop the applications, and upgrade with stopped=true. When the pods are gone, upgrade with stopped=false. See \"Upgrade\" in docs/operations/kubernetes.md." .metadata.name $version $.Chart.AppVersion) -}}
      {{- end -}}
    {{- end -}}
  {{- end -}}

  {{- /*
  The group still counts a member after its pod is gone. Helm cannot ask the group, and an unready pod may be a member
  that is down, so the operator must mark it as removed. The mark is on the pod, where it ends with the shrinking.
  */ -}}
  {{- range $id := untilStep (int (add1 (include "assent.nodeCount" .))) 6 1 -}}
    {{- $name := printf "%s-coordinator-%d" $fullname $id -}}
    {{- $pod := lookup "v1" "Pod" $namespace $name -}}
    {{- $claim := lookup "v1" "PersistentVolumeClaim" $namespace (print "data-" $name) -}}
    {{- $isReady := false -}}
    {{- range ($pod.status).conditions -}}
      {{- $isReady = or $isReady (and (eq .type "Ready") (eq .status "True")) -}}
    {{- end -}}
    {{- $remedy := printf "Keep the number, or run \"txadmin node remove %d\", wait until the pod is not ready, and run \"kubectl --namespace %s annotate pod %s assent/removed=true\"." $id $namespace $name -}}
    {{- if include "assent.isRestoring" $ -}}
      {{- if $isReady -}}
        {{- fail (printf "restore: %s is a member of a working group, which the restore would stop. See docs/operations/recover.md." $name) -}}
      {{- end -}}
    {{- else if $isReady -}}
      {{- fail (printf "coordinators.replicas: %s is still a member, and stopping it could cost the group its majority. %s" $name $remedy) -}}
    {{- else if $pod -}}
      {{- if ne (dig "metadata" "annotations" "assent/removed" "" $pod) "true" -}}
        {{- fail (printf "coordinators.replicas: %s is not ready, but may still be a member, and dropping it could cost the group its majority. %s" $name $remedy) -}}
      {{- end -}}
    {{- else if and $claim (not ($claim.metadata).deletionTimestamp) -}}
      {{- fail (printf "coordinators.replicas: node %d has a volume, so it may still be a member, and leaving it out could cost the group its majority. Raise the number. Or, if \"txadmin node list\" no longer shows the node, run \"kubectl --namespace %s delete pvc data-%s\"." $id $namespace $name) -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
