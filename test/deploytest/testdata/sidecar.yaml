migration: {podAnnotations: {sidecar.istio.io/inject: "false"}}
initContainers:
  - name: sidecar
    image: localhost/busybox:1
    restartPolicy: Always
    securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
