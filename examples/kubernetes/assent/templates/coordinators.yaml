{{- $component := list . "coordinator" -}}
{{- $host := include "assent.host" (list . "$(NODE_ID)") -}}
{{- /* Kubernetes may hang on a pod that names one claim twice, so node 1 reads its own backups where they are. */ -}}
{{- $restoresOwn := eq (toString .Values.restore.existingClaim) (print "backups-" (include "assent.fullname" .) "-coordinator-1") -}}
{{- $mountsRestore := and (include "assent.isRestoring" .) (not $restoresOwn) -}}
{{- /* A StatefulSet's claims cannot be changed. So a stopped release has none, and the next release may have others. */ -}}
{{- if not .Values.stopped }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  {{- include "assent.metadata" $component | nindent 2 }}
spec:
  serviceName: {{ include "assent.fullname" . }}-coordinator
  replicas: {{ include "assent.nodeCount" . }}
  ordinals: {start: 1}
  # No pod is ready without a majority, so none may wait for another. This also lets an upgrade replace a broken pod.
  podManagementPolicy: Parallel
  # Gives applications and agents time to find a restarted node before the next one stops.
  minReadySeconds: 10
  selector:
    matchLabels:
      {{- include "assent.selectorLabels" $component | nindent 6 }}
  # Nothing in the template depends on the number of replicas, so growing restarts no node.
  template:
    metadata:
      {{- include "assent.podMetadata" $component | nindent 6 }}
    spec:
      {{- include "assent.pod" . | nindent 6 }}
      {{- include "assent.spread" (list . .Values.coordinators.spread "coordinator") | nindent 6 }}
      containers:
        - name: txcoordd
          {{- include "assent.container" . | nindent 10 }}
          command: [txcoordd]
          args:
            - --node_id=$(NODE_ID)
            - --identity=/etc/assent/node$(NODE_ID).key
            - --keys=/etc/assent/keys
            - --data_dir=/var/lib/assent/data
            - --backup_dir=/var/backups/assent
            - --listen=tcp://*:7401
            - --advertise=tcp://{{ $host }}:7401
            - --peer_listen=tcp://*:7402
            - --peer_advertise=tcp://{{ $host }}:7402
            - --tls={{ include "assent.tls" . }}
            {{- include "assent.httpFlags" (list . 7480) | nindent 12 }}
            {{- if include "assent.isRestoring" . }}
            - {{ include "assent.argument" (print "--restore=" ($restoresOwn | ternary "/var/backups/assent/" "/restore/") .Values.restore.file) }}
            {{- end }}
            {{- include "assent.flags" .Values.coordinators.settings | trim | nindent 12 }}
          env:
            - name: NODE_ID
              valueFrom:
                fieldRef:
                  fieldPath: metadata.labels['apps.kubernetes.io/pod-index']
            # For "kubectl exec POD -- txadmin". A coordinator is fully trusted even without this key.
            - {name: ASSENT_IDENTITY, value: /etc/assent/operator.key}
            - {name: ASSENT_TLS, value: {{ include "assent.tls" . }}}
            {{- with .Values.coordinators.env }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          ports:
            - {name: assent, containerPort: 7401}
            - {name: peer, containerPort: 7402}
            - {name: http, containerPort: 7480}
          {{- include "assent.probes" . | nindent 10 }}
          resources:
            {{- toYaml .Values.coordinators.resources | nindent 12 }}
          volumeMounts:
            - {name: data, mountPath: /var/lib/assent}
            - {name: backups, mountPath: /var/backups/assent}
            - {name: keys, mountPath: /etc/assent, readOnly: true}
            {{- if $mountsRestore }}
            - {name: restore, mountPath: /restore, readOnly: true}
            {{- end }}
      volumes:
        - name: keys
          projected:
            defaultMode: 288 # 0440
            sources:
              - secret:
                  name: {{ include "assent.secretPrefix" . }}-coordinator
              - secret:
                  name: {{ include "assent.secretPrefix" . }}-operator
                  items: [{key: operator.key, path: operator.key}]
              {{- include "assent.httpSources" . | nindent 14 }}
        {{- with .Values.restore.existingSecret }}
        - name: restore
          secret:
            secretName: {{ quote . }}
            defaultMode: 288
        {{- end }}
        {{- if and $mountsRestore .Values.restore.existingClaim }}
        - name: restore
          persistentVolumeClaim:
            claimName: {{ quote .Values.restore.existingClaim }}
        {{- end }}
  # The backups have their own claim, which stays when a restore deletes the data.
  volumeClaimTemplates:
    {{- range $name := list "data" "backups" }}
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: {{ $name }}
        {{- if eq $name "backups" }}
        labels: {assent/volume: backups}
        {{- end }}
      spec:
        accessModes: [ReadWriteOnce]
        {{- with $.Values.coordinators.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests:
            storage: {{ $.Values.coordinators.storage.size }}
    {{- end }}
{{- end }}
---
apiVersion: v1
kind: Service
metadata:
  {{- include "assent.metadata" $component | nindent 2 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true # the nodes must find each other to become ready
  selector:
    {{- include "assent.selectorLabels" $component | nindent 4 }}
  ports:
    - {name: assent, port: 7401, appProtocol: tcp}
    - {name: peer, port: 7402, appProtocol: tcp}
    - {name: http, port: 7480, appProtocol: {{ include "assent.httpScheme" . }}}
---
{{ include "assent.disruptionBudget" $component }}
