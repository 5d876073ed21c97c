{{- define "countersign.labels" -}}
app.kubernetes.io/name: countersign
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{/* The migration's pod lacks this label, so the Service sends it nothing. */}}
{{- define "countersign.selector" -}}
{{ include "countersign.labels" . }}
app.kubernetes.io/component: service
{{- end }}

{{/* The pod settings that the service and the migration share. */}}
{{- define "countersign.pod" -}}
automountServiceAccountToken: false
enableServiceLinks: false
# Without fsGroup, only root could read the Secret and write to the volume.
securityContext: {runAsNonRoot: true, runAsUser: 65532, runAsGroup: 65532, fsGroup: 65532, seccompProfile: {type: RuntimeDefault}}
{{- range $name := list "serviceAccountName" "imagePullSecrets" "nodeSelector" "tolerations" }}
{{- with get $.Values $name }}
{{ $name }}: {{ toJson . }}
{{- end }}
{{- end }}
volumes:
  - {name: tmp, emptyDir: {sizeLimit: 64Mi}}
  - name: config
    projected:
      defaultMode: 288 # 0440
      sources:
        - secret:
            name: {{ .Values.config.secret | quote }}
            items:
              {{- range without .Values.config.files "keys/database-ca.pem" }}
              - {key: {{ base . | quote }}, path: {{ quote . }}}
              {{- end }}
        # init writes this file if the database has its own CA.
        - secret:
            name: {{ .Values.config.secret | quote }}
            optional: true
            items: [{key: database-ca.pem, path: keys/database-ca.pem}]
{{- end }}

{{/* The settings of every container. They end with the list of mounts, so that a container can add one. */}}
{{- define "countersign.container" -}}
image: {{ required "Set image to the image that you pushed. See docs/reference/kubernetes.md." .Values.image | quote }}
env: {{ toJson .Values.env }}
resources: {{ toJson .Values.resources }}
securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
terminationMessagePolicy: FallbackToLogsOnError
volumeMounts:
  - {name: tmp, mountPath: /tmp}
  - {name: config, mountPath: /etc/countersign, readOnly: true}
{{- end }}
