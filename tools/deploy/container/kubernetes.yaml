# An ensemble of three, which waits to be bootstrapped once: see docs/operate/containers.md.
# tools/deploy/container/render makes this file from the Helm chart.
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
# A copy of the settings, for jobs such as the import. Editing it does not affect the members.
apiVersion: v1
kind: ConfigMap
metadata:
  name: pando
data:
  ZOO_SERVERS: |
    server.0=pando-member-0:2888:3888;2181
    server.1=pando-member-1:2888:3888;2181
    server.2=pando-member-2:2888:3888;2181
  ZOO_DATA_DIR: /data
  ZOO_DATA_LOG_DIR: /data
  PANDO_CFG_BACKUP_DIR: "/data/backups"
  PANDO_CFG_BACKUP_RETAIN_COUNT: "6"
  PANDO_CFG_DB_AUTOCREATE: "false"
  PANDO_CFG_HTTP_ALLOWED_HOSTS: "pando,*.pando-peers,pando-member-0,pando-member-1,pando-member-2"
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
# This address outlives the pod, so no cached DNS record leads to a former pod, or to somebody else's.
apiVersion: v1
kind: Service
metadata:
  name: pando-member-0
  annotations:
    # It must stay if the change that removes its member is refused.
    argocd.argoproj.io/sync-options: PruneLast=true
spec:
  publishNotReadyAddresses: true
  selector:
    statefulset.kubernetes.io/pod-name: pando-0
  ports:
    - {name: peer, port: 2888, targetPort: peer}
    - {name: client, port: 2181, targetPort: client}
    - {name: monitoring, port: 8080, targetPort: monitoring}
---
# This address outlives the pod, so no cached DNS record leads to a former pod, or to somebody else's.
apiVersion: v1
kind: Service
metadata:
  name: pando-member-1
  annotations:
    # It must stay if the change that removes its member is refused.
    argocd.argoproj.io/sync-options: PruneLast=true
spec:
  publishNotReadyAddresses: true
  selector:
    statefulset.kubernetes.io/pod-name: pando-1
  ports:
    - {name: peer, port: 2888, targetPort: peer}
    - {name: client, port: 2181, targetPort: client}
    - {name: monitoring, port: 8080, targetPort: monitoring}
---
# This address outlives the pod, so no cached DNS record leads to a former pod, or to somebody else's.
apiVersion: v1
kind: Service
metadata:
  name: pando-member-2
  annotations:
    # It must stay if the change that removes its member is refused.
    argocd.argoproj.io/sync-options: PruneLast=true
spec:
  publishNotReadyAddresses: true
  selector:
    statefulset.kubernetes.io/pod-name: pando-2
  ports:
    - {name: peer, port: 2888, targetPort: peer}
    - {name: client, port: 2181, targetPort: client}
    - {name: monitoring, port: 8080, targetPort: monitoring}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: pando
  annotations:
    pando/members: "3"
    pando/domain: ""
    pando/reconfig: "false"
    pando/template: "f6ab8bdf506a673f"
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
        kubectl.kubernetes.io/default-container: pando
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
          image: "pando:0.14.0"
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          env:
            - name: ZOO_MY_ID
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']"}}
            - name: PANDO_CFG_BACKUP_DIR
              value: /data/backups
            - name: PANDO_CFG_BACKUP_RETAIN_COUNT
              value: "6"
            - name: PANDO_CFG_DB_AUTOCREATE
              value: "false"
            - name: PANDO_CFG_HTTP_ALLOWED_HOSTS
              value: pando,*.pando-peers,pando-member-0,pando-member-1,pando-member-2
            - name: PANDO_CFG_LOG_FORMAT
              value: json
            - name: PANDO_CFG_QUORUM_LISTEN_ON_ALL_IPS
              value: "true"
            - name: PANDO_CFG_STANDALONE_ENABLED
              value: "false"
            - name: ZOO_DATA_DIR
              value: /data
            - name: ZOO_DATA_LOG_DIR
              value: /data
            - name: ZOO_SERVERS
              value: |
                server.0=pando-member-0:2888:3888;2181
                server.1=pando-member-1:2888:3888;2181
                server.2=pando-member-2:2888:3888;2181
          ports:
            - {name: peer, containerPort: 2888}
            - {name: client, containerPort: 2181}
            - {name: monitoring, containerPort: 8080}
          # Until kube-proxy has seen the deletion, it sends clients here, and a connection to a pod that is gone hangs.
          lifecycle:
            preStop: {exec: {command: [sleep, "5"]}}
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
          # pandod derives its memory budget from this limit when it starts.
          resizePolicy:
            - {resourceName: memory, restartPolicy: RestartContainer}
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
