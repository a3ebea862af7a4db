# The variables that an application needs. It mounts the Secret with its key at /etc/assent.
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "assent.metadata" (list . "client") | nindent 2 }}
data:
  ASSENT_COORDINATORS: {{ include "assent.addresses" (list . .Values.coordinators.replicas) }}
  ASSENT_IDENTITY: /etc/assent/client.key
  ASSENT_KEYS: /etc/assent/keys
  ASSENT_TLS: {{ include "assent.tls" . }}
