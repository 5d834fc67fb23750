# Generated from deploy/helm/flashsale by deploy/helm/generate.
# Maps pod ordinals to node ids. A removed or replaced node's id cannot be used again, so its pod needs a new one
# (deploy/README.md).
apiVersion: v1
kind: ConfigMap
metadata:
  name: flashsale-ids
  labels:
    app.kubernetes.io/name: flashsale
data:
  "1": "1"
  "2": "2"
  "3": "3"
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: flashsale
  labels:
    app.kubernetes.io/name: flashsale
spec:
  serviceName: flashsale-nodes
  replicas: 3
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
      app.kubernetes.io/name: flashsale
  template:
    metadata:
      labels:
        app.kubernetes.io/name: flashsale
    spec:
      affinity:
        podAntiAffinity:
          # Two nodes on one host would fail together.
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels:
                  app.kubernetes.io/name: flashsale
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: flashsale
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 90
      securityContext:
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 10001
        runAsNonRoot: true
        runAsUser: 10001
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: node
          image: "flashsale:0.8.0"
          imagePullPolicy: IfNotPresent
          command: ["sh", "-ec"]
          args:
            - exec flashsale --log-format json serve --config /etc/flashsale/cluster/cluster.toml --node "$(cat "/etc/flashsale/ids/$ORDINAL")"
          env:
            - name: ORDINAL
              valueFrom:
                fieldRef:
                  fieldPath: metadata.labels['apps.kubernetes.io/pod-index']
          ports:
            - name: https
              containerPort: 8080
            - name: operators
              containerPort: 7080
            - name: peers
              containerPort: 9080
          # No preStop hook: a sleep would delay the leadership transfer, and `limits.drain_notice` replaces it.
          # Probes use the admin listener, so that a saturated public listener does not cause a restart.
          # The startup probe allows time to replay a long log.
          startupProbe:
            httpGet:
              scheme: HTTPS
              port: operators
              path: /healthz
            periodSeconds: 2
            failureThreshold: 300
          livenessProbe:
            httpGet:
              scheme: HTTPS
              port: operators
              path: /healthz
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          # The disruption budget counts ready pods, so a pod that has yet to vote again must not be one.
          readinessProbe:
            httpGet:
              scheme: HTTPS
              port: operators
              path: /readyz?voting=true
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 2
          resources:
            limits:
              memory: 2Gi
            requests:
              cpu: "1"
              memory: 2Gi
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
            # For workbook exports and `backup verify`.
            - name: temporary-files
              mountPath: /tmp
      volumes:
        - name: cluster
          configMap:
            name: flashsale
        - name: ids
          configMap:
            name: flashsale-ids
        - name: tls
          secret:
            secretName: "flashsale-tls"
            defaultMode: 0440
        - name: tokens
          secret:
            secretName: "flashsale-tokens"
            defaultMode: 0440
        - name: temporary-files
          emptyDir: {}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: ["ReadWriteOnce"]
        resources:
          requests:
            storage: 20Gi
