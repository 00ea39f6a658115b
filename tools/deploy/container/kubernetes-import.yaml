# Fills the volume of pando-0 from a stopped ZooKeeper's, in place of the bootstrap: see docs/operate/containers.md.
apiVersion: batch/v1
kind: Job
metadata:
  name: pando-import
spec:
  backoffLimit: 0
  template:
    spec:
      restartPolicy: Never
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        runAsGroup: 1000
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: import
          image: pando:0.14.0
          # Add --zookeeper-log-dir if ZooKeeper had a dataLogDir.
          args: [--import-zookeeper, /zookeeper]
          envFrom:
            - configMapRef: {name: pando}
          env:
            - {name: ZOO_MY_ID, value: "0"}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: zookeeper, mountPath: /zookeeper, readOnly: true}
      volumes:
        - name: data
          persistentVolumeClaim: {claimName: data-pando-0}
        - name: zookeeper
          # The claim of the member with the newest data.
          persistentVolumeClaim: {claimName: data-zookeeper-0, readOnly: true}
