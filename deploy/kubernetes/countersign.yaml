# Two replicas on your own Postgres. Create these first:
#   secret countersign-database    DATABASE_URL
#   secret countersign-owner       MIGRATE_DATABASE_URL
#   secret countersign-secrets     the files that the configuration names as file:/run/secrets/…
#   config map countersign-config  the configuration
#
# For metrics, set operations: {listen: "0.0.0.0:9090", token: file:/run/secrets/…} and give Prometheus the token.
# Terminate TLS at your ingress, and list its addresses in server.trusted_proxies.
# The file system is read-only, so publish checkpoints to audit.publish.url. Detecting a restored database
# also needs audit.publish.file on a persistent volume, or a separate signer (docs/production.md).
#
#   kubectl delete job countersign-migrate --ignore-not-found   # an existing job cannot be changed
#   kubectl apply -f deploy/kubernetes/migrate.yaml
#   kubectl wait --timeout=15m --for=condition=complete job/countersign-migrate
#   kubectl apply -f deploy/kubernetes/countersign.yaml
apiVersion: apps/v1
kind: Deployment
metadata: {name: countersign, labels: {app: countersign}}
spec:
  replicas: 2
  selector: {matchLabels: {app: countersign}}
  strategy: {rollingUpdate: {maxUnavailable: 0, maxSurge: 1}}
  template:
    metadata:
      labels: {app: countersign}
      annotations: {prometheus.io/scrape: "true", prometheus.io/port: "9090"}
    spec:
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: 75 # must exceed server.drain and the longest upstream timeout
      # Without fsGroup the secrets belong to root, and the service cannot read them.
      securityContext: {runAsNonRoot: true, runAsUser: 65532, runAsGroup: 65532, fsGroup: 65532, seccompProfile: {type: RuntimeDefault}}
      topologySpreadConstraints:
        - {maxSkew: 1, topologyKey: kubernetes.io/hostname, whenUnsatisfiable: ScheduleAnyway, labelSelector: {matchLabels: {app: countersign}}}
      containers:
        - name: countersign
          image: countersign
          args: [serve, --config, /etc/countersign]
          envFrom: [{secretRef: {name: countersign-database}}]
          env: [{name: GOMEMLIMIT, value: 750MiB}] # three quarters of the limit below
          ports: [{name: http, containerPort: 8080}, {name: operations, containerPort: 9090}]
          readinessProbe: {httpGet: {path: /readyz, port: http}, periodSeconds: 2, timeoutSeconds: 3}
          # Keep serving until the load balancer has removed this pod. Needs Kubernetes 1.30.
          lifecycle: {preStop: {sleep: {seconds: 5}}}
          livenessProbe: {httpGet: {path: /healthz, port: http}, periodSeconds: 10, timeoutSeconds: 3, failureThreshold: 6}
          resources: {requests: {cpu: 250m, memory: 256Mi}, limits: {memory: 1Gi}}
          securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
          volumeMounts:
            - {name: config, mountPath: /etc/countersign, readOnly: true}
            - {name: secrets, mountPath: /run/secrets, readOnly: true}
      volumes:
        - {name: config, configMap: {name: countersign-config}}
        - {name: secrets, secret: {secretName: countersign-secrets, defaultMode: 0440}}
---
apiVersion: v1
kind: Service
metadata: {name: countersign}
spec:
  selector: {app: countersign}
  ports: [{name: http, port: 80, targetPort: http}]
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: countersign}
spec:
  minAvailable: 1
  selector: {matchLabels: {app: countersign}}
---
# This policy covers ingress only. Add egress rules for the database, Slack, your upstreams and your
# callback receivers.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: countersign}
spec:
  podSelector: {matchLabels: {app: countersign}}
  policyTypes: [Ingress]
  ingress:
    - ports: [{port: http}]
    - {from: [{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: monitoring}}}], ports: [{port: operations}]}
