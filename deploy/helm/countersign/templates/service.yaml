apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name | quote }}
  labels: {{- include "countersign.labels" . | nindent 4 }}
spec:
  selector: {{- include "countersign.selector" . | nindent 4 }}
  ports: [{name: {{ ternary "https" "http" .Values.config.tls }}, port: {{ ternary 443 80 .Values.config.tls }}, targetPort: http}]
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ .Release.Name | quote }}
  labels: {{- include "countersign.labels" . | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "countersign.selector" . | nindent 6 }}
