# What a cluster gives the chart: two volumes, and a node port in place of an ingress. A hostPath volume would ignore fsGroup.
apiVersion: v1
kind: List
items:
  - apiVersion: storage.k8s.io/v1
    kind: StorageClass
    metadata: {name: local, annotations: {storageclass.kubernetes.io/is-default-class: "true"}}
    provisioner: kubernetes.io/no-provisioner
    volumeBindingMode: WaitForFirstConsumer
  - apiVersion: v1
    kind: PersistentVolume
    metadata: {name: volume0}
    spec:
      storageClassName: local
      accessModes: [ReadWriteOnce]
      capacity: {storage: 10Gi}
      local: {path: /srv/volume0}
      nodeAffinity: &node {required: {nodeSelectorTerms: [{matchExpressions: [{key: kubernetes.io/hostname, operator: Exists}]}]}}
  - apiVersion: v1
    kind: PersistentVolume
    metadata: {name: volume1}
    spec:
      storageClassName: local
      accessModes: [ReadWriteOnce]
      capacity: {storage: 10Gi}
      local: {path: /srv/volume1}
      nodeAffinity: *node
  - apiVersion: v1
    kind: Service
    metadata: {name: ingress}
    spec:
      type: NodePort
      selector: {app.kubernetes.io/component: service}
      ports: [{port: 80, targetPort: http, nodePort: 30080}]
