{{- $scheme := include "flashsale.scheme" . }}
{{- /* Kubernetes refuses two mounts at one path. */}}
{{- $needsTmp := true }}
{{- range .Values.volumeMounts }}
{{- $needsTmp = and $needsTmp (ne (clean .mountPath) "/tmp") }}
{{- end }}
{{- range include "flashsale.sets" . | fromYamlArray }}
{{- $values := get $.Values .key }}
---
# Maps pod ordinals to node ids. A removed or replaced node's id cannot be used again, so its pod needs a new one
# (deploy/README.md).
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .name }}-ids
  {{- include "flashsale.metadata" $ | nindent 2 }}
data:
  {{- range .nodes }}
  {{ quote .ordinal }}: {{ quote .id }}
  {{- end }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ .name }}
  {{- include "flashsale.metadata" $ | nindent 2 }}
spec:
  serviceName: {{ .name }}-nodes
  replicas: {{ $values.count }}
  ordinals:
    start: 1
  # No pod is ready without a quorum, so ordered startup would deadlock.
  podManagementPolicy: Parallel
  # deploy/helm/roll deletes the pods one at a time. A rolling update could delete a healthy pod while another is
  # down or behind, and lose the quorum.
  updateStrategy:
    type: OnDelete
  selector:
    matchLabels:
      app.kubernetes.io/name: {{ .name }}
  template:
    metadata:
      labels:
        app.kubernetes.io/name: {{ .name }}
        {{- with omit (default dict $values.podLabels) "app.kubernetes.io/name" }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      annotations:
        checksum/config: {{ include "flashsale.config" $ | sha256sum | quote }}
        {{- with $values.podAnnotations }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    spec:
      affinity:
        podAntiAffinity:
          {{- if $values.requireSeparateHosts }}
          # Two nodes on one host would fail together.
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels:
                  app.kubernetes.io/name: {{ .name }}
          {{- else }}
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels:
                    app.kubernetes.io/name: {{ .name }}
          {{- end }}
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: {{ .name }}
      {{- with $values.nodeSelector }}
      nodeSelector:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with $values.tolerations }}
      tolerations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with $values.priorityClassName }}
      priorityClassName: {{ quote . }}
      {{- end }}
      {{- with $.Values.imagePullSecrets }}
      imagePullSecrets:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with $.Values.serviceAccountName }}
      serviceAccountName: {{ quote . }}
      {{- end }}
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: {{ $.Values.terminationGracePeriodSeconds }}
      {{- with $.Values.podSecurityContext }}
      securityContext:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      containers:
        - name: node
          image: "{{ $.Values.image.repository }}:{{ $.Values.image.tag | default $.Chart.AppVersion }}"
          imagePullPolicy: {{ $.Values.image.pullPolicy }}
          command: ["sh", "-ec"]
          args:
            {{- if $.Values.maintenance }}
            - trap "exit 0" TERM; while true; do sleep 1; done
            {{- else }}
            - exec flashsale --log-format json serve --config /etc/flashsale/cluster/cluster.toml --node "$(cat "/etc/flashsale/ids/$ORDINAL")"
            {{- end }}
          env:
            - name: ORDINAL
              valueFrom:
                fieldRef:
                  fieldPath: metadata.labels['apps.kubernetes.io/pod-index']
            {{- if eq .key "gateways" }}
            - name: FLASHSALE__STORAGE__PREFAULT_BYTES
              value: "0"
            {{- end }}
            {{- with $.Values.env }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          {{- with $.Values.envFrom }}
          envFrom:
            {{- toYaml . | nindent 12 }}
          {{- end }}
          ports:
            - name: {{ $scheme }}
              containerPort: 8080
            - name: operators
              containerPort: 7080
            - name: peers
              containerPort: 9080
          # No preStop hook: a sleep would delay the leadership transfer, and `limits.drain_notice` replaces it.
          # Probes use the admin listener, so that a saturated public listener does not cause a restart.
          {{- if not $.Values.maintenance }}
          # The startup probe allows time to replay a long log.
          startupProbe:
            httpGet:
              scheme: {{ upper $scheme }}
              port: operators
              path: /healthz
            periodSeconds: 2
            failureThreshold: 300
          livenessProbe:
            httpGet:
              scheme: {{ upper $scheme }}
              port: operators
              path: /healthz
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          {{- end }}
          # The disruption budget counts ready pods, so a pod that has yet to vote again must not be one.
          readinessProbe:
            httpGet:
              scheme: {{ upper $scheme }}
              port: operators
              path: /readyz?voting=true
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 2
          {{- with $values.resources }}
          resources:
            {{- toYaml . | nindent 12 }}
          {{- end }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: ["ALL"]
          volumeMounts:
            - name: data
              mountPath: /var/lib/flashsale
            - name: cluster
              mountPath: /etc/flashsale/cluster
              readOnly: true
            - name: ids
              mountPath: /etc/flashsale/ids
              readOnly: true
            - name: tls
              mountPath: /etc/flashsale/tls
              readOnly: true
            - name: tokens
              mountPath: /etc/flashsale/tokens
              readOnly: true
            {{- if $needsTmp }}
            # For workbook exports and `backup verify`.
            - name: temporary-files
              mountPath: /tmp
            {{- end }}
            {{- with $.Values.volumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
      volumes:
        - name: cluster
          configMap:
            name: {{ include "flashsale.name" $ }}
        - name: ids
          configMap:
            name: {{ .name }}-ids
        - name: tls
          secret:
            secretName: {{ include "flashsale.tlsSecret" $ | quote }}
            defaultMode: 0440
        - name: tokens
          secret:
            secretName: {{ include "flashsale.tokensSecret" $ | quote }}
            defaultMode: 0440
        {{- if $needsTmp }}
        - name: temporary-files
          emptyDir: {}
        {{- end }}
        {{- with $.Values.volumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: ["ReadWriteOnce"]
        {{- if kindIs "string" $values.volume.storageClassName }}
        storageClassName: {{ quote $values.volume.storageClassName }}
        {{- end }}
        resources:
          requests:
            storage: {{ $values.volume.size }}
{{- end }}
