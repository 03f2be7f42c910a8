{{- if not (or .Values.streams .Values.cluster.size) }}
{{- fail "streams is empty, so the node has nothing to do: see the chart's values.yaml and examples/" }}
{{- end }}
{{- include "twgd.checkRaw" . }}
{{- include "twgd.checkSecrets" . }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "twgd.name" . }}
  labels:
    {{- include "twgd.labels" . | nindent 4 }}
{{ include "twgd.files" . }}
