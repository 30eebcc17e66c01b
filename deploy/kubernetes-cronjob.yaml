# Checks the clusters of one zone every quarter of an hour; read only. One such job a zone, each with inventories of its own.
# Set the image to yours: fleetrecover's wheel on any Python of at least 3.15. What is found is the pod's log, one JSON document;
# a job that has failed (kube_job_failed) is a cluster that is not well.
#   kubectl create secret generic fleetrecover-ssh --from-file=id_ed25519 --from-file=known_hosts
#   kubectl create configmap fleetrecover-estate --from-file=estate/    # *.toml with key = "/ssh/id_ed25519", known_hosts = "/ssh/known_hosts"
apiVersion: batch/v1
kind: CronJob
metadata:
  name: fleetrecover-check
  labels: {app.kubernetes.io/name: fleetrecover}
spec:
  schedule: "*/15 * * * *"
  concurrencyPolicy: Forbid
  startingDeadlineSeconds: 300
  successfulJobsHistoryLimit: 1
  failedJobsHistoryLimit: 3
  jobTemplate:
    spec:
      backoffLimit: 0
      activeDeadlineSeconds: 840
      template:
        metadata:
          labels: {app.kubernetes.io/name: fleetrecover}
        spec:
          restartPolicy: Never
          automountServiceAccountToken: false
          securityContext:
            runAsNonRoot: true
            runAsUser: 10001
            fsGroup: 10001
            seccompProfile: {type: RuntimeDefault}
          containers:
            - name: check
              image: fleetrecover:VERSION
              args: ["fleetrecover", "--json", "check", "--all", "/estate"]
              env:
                - {name: HOME, value: /state}
                - {name: FLEETRECOVER_STATE, value: /state}
                - {name: TMPDIR, value: /state}
              resources:
                requests: {cpu: 500m, memory: 384Mi}
                limits: {memory: 1Gi}
              securityContext:
                allowPrivilegeEscalation: false
                readOnlyRootFilesystem: true
                capabilities: {drop: [ALL]}
              volumeMounts:
                - {name: estate, mountPath: /estate, readOnly: true}
                - {name: ssh, mountPath: /ssh, readOnly: true}
                - {name: state, mountPath: /state}
          volumes:
            - name: estate
              configMap: {name: fleetrecover-estate}
            - name: ssh
              secret: {secretName: fleetrecover-ssh, defaultMode: 0440}
            - name: state
              emptyDir: {}
