# An ensemble of three, which waits to be bootstrapped once: see docs/operate/containers.md.
# tools/container/render makes this file from the Helm chart.
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: pando
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: pando
  policyTypes: [Ingress]
  ingress:
    # Without TLS, whoever reaches the peer port can impersonate a member.
    - ports: [{port: peer}]
      from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: pando
    - ports:
        - port: client
        - port: monitoring
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: pando
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: pando
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: pando
data:
  # A server's id is its pod's index.
  ZOO_SERVERS: |
    server.0=pando-0.pando-peers:2888:3888;2181
    server.1=pando-1.pando-peers:2888:3888;2181
    server.2=pando-2.pando-peers:2888:3888;2181
  ZOO_DATA_DIR: /data
  ZOO_DATA_LOG_DIR: /data
  PANDO_CFG_DB_AUTOCREATE: "false"
  PANDO_CFG_HTTP_ALLOWED_HOSTS: "pando"
  PANDO_CFG_LOG_FORMAT: "json"
  PANDO_CFG_QUORUM_LISTEN_ON_ALL_IPS: "true"
  PANDO_CFG_STANDALONE_ENABLED: "false"
---
apiVersion: v1
kind: Service
metadata:
  name: pando-peers
spec:
  clusterIP: None
  # No member is ready before it has found the others.
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: pando
  ports:
    - {name: peer, port: 2888, targetPort: peer}
---
apiVersion: v1
kind: Service
metadata:
  name: pando
spec:
  selector:
    app.kubernetes.io/name: pando
  ports:
    - {name: client, port: 2181, targetPort: client}
    - {name: monitoring, port: 8080, targetPort: monitoring}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: pando
  annotations:
    pando/members: "3"
spec:
  serviceName: pando-peers
  replicas: 3
  # OrderedReady would wait forever: the first pod is not ready without a second.
  podManagementPolicy: Parallel
  updateStrategy:
    type: RollingUpdate
  minReadySeconds: 10
  selector:
    matchLabels:
      app.kubernetes.io/name: pando
  template:
    metadata:
      annotations:
        # Pods read their settings only when they start.
        pando/settings: "89dc624f45b0270d"
      labels:
        app.kubernetes.io/name: pando
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        runAsGroup: 1000
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      terminationGracePeriodSeconds: 60
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels:
                  app.kubernetes.io/name: pando
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: topology.kubernetes.io/zone
                labelSelector:
                  matchLabels:
                    app.kubernetes.io/name: pando
      containers:
        - name: pando
          image: "pando:0.6.0-dev"
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          envFrom:
            - configMapRef: {name: pando}
          env:
            - name: ZOO_MY_ID
              valueFrom:
                fieldRef:
                  fieldPath: metadata.labels['apps.kubernetes.io/pod-index']
          ports:
            - {name: peer, containerPort: 2888}
            - {name: client, containerPort: 2181}
            - {name: monitoring, containerPort: 8080}
          # Up to ten minutes for loading a large tree.
          startupProbe:
            httpGet: {path: /livez, port: monitoring}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 300
          # /livez does not depend on a quorum, whose loss no restart would cure.
          livenessProbe:
            httpGet: {path: /livez, port: monitoring}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /readyz, port: monitoring}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 3
          # pandod derives its memory budget from this limit.
          resources:
            limits:
              memory: 1Gi
            requests:
              cpu: 500m
              memory: 1Gi
          volumeMounts:
            - {name: data, mountPath: /data}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: "10Gi"}
