{{- /* Refuses what the schema cannot express. This file renders no object. */ -}}
{{- $fullname := include "assent.fullname" . -}}
{{- $namespace := .Release.Namespace -}}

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
  {{- if regexMatch "(?i)password\\s*=" .settings -}}
    {{- fail (printf "databases.%s.settings contains a password, which every reader of the pod could see. Put it into a Secret, and name that in databases.%s.passwordSecret." $name $name) -}}
  {{- else if regexMatch "(?i)postgres(ql)?://|^\\s*\\w+://" .settings -}}
    {{- fail (printf "databases.%s.settings is a URL. Write keyword=value pairs, such as \"host=db1 dbname=bank user=assent_agent\", and name the password's Secret in passwordSecret." $name) -}}
  {{- end -}}
{{- end -}}

{{- $reserved := list "advertise" "config" "coordinators" "data_dir" "http_listen" "http_tls_cert" "http_tls_key" "http_token_file" "identity" "insecure" "keys" "listen" "name" "node_id" "peer_advertise" "peer_listen" "restore" -}}
{{- range $part := list "coordinators" "agents" -}}
  {{- range $name, $value := (get $.Values $part).settings -}}
    {{- if has $name $reserved -}}
      {{- fail (printf "%s.settings.%s: the chart controls this setting. Remove it." $part $name) -}}
    {{- else if contains "password" $name -}}
      {{- fail (printf "%s.settings.%s: every reader of the pod could see a password here. Put it into a Secret, and name that in databases.NAME.passwordSecret." $part $name) -}}
    {{- end -}}
  {{- end -}}
{{- end -}}

{{- /* The rest needs a cluster. Every namespace has this ConfigMap, and "helm template" finds nothing. */ -}}
{{- if lookup "v1" "ConfigMap" $namespace "kube-root-ca.crt" -}}
  {{- $prefix := include "assent.secretPrefix" . -}}
  {{- range $suffix := list "coordinator" "operator" "agent" "http" -}}
    {{- if not (lookup "v1" "Secret" $namespace (print $prefix "-" $suffix)) -}}
      {{- fail (printf "The Secret %s-%s is missing in the namespace %s. For a new group, run \"txadmin keygen --kubernetes %s | kubectl --namespace %s create -f -\". For an existing group, bring its Secrets back, or set keys.secretPrefix." $prefix $suffix $namespace $prefix $namespace) -}}
    {{- end -}}
  {{- end -}}

  {{- /* Each entry has the value's name, the Secret and its key. */ -}}
  {{- $needed := list (list "restore.existingSecret" .Values.restore.existingSecret .Values.restore.file) -}}
  {{- range $key := list "tls.crt" "tls.key" -}}
    {{- $needed = append $needed (list "http.tlsSecret" $.Values.http.tlsSecret $key) -}}
  {{- end -}}
  {{- range $name, $database := .Values.databases -}}
    {{- $needed = append $needed (list (print "databases." $name ".passwordSecret") (.passwordSecret).name (.passwordSecret).key) -}}
  {{- end -}}
  {{- range $entry := $needed -}}
    {{- with $secret := index $entry 1 -}}
      {{- if not (hasKey ((lookup "v1" "Secret" $namespace $secret).data | default dict) (last $entry)) -}}
        {{- fail (printf "%s: the namespace %s has no Secret %s with the key %q. Create it first." (first $entry) $namespace $secret (last $entry)) -}}
      {{- end -}}
    {{- end -}}
  {{- end -}}

  {{- /* A ready pod is a member, and the group would still count it after it is gone. */ -}}
  {{- range $id := untilStep (int (add1 (include "assent.nodeCount" .))) 6 1 -}}
    {{- $pod := printf "%s-coordinator-%d" $fullname $id -}}
    {{- range ((lookup "v1" "Pod" $namespace $pod).status).conditions -}}
      {{- if and (eq .type "Ready") (eq .status "True") -}}
        {{- if include "assent.isRestoring" $ -}}
          {{- fail (printf "restore: %s is a member of a working group, which the restore would stop. See docs/kubernetes.md." $pod) -}}
        {{- end -}}
        {{- fail (printf "coordinators.replicas: %s is still a member, and stopping it could cost the group its majority. Keep the number, or first run \"txadmin node remove %d\" and wait until the pod is not ready." $pod $id) -}}
      {{- end -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
