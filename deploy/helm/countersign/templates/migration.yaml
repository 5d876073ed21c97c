{{- if .Values.migration.enabled }}
# If this job fails, Helm stops. It fails while pods of an older release run, so scale to zero before an upgrade.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ printf "%s-migrate" .Release.Name | quote }}
  labels: {{- include "countersign.labels" . | nindent 4 }}
  annotations:
    helm.sh/hook: pre-install,pre-upgrade
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  backoffLimit: 0
  template:
    metadata:
      labels: {{- include "countersign.labels" . | nindent 8 }}
      annotations: {{ toJson .Values.migration.podAnnotations }}
    spec:
      {{- include "countersign.pod" . | nindent 6 }}
      restartPolicy: Never
      initContainers:
        {{- range .Values.initContainers }}
        - {{ toJson . }}
        {{- end }}
        - name: check
          args: [serve, --check, --config, /etc/countersign]
          {{- include "countersign.container" . | nindent 10 }}
            # In place of the service's volume, so that the check can tell if the checkpoint file is elsewhere.
            - {name: tmp, mountPath: /etc/countersign/data}
      containers:
        - name: migrate
          args: [migrate, --config, /etc/countersign]
          envFrom: [{secretRef: {name: {{ .Values.migration.secret | quote }}}}]
          {{- include "countersign.container" . | nindent 10 }}
{{- end }}
