# docs/reference/kubernetes.md explains these values.

# The image that you pushed, such as registry.example.com/countersign:1.2.3. Required.
image: ""
imagePullSecrets: []
replicas: 2

config:
  # The Secret that holds the files below, each under its base name.
  secret: countersign
  # Where the files go in the configuration's folder. If the Secret has database-ca.pem, that goes into keys/.
  files:
    - countersign.yaml
    - countersign.env
    - keys/keyset.json
    - keys/event.key
    - keys/checkpoint.key
    - keys/checkpoint.pub
    - keys/metrics.token
  # Set this if the configuration has server.tls.
  tls: false

migration:
  # Checks the configuration and migrates the database before each install and upgrade.
  enabled: true
  # The Secret with MIGRATE_DATABASE_URL. The service's pods do not get it.
  secret: countersign-owner
  # For example, to keep out a service mesh's proxy that would never let the job end.
  podAnnotations: {}

# Each pod's volume, mounted as data/ in the configuration's folder. Its checkpoint file reveals a restored database.
storage:
  size: 10Gi
  className: ""

resources:
  requests: {cpu: 250m, memory: 256Mi}
  limits: {memory: 1Gi}

# Keep this 15 s above server.drain.
terminationGracePeriodSeconds: 75

# These start first, in the service's pods and in the migration's. With restartPolicy: Always, one is a sidecar.
initContainers: []

serviceAccountName: ""
env: []
podAnnotations: {}
nodeSelector: {}
tolerations: []
